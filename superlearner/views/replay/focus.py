"""Finds the steps of a replay that show given events and calls."""

from collections.abc import Iterable, Sequence
from dataclasses import replace

from superlearner._util.immutable import immutable
from superlearner.core.checking.operations import Operation
from superlearner.core.history import Event
from superlearner.core.message_reports import message_text
from superlearner.views.replay.steps import CLIENT, ReplayStep


@immutable
class RecordedCall(Operation):
    """A call or a timer of a recording, as evidence. Its `argument` and `value` are texts, such as ``take(30)``."""

    #: The id of its reports.
    id: str = ""
    #: What the replay says about it.
    sentence: str = ""
    has_raised: bool = False


def step_of(focus: Event | Operation | None, steps: Sequence[ReplayStep]) -> ReplayStep | None:
    """Return the step of an event or of a call's outcome, or else the last one before it."""
    if focus is None or not steps:
        return None
    if isinstance(focus, RecordedCall) and (own := [step for step in steps if step.call == focus.id]):
        return own[-1]
    at = focus.at if isinstance(focus, Event) else focus.completed or focus.invoked
    before = [step for step in steps if step.end.at <= at] or steps[:1]
    if isinstance(focus, Event):
        own = [step for step in before if step.seq == focus.seq]
        postponed = [step for step in steps if step.is_fault and step.seq == focus.seq > 0]
        return (own or postponed[:1] or before)[-1]
    outcomes = [step for step in before if _ends_client_call(step)]
    # In simulated time, later calls may end at the same instant.
    reply = message_text(focus.value)
    exact = [step for step in outcomes if step.end.at >= focus.invoked and step.marks[-1].label == reply]
    return (exact or outcomes or before)[-1]


def with_citations(steps: Sequence[ReplayStep], evidence: Iterable[Event | Operation]) -> list[ReplayStep]:
    """Mark the steps that show the evidence: of a call, its request, its last retry, and any result but None."""
    cited = set()
    for item in evidence:
        if (last := step_of(item, steps)) is None:
            continue
        own = [step for step in steps if step.call == last.call] if last.call else []
        requests = [
            step for step in own if step.marks[0].kind in {"call", "cast"} and step.weight != "routine"
        ]
        retries = [step for step in requests if step.marks[0].repeated]
        cited |= {id(step) for step in (*requests[:1], *retries[-1:])}
        if not requests or last.marks[0].label != "None":
            cited.add(id(last))
    return [replace(step, is_cited=True, weight="cause") if id(step) in cited else step for step in steps]


def felt_by_caller(step: ReplayStep, steps: Sequence[ReplayStep]) -> ReplayStep:
    """Return the outcome of the call that was waiting during an event's step; without one, that step."""
    following = steps.index(step) + 1
    sent = {mark.call for earlier in steps[:following] for mark in earlier.marks if mark.kind == "call"}
    outcomes = (one for one in steps[following:] if _ends_client_call(one) and one.marks[-1].call in sent)
    return next(outcomes, step) if step.seq else step


def _ends_client_call(step: ReplayStep) -> bool:
    last = step.marks[-1]
    return last.kind != "call" and (last.to or last.lane) == CLIENT
