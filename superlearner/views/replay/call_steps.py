"""Describes each call as steps. An arrow is drawn when its message arrives."""

import re
from collections import defaultdict
from collections.abc import Callable, Container, Iterable, Iterator
from dataclasses import replace

from superlearner.core.message_reports import TIMER
from superlearner.views.replay.calls import (
    ERROR_RESULTS,
    LONG_WAIT,
    STORED,
    Attempt,
    Call,
    Observation,
    sandbox_of,
)
from superlearner.views.replay.steps import DiagramMark, Position, ReplayStep, is_whole
from superlearner.views.text import numbers as fmt


def call_steps(
    calls: Iterable[Call], name: Callable[[str], str], traced: Container[str], *, live: bool
) -> Iterator[ReplayStep]:
    """Yield the steps of all calls; `traced` has the sandboxes that report every delivery."""
    earlier: dict[tuple[object, ...], Call] = {}
    runs: defaultdict[str, set[int]] = defaultdict(set)
    for call in calls:
        if call.request.verb == TIMER or (call.request.is_retry and call.source == call.target):
            yield from _own_runs(call, name)
            continue
        if runs[call.source] and call.request.run_id not in runs[call.source]:
            yield _rerun(call, name)
        runs[call.source].add(call.request.run_id)
        key = (call.source, call.target, call.request.text, call.request.request_id)
        before = earlier.get(key)
        earlier[key] = call
        again = before is not None and (
            call.request.request_id is not None or (_failed(before) and is_whole(call.request.text))
        )
        for attempt in call.attempts:
            retried = attempt is not call.attempts[-1]
            unanswered = retried or _failed(call)
            over = (
                unanswered
                if call.request.verb == "call"
                else not (live or attempt.is_held or call.request.stored)
            )
            is_missing = attempt.delivery is None and sandbox_of(call.target) in traced
            request = _request(call, attempt, name, again=again, lost=over and is_missing)
            if attempt.delivery is not None:
                yield from _delivered(request, call, attempt, name)
            elif (is_missing or attempt.is_held) and not over and call.outcome is None:
                yield _departure(request, call, attempt, name)
            else:
                yield request
            reply = attempt.delivery if _is_duplicate(attempt) else attempt.reply
            if reply is not None and not (call.request.stored or _is_withdrawn(call)):
                yield from _unreceived_reply(call, attempt, reply, name, is_lost=unanswered)
        if call.timed_out is not None:
            yield _timeout(call, call.timed_out, name)
        # Where the caller is not traced, the reply is the last that is known.
        outcome = call.outcome if call.request.phase == "sent" else call.attempts[-1].reply
        if _is_withdrawn(call) and (last := outcome or call.attempts[-1].reply):
            yield _withdrawal(call, last.order, name)
        elif outcome is not None and not (call.request.stored or call.is_unawaited):
            yield _outcome(call, outcome, name)


def _failed(call: Call) -> bool:
    return call.outcome is not None and call.outcome.report.phase == "failed"


def _is_duplicate(attempt: Attempt) -> bool:
    return attempt.delivery is not None and attempt.delivery.report.phase == "duplicate"


def _is_withdrawn(call: Call) -> bool:
    """Return whether a call was cancelled in its callee's mailbox."""
    return any(one and one.report.result == "cancelled" for one in (call.attempts[-1].reply, call.outcome))


def _result(reply: Observation) -> str:
    """Return the label of a reply. That of an exception is not shortened, since its end often explains it."""
    return reply.report.text if reply.report.result in ERROR_RESULTS else fmt.shorten(reply.report.text, 60)


def _rerun(call: Call, name: Callable[[str], str]) -> ReplayStep:
    """Return the step before the first call of a task's further run."""
    order = call.attempts[0].sent
    summary = f"Dask runs {name(call.source)} again"
    mark = DiagramMark("event", call.source, "runs again", symbol="↻", summary=summary)
    return ReplayStep(order, order, f"{summary}, from its beginning.", (mark,), weight="cause")


def _own_runs(call: Call, name: Callable[[str], str]) -> Iterator[ReplayStep]:
    """Yield the steps of a timer, or of the retry of a failed call. No message travels between two lanes for them."""
    request = call.request
    label = fmt.shorten(request.text, 60)
    if request.is_retry:
        summary = f"{name(call.target)} retries the failed call {label}"
        mark = DiagramMark("event", call.target, f"retry {label}", symbol="↻")
    else:
        summary = f"{name(call.target)} runs its timer for {label}"
        mark = DiagramMark("event", call.target, f"timer {_method_of(request.text)}()", symbol="◷")
    mark = replace(mark, call=request.id, summary=summary, content=request.text)
    for attempt in call.attempts:
        if attempt.delivery is not None and not (
            attempt.reply and attempt.reply.report.result == "duplicate"
        ):
            yield _with_failure(
                ReplayStep(attempt.arrival, attempt.arrival, f"{summary}.", (mark,)), call, attempt
            )


def _method_of(text: str) -> str:
    """Return the method of a call, since its entity and its arguments would fill a label.

    >>> _method_of("carts['Ann'].expire(Seat(7))"), _method_of("expire()")
    ('expire', 'expire')
    """
    found = re.search(r"(\w+)\(", text)
    return found[1] if found else text


def _with_failure(step: ReplayStep, call: Call, attempt: Attempt) -> ReplayStep:
    """Add what a stored call or a timer has raised, since it has no reply that could show it."""
    if call.has_caller or attempt.reply is None or attempt.reply.report.result != "error":
        return step
    error = attempt.reply.report.text
    [mark] = step.marks
    note = f"raised {error.partition('(')[0]}"
    text = f"{step.text} It raises {error}"
    if call.is_kept:
        note += ", kept"
        text += ", and is kept as a failed call"
    mark = replace(mark, note=note, bad=mark.kind == "event")  # a bad arrow is one that did not arrive
    return replace(step, text=f"{text}.", marks=(mark,), has_raised=True)


def _withdrawal(call: Call, order: Position, name: Callable[[str], str]) -> ReplayStep:
    summary = f"{name(call.source)} cancels a call to {name(call.target)}"
    text = f"{summary} before it starts, so {fmt.shorten(call.request.text, 60)} never runs."
    mark = DiagramMark(
        "event", call.source, "cancels", symbol="!", bad=True, call=call.request.id, summary=summary
    )
    return ReplayStep(order, order, text, (mark,))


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
    elif request.verb == STORED:
        is_duplicate = attempt.reply is not None and attempt.reply.report.result == "duplicate"
        note = "duplicate" if is_duplicate else "stored call"
        summary = f"{source} sends {target} the stored call {label}"
        if call.is_to_entity:
            summary = f"{source} sends the stored call {label}"
        text = f"{summary}{' again' * resent}{', which is skipped as a duplicate' * is_duplicate}"
    elif request.verb != "call":
        summary = f"{source} sends to {target}"
        text = f"{source} {request.verb}s {label} to {target}"
    elif resent:
        summary = f"a call to {target} is retried"
        text = f"The call {label} to {target} is retried automatically{id}"
    elif call.is_to_entity:
        summary = f"{source} calls {label}"
        text = f"{summary}{' again' * again} in {target}"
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
        content=request.text,
    )
    if request.verb == "signal" and request.text.endswith("('noproc')"):  # its subject was dead already
        mark = replace(mark, lane=f"{sandbox_of(call.target)}/", note="by the sandbox")
    return ReplayStep(attempt.sent, attempt.sent, text, (mark,))


def _delivered(
    request: ReplayStep, call: Call, attempt: Attempt, name: Callable[[str], str]
) -> Iterator[ReplayStep]:
    """Yield the arrival of a request, after its departure if something came between them."""
    text = request.text
    # During a retry, the caller is waiting already.
    if attempt.is_split and attempt is call.attempts[0]:
        yield _departure(request, call, attempt, name)
        what = f"{_noun(call)} {request.marks[0].label}"
        if attempt.waited:
            text = f"The waiting {what} reaches {name(call.target)}."
        else:
            text = (
                f"The {'held ' * attempt.is_held}{what} from {name(call.source)} reaches {name(call.target)}."
            )
    yield _with_failure(
        replace(request, start=attempt.arrival, end=attempt.arrival, text=text), call, attempt
    )


def _noun(call: Call) -> str:
    return {"call": "call", STORED: "stored call"}.get(call.request.verb, "message")


def _departure(request: ReplayStep, call: Call, attempt: Attempt, name: Callable[[str], str]) -> ReplayStep:
    if attempt.waited:
        note = "waits"
        fate = "The call waits."
    elif attempt.is_held:
        note = "held"
        fate = f"A fault {'will hold' if attempt.is_held_later else 'holds'} the {_noun(call)}."
    else:
        note = "sent"
        fate = "It is in transit." if attempt.delivery else "No delivery is recorded."
    summary = f"a {_noun(call)} to {name(call.target)} is pending"
    mark = replace(request.marks[0], to="", toward=call.target, repeated=False, note=note, summary=summary)
    is_stalled = note == "held" or attempt.delivery is None
    step = replace(request, text=f"{request.text} {fate}", marks=(mark,), is_stalled=is_stalled)
    return replace(step, weight="routine") if note == "sent" and attempt.delivery else step


def _timeout(call: Call, order: Position, name: Callable[[str], str]) -> ReplayStep:
    summary = f"{name(call.source)} stops waiting for {name(call.target)}"
    waited = fmt.seconds(max(0.001, order.at - call.attempts[0].sent.at))
    text = f"{summary} after {waited}; the call {fmt.shorten(call.request.text, 60)} continues."
    mark = DiagramMark(
        "event", call.source, "stops waiting", symbol="!", bad=True, call=call.request.id, summary=summary
    )
    return ReplayStep(order, order, text, (mark,))


def _unreceived_reply(
    call: Call, attempt: Attempt, reply: Observation, name: Callable[[str], str], *, is_lost: bool
) -> Iterator[ReplayStep]:
    """Yield the departure of a reply that is lost or held, or whose arrival is not recorded."""
    if is_lost:
        yield _lost_reply(call, reply, name)
    elif attempt.is_reply_held or (call.request.phase == "sent" and call.outcome is None):
        label = "its stored reply" if _is_duplicate(attempt) else _result(reply)
        fate = "a fault holds the reply" if attempt.is_reply_held else "no arrival is recorded"
        text = f"{name(call.target)} replies {label} to {name(call.source)}, but {fate}."
        note = "held" if attempt.is_reply_held else "sent"
        mark = DiagramMark("reply", call.target, label, toward=call.source, note=note)
        yield ReplayStep(reply.order, reply.order, text, (mark,), is_stalled=True, answers=call.request.id)


def _lost_reply(call: Call, reply: Observation, name: Callable[[str], str]) -> ReplayStep:
    source = name(call.source)
    target = name(call.target)
    stored = reply.report.phase == "duplicate"
    label = "stored reply" if stored else _result(reply)
    late = call.outcome is not None and call.outcome.order < reply.order
    verb = "refuses" if reply.report.result == "refused" else "handles"
    did = "repeats its stored reply" if stored else f"{verb} the call and replies {label}"
    fate = f"{source} is no longer waiting" if late else f"the reply never reaches {source}"
    summary = f"a reply from {target} is lost"
    mark = DiagramMark("reply", call.target, label, call.source, bad=True, summary=summary)
    return ReplayStep(
        reply.order, reply.order, f"{target} {did}, but {fate}.", (mark,), answers=call.request.id
    )


def _outcome(call: Call, outcome: Observation, name: Callable[[str], str]) -> ReplayStep:
    source = name(call.source)
    target = name(call.target)
    label = _result(outcome)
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
        kind = "the exception " if outcome.report.result in ERROR_RESULTS else ""
        text = f"{target} replies {kind}{label} to {source}{after}."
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
    content = outcome.report.text
    if call.overlaps:
        text = f"{text} That ends the call {fmt.shorten(call.request.text, 60)}."
        content = f"{call.request.text}: {content}"
    marks = (replace(mark, note=mark.note or after.strip(), content=content),)
    return ReplayStep(
        outcome.order, outcome.order, text, marks, has_raised=outcome.report.result in ERROR_RESULTS
    )


def join_round_trips(steps: Iterable[ReplayStep]) -> list[ReplayStep]:
    """Merge each request with its reply, if that is prompt and nothing happens between them."""
    joined: list[ReplayStep] = []
    abandoned = set()
    for step in steps:
        reply = step.marks[0]
        if reply.kind == "event":
            abandoned.add(reply.call)
        before = joined[-1] if joined else None
        if (
            before is not None
            and reply.kind == "reply"
            and not (reply.bad or reply.repeated)
            and reply.call
            and before.marks[-1].call == reply.call
            and before.marks[-1].to
            and reply.call not in abandoned
            and step.end.at - before.start.at < LONG_WAIT
        ):
            result = f"{reply.label} {reply.note}".rstrip()
            text = f"{before.text.removesuffix('.')} and gets {'the exception ' * step.has_raised}{result}."
            joined[-1] = replace(
                before, end=step.end, text=text, marks=(*before.marks, reply), has_raised=step.has_raised
            )
        else:
            joined.append(step)
    return joined
