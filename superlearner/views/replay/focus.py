"""Finds the steps of a replay that show given events and calls."""

from __future__ import annotations

from collections.abc import Sequence

from superlearner.core.checking.operations import Operation
from superlearner.core.history import Event
from superlearner.core.message_reports import message_text
from superlearner.views.replay.steps import CLIENT, ReplayStep


def step_of(focus: Event | Operation | None, steps: Sequence[ReplayStep]) -> ReplayStep | None:
    """Return the step of an event or of a call's outcome, or else the last one before it."""
    if focus is None or not steps:
        return None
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


def felt_by_caller(step: ReplayStep, steps: Sequence[ReplayStep]) -> ReplayStep:
    """Return the outcome of the call that was waiting during an event's step; without one, that step."""
    following = steps.index(step) + 1
    sent = {mark.call for earlier in steps[:following] for mark in earlier.marks if mark.kind == "call"}
    outcomes = (one for one in steps[following:] if _ends_client_call(one) and one.marks[-1].call in sent)
    return next(outcomes, step) if step.seq else step


def _ends_client_call(step: ReplayStep) -> bool:
    last = step.marks[-1]
    return last.kind != "call" and (last.to or last.lane) == CLIENT
