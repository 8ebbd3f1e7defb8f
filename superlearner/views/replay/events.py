"""Chooses the events that are steps of a replay, and labels them."""

from collections.abc import Callable, Iterator, Sequence
from dataclasses import replace

from superlearner.core.history import Event
from superlearner.core.reason_codes import GRACEFUL
from superlearner.views.replay.reasons import reason_of
from superlearner.views.replay.steps import CLUSTER, DiagramMark, Position, ReplayStep
from superlearner.views.text import sentences

#: Events that a neighbouring step already covers, or that do not concern the experiment.
_SKIPPED = frozenset(
    {
        *("sandbox_created", "sandbox_restarting", "sandbox_exited", "restart_scheduled", "move_completed"),
        *("alert_resolved", "alert_acknowledged", "operation_called"),
        "slow_call",  # the call's own steps show its wait
        "checkpoint_delayed",  # if the delay loses anything, state_lost says so
        "stale_checkpoint",  # has the time of the checkpoint, not that of its rejection
    }
)
#: Labels, where the kind without its first word is not clear enough.
_LABELS = {
    "start_failed": "fails to start",
    "host_exited": "exits",
    "process_started": "starts",
    "process_restarted": "restarts",
    "sandbox_started": "starts",
    "sandbox_restarted": "restarts",
    "supervisor_gave_up": "gives up",
    "checkpoint_stored": "checkpoint",
    "node_suspected": "silent",
    "alert_firing": "alert",
    "failed_call_kept": "failed call kept",
    "step_held": "held",
    "step_released": "next step",
}
_CAUSES = {"fault_injected", "supervisor_gave_up", "checkpoint_incomplete", "node_draining"}
_ROUTINE = {"host_exited", "node_suspected", "node_suspended"}
_REVERTED = {
    "pause_node": "wakes up",
    "pause_sandbox": "wakes up",
    "hold": "hold ends",
    "partition": "healed",
    "drop": "loss ends",
}
_SYMBOLS = {"checkpoint_stored": "◆", "node_suspended": "‖"}
_FAULTS = {
    "pause_node": "frozen",
    "pause_sandbox": "frozen",
    "drop": "message loss",
    "lose_reply": "reply lost",
    "slow_replication": "slow replication",
    "lose_message": "message lost",
    "duplicate_message": "message duplicated",
    "": "killed",
}


def lane_of(event: Event) -> str:
    """Return the lane on which an event is drawn."""
    if event.sandbox is None:
        return CLUSTER
    return f"{event.sandbox}/{'' if event.kind.startswith('alert') else event.name or ''}"


def is_fault(event: Event) -> bool:
    """Return whether an event begins or ends a fault, or is the death of a node or of a sandbox's OS process."""
    kinds = {"fault_injected", "fault_reverted", "healed", "node_lost", "host_exited"}
    return event.kind in kinds or (event.kind, event.reason) == ("process_exited", "killed")


def notable(events: Sequence[Event], early: Sequence[Event] = ()) -> Iterator[tuple[Event, Event | None]]:
    """Yield the events that are steps, each with the restart that it led to.

    The start of a sandbox stands for those of its processes, except the `early` ones.
    """
    restored = {
        (event.sandbox, *version)
        for event in events
        if event.kind == "sandbox_restarted" and (version := event.detail.get("restored"))
    }
    drained: set[str | None] = set()
    starting: set[str | None] = set()
    for event, restart in sentences.joined(events):
        if event.kind in {"sandbox_created", "sandbox_restarting", "sandbox_moving", "host_exited"}:
            starting.add(event.sandbox)
        elif event.kind in {"sandbox_started", "sandbox_restarted", "sandbox_moved", "move_rolled_back"}:
            starting.discard(event.sandbox)
        elif event.kind == "node_drained":
            drained.add(event.node)
        match event.kind:
            case "checkpoint_stored":  # only one that is used later
                version = (event.sandbox, event.epoch, event.detail.get("seq"))
                wanted = version in restored
                restored.discard(version)
            case "process_started" if event.sandbox in starting:
                wanted = event in early
            case "process_exited":  # the root's exit is reported as its sandbox's
                wanted = bool(event.detail.get("path", True))
            case "node_lost":  # a drained node is meant to exit
                wanted = event.node not in drained
                drained.discard(event.node)
            case "state_safe":
                wanted = event.detail.get("risk") != "delayed"
            case "application_reloaded":  # without a warning, sandbox_reloaded says the same
                wanted = event.reason is not None
            case "alert_firing":
                wanted = event.sandbox is not None
            case kind:
                wanted = kind not in _SKIPPED and sentences.is_notable(event)
        if wanted:
            yield event, restart


def event_step(
    event: Event, restart: Event | None, order: Position, name: Callable[[str], str]
) -> ReplayStep:
    """Return the step of one event."""
    lane = lane_of(event)
    of_process = lane != CLUSTER and not lane.endswith("/")
    sentence = sentences.describe(
        replace(event, sandbox=None, name=name(lane), pid=None) if of_process else event, restart
    )
    label = _label(event)
    if event.node and lane == CLUSTER:
        label = f"{event.node} {label}"
    elif event.kind in {"sandbox_started", "sandbox_restarted"}:
        label = f"{label} on {event.node}"
    summary = f"{name(lane)} {label}"
    mark = DiagramMark(
        "event",
        lane,
        label,
        symbol="■" if label == "stops" else _SYMBOLS.get(event.kind, sentence.symbol),
        bad=sentence.tone == "bad",
        summary=summary,
        note=reason_of(event, restart),
    )
    text = sentences.narrate(event, restart, name(lane)) or sentence.text
    step = ReplayStep(
        order, order, text.replace("superlearner.errors.", ""), (mark,), event.seq, is_fault=is_fault(event)
    )
    if event.kind in _CAUSES or (event.kind, event.reason) == ("process_exited", "killed"):
        return replace(step, weight="cause")
    return replace(step, weight="routine") if event.kind in _ROUTINE else step


def _label(event: Event) -> str:
    if event.kind == "process_exited":
        return "stops" if sentences.was_intended(event) else "dies"
    if event.kind == "fault_injected":
        fault = str(event.detail.get("fault", ""))
        return _FAULTS.get(fault, fault)
    if event.kind == "fault_reverted":
        return _REVERTED.get(str(event.detail.get("fault")), "fault reverted")
    if event.reason_code in GRACEFUL:
        return "leaves"
    subject, _, rest = event.kind.partition("_")
    words = rest if subject in {"process", "sandbox", "node", "supervisor"} else event.kind
    return _LABELS.get(event.kind, words.replace("_", " "))
