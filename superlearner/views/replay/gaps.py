"""What a recording lacks, and how one that is too large loses its middle: first states, then calls, and faults last."""

from collections import Counter
from collections.abc import Callable, Iterator, Sequence
from contextlib import suppress
from dataclasses import dataclass, field

from superlearner.core.history import Event, is_routine
from superlearner.core.message_reports import MessageReport
from superlearner.core.snapshot.cluster import ClusterSnapshot
from superlearner.errors import MissedEvents
from superlearner.views.replay.calls import STORED, join
from superlearner.views.replay.events import is_fault

#: How many of the first and the last items outrank all others.
KEPT_AT_EACH_END = 50


@dataclass
class Gaps:
    """What is missing from a recording or a replay."""

    #: How many of each ``state``, ``call`` and ``event`` were dropped from the middle.
    dropped: Counter[str] = field(default_factory=Counter)
    #: The tickets of the dropped calls whose delivery may still be reported.
    tickets: set[str] = field(default_factory=set)
    #: The sandboxes whose last reports did not arrive.
    unreachable: Sequence[str] = ()
    #: Whether messages were still in flight at the end.
    is_unfinished: bool = False

    def sentences(self) -> Iterator[str]:
        """Yield a sentence for each kind of gap."""
        counts = [(noun, self.dropped[noun]) for noun in ("state", "call", "event")]
        if parts := [f"{count:,} {noun}{'s' * (count > 1)}" for noun, count in counts if count]:
            yield f"To stay within its size limit, the replay omits from its middle: {', '.join(parts)}."
        if self.unreachable:
            yield f"The last steps of {', '.join(self.unreachable)} may be missing: no response at the end."
        if self.is_unfinished:
            yield "The recording stopped waiting for messages in flight, so later steps may be missing."


def most_important[T](items: Sequence[T], count: int, rank: Callable[[T], int]) -> set[int]:
    """Return the indexes of `count` items: both ends, then by rank, and within a rank from the outside in.

    >>> sorted(most_important("....!....", 5, lambda item: item == "!"))
    [0, 1, 4, 7, 8]
    """

    def importance(index: int) -> tuple[bool, int, int]:
        distance = min(index, len(items) - 1 - index)
        return distance < min(KEPT_AT_EACH_END, count // 4), rank(items[index]), -distance

    return set(sorted(range(len(items)), key=importance, reverse=True)[:count])


def fewer_reports(reports: list[MessageReport], size: int, gaps: Gaps) -> list[MessageReport]:
    """Return about `size` of the reports; a call keeps all of its own, or none."""
    reports = _fewer_states(reports, gaps)
    if len(reports) <= size:
        return reports
    calls = join(reports, {})
    kept = most_important(calls, len(calls) * size // len(reports), lambda call: call.has_failed)
    gaps.dropped["call"] += len(calls) - len(kept)
    ids = {""}
    for index, call in enumerate(calls):
        deliveries = [one.delivery.report.id for one in call.attempts if one.delivery]
        if index in kept:
            ids.update([call.request.id, *deliveries])
        elif (
            call.request.ticket
            and call.request.verb in {"call", STORED}
            and not deliveries
            and call.outcome is None
        ):
            gaps.tickets.add(call.request.ticket)
    return [report for report in reports if report.id in ids]


def _fewer_states(reports: list[MessageReport], gaps: Gaps) -> list[MessageReport]:
    """Keep each lane's last state in the middle, and empty its first one, so that no stale state is shown."""
    margin = len(reports) // 10
    middle = [index for index in range(margin, len(reports) - margin) if reports[index].phase == "state"]
    first = {reports[index].target: index for index in reversed(middle)}
    last = {reports[index].target: index for index in middle}
    dropped = set(middle) - set(last.values())
    gaps.dropped["state"] += sum(bool(reports[index].fields) for index in dropped)
    return [
        report._replace(fields=()) if index in dropped else report
        for index, report in enumerate(reports)
        if index not in dropped or index == first[report.target]
    ]


def fewer_events(
    snapshot: ClusterSnapshot, events: Sequence[Event | ClusterSnapshot], size: int, gaps: Gaps
) -> tuple[list[Event | ClusterSnapshot], list[int]]:
    """Return `size` of the events that follow `snapshot`, with a snapshot after each gap, and the new index of each."""
    wanted = most_important(events, size, _rank)
    kept: list[Event | ClusterSnapshot] = []
    indexes = []
    for index, event in enumerate(events):
        indexes.append(len(kept))
        if index not in wanted:
            gaps.dropped["event"] += _rank(event) > 0
        elif index - 1 in wanted:
            kept.append(event)
        else:
            kept += [snapshot, event]
        with suppress(MissedEvents):  # a snapshot follows
            snapshot = event if isinstance(event, ClusterSnapshot) else snapshot.after(event)
    return kept, indexes


def _rank(event: Event | ClusterSnapshot) -> int:
    if not isinstance(event, Event) or not event.seq or is_routine(event):
        return 0
    return 2 if is_fault(event) else 1
