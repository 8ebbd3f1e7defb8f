"""Says which messages a restored checkpoint is too old for, so that a replay explains a lost write."""

from collections.abc import Iterable, Iterator, Sequence
from dataclasses import replace
from math import inf

from superlearner.core.history import Event
from superlearner.views.replay.calls import Call, sandbox_of
from superlearner.views.replay.steps import Position, ReplayStep
from superlearner.views.text import numbers as fmt


def with_lost_calls(
    steps: Iterable[ReplayStep], events: Iterable[tuple[Position, Event]], calls: Sequence[Call]
) -> list[ReplayStep]:
    """Add to each restart the messages that its sandbox handled after the checkpoint that it restores."""
    endings = dict(_endings(events, calls))
    return [
        replace(step, text=f"{step.text.removesuffix('.')} {endings[step.seq, step.end.at]}")
        if (step.seq, step.end.at) in endings
        else step
        for step in steps
    ]


def _endings(
    events: Iterable[tuple[Position, Event]], calls: Sequence[Call]
) -> Iterator[tuple[tuple[int, float], str]]:
    # A restart is recorded only after the new host has begun to reply, so exits separate the calls of the hosts.
    previous_exit: dict[str | None, float] = {}
    exits: dict[str | None, float] = {}
    for order, event in events:
        if event.kind in {"host_exited", "sandbox_restarting"}:
            exits.setdefault(event.sandbox, event.at)
        elif event.kind == "sandbox_created":
            exits.pop(event.sandbox, None)
        elif event.kind == "sandbox_restarted" and event.sandbox in exits:
            since = max(event.detail.get("restored_at") or inf, previous_exit.get(event.sandbox, -inf))
            until = previous_exit[event.sandbox] = exits.pop(event.sandbox)
            lost = [
                call
                for call in calls
                if sandbox_of(call.target) == event.sandbox != sandbox_of(call.source)
                and _may_have_written(call, since, until)
            ]
            if lost:
                yield (event.seq, order.at), _ending(lost)


def _may_have_written(call: Call, since: float, until: float) -> bool:
    """Return whether a message came between two times, is not known to be a read, and is not repeated later."""
    last = call.attempts[-1]
    if call.request.stored:
        return False
    if call.request.verb != "call":
        return last.delivery is not None and since < last.delivery.order.at <= until
    outcome = call.outcome
    if outcome is not None and outcome.report.phase != "returned":
        return False  # its caller got no answer
    if last.delivery is not None:
        if last.reply is None or last.reply.report.read_only:
            return False
        return since < last.delivery.order.at and last.reply.order.at <= until
    # The callee is not traced, or its node died before the report. Only it knows whether an actor's method, whose reply
    # has a `result`, is read-only, and whether a request with an id got a stored reply.
    if outcome is None or outcome.report.result or call.request.request_id:
        return False
    return since < call.attempts[0].sent.at and outcome.order.at <= until


def _ending(lost: Sequence[Call]) -> str:
    are_calls = all(call.request.verb == "call" for call in lost)
    verb = "answered" if are_calls else "received"
    noun = "call" if are_calls else "message"
    if len(lost) > 1:
        return f"taken before it {verb} {len(lost)} more {noun}s: if they changed its state, that is lost."
    request = fmt.shorten(lost[0].request.text, 40)
    return f"taken before it last {verb} {request}: if this {noun} changed its state, that is lost."
