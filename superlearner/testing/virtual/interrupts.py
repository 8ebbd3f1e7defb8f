"""Defers interrupts of a running simulation to the end of a step, so that the cluster stays consistent."""

import asyncio
import inspect
import signal
import sys
import threading
import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from functools import partial
from types import FrameType
from typing import Any

from superlearner.testing.virtual.patches import Attribute, Hook, SignalHandler
from superlearner.testing.virtual.runaway_handlers import UNRAISABLE_HOOK, busy_for

#: Seconds after which a handler is suspected of never returning.
_LONG = 1.0
#: The name of the function that runs a notebook's cells.
_RUNS_CELLS = "run_code"
_SIGINT = SignalHandler(signal.SIGINT)
#: The sleep tasks of cells in a browser.
_asleep: list[asyncio.Task[None]] = []
#: The interrupts that could not be raised where they arrived, as in a finalizer; see `keeping_interrupts`.
_swallowed: list[BaseException] = []


@contextmanager
def between_steps() -> Iterator[Callable[[], None]]:
    """Defer an interrupt within the block; the yielded function delivers it.

    User code may never return, so an interrupt is delivered immediately if a handler has been running for long, and so
    is a second interrupt. Only the main thread receives interrupts.

    >>> from contextlib import suppress
    >>> with suppress(KeyboardInterrupt), between_steps() as let_through:
    ...     signal.raise_signal(signal.SIGINT)
    ...     print("This step is played to its end.")
    ...     let_through()
    ...     print("This one is not.")
    This step is played to its end.
    """
    if threading.current_thread() is not threading.main_thread() or not callable(_SIGINT.get()):
        yield lambda: None
        return
    _raise_swallowed()
    held: list[Callable[[], object]] = []
    interrupted = False

    def on_interrupt(original: Callable[..., object], number: int, frame: FrameType | None) -> None:
        nonlocal interrupted
        if interrupted:
            original(number, frame)
            return
        interrupted = True
        held.append(partial(original, number, frame))
        if busy_for() > _LONG:
            original(number, frame)  # stops the handler; the held one stops the program after this step

    def let_through() -> None:
        if held:
            deliver = held.pop()
            deliver()

    with Hook(_SIGINT, on_interrupt):
        yield let_through
    let_through()


@contextmanager
def keeping_interrupts() -> Iterator[None]:
    """Keep an interrupt that arrives during a finalizer, where Python would ignore it.

    It is raised when the block's next simulation starts, or else at the end of the block.
    """
    if threading.current_thread() is not threading.main_thread():
        yield
        return

    def on_unraisable(report: Callable[[Any], object], ignored: Any) -> None:
        if ignored.exc_type is KeyboardInterrupt:
            _swallowed[:] = [KeyboardInterrupt()]
        else:
            report(ignored)

    try:
        with Hook(UNRAISABLE_HOOK, on_unraisable):
            yield
        _raise_swallowed()
    finally:
        _swallowed.clear()


def _raise_swallowed() -> None:
    if _swallowed:
        raise _swallowed.pop()


def interrupt_cells() -> None:
    """In a browser, make an interrupt stop only the running cell from now on, even while it sleeps."""
    if sys.platform == "emscripten" and not _INTERRUPTIBLE_SLEEP.active:
        signal.signal(signal.SIGINT, _interrupted)
        _INTERRUPTIBLE_SLEEP.install()


def _interrupted(_number: int, _frame: FrameType | None) -> None:
    """Interrupt a cell. If it sleeps, or none is running, the signal arrives in an arbitrary event loop callback."""
    if _asleep:
        if not _asleep[-1].cancel():  # the sleep is over, but the cell has not resumed yet
            _swallowed[:] = [KeyboardInterrupt()]
        return
    # The frame of a deferred interrupt may belong to a coroutine that is suspended by now, and so has no callers.
    frame = inspect.currentframe()
    while frame is not None:
        if frame.f_code.co_name == _RUNS_CELLS:
            raise KeyboardInterrupt
        frame = frame.f_back


def _sleep(wait: Callable[[float], Any], seconds: float) -> None:
    import pyodide_js
    from pyodide.ffi import can_run_sync, run_sync

    if not can_run_sync():  # the browser cannot suspend Python, so nothing else runs meanwhile
        wait(seconds)
        pyodide_js.checkInterrupt()
        return
    _asleep.append(asyncio.ensure_future(asyncio.sleep(seconds)))
    try:
        run_sync(_asleep[-1])
    except asyncio.CancelledError:
        _swallowed.clear()  # a second interrupt was meant for this cell too
        raise KeyboardInterrupt from None
    finally:
        _asleep.pop()
    _raise_swallowed()


_INTERRUPTIBLE_SLEEP = Hook(Attribute(time, "sleep"), _sleep)
