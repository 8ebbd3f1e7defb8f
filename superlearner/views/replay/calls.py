"""Joins what callers and callees have reported into calls, and describes each as steps."""

from __future__ import annotations

from collections import defaultdict, deque
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field, replace
from itertools import islice
from math import inf
from typing import Literal, NamedTuple

from superlearner.core.message_reports import MessageReport
from superlearner.views.replay.steps import CLIENT, OUTSIDE, DiagramMark, Position, ReplayStep
from superlearner.views.text import numbers as fmt

#: A sentence mentions a wait of at least this many seconds.
LONG_WAIT = 0.5
#: A delivery without a ticket is matched against this many of its sender's newest messages, and the oldest like it.
_CANDIDATES = 64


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
    #: Whether an exit or a fault came between its reply and that reply's arrival.
    overtaken: bool = False
    #: Why its callee could not act at its outcome.
    callee_status: Literal["down", "suspended"] | None = None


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
    routes: defaultdict[tuple[str, ...], _Route] = defaultdict(_Route)
    for one in observed:
        order, report = one
        # A callee only knows the sender of a call, not of other messages from outside.
        route = (report.verb, report.source if report.verb == "call" else "", sandbox_of(report.target))
        source = report.source_name or lane(report.source)
        ending = endings.get(report.id)
        if report.phase == "sent":
            calls[report.id] = Call(report, source or CLIENT, lane(report.target), [Attempt(order)], ending)
            routes[route].add(calls[report.id])
        elif report.phase == "resent" and report.id in calls:
            calls[report.id].attempts.append(Attempt(order))
        elif report.phase in {"delivered", "duplicate"}:
            local = report.verb != "call" and report.source
            call = None if local else routes[route].origin(one, ending)
            if call is None:
                call = calls[report.id] = Call(report, source or OUTSIDE, lane(report.target))
            if not call.attempts or call.attempts[-1].delivery is not None:
                call.attempts.append(Attempt(order))
            call.attempts[-1].delivery = one
            call.attempts[-1].reply = ending
            if report.phase == "delivered":
                call.target = report.target
    return list(calls.values())


class _Route:
    """The messages of one kind from one sender to one sandbox."""

    def __init__(self) -> None:
        self._by_ticket: dict[str, Call] = {}
        self._newest: deque[Call] = deque(maxlen=_CANDIDATES)
        #: By text, oldest first. In a burst, the next to arrive is not among the newest.
        self._alike: defaultdict[str, deque[Call]] = defaultdict(deque)

    def add(self, call: Call) -> None:
        """Note a message that was sent."""
        if call.request.ticket:
            self._by_ticket[call.request.ticket] = call
        else:
            self._newest.append(call)
            self._alike[call.request.text].append(call)

    def origin(self, delivery: Observation, reply: Observation | None) -> Call | None:
        """Return the call that a delivery belongs to; None if its sender has not reported it."""
        if delivery.report.ticket:
            return self._by_ticket.get(delivery.report.ticket)
        alike = self._alike[delivery.report.text]
        while alike and (alike[0].attempts[-1].delivery or _ended_before(alike[0], delivery)):
            alike.popleft()
        return _best_fit([*islice(alike, 1), *self._newest], delivery, reply)


def _ended_before(call: Call, delivery: Observation) -> bool:
    return call.outcome is not None and call.outcome.order.at < delivery.order.at


def _best_fit(candidates: Iterable[Call], delivery: Observation, reply: Observation | None) -> Call | None:
    """Choose among messages that carry no id. Unequal texts tell them apart; those that read alike arrive in order."""

    def is_open(call: Call) -> bool:
        return call.request.verb == "call" and not _ended_before(call, delivery)

    def undelivered(call: Call) -> bool:
        return call.attempts[-1].delivery is None

    def fit(call: Call) -> tuple[bool, ...]:
        got = call.outcome.report if call.outcome else None
        consistent = not (got and reply and got.phase == "returned" and got.text != reply.report.text)
        report = delivery.report
        return (
            call.request.text == report.text,
            call.request.target == report.target,
            consistent,
            is_open(call),
            undelivered(call),
        )

    def possible(call: Call) -> bool:
        same = call.request.text == delivery.report.text
        return (undelivered(call) and (same or is_open(call))) or (same and is_open(call))

    return max(filter(possible, candidates), key=fit, default=None)


def call_steps(
    calls: Iterable[Call], name: Callable[[str], str], traced: Mapping[str, float], *, live: bool
) -> Iterator[ReplayStep]:
    """Yield the steps of all calls; `traced` has the time from which each sandbox reports every delivery."""
    earlier: dict[tuple[object, ...], Call] = {}
    for call in calls:
        key = (call.source, call.target, call.request.text, call.request.request_id)
        before = earlier.get(key)
        earlier[key] = call
        is_whole = "…" not in call.request.text and "..." not in call.request.text
        again = before is not None and (call.request.request_id is not None or (_failed(before) and is_whole))
        for attempt in call.attempts:
            retried = attempt is not call.attempts[-1]
            unanswered = retried or _failed(call)
            over = unanswered if call.request.verb == "call" else not live
            is_traced = attempt.sent.at >= traced.get(sandbox_of(call.target), inf)
            lost = over and attempt.delivery is None and is_traced
            request = _request(call, attempt, name, again=again, lost=lost)
            yield from _with_wait(request, call, attempt, name)
            reply = attempt.delivery if _is_duplicate(attempt) else attempt.reply
            if unanswered and reply is not None:
                yield _lost_reply(call, reply, name)
        # Where the caller is not traced, the reply is the last that is known.
        outcome = call.outcome if call.request.phase == "sent" else call.attempts[-1].reply
        if outcome is not None:
            yield _outcome(call, outcome, name)


def _failed(call: Call) -> bool:
    return call.outcome is not None and call.outcome.report.phase == "failed"


def _is_duplicate(attempt: Attempt) -> bool:
    return attempt.delivery is not None and attempt.delivery.report.phase == "duplicate"


def _request(
    call: Call, attempt: Attempt, name: Callable[[str], str], *, again: bool, lost: bool
) -> ReplayStep:
    request = call.request
    source = name(call.source)
    target = name(call.target)
    label = fmt.shorten(request.text, 60)
    resent = attempt is not call.attempts[0]
    id = f" (request id {request.request_id!r})" if request.request_id else ""
    note = f"id {request.request_id!r}" if request.request_id else ""
    if call.to_old_pid:
        note = f"{request.verb} by old pid"
        target = f"{target} by its old pid"
    elif request.target.endswith(">"):
        note = f"{request.verb} by pid"
        target = f"{target} by pid"
    if request.verb == "signal":
        summary = f"{target} is notified"
        text = f"{target} receives {label} about {source}"
    elif request.verb != "call":
        summary = f"{source} sends to {target}"
        text = f"{source} {request.verb}s {label} to {target}"
    elif resent:
        summary = f"a call to {target} is retried"
        text = f"The call {label} to {target} is retried automatically{id}"
    else:
        summary = f"{source} calls {target} with {label}"
        text = f"{source} calls {target} {'again ' if again else ''}with {label}{id}"
    text += ", but no delivery is recorded." if lost else "."
    mark = DiagramMark(
        "call" if request.verb == "call" else "cast",
        call.source,
        label,
        call.target,
        bad=lost,
        repeated=again or resent,
        call=request.id,
        summary=summary,
        note=note,
    )
    if request.verb == "signal" and request.text.endswith("('noproc')"):  # its subject was dead already
        mark = replace(mark, lane=f"{sandbox_of(call.target)}/", note="by the sandbox")
    return ReplayStep(attempt.sent, attempt.sent, text, (mark,))


def _with_wait(
    request: ReplayStep, call: Call, attempt: Attempt, name: Callable[[str], str]
) -> Iterator[ReplayStep]:
    """Yield a request. If it waited for its callee, the wait begins on the caller's lane, and the arrow comes later."""
    if not attempt.waited or attempt.delivery is None:
        yield request
        return
    [arrow] = request.marks
    target = name(call.target)
    arrival = attempt.delivery.order
    text = request.text
    if attempt is call.attempts[0]:  # during a retry, the caller is waiting already
        waits = replace(arrow, to="", repeated=False, note="waits", summary=f"a call waits for {target}")
        yield replace(request, text=f"{text} The call waits.", marks=(waits,))
        text = f"The waiting call {arrow.label} reaches {target}."
    yield ReplayStep(arrival, arrival, text, (arrow,))


def _lost_reply(call: Call, reply: Observation, name: Callable[[str], str]) -> ReplayStep:
    source = name(call.source)
    target = name(call.target)
    stored = reply.report.phase == "duplicate"
    label = "stored reply" if stored else fmt.shorten(reply.report.text, 60)
    late = call.outcome is not None and call.outcome.order < reply.order
    did = "repeats its stored reply" if stored else f"handles the call and replies {label}"
    fate = f"{source} is no longer waiting" if late else f"the reply never reaches {source}"
    summary = f"a reply from {target} is lost"
    mark = DiagramMark("reply", call.target, label, call.source, bad=True, summary=summary)
    return ReplayStep(reply.order, reply.order, f"{target} {did}, but {fate}.", (mark,))


def _outcome(call: Call, outcome: Observation, name: Callable[[str], str]) -> ReplayStep:
    source = name(call.source)
    target = name(call.target)
    label = fmt.shorten(outcome.report.text, 60)
    waited = outcome.order.at - call.attempts[0].sent.at
    after = f" after {fmt.seconds(waited)}" if waited >= LONG_WAIT else ""
    if _failed(call):
        summary = f"{source} gets {label}"
        text = f"{summary}{after} instead of a reply from {target}."
        if label == "CancelledError":
            label = "stops waiting"
            summary = f"{source} stops waiting for {target}"
            text = f"{summary}{after}."
        mark = DiagramMark(
            "event", call.source, label, symbol="!", bad=True, call=call.request.id, summary=summary
        )
    else:
        stored = _is_duplicate(call.attempts[-1])
        text = f"{target} replies {label} to {source}{after}."
        if call.overtaken:
            text = f"The reply {label}, which {target} sent earlier, reaches {source}{after}."
        if stored:
            text = f"The request id is known, so {source} gets the stored reply {label}{after}."
        mark = DiagramMark("reply", call.target, label, call.source, repeated=stored, call=call.request.id)
        if stored and call.callee_status:
            text = (
                f"{target} is {call.callee_status}, but its sandbox knows the request id and repeats the stored "
                f"reply {label}."
            )
            mark = replace(mark, lane=f"{sandbox_of(call.target)}/", note="by the sandbox")
    return ReplayStep(outcome.order, outcome.order, text, (replace(mark, note=mark.note or after.strip()),))


def waiting_at(calls: Iterable[Call], position: Position) -> dict[str, dict[str, float]]:
    """Return, by sandbox, how many calls from outside it have no outcome yet, and when the oldest was sent."""
    callers: dict[str, dict[str, float]] = {}
    for call in calls:
        sent = call.attempts[0].sent
        target = sandbox_of(call.target)
        # A process that dies reports no outcome, so only this client is known to be still waiting.
        is_open = position < call.outcome.order if call.outcome else call.source == CLIENT
        is_measured = (call.request.verb, call.request.phase) == ("call", "sent")
        if is_measured and is_open and sent <= position and sandbox_of(call.source) != target:
            callers.setdefault(target, {"waiting": 0, "since": sent.at})["waiting"] += 1
    return callers


def join_round_trips(steps: Iterable[ReplayStep]) -> list[ReplayStep]:
    """Merge each request with its reply, if that is prompt and nothing happens between them."""
    joined: list[ReplayStep] = []
    for step in steps:
        reply = step.marks[0]
        before = joined[-1] if joined else None
        if (
            before is not None
            and reply.kind == "reply"
            and not (reply.bad or reply.repeated)
            and before.marks[-1].call == reply.call
            and step.end.at - before.start.at < LONG_WAIT
        ):
            result = f"{reply.label} {reply.note}".rstrip()
            text = f"{before.text.removesuffix('.')} and gets {result}."
            joined[-1] = replace(before, end=step.end, text=text, marks=(*before.marks, reply))
        else:
            joined.append(step)
    return joined
