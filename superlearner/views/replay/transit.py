"""Finds the messages whose departure and arrival are separate steps, because something came between them."""

from bisect import bisect
from collections import defaultdict
from collections.abc import Callable, Iterable, Sequence
from itertools import accumulate
from math import inf

from superlearner.core.info import ACTOR_PROCESS
from superlearner.views.replay.calls import LONG_WAIT, Attempt, Call, sandbox_of
from superlearner.views.replay.lifetimes import first_between
from superlearner.views.replay.steps import CLUSTER, Position, ReplayStep

#: A message that arrives within this many seconds was held only if a fault has ended meanwhile.
_PROMPT_WITHIN = 0.05
_NEVER = Position(inf, 0)


def note_transits(
    calls: Sequence[Call], events: Iterable[ReplayStep], is_blocked: Callable[[str, str, float], bool]
) -> None:
    """Update the calls; `is_blocked` says whether a fault obstructs the way between two lanes at some time."""
    by_sandbox: defaultdict[str, list[Position]] = defaultdict(list)
    faults = []
    for step in sorted(events, key=lambda step: step.start):
        by_sandbox[sandbox_of(step.marks[0].lane)].append(step.start)
        if step.is_fault:
            faults.append(step.start)

    def is_held(source: str, target: str, sent: Position, arrived: Position) -> bool:
        changes = faults[bisect(faults, sent) : bisect(faults, arrived)]
        if arrived.at - sent.at < _PROMPT_WITHIN:
            return bool(changes) and is_blocked(source, target, sent.at)
        later = [one for one in changes if one.at - sent.at < _PROMPT_WITHIN]
        return any(is_blocked(source, target, one.at) for one in (sent, *later))

    for call in calls:
        ended = call.outcome.order if call.outcome else _NEVER
        for attempt in call.attempts:
            arrived = attempt.arrival if attempt.delivery else ended
            attempt.is_held = is_held(call.source, call.target, attempt.sent, arrived)
            attempt.is_held_later = attempt.is_held and not is_blocked(
                call.source, call.target, attempt.sent.at
            )
            attempt.is_overtaken = attempt.arrival.at - attempt.sent.at >= LONG_WAIT or any(
                first_between(by_sandbox[lane], attempt.sent, attempt.arrival)
                for lane in (sandbox_of(call.source), CLUSTER)
            )
            if attempt.reply and call.request.phase == "sent":
                attempt.is_reply_held = is_held(call.target, call.source, attempt.reply.order, ended)
                call.overtaken |= attempt.is_reply_held
    _keep_order_of_lanes(calls)
    _note_overlaps(calls)


def note_unawaited(calls: Sequence[Call]) -> None:
    """Mark the calls of actors whose reply says nothing, and reaches nobody. Their transits must be noted first."""
    methods: defaultdict[str, list[tuple[Position, Position]]] = defaultdict(list)
    for call in calls:
        for attempt in call.attempts:
            if attempt.delivery and attempt.delivery.report.phase == "delivered":
                methods[call.target].append(
                    (attempt.arrival, attempt.reply.order if attempt.reply else _NEVER)
                )
    for spans in methods.values():
        # Now each has the last end of the methods that had arrived by then.
        spans[:] = accumulate(sorted(spans), lambda before, span: (span[0], max(before[1], span[1])))
    for call in calls:
        (first, *retries) = call.attempts
        if retries or call.outcome is None or not call.source.endswith(f"/{ACTOR_PROCESS}"):
            continue
        is_empty = (call.outcome.report.phase, call.outcome.report.text) == ("returned", "None")
        is_prompt = call.outcome.order.at - first.sent.at < LONG_WAIT and not (
            first.is_held or first.is_reply_held
        )
        spans = methods[call.source]
        earlier = bisect(spans, (first.sent, _NEVER))
        has_returned = earlier > 0 and spans[earlier - 1][1] < call.outcome.order
        call.is_unawaited = is_empty and is_prompt and has_returned and call.timed_out is None


def _note_overlaps(calls: Iterable[Call]) -> None:
    longest: dict[tuple[str, str], tuple[Position, Call]] = {}
    for call in calls:
        if call.outcome is not None:
            end, other = longest.setdefault((call.source, call.target), (call.outcome.order, call))
            if call.attempts[0].sent < end and other.request.text != call.request.text:
                call.overlaps = other.overlaps = True
            if end < call.outcome.order:
                longest[call.source, call.target] = call.outcome.order, call


def _keep_order_of_lanes(calls: Sequence[Call]) -> None:
    """Give a departure its own step if its arrow would follow something that its sender did or received later."""
    acts: defaultdict[str, list[tuple[Position, Attempt | None]]] = defaultdict(list)
    deliveries: defaultdict[str, list[Position]] = defaultdict(list)
    for call in calls:
        acts[call.source].append((call.attempts[0].sent, call.attempts[0]))
        ends = (call.timed_out, call.outcome.order if call.outcome else None)
        acts[call.source] += [(end, None) for end in ends if end]
        arrivals = [one.arrival for one in call.attempts if one.delivery]
        acts[call.target] += [(order, None) for order in arrivals]
        if call.request.verb != "signal":
            deliveries[call.target] += arrivals
    for own in acts.values():
        next_drawn = _NEVER
        for order, attempt in sorted(own, key=lambda act: act[0], reverse=True):
            if attempt is not None and next_drawn < attempt.arrival:
                attempt.is_overtaken = True
            next_drawn = min(next_drawn, order if attempt is None or attempt.is_split else attempt.arrival)
    for arrivals in deliveries.values():
        arrivals.sort()
    for call in calls:
        if (reply := call.attempts[-1].reply) and call.outcome:
            call.overtaken |= bool(first_between(deliveries[call.target], reply.order, call.outcome.order))
