"""The threads of a live view: one writes to the widgets, two carry out what was clicked.

- the **writer** is the only thread that writes to widgets. A task on the kernel's asyncio loop would freeze whenever a
  cell blocks, and with two writers updates are lost;
- the **worker** carries out what was clicked, in order. A widget's callback runs on whichever thread the kernel likes,
  so it only puts work onto the queue;
- the **healer** carries out what heals, which must not wait for the worker: that may wait for what is broken.

Nothing here knows a widget or a cluster: `draw` is given.
"""

from __future__ import annotations

import asyncio
import atexit
import queue
import sys
import threading
import time
from collections.abc import Callable

#: Seconds in which changes are gathered into one drawing: shorter than the eye, longer than a burst.
GATHER = 0.05
#: Seconds after which a view is drawn again although nothing has happened: ages grow, and a silence is noticed.
EVERY = 2.0
#: Seconds that `close` waits for a thread that is in the middle of a call.
PATIENCE = 10.0


class Live:
    """Calls `draw` after changes, and carries out work, until closed.

    Parameters
    ----------
    draw
        Writes what is to be seen to the widgets. Runs on the writer only; must not ask the cluster.
    trouble
        Told the error of a drawing or a piece of work that raised. Must only remember it.
    every
        Seconds after which it draws although nothing has changed. Default 2.
    gather
        Seconds in which changes are gathered into one drawing. Default 0.05.
    """

    def __init__(
        self,
        draw: Callable[[], None],
        trouble: Callable[[BaseException], None],
        *,
        every: float = EVERY,
        gather: float = GATHER,
    ) -> None:
        self._draw, self._trouble = draw, trouble
        self._every, self._gather = every, gather
        self._stop = threading.Event()
        self._dirty = threading.Event()
        self._work: queue.SimpleQueue[Callable[[], None] | None] = queue.SimpleQueue()
        self._urgent: queue.SimpleQueue[Callable[[], None] | None] = queue.SimpleQueue()
        self._closing = threading.Lock()
        # Daemons: a kernel that exits must not wait for a cluster that does not answer.
        self._threads = [
            threading.Thread(target=run, name=f"superlearner-{name}", daemon=True)
            for name, run in (
                ("writer", self._write_on),
                ("worker", lambda: self._work_on(self._work)),
                ("healer", lambda: self._work_on(self._urgent)),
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
        """Ask for a drawing; may be called from any thread."""
        self._dirty.set()

    def do(self, work: Callable[[], None], *, urgent: bool = False) -> None:
        """Put work onto the worker's queue, or the healer's; may be called from any thread."""
        if not self.closed:
            (self._urgent if urgent else self._work).put(work)

    def close(self) -> None:
        """End the threads. Safe to call twice, and from a piece of work."""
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
                thread.join(timeout=PATIENCE)

    def _write_on(self) -> None:
        while not self._stop.is_set():
            if self._dirty.wait(timeout=self._every):
                self._stop.wait(timeout=self._gather)
            self._dirty.clear()
            if not self._stop.is_set():
                self._guard(self._draw)

    def _work_on(self, wanted: queue.SimpleQueue[Callable[[], None] | None]) -> None:
        while (work := wanted.get()) is not None and not self._stop.is_set():
            self._guard(work)

    def _guard(self, work: Callable[[], None]) -> None:
        """Run `work`; its error is told, and ends neither the thread nor the pictures."""
        try:
            work()
        except Exception as error:
            self._trouble(error)


class LiveInPlace:
    """Does what `Live` does where there are no threads, as in a browser: everything at once, in the calling thread.

    There `draw` is called by the simulated cluster, between two of its events, so a view also moves while a cell runs.
    The parameters are those of `Live`.
    """

    def __init__(
        self,
        draw: Callable[[], None],
        trouble: Callable[[BaseException], None],
        *,
        gather: float = GATHER,
    ) -> None:
        self._draw, self._trouble, self._gather = draw, trouble, gather
        self._started = False
        self._drawn = -gather
        self._later: asyncio.TimerHandle | None = None
        #: Whether `close` has been called.
        self.closed = False

    def start(self) -> None:
        """Draw from now on."""
        self._started = True

    def draw(self) -> None:
        """Draw now; soon, if that was done a moment ago."""
        if self.closed or not self._started or self._later is not None:
            return
        if time.monotonic() - self._drawn >= self._gather:
            self._draw_now()
        elif (loop := asyncio._get_running_loop()) is not None:  # noqa: SLF001 - raises no error where there is none
            self._later = loop.call_later(self._gather, self._draw_now)

    def _draw_now(self) -> None:
        self._later, self._drawn = None, time.monotonic()
        if not self.closed:
            self._guard(self._draw)

    def do(self, work: Callable[[], None], *, urgent: bool = False) -> None:
        """Carry out `work`."""
        if not self.closed:
            self._guard(work)

    def close(self) -> None:
        """Draw no more."""
        self.closed = True

    def _guard(self, work: Callable[[], None]) -> None:
        try:
            work()
        except Exception as error:
            self._trouble(error)


def live(
    draw: Callable[[], None], trouble: Callable[[BaseException], None], *, gather: float = GATHER
) -> Live | LiveInPlace:
    """Return what keeps a view up to date on this platform."""
    return (LiveInPlace if sys.platform == "emscripten" else Live)(draw, trouble, gather=gather)
