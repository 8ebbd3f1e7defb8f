"""Tells a failure of a simulator from a failure of the code that it runs."""

import inspect
import os
import sys
import traceback
from collections.abc import Callable
from itertools import pairwise
from pathlib import PurePath
from types import CodeType, FrameType

from superlearner._util.user_code import is_runtime_file
from superlearner.errors import SuperlearnerError

_TESTING_FOLDER = f"{PurePath(__file__).parent}{os.sep}"
_OTP_FOLDER = f"{PurePath(__file__).parents[1] / 'otp'}{os.sep}"
#: These are raised on purpose, or wherever the user's code has used up the stack or the memory.
_NOT_BUGS = (SuperlearnerError, RecursionError, MemoryError)
_acting_for_user: set[CodeType] = set()


class SimulatorFailed(BaseException):
    """A simulator's own code has raised an exception, so the run proves nothing.

    It bypasses ``except Exception``, so that no retry loop spins on it, and no check blames the solution.
    """

    def _render_traceback_(self) -> list[str]:
        """Return what a notebook shows: the cause, without the callers, which may include a worked solution."""
        cause = traceback.format_exception(self.__cause__, chain=False) if self.__cause__ else []
        return [*"".join(cause).splitlines(), "", f"SimulatorFailed: {self}"]


def acts_for_user[Function: Callable[..., object]](function: Function) -> Function:
    """Declare that a function's exceptions are not the simulator's: they come from the user's code or input."""
    _acting_for_user.add(function.__code__)
    return function


class Guard:
    """A context manager around a simulator's own code, which turns its exceptions into `SimulatorFailed`.

    The user's code is entered through `otp`, a function marked `acts_for_user`, or a signal handler. An exception that
    comes from one of these is left alone.
    """

    def __init__(self) -> None:
        #: The first failure. A task or a process may swallow it, so the simulator checks this after each step.
        self.failure: SimulatorFailed | None = None

    def __enter__(self) -> None:
        pass

    def __exit__(self, _kind: object, error: BaseException | None, _traceback: object) -> None:
        if error is not None and self.record(error):
            self.check()

    def record(self, error: BaseException) -> bool:
        """Fail the run if an exception is the simulator's own; return whether it is.

        Hot paths call this from an ``except`` clause, which costs less than ``with``.
        """
        if not isinstance(error, Exception) or isinstance(error, _NOT_BUGS) or _is_users(error):
            return False
        if self.failure is None:
            self.failure = SimulatorFailed(
                f"The simulator has failed on Python {sys.version.split()[0]} ({type(error).__name__}: {error}). "
                "This is a bug in superlearner, not in your code: the run was abandoned, and nothing was judged. "
                "Restart the kernel or the program. If it happens again, please report it with the output of "
                "`superlearner doctor`."
            )
            self.failure.__cause__ = error
        return True

    def record_unhandled(self, error: BaseException) -> None:
        """Record the exception of a callback or a task, if a simulated part has raised it and a real one would not."""
        files = [frame.f_code.co_filename for frame in _frames(error)]
        is_own = files and files[-1].startswith(_TESTING_FOLDER) and all(map(is_runtime_file, files))
        if is_own and not isinstance(error, OSError):
            self.record(error)

    def check(self) -> None:
        """Raise `SimulatorFailed` if the run has failed."""
        if self.failure is not None:
            raise self.failure.with_traceback(None)


def _frames(error: BaseException) -> list[FrameType]:
    return [frame for frame, _ in traceback.walk_tb(error.__traceback__)]


def _is_users(error: BaseException) -> bool:
    return any(
        frame.f_code in _acting_for_user
        or frame.f_code.co_filename.startswith(_OTP_FOLDER)
        or _handles_signal(frame)
        for frame in _frames(error)
    )


def _handles_signal(frame: FrameType) -> bool:
    """Return whether a function was called as a signal handler is: with a number, and the interrupted frame.

    Unlike `is_interrupt`, it accepts any frame, because a simulation calls the handler later, at the end of a step.
    """
    names, variadic, _, values = inspect.getargvalues(frame)
    arguments = [*map(values.get, names), *values.get(variadic or "", ())]
    return any(
        isinstance(number, int) and isinstance(interrupted, FrameType)
        for number, interrupted in pairwise(arguments)
    )
