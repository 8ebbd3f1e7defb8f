"""Says which calls a restored checkpoint is too old for, so that a replay explains a lost write."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Sequence
from dataclasses import replace
from math import inf

from superlearner.core.history import Event
from superlearner.views.replay.calls import Call, sandbox_of
from superlearner.views.replay.steps import ReplayStep
from superlearner.views.text import numbers as fmt


def with_lost_calls(
    steps: Iterable[ReplayStep], events: Iterable[Event], calls: Sequence[Call]
) -> list[ReplayStep]:
    """Add to each restart the calls that its sandbox answered after the checkpoint that it restores."""
    endings = dict(_endings(events, calls))
    return [
        replace(step, text=f"{step.text.removesuffix('.')} {endings[step.seq, step.end.at]}")
        if (step.seq, step.end.at) in endings
        else step
        for step in steps
    ]


def _endings(events: Iterable[Event], calls: Sequence[Call]) -> Iterator[tuple[tuple[int, float], str]]:
    # A restart is recorded only after the new host has begun to reply, so exits separate the calls of the hosts.
    previous_exit: dict[str | None, float] = {}
    exits: dict[str | None, float] = {}
    for event in events:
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
                and _ran_between(call, since, until)
            ]
            if lost:
                yield (event.seq, event.at), _ending(lost)


def _ran_between(call: Call, since: float, until: float) -> bool:
    """Return whether a call is known to have begun and ended between two times."""
    if any(attempt.delivery for attempt in call.attempts):
        return any(
            one.delivery and one.reply and since < one.delivery.order.at and one.reply.order.at <= until
            for one in call.attempts
        )
    # The callee is not traced, or died before its report. A request with an id may have got a stored reply.
    outcome = call.outcome
    if outcome is None or outcome.report.phase != "returned" or call.request.request_id:
        return False
    return since < call.attempts[0].sent.at and outcome.order.at <= until


def _ending(lost: Sequence[Call]) -> str:
    if len(lost) > 1:
        return f"taken before it answered {len(lost)} more calls: any changes that they made are lost."
    request = fmt.shorten(lost[0].request.text, 40)
    return f"taken before it last answered {request}: any change that this call made is lost."
