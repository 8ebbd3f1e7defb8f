"""The threads of a live view.

- The **writer** is the only thread that writes to widgets. A task on the kernel's asyncio loop would freeze whenever a
  cell blocks, and two writers would lose updates.
- The **worker** executes actions in order. A widget's callback may run on any kernel thread, so it only queues them.
- The **healer** executes urgent actions, since the worker may be blocked by the very fault that they revert.
"""

import asyncio
import atexit
import queue
import sys
import threading
import time
from collections.abc import Callable

from superlearner._util.cpython_compat.event_loops import running_loop

#: Seconds for which changes are batched into one redraw.
DEBOUNCE = 0.05
#: Seconds between redraws when nothing changes, so that ages advance and stale data is noticed.
REDRAW_INTERVAL = 2.0
#: Seconds that `close` waits for a busy thread.
CLOSE_TIMEOUT = 10.0


class Updater:
    """Redraws after changes and executes queued work, until closed.

    `draw` runs on the writer and must not call the cluster. `on_error` receives any exception from `draw` or from
    queued work, and must only store it.
    """

    def __init__(
        self,
        draw: Callable[[], None],
        on_error: Callable[[BaseException], None],
        *,
        every: float = REDRAW_INTERVAL,
        gather: float = DEBOUNCE,
    ) -> None:
        self._draw = draw
        self._on_error = on_error
        self._every = every
        self._gather = gather
        self._stop = threading.Event()
        self._dirty = threading.Event()
        self._work: queue.SimpleQueue[Callable[[], None] | None] = queue.SimpleQueue()
        self._urgent: queue.SimpleQueue[Callable[[], None] | None] = queue.SimpleQueue()
        self._closing = threading.Lock()
        # Daemon threads, so that an exiting kernel does not wait for an unresponsive cluster.
        self._threads = [
            threading.Thread(target=run, name=f"superlearner-{name}", daemon=True)
            for name, run in (
                ("writer", self._write_loop),
                ("worker", lambda: self._work_loop(self._work)),
                ("healer", lambda: self._work_loop(self._urgent)),
            )
        ]

    def start(self) -> None:
        """Start the threads."""
        for thread in self._threads:
            thread.start()
        atexit.register(self.close)

    @property
    def closed(self) -> bool:
        """Whether `close` has been called."""
        return self._stop.is_set()

    def draw(self) -> None:
        """Request a redraw, from any thread."""
        self._dirty.set()

    def do(self, work: Callable[[], None], *, urgent: bool = False) -> None:
        """Queue work for the worker or the healer, from any thread."""
        if not self.closed:
            (self._urgent if urgent else self._work).put(work)

    def close(self) -> None:
        """Stop the threads. Safe to call twice, and from queued work."""
        with self._closing:
            if self._stop.is_set():
                return
            self._stop.set()
        atexit.unregister(self.close)
        self._dirty.set()
        self._work.put(None)
        self._urgent.put(None)
        for thread in self._threads:
            if thread.is_alive() and thread is not threading.current_thread():
                thread.join(timeout=CLOSE_TIMEOUT)

    def _write_loop(self) -> None:
        while not self._stop.is_set():
            if self._dirty.wait(timeout=self._every):
                self._stop.wait(timeout=self._gather)
            self._dirty.clear()
            if not self._stop.is_set():
                _guarded(self._draw, self._on_error)

    def _work_loop(self, wanted: queue.SimpleQueue[Callable[[], None] | None]) -> None:
        while (work := wanted.get()) is not None and not self._stop.is_set():
            _guarded(work, self._on_error)


class InlineUpdater:
    """An `Updater` without threads, for the browser: everything runs in the caller.

    The simulated cluster calls `draw` between its events, so a view also updates while a cell runs.
    """

    def __init__(
        self,
        draw: Callable[[], None],
        on_error: Callable[[BaseException], None],
        *,
        gather: float = DEBOUNCE,
    ) -> None:
        self._draw = draw
        self._on_error = on_error
        self._gather = gather
        self._started = False
        self._last_draw = -gather
        self._later: asyncio.TimerHandle | None = None
        #: Whether `close` has been called.
        self.closed = False

    def start(self) -> None:
        """Draw from now on."""
        self._started = True

    def draw(self) -> None:
        """Draw now, or shortly if the last redraw was too recent."""
        if self.closed or not self._started or self._later is not None:
            return
        if time.monotonic() - self._last_draw >= self._gather:
            self._draw_now()
        elif (loop := running_loop()) is not None:
            self._later = loop.call_later(self._gather, self._draw_now)

    def _draw_now(self) -> None:
        self._later = None
        self._last_draw = time.monotonic()
        if not self.closed:
            _guarded(self._draw, self._on_error)

    def do(self, work: Callable[[], None], *, urgent: bool = False) -> None:
        """Execute `work` immediately."""
        if not self.closed:
            _guarded(work, self._on_error)

    def close(self) -> None:
        """Stop drawing."""
        self.closed = True


def _guarded(work: Callable[[], None], on_error: Callable[[BaseException], None]) -> None:
    try:
        work()
    except Exception as error:
        on_error(error)


def in_background(work: Callable[[], None]) -> None:
    """Run work on a thread of its own; in the browser, which has none, run it now."""
    if sys.platform == "emscripten":
        work()
    else:
        threading.Thread(target=work, name="superlearner-action", daemon=True).start()


def live(
    draw: Callable[[], None], on_error: Callable[[BaseException], None], *, gather: float = DEBOUNCE
) -> Updater | InlineUpdater:
    """Return what keeps a view up to date on this platform."""
    updater = InlineUpdater if sys.platform == "emscripten" else Updater
    return updater(draw, on_error, gather=gather)
