"""The ``placement`` layer of a replay: why a sandbox started on its node, and why a node is empty."""

from collections.abc import Iterable, Mapping
from dataclasses import replace
from typing import Any

from superlearner.core.history import Event
from superlearner.views.replay.steps import ReplayStep
from superlearner.views.stage.payloads import State

_EMPTY = "empty: sandboxes are placed when they start, and none was placed since it joined"


class Placements:
    """The scheduler's recorded choices of nodes."""

    def __init__(self, events: Iterable[object]) -> None:
        #: By the sequence number of a sandbox's start.
        self._reasons: dict[int, str] = {}
        #: The joins of nodes, and the choices among them.
        self._events: list[Event] = []
        latest: dict[str | None, str] = {}
        for event in events:
            match event:
                case Event(detail={"placement": [best, *others]}):
                    latest[event.sandbox] = _reason(best, others)
                    self._events.append(event)
                case Event(kind="node_joined"):
                    self._events.append(event)
                case Event(kind="sandbox_started") if event.sandbox in latest:
                    self._reasons[event.seq] = latest.pop(event.sandbox)

    def with_reason(self, step: ReplayStep) -> ReplayStep:
        """Add the reason for the choice of node, if the step is a sandbox's start."""
        reason = self._reasons.get(step.seq)
        if reason is None:
            return step
        text = f"{step.text.removesuffix('.')} ({reason})."
        return replace(step, text=text, marks=(replace(step.marks[0], note=reason),))

    def with_empty_nodes(self, state: State, at: float, notes: Mapping[str, str]) -> State:
        """Show the nodes that have joined since the last choice as empty, with a note besides the given ones."""
        joined: set[str | None] = set()
        for event in self._events:
            if event.at <= at:
                joined = joined | {event.node} if event.kind == "node_joined" else set()
        empty = [name for name, node in state["nodes"].items() if name in joined and node["status"] == "up"]
        return state | {
            "notes": {**notes, **{f"@{name}": _EMPTY for name in empty}},
            "left": {id: old for id, old in state["left"].items() if old["node"] not in empty},
        }


def _reason(chosen: Mapping[str, Any], others: Iterable[Mapping[str, Any]]) -> str:
    """Say in a few words why a row of a placement was chosen over the others.

    >>> freest, second, drained = {"reason_code": "freest"}, {"reason_code": "outranked"}, {}
    >>> _reason(freest, [second]), _reason(freest, [second, drained])
    ('the freest node', 'the freest allowed')
    """
    match chosen.get("reason_code"):
        case "freest":
            all_allowed = all(other.get("reason_code") == "outranked" for other in others)
            return "the freest node" if all_allowed else "the freest allowed"
        case "requested":
            return "as requested"
    return str(chosen["reason"])
