"""Refuses or explains the use of a future in place of its result.

Python's own errors are explained after their traceback. Operators that raise better ones would change code that
works: with ``__iter__`` or ``__len__``, libraries would take a future for a collection.
"""

import atexit
import re
import sys
from dataclasses import is_dataclass
from datetime import date, timedelta
from enum import Enum
from inspect import CO_ASYNC_GENERATOR, CO_COROUTINE
from numbers import Number
from types import FrameType

from superlearner._util.running_cell import CellLogger, cells
from superlearner._util.user_code import is_package_file

logger = CellLogger(__name__)

_ABOUT_FUTURES = (
    "Calling an actor's method returns an ActorFuture. For the method's return value, write "
    "actor.method(...).result(), or await the future."
)
_NAMES_A_FUTURE = re.compile(r"\bActorFuture\b(?!\.\w+\(\))")
#: The packages that may test and compare futures for their own reasons. `unittest` does so on behalf of the user.
_HANDLE_FUTURES = (sys.stdlib_module_names - {"unittest"}) | {"dask", "distributed", "tornado", "IPython"}
#: Not other futures, None or sentinels, among which code may look for the future itself.
_VALUES = (Number, str, bytes, list, tuple, dict, set, frozenset, Enum, date, timedelta)


def refuse_truth_test(frame: FrameType | None) -> None:
    """Raise ``TypeError`` if the code of `frame` has probably meant to test the result of a future."""
    if _expects_result(frame):
        raise TypeError(
            f"The future of an actor's call has no truth value; the call continues. Test {_result_in(frame)} for the "
            "method's return value, or `future is not None` for the future itself."
        )


def refuse_comparison(frame: FrameType | None, other: object) -> None:
    """Raise ``TypeError`` if the code of `frame` has probably meant to compare the result of a future."""
    if (isinstance(other, _VALUES) or is_dataclass(type(other))) and _expects_result(frame):
        raise TypeError(
            f"The future of an actor's call cannot be compared with a value ({type(other).__name__}); the call "
            f"continues. Compare {_result_in(frame)} for the method's return value, or use `is` for the future itself."
        )


def _result_in(frame: FrameType | None) -> str:
    """Return how the code of `frame` gets a future's result. In a coroutine, ``result()`` would block the loop."""
    while frame is not None and frame.f_code.co_name == "<genexpr>":
        frame = frame.f_back
    is_async = frame is not None and frame.f_code.co_flags & (CO_COROUTINE | CO_ASYNC_GENERATOR)
    return "`await future`" if is_async else "future.result()"


def _expects_result(frame: FrameType | None) -> bool:
    # Not `is_user_code`: a deployed application is an installed package.
    if frame is None or is_package_file(frame.f_code.co_filename):
        return False
    return str(frame.f_globals.get("__name__")).partition(".")[0] not in _HANDLE_FUTURES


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
    return type(error.obj).__name__ == "_Method" and type(error.obj).__module__.startswith("superlearner.")


@atexit.register
def _explain_exit() -> None:
    """Explain the exception that has ended a script."""
    if cells.latest is None and not hasattr(sys, "ps1"):
        explain_uncaught(getattr(sys, "last_value", None))


cells.on_end.append(explain_uncaught)
