"""Relates calls to the starts and exits of their callees, so that no arrow touches a process that is not running."""

from bisect import bisect
from collections import defaultdict
from collections.abc import Callable, Iterable, Sequence

from superlearner.core.history import Event
from superlearner.views.replay.calls import LONG_WAIT, Call, sandbox_of
from superlearner.views.replay.events import lane_of
from superlearner.views.replay.steps import CLUSTER, Position

_STARTS = {"process_restarted", "sandbox_started", "sandbox_restarted", "sandbox_moved", "move_rolled_back"}


class Lifetimes:
    """When the processes and sandboxes of a replay started, saved and exited."""

    def __init__(
        self, events: Iterable[tuple[Position, Event]], is_suspended: Callable[[str, Position], bool]
    ) -> None:
        self._is_suspended = is_suspended
        self._starts: defaultdict[str, list[Position]] = defaultdict(list)
        self._exits: defaultdict[str, list[Position]] = defaultdict(list)
        self._checkpoints: defaultdict[str, list[Position]] = defaultdict(list)
        self._exit_of_pid: dict[str | None, Position] = {}
        #: When a sandbox, or any node, was killed or frozen.
        self._halts: defaultdict[str, list[Position]] = defaultdict(list)
        for order, event in sorted(events, key=lambda pair: pair[0]):
            if event.kind in _STARTS:
                self._starts[lane_of(event)].append(order)
            elif event.kind == "checkpoint_stored":
                self._checkpoints[lane_of(event)].append(order)
            elif event.kind == "process_exited":
                self._exits[lane_of(event)].append(order)
                self._exit_of_pid[event.pid] = order
            elif event.kind == "host_exited" or (
                event.kind == "fault_injected" and (event.node or event.sandbox)
            ):
                self._halts[lane_of(event)].append(order)

    def align(self, call: Call) -> None:
        """Update a call with what happened to its callee meanwhile."""
        sandbox = f"{sandbox_of(call.target)}/"
        exited = self._exit_of_pid.get(call.request.target.rpartition("/")[2])
        call.to_old_pid = exited is not None and exited < call.attempts[0].sent
        for attempt in call.attempts:
            if attempt.delivery and call.request.verb == "call":
                attempt.waited = any(
                    first_between(self._starts[lane], attempt.sent, attempt.delivery.order)
                    for lane in (call.target, sandbox)
                )
        self._put_reply_before_exit(call, sandbox)
        if call.outcome is not None and self._is_down(call.target, call.outcome.order):
            call.callee_status = "down"
        elif call.outcome is not None and self._is_suspended(call.target, call.outcome.order):
            call.callee_status = "suspended"
        if (reply := call.attempts[-1].reply) and call.outcome:
            stops = self._exits[call.target], self._halts[sandbox], self._halts[CLUSTER]
            call.overtaken = any(first_between(one, reply.order, call.outcome.order) for one in stops)

    def _is_down(self, lane: str, at: Position) -> bool:
        exits = self._exits[lane]
        earlier = bisect(exits, at)
        starts = self._starts[lane], self._starts[f"{sandbox_of(lane)}/"]
        return earlier > 0 and not any(first_between(one, exits[earlier - 1], at) for one in starts)

    def _put_reply_before_exit(self, call: Call, sandbox: str) -> None:
        """Move a reply that was in transit when its sender exited, unless it was slow or a checkpoint came first."""
        reply = call.attempts[-1].reply
        outcome = call.outcome
        if reply is None or outcome is None or outcome.report.phase != "returned":
            return
        exited = first_between(self._exits[call.target], reply.order, outcome.order)
        if (
            exited is not None
            and outcome.order.at - exited.at < LONG_WAIT
            and not first_between(self._checkpoints[sandbox], exited, outcome.order)
        ):
            call.outcome = outcome._replace(order=exited._replace(messages=reply.order.messages))


def first_between(positions: Sequence[Position], start: Position, end: Position) -> Position | None:
    """Return the first of some sorted positions that lies between two others."""
    index = bisect(positions, start)
    return positions[index] if index < len(positions) and positions[index] < end else None
