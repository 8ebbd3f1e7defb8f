"""Describes the error with which a learner's code has crashed in a cell that tries it out."""

from collections.abc import Iterable
from typing import Any

from superlearner.core.history import Event
from superlearner.teaching.grading.learner_traceback import line_of_event


def first_error(events: Iterable[Event], *solutions: Any) -> str:
    """Return the first exception that ended a process, with the line of the solution that raised it; or nothing."""
    for event in events:
        if event.kind == "process_exited" and event.detail.get("traceback"):
            error = str(event.reason).removeprefix("superlearner.errors.")
            line = line_of_event(event, solutions)
            return f"The run crashed: {error}" + (f"\nYour line: {line}" if line else "")
    return ""
