"""Stops handlers that never end. In a browser nothing else runs meanwhile.

Python 3.12 and later can call a function at each jump of a loop, and be told to forget the jumps of libraries.
Elsewhere a signal does it.
"""

from __future__ import annotations

import signal
import sys
import threading
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from time import monotonic as wall_clock
from types import CodeType, FrameType
from typing import Any

import superlearner

#: Seconds that a handler may take. Waiting costs none: time is simulated.
LIMIT = 10.0
#: Python's `sys.monitoring`, under one of the numbers that it leaves to anybody.
_monitoring: Any = getattr(sys, "monitoring", None)
_TOOL = 4
#: Parts of the paths of code that is not the learner's.
_LIBRARIES = ("/lib/python", "<frozen ", "<string>", str(Path(superlearner.__file__).parent))
#: So often a handler is looked after, in seconds of computing.
_LOOK = 0.2


class _Handlers(threading.local):
    """The handlers of one thread: each thread may run a simulation of its own."""

    def __init__(self) -> None:
        #: When the running turns of hosts began, the innermost last.
        self.began: list[float] = []
        #: The name of the handler that was stopped last, until the program around the simulation is told.
        self.stopped: list[str] = []


_thread = _Handlers()


class NeverEnds(KeyboardInterrupt):
    """A handler was stopped, which the message names. Like an interrupt it passes an ``except Exception``."""


class TookTooLong(TimeoutError):
    """A loop of a handler was stopped, where no signal could do that."""


def stop_endless_handlers() -> None:
    """From now on, raise `TimeoutError` in a loop of a handler that has taken longer than `LIMIT`."""
    if _monitoring is None or _monitoring.get_tool(_TOOL) is not None:
        return
    jump = _monitoring.events.JUMP
    _monitoring.use_tool_id(_TOOL, "superlearner")
    _monitoring.register_callback(_TOOL, jump, _jumped)
    _monitoring.set_events(_TOOL, jump)


def running_turns() -> list[float]:
    """Return this thread's stack of the real times at which the running turns of hosts began."""
    return _thread.began


def busy_for() -> float:
    """Return for how many seconds the handlers of a simulated process have been running in one go."""
    return wall_clock() - _thread.began[-1] if _thread.began else 0.0


@contextmanager
def ending_endless_handlers(seconds: float) -> Iterator[None]:
    """Stop handlers in the block that take longer; whoever plays the simulation gets a `NeverEnds`, too.

    Outside of the main thread, and in a browser, no signal arrives.
    """
    if threading.current_thread() is not threading.main_thread() or not hasattr(signal, "setitimer"):
        yield
        return

    def look(_number: int, frame: FrameType | None) -> None:
        if busy_for() > seconds:
            while frame and frame.f_back and any(part in frame.f_code.co_filename for part in _LIBRARIES):
                frame = frame.f_back
            _thread.stopped[:] = [frame.f_code.co_qualname if frame else "A handler"]
            raise NeverEnds(*_thread.stopped)

    before = signal.signal(signal.SIGVTALRM, look)
    timer = signal.setitimer(signal.ITIMER_VIRTUAL, _LOOK, _LOOK)
    try:
        yield
    finally:
        signal.setitimer(signal.ITIMER_VIRTUAL, *timer)
        signal.signal(signal.SIGVTALRM, before)
        _thread.stopped.clear()


@contextmanager
def guarding_handlers(seconds: float = 5.0) -> Iterator[None]:
    """Stop handlers in the block that take longer, by the means that this thread and this platform have."""
    if sys.platform == "emscripten":
        stop_endless_handlers()
    if sys.platform == "emscripten" or (
        threading.current_thread() is threading.main_thread() and hasattr(signal, "setitimer")
    ):
        with ending_endless_handlers(seconds):
            yield
        return
    import ctypes

    began, thread, ended = _thread.began, ctypes.c_ulong(threading.get_ident()), threading.Event()

    def watch() -> None:
        while not ended.wait(_LOOK):
            if any(wall_clock() - turn > seconds for turn in began[-1:]):
                ctypes.pythonapi.PyThreadState_SetAsyncExc(thread, ctypes.py_object(NeverEnds))

    watchdog = threading.Thread(target=watch, name="superlearner-watchdog", daemon=True)
    watchdog.start()
    try:
        yield
    finally:
        ended.set()
        watchdog.join()


def stopped_handlers() -> list[str]:
    """Return this thread's list of stopped handlers; the code that plays a simulation raises `NeverEnds` for each."""
    return _thread.stopped


def _jumped(code: CodeType, _from: int, _to: int) -> Any:
    # No handler is a module or a cell. Python would not find the `except` around its loop if this was interrupted.
    if code.co_name == "<module>" or any(part in code.co_filename for part in _LIBRARIES):
        return _monitoring.DISABLE
    if busy_for() > LIMIT:
        raise TookTooLong(
            f"{code.co_qualname} was stopped after {LIMIT:g} s: it has a loop that does not end. In a simulation "
            "all else waits for a handler; on a real cluster only its own process would."
        )
    return None
