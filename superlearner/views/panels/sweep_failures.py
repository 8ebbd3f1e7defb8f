"""The points of a sweep whose function raised an error, and how they are reported."""

import traceback
from collections.abc import Mapping, Sequence
from typing import Any, NamedTuple

from superlearner._util.user_code import is_runtime_file


class FailedPoint(NamedTuple):
    """A point that could not be measured."""

    parameters: Mapping[str, Any]
    real: bool
    #: The parameters as text.
    name: str
    #: See `explain`.
    reason: str


def explain(error: BaseException) -> str:
    """Return an error's message, then the lines of the user's code that led to it."""
    lines = [f"{type(error).__name__}: {error}", *getattr(error, "__notes__", ())]
    frames = [f for f in traceback.extract_tb(error.__traceback__) if not is_runtime_file(f.filename)]
    return "\n".join([*lines, *(f"  in {f.name}, line {f.lineno}: {f.line}" for f in reversed(frames))])


def count(failures: Sequence[FailedPoint], measured: int) -> str:
    """Return the status line for a batch of `measured` points with at least one failure."""
    return f"{len(failures)} of {measured} points failed." if measured > 1 else f"{failures[0].name} failed."


def report(failures: Sequence[FailedPoint]) -> str:
    """List the failed points, with each distinct reason once."""
    names: dict[str, list[str]] = {}
    for failure in failures:
        names.setdefault(failure.reason, []).append(failure.name)
    return "\n".join(f"{'; '.join(points)} failed. {reason}" for reason, points in names.items())
