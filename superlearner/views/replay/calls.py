"""Joins what callers and callees have reported into calls."""

from collections import defaultdict, deque
from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from typing import Literal, NamedTuple

from superlearner.core.durability.shards import ShardId
from superlearner.core.message_reports import TIMER, MessageReport
from superlearner.views.replay.steps import CLIENT, OUTSIDE, Position
from superlearner.views.stage.payloads import Callers

#: A sentence mentions a wait of at least this many seconds.
LONG_WAIT = 0.5
#: The verb of a stored call, which is drawn without its acknowledgement.
STORED = "store"
#: The results of an actor's call that its caller gets as an exception.
ERROR_RESULTS = ("error", "refused")


class Observation(NamedTuple):
    """A report and its position."""

    order: Position
    report: MessageReport


@dataclass
class Attempt:
    """One transmission of a request."""

    sent: Position
    delivery: Observation | None = None
    reply: Observation | None = None
    #: Whether the callee started or resumed between the transmission and its delivery.
    waited: bool = False
    #: Whether a fault has held the request, and its reply.
    is_held: bool = False
    is_reply_held: bool = False
    #: Whether that fault began only after the request had left.
    is_held_later: bool = False
    #: Whether its departure needs a step of its own, since its sender's next step precedes its arrival.
    is_overtaken: bool = False

    @property
    def is_split(self) -> bool:
        """Whether its departure and its arrival are separate steps."""
        return self.waited or self.is_held or self.is_overtaken

    @property
    def arrival(self) -> Position:
        """When it was delivered; if that is unknown, when it was sent."""
        return max(self.sent, self.delivery.order) if self.delivery else self.sent


@dataclass
class Call:
    """A call with its retries and its outcome, or a message that expects no reply."""

    request: MessageReport
    source: str
    target: str
    attempts: list[Attempt] = field(default_factory=list)
    #: What the caller got; None while it waits, or if it is not traced.
    outcome: Observation | None = None
    #: Whether it was addressed to the pid of a process that had already exited.
    to_old_pid: bool = False
    #: Whether an exit, a fault or another message came between its reply and that reply's arrival.
    overtaken: bool = False
    #: Why its callee could not act at its outcome.
    callee_status: Literal["down", "suspended"] | None = None
    #: Whether its caller had a different call to the same callee in flight, so that an outcome must name its call.
    overlaps: bool = False
    #: When its caller stopped waiting, although the call continued.
    timed_out: Position | None = None
    #: Whether its reply is a prompt None, which arrived when no method of its caller was left to await it.
    is_unawaited: bool = False
    #: Whether it has raised, and its callee has kept it as a failed call.
    is_kept: bool = False

    @property
    def has_caller(self) -> bool:
        """Whether anything can wait for its result, unlike for that of a stored call or a timer."""
        return not self.request.stored and self.request.verb != TIMER

    @property
    def is_to_entity(self) -> bool:
        """Whether its text begins with what it calls, such as ``carts['ann']``, so that its target is only a shard."""
        shard = ShardId.parse(sandbox_of(self.target))
        return shard is not None and self.request.text.startswith(
            (f"{shard.collection}[", f"{shard.collection}.")
        )

    @property
    def has_failed(self) -> bool:
        """Whether its caller got an error, or stopped waiting."""
        last = self.outcome or self.attempts[-1].reply
        return bool(
            self.timed_out
            or (last and (last.report.phase == "failed" or last.report.result in ERROR_RESULTS))
        )


def sandbox_of(address: str) -> str:
    """Return the sandbox of a lane, an address or a pid.

    >>> sandbox_of("shop/till"), sandbox_of("<alpha.shop.2>")
    ('shop', 'shop')
    """
    is_pid = address.startswith("<") and address.count(".") >= 2
    return address.split(".")[-2] if is_pid else address.partition("/")[0]


def join(reports: Sequence[MessageReport], names: Mapping[str, str]) -> list[Call]:
    """Return the calls that `reports` describe, oldest first; `names` has the lane of each known pid."""

    def lane(address: str) -> str:
        pid = address.rpartition("/")[2]
        return names.get(pid, f"{sandbox_of(pid)}/{pid}") if pid.startswith("<") else address

    observed = [Observation(Position(report.at, report.after, n), report) for n, report in enumerate(reports)]
    observed.sort(key=lambda one: (one.order.at, one.report.phase not in {"sent", "resent"}))
    endings = {
        one.report.id: one for one in observed if one.report.phase in {"returned", "failed", "replied"}
    }
    calls: dict[str, Call] = {}
    by_ticket: dict[str, Call] = {}
    for one in observed:
        order, report = one
        if report.stored:
            report = report._replace(verb=STORED)
        source = report.source_name or lane(report.source)
        ending = endings.get(report.id)
        call = by_ticket.get(report.ticket)
        if report.phase == "sent" and not (
            report.stored and call
        ):  # a later process may repeat a stored call
            outcome = None if report.stored else ending
            calls[report.id] = Call(report, source or CLIENT, lane(report.target), [Attempt(order)], outcome)
        elif report.phase == "resent" and report.id in calls:
            calls[report.id].attempts.append(Attempt(order))
        elif report.phase == "timed_out" and report.id in calls:
            calls[report.id].timed_out = order
        elif report.phase in {"delivered", "duplicate"} and not _is_postponed(report, ending):
            if call is None:  # its sender has not reported it
                call = calls[report.id] = Call(report, source or OUTSIDE, lane(report.target))
            _add_delivery(call, one, ending)
        if report.ticket and report.id in calls:
            by_ticket[report.ticket] = calls[report.id]
    return list(calls.values())


def _is_postponed(delivery: MessageReport, reply: Observation | None) -> bool:
    return delivery.stored and reply is not None and reply.report.result == "refused"


def _add_delivery(call: Call, delivery: Observation, reply: Observation | None) -> None:
    if not call.attempts or call.attempts[-1].delivery is not None:
        call.attempts.append(Attempt(delivery.order))
    call.attempts[-1].delivery = delivery
    call.attempts[-1].reply = reply
    if delivery.report.phase == "delivered":
        call.target = delivery.report.target


def waiting_at(calls: Iterable[Call], positions: Iterable[Position]) -> Iterator[dict[str, Callers]]:
    """Yield for each position, by sandbox, how many callers outside it are waiting, and since when."""
    changes: list[tuple[Position, bool, int, str]] = []
    for number, call in enumerate(calls):
        sent = call.attempts[0].sent
        target = sandbox_of(call.target)
        end = call.timed_out or (call.outcome.order if call.outcome else None)
        is_measured = (call.request.verb, call.request.phase) == ("call", "sent") and not call.is_unawaited
        # A process that dies reports no outcome, so only this client is known to be still waiting.
        if is_measured and (end or call.source == CLIENT) and sandbox_of(call.source) != target:
            changes.append((sent, False, number, target))
            if end:
                changes.append((max(sent, end), True, number, target))
    due = deque(sorted(changes))
    waiting: defaultdict[str, dict[int, float]] = defaultdict(dict)
    for position in positions:
        while due and due[0][0] <= position:
            order, has_ended, number, target = due.popleft()
            if has_ended:
                del waiting[target][number]
            else:
                waiting[target][number] = order.at
        yield {
            id: {"waiting": len(ones), "since": next(iter(ones.values()))}
            for id, ones in waiting.items()
            if ones
        }
