"""Explains the use of a future in place of its result.

Python's own errors are explained after their traceback. Operators that raise better ones would change code that
works: with ``__iter__`` or ``__len__``, libraries would take a future for a collection.
"""

from __future__ import annotations

import atexit
import re
import sys
from types import CodeType, FrameType, FunctionType

from superlearner._util.running_cell import CellLogger, cells
from superlearner._util.user_code import is_user_code
from superlearner.otp.lowlevel import Finding

logger = CellLogger(__name__)

_ABOUT_FUTURES = (
    "Calling an actor's method returns an ActorFuture. For the method's return value, write "
    "actor.method(...).result(), or await the future."
)
_NAMES_A_FUTURE = re.compile(r"\bActorFuture\b(?!\.\w+\(\))")
#: The lines that have had a warning.
_warned: set[tuple[CodeType, int]] = set()


def warn_at(frame: FrameType | None, problem: str) -> None:
    """Warn once for each line of the user's code. Libraries test and compare futures for their own reasons."""
    if frame is None or not is_user_code(frame.f_code):
        return
    place = (frame.f_code, frame.f_lineno)
    if place not in _warned:
        _warned.add(place)
        logger.warning("superlearner: %s", Finding.at(problem, *place))


def explain_uncaught(error: BaseException | None) -> None:
    """Log how to get a method's result, if Python has refused an operation on a future or on a proxy's method."""
    if type(error) not in (TypeError, AttributeError):
        return
    if _NAMES_A_FUTURE.search(str(error)) or _is_result_of_method(error):
        logger.warning("superlearner: %s", _ABOUT_FUTURES)


def _is_result_of_method(error: BaseException | None) -> bool:
    """Return whether the error comes from ``actor.method.result``."""
    if not isinstance(error, AttributeError) or error.name != "result":
        return False
    return type(error.obj) is FunctionType and error.obj.__module__ == "superlearner.cluster.client.actor"


@atexit.register
def _explain_exit() -> None:
    """Explain the exception that has ended a script."""
    if cells.latest is None and not hasattr(sys, "ps1"):
        explain_uncaught(getattr(sys, "last_value", None))


cells.on_end.append(explain_uncaught)
