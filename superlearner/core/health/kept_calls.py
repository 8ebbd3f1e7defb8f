"""The event and the alert about failed calls. Nothing is lost while their holder keeps them for a retry."""

from collections.abc import Mapping
from dataclasses import dataclass, field
from typing import Any

from superlearner.core.health.alerts import Condition, Subject
from superlearner.core.health.deliveries import OutboxStatus, count_failed
from superlearner.core.history import Event

#: The remedy for an actor that holds failed calls.
SETTLE_FAILED = "Retry or discard each of cluster.failed_calls()."


def what_was_kept(event: Event) -> str:
    """Describe a ``failed_call_kept`` event, as the rest of a sentence that begins with its actor.

    >>> what_was_kept(Event("failed_call_kept", reason="its timer for expire() raised KeyError", detail={"kept": 1}))
    'kept a failed call: its timer for expire() raised KeyError'
    """
    what = "a failed call" if event.detail.get("kept", 1) == 1 else "failed calls"
    return f"kept {what}: {str(event.reason).rstrip('.')}"


def warning_of_kept(event: Event) -> str | None:
    """Return the warning for an event that reports failed calls; None for any other."""
    if event.kind != "failed_call_kept":
        return None
    return f"Sandbox {event.sandbox} {what_was_kept(event)}. {event.detail.get('advice', '')}".rstrip()


def with_kept_kind(event: Mapping[str, Any]) -> Mapping[str, Any]:
    """Return a journalled event with its current kind: release 0.11.0 recorded kept calls as ``state_lost``.

    >>> [with_kept_kind({"kind": "state_lost", "detail": detail})["kind"] for detail in ({"kept": 1}, {})]
    ['failed_call_kept', 'state_lost']
    """
    if event["kind"] == "state_lost" and "kept" in event.get("detail", {}):
        return {**event, "kind": "failed_call_kept"}
    return event


@dataclass(slots=True)
class KeptCalls:
    """The actors that hold failed calls; each is a condition until all of them have succeeded or are discarded."""

    #: By actor: its latest failure.
    _latest: dict[str | None, str] = field(default_factory=dict)

    def note(self, event: Event) -> bool:
        """Process an event; return whether it reports a failure."""
        if event.kind == "failed_call_kept":
            self._latest[event.sandbox] = str(event.reason).rstrip(".")
        elif event.kind == "sandbox_destroyed":
            self._latest.pop(event.sandbox, None)
        return event.kind == "failed_call_kept"

    def conditions(self, statuses: Mapping[str, OutboxStatus]) -> list[Condition]:
        """Return a condition for each holder. A retry is not yet a repair: the call may fail again."""
        return [
            Condition(Subject("failed_calls", sandbox=actor), "critical", self._summary(actor, status))
            for actor, status in sorted(statuses.items())
            if status.failed or status.retrying
        ]

    def _summary(self, actor: str, status: OutboxStatus) -> str:
        if not status.failed:
            return f"Actor {actor} is retrying {count_failed(status.retrying)}."
        latest = f" Latest failure: {self._latest[actor]}." if actor in self._latest else ""
        return f"Actor {actor} holds {count_failed(status.failed)}. {SETTLE_FAILED}{latest}"
