"""Tracks the notebook cell that is running, so that a connection's thread can write below it.

ipykernel picks the cell for a piece of output by a context variable. A task keeps the value from when it was created,
so without this, all that a connection reports would appear below the cell that opened it.
"""

import contextvars
import logging
import sys
import threading
import time
from collections.abc import Callable
from concurrent.futures import Future
from typing import Any

from superlearner._util.cpython_compat.stdlib import lock_of
from superlearner._util.interrupts import guarded


def kernel_shell() -> Any:
    """Return IPython's shell if this process is a Jupyter kernel, and otherwise None."""
    shell = getattr(sys.modules.get("IPython"), "get_ipython", lambda: None)()
    return shell if hasattr(shell, "kernel") else None


class Cell:
    """One execution of a cell; create it in the cell's own context."""

    def __init__(self) -> None:
        self.context = contextvars.copy_context()
        #: Its code may redirect ``sys.stdout`` to a file, in which the output of sandboxes does not belong.
        self.stdout = sys.stdout
        self.began = time.monotonic()
        self.ended: float | None = None
        #: Done when the next cell begins. It is marked as running, so that no waiter can cancel it for the others.
        self.replaced: Future[None] = Future()
        self.replaced.set_running_or_notify_cancel()


class Cells:
    """The cells of this process's Jupyter kernel.

    A subshell runs its cells in another thread, concurrently. They are ignored while another cell is running.
    """

    def __init__(self) -> None:
        #: The cell that is running, or else the one that ran last; None outside a kernel.
        self.latest: Cell | None = None
        #: Magics such as ``%%capture`` run a cell within a cell.
        self._depth = 0
        #: The thread that runs the latest cell.
        self._thread = threading.main_thread()
        self._lock = threading.RLock()
        #: Called when a cell has ended, with its exception if it has failed.
        self.on_end: list[Callable[[BaseException | None], None]] = []

    def track(self) -> None:
        """Follow the cells from the current one on, if this process is a kernel; idempotent."""
        if self.latest is None and (shell := kernel_shell()) is not None:
            self._begin()
            shell.events.register("pre_run_cell", self._begin)
            shell.events.register("post_run_cell", self._end)

    def _begin(self, _info: object = None) -> None:
        thread = threading.current_thread()
        with self._lock:
            if self._depth and thread is not self._thread:
                if thread is not threading.main_thread():
                    return
                self._depth = 0
            self._thread = thread
            self._depth += 1
            previous = self.latest
            self.latest = Cell()  # first, because those who wait for it wake up in other threads
        if previous is not None:
            guarded(lock_of(previous.replaced), previous.replaced.set_result, None)

    def _end(self, result: object) -> None:
        thread = threading.current_thread()
        with self._lock:
            if thread not in (self._thread, threading.main_thread()):
                return
            self._depth = max(self._depth - 1, 0)  # an empty cell ends without beginning
            if self._depth or self.latest is None:
                return
            self.latest.ended = time.monotonic()
        for callback in self.on_end:
            callback(getattr(result, "error_in_exec", None))


cells = Cells()


def in_running_cell[**P](write: Callable[P, object], *args: P.args, **kwargs: P.kwargs) -> None:
    """Call a function so that, in a notebook, its output appears below the latest cell."""
    if (cell := cells.latest) is None:
        write(*args, **kwargs)
    else:
        cell.context.copy().run(write, *args, **kwargs)  # only one thread can be in a context


class CellLogger(logging.LoggerAdapter[logging.Logger]):
    """The logger `name`, whose handlers run `in_running_cell`."""

    def __init__(self, name: str) -> None:
        super().__init__(logging.getLogger(name))

    def log(self, level: int, msg: object, *args: object, **kwargs: Any) -> None:
        """Log a message on behalf of the caller."""
        in_running_cell(self.logger.log, level, msg, *args, stacklevel=3, **kwargs)
