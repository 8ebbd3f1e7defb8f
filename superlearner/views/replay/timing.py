"""Places the events that the control plane logs before or after they happen on a node.

It logs a kill before the node has the order, and a sandbox's start only when the node has reported it.
"""

from collections import defaultdict
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence

from superlearner.core.history import Event
from superlearner.core.info import ACTOR_PROCESS
from superlearner.views.replay.calls import Call, sandbox_of
from superlearner.views.replay.lanes import is_process
from superlearner.views.replay.steps import Position

#: After these events, what a sandbox does may be the work of its next OS process.
_ENDS = {"host_exited", "sandbox_restarting", "sandbox_moved", "sandbox_destroyed"}


def corrected_positions(
    events: Sequence[tuple[Position, Event]],
    calls: Iterable[Call],
    node_of: Callable[[str, float], str | None],
) -> dict[Position, Position]:
    """Return a new position for each event that the reports of its own sandbox contradict."""
    acts: defaultdict[str, list[Position]] = defaultdict(list)
    for call in calls:
        for lane, order in _acts(call):
            if is_process(lane):
                acts[sandbox_of(lane)].append(order)
    return dict([*_kills(events, acts, node_of), *_actor_starts(events, acts)])


def _acts(call: Call) -> Iterator[tuple[str, Position]]:
    """Yield when each side of a call has shown that it was running."""
    if call.request.phase == "sent":
        yield call.source, call.attempts[0].sent
    if call.outcome:
        yield call.source, call.outcome.order
    for attempt in call.attempts:
        yield from ((call.target, one.order) for one in (attempt.delivery, attempt.reply) if one)


def _kills(
    events: Sequence[tuple[Position, Event]],
    acts: Mapping[str, Sequence[Position]],
    node_of: Callable[[str, float], str | None],
) -> Iterator[tuple[Position, Position]]:
    """Move each kill after the last act of its victims."""
    ends = [(order, event) for order, event in events if event.kind in _ENDS or event.kind == "node_lost"]
    for logged, kill in events:
        if (kill.kind, kill.detail.get("signal")) != ("fault_injected", "SIGKILL") or kill.node is None:
            continue
        victims = [kill.sandbox] if kill.sandbox else [id for id in acts if node_of(id, kill.at) == kill.node]
        own_ends = (
            order
            for order, end in ends
            if order > logged and (end.sandbox in victims if end.sandbox else end.node == kill.node)
        )
        ended = min(own_ends, default=logged)
        if late := [act for id in victims for act in acts.get(id, ()) if logged < act < ended]:
            yield logged, max(late).just_after()


def _actor_starts(
    events: Sequence[tuple[Position, Event]], acts: Mapping[str, Sequence[Position]]
) -> Iterator[tuple[Position, Position]]:
    """Move the start of an actor's sandbox to that of the actor, if it acts between them."""
    started: dict[str | None, Position] = {}
    for logged, event in events:
        if (event.kind, event.name) == ("process_started", ACTOR_PROCESS):
            started[event.sandbox] = logged
        elif event.kind in _ENDS:
            started.pop(event.sandbox, None)
        elif event.kind in {"sandbox_started", "sandbox_restarted"} and event.sandbox:
            began = started.pop(event.sandbox, logged)
            if any(began < act < logged for act in acts.get(event.sandbox, ())):
                yield logged, began
