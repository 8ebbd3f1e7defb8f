"""The few words below an event in the sequence diagram, which say why it happened."""

import re

from superlearner.core.history import Event
from superlearner.views.text import numbers as fmt
from superlearner.views.text.sentences import was_intended


def reason_of(event: Event, restart: Event | None = None) -> str:
    """Return what the event itself records about its cause; empty if its label says enough.

    `restart` is its supervisor's decision, if the event is an exit.

    >>> reason_of(Event("process_exited", name="hall", reason="killed", detail={"by": "ann", "linked": True}))
    'linked to ann'
    >>> reason_of(Event("process_exited", name="hall", reason="killed", detail={"by": "root"}))
    'by root'
    >>> reason_of(Event("start_failed", name="cards", reason="ConnectionError: the bank is closed"))
    'ConnectionError'
    """
    reason = str(event.reason or "")
    match event.kind, event.detail:
        case "process_exited", {"by": other}:
            return f"linked to {other}" if event.detail.get("linked") else f"by {other}"
        case "process_exited", {"traceback": _}:
            return _error_name(reason)
        case "process_exited", _ if restart and reason == "normal":
            return "normal, but permanent"
        case "process_exited", _ if was_intended(event):
            return f"reason {event.reason!r}"
        case "process_exited", _:
            return "(killed)" if reason == "killed" else f"abnormal reason {event.reason!r}"
        case "start_failed", _:
            return _error_name(reason) if event.name else f"on {event.node}"
        case "process_restarted", _:
            return "from init"
        case "supervisor_gave_up", {"max_restarts": limit, "max_seconds": seconds}:
            return f"limit: {fmt.count(limit, 'restart')} in {seconds:g} s"
        case "fault_injected", {"signal": _} if event.sandbox:
            return "OS process"
        case "fault_injected", {"a": source, "b": target}:
            return f"{source} {'→' if event.detail.get('one_way') else '↔'} {target}"
        case "sandbox_restarted", {"restored": restored} if not event.detail.get("unused"):
            return "from a checkpoint" if restored else "no checkpoint"
        case "sandbox_destroyed", _:
            return "with its state"
        case "sandbox_moved", {"source": source, "target": target}:
            return f"{source} → {target}"
        case "sandbox_lost", _:
            return "no quorum" if event.reason_code == "no_quorum" else reason
        case "checkpoint_incomplete", {"skipped": skipped}:
            explanation = re.search(r"\(([^()]+)\)$", " ".join(skipped.values()))
            return explanation[1] if explanation else f"cannot save {', '.join(skipped)}"
        case "node_recovered", _:
            return "before its lease expired"
        case "node_lost", _ if event.reason_code == "lease_expired":
            return "lease expired"
        case "node_fenced", {"sandboxes": [_, *_]}:
            return "old instance stopped"
    return ""


def _error_name(reason: str) -> str:
    return reason.partition(":")[0].removeprefix("superlearner.errors.")
