"""Finds code that blocks an event loop, from another thread, and interrupts it with an exception.

CPython can raise an exception in another thread. Only application code is interrupted in this way: in the runtime or
asyncio, it would leave data structures in an inconsistent state.
"""

import math
import sys
import threading
import time
import traceback
from dataclasses import field
from types import FrameType
from typing import Any, TypeGuard

from superlearner._util.cpython_compat.event_loops import CALLBACK_CODE
from superlearner._util.immutable import immutable
from superlearner._util.stored_names import stored_as
from superlearner._util.thread_exceptions import raise_in_thread
from superlearner.otp._processes.kernel import label
from superlearner.otp._processes.process import Process
from superlearner.otp._processes.server import ServerProcess

__name__ = stored_as("otp._blocking")

#: Modules that are never interrupted.
_RUNTIME_MODULES = ("superlearner.otp.", "superlearner.pickling.", "superlearner.core.", "asyncio.")
#: Default seconds that a handler may block a stopping event loop, if its child spec has no `shutdown`; as in OTP.
_DEFAULT_SHUTDOWN = 5.0


class Interrupted(BaseException):
    """Raised in code that blocks the event loop of a runtime.

    It is not an `Exception`, as many loops catch those. If this one is caught too, it is raised again at the next line.
    """

    def __str__(self) -> str:
        return "It blocked the event loop, so no other process could run. Return sooner, or await long operations."

    def __del__(self) -> None:
        caught = None if self.__traceback__ is None else self.__traceback__.tb_frame
        frame: FrameType | None = sys._getframe()  # noqa: SLF001
        while frame is not None and frame is not caught:
            frame = frame.f_back
        if _is_application_code(frame):  # the application swallowed it
            frame.f_trace = _raise_again
            sys.settrace(_raise_again)


def _raise_again(frame: FrameType, event: str, arg: Any) -> Any:
    if _is_application_code(frame):
        raise Interrupted  # this also stops the tracing


@immutable
class Blocking:
    """The call that blocks an event loop. Two values are equal if they describe the same call."""

    #: The event loop's callback.
    callback: FrameType
    #: The outermost function of the application; None if it is not written in Python.
    code: FrameType | None
    #: The innermost function.
    innermost: FrameType = field(compare=False)
    #: The process whose code runs; None for tasks and callbacks created by a handler.
    process: Process | None = field(compare=False)

    @property
    def shutdown(self) -> float:
        """The shutdown timeout of the process's child spec, in seconds."""
        if not isinstance(self.process, ServerProcess):
            return _DEFAULT_SHUTDOWN
        shutdown = self.process.spec.shutdown
        words = {"brutal_kill": 0.0, "infinity": math.inf}
        return words[shutdown] if isinstance(shutdown, str) else shutdown

    def time_allowed(self, patience: float | None) -> float:
        """Return how long it may block: `patience`, or the process's `shutdown`, which limits `terminate`."""
        if patience is None:
            return self.shutdown
        stopping = self.process is not None and self.process.status == "stopping"
        return min(patience, self.shutdown) if stopping else patience

    @property
    def stack(self) -> str:
        """The stack of the blocking call, formatted as in a traceback."""
        frames = []
        frame: FrameType | None = self.innermost
        while frame is not None and frame is not self.callback:
            frames.append((frame, frame.f_lineno))
            if frame is self.code:
                break
            frame = frame.f_back
        return "".join(traceback.StackSummary.extract(iter(reversed(frames))).format())

    def __str__(self) -> str:
        name = "native code" if self.code is None else self.code.f_code.co_qualname
        return name if self.process is None else f"{label(self.process)!r} ({name})"


def find_blocking(thread: threading.Thread) -> Blocking | None:
    """Return the call that the event loop of a thread is running; None if it is idle."""
    return blocking_at(sys._current_frames().get(thread.ident or 0))  # noqa: SLF001


def blocking_at(frame: FrameType | None) -> Blocking | None:
    """Return the event loop's call that a frame is part of; None if there is none."""
    code = None
    process = None
    innermost = frame
    while frame is not None and innermost is not None:
        if frame.f_code is CALLBACK_CODE:
            return Blocking(frame, code, innermost, process)
        if not _is_runtime_code(frame):
            code = frame
            process = None
        elif process is None:
            owner = frame.f_locals.get("self")
            if isinstance(owner, Process):
                process = owner
        frame = frame.f_back
    return None


def interrupt(thread: threading.Thread, blocking: Blocking, *, anywhere: bool = False) -> None:
    """Raise `Interrupted` in the code that blocks the event loop of a thread, if it is still running.

    Do nothing while that code is inside a function of the runtime, unless `anywhere` is True.
    """
    began = time.perf_counter()
    now = find_blocking(thread)
    if now is None or now != blocking:
        return
    frame = now.code if anywhere else now.innermost
    if not _is_application_code(frame):
        return
    # While this thread holds the GIL, the other one cannot advance.
    if time.perf_counter() - began < sys.getswitchinterval() / 2:
        raise_in_thread(thread.ident or 0, Interrupted)


def _is_application_code(frame: FrameType | None) -> TypeGuard[FrameType]:
    """Return whether a frame belongs to the application; the standard library counts for its caller."""
    while frame is not None and not _is_runtime_code(frame):
        if _module(frame).partition(".")[0] not in sys.stdlib_module_names:
            return True
        frame = frame.f_back
    return False


def _is_runtime_code(frame: FrameType) -> bool:
    return _module(frame).startswith(_RUNTIME_MODULES)


def _module(frame: FrameType) -> str:
    return str(frame.f_globals.get("__name__"))
