"""Threads in a simulated host, which has only one: what can be simulated, and what is reported as unsupported."""

from __future__ import annotations

import asyncio
import selectors
import sys
import threading
from collections.abc import Callable, Iterable
from concurrent.futures import Future, ThreadPoolExecutor
from time import monotonic as wall_clock
from typing import TYPE_CHECKING, Any

from superlearner._util.cpython_compat.stdlib import pool_threads
from superlearner._util.user_code import is_user_file
from superlearner.sandbox.actors.timers import simulated_threads, timers_here
from superlearner.testing.virtual.environment import ActorTurn

if TYPE_CHECKING:
    from superlearner.testing.virtual.host_loop import HostLoop
    from superlearner.testing.virtual.world import World

_OUTLIVES = "a thread or threading.Timer that outlives its method"
_USE_TASKS = "Use an asyncio task or loop.call_later instead"
#: The modules between an application and the condition variable that it waits on.
_WAITING = {"threading", "queue", Future.__module__}


class SimulatedThreads:
    """The threads of one host. Those that it starts are real, so they must finish within the turn that starts them."""

    def __init__(self, world: World, loop: HostLoop) -> None:
        self._world = world
        self._loop = loop
        self._has_started_any = False
        #: For each thread or pool job of this turn, a function that returns whether it still runs.
        self._running: list[Callable[[], bool]] = []
        #: What lets the threads of this turn set timers; None if it has used no threads.
        self._turn: ActorTurn | None = None

    def start(self, thread: threading.Thread) -> None:
        """Record a thread that is about to start."""
        self._has_started_any = True
        self._world.host_threads[thread] = self._loop
        self._share_turn([thread])
        if _called_by_application():
            thread.daemon = True  # it would die with the host's OS process
            self._running.append(thread.is_alive)

    def submitting(self, pool: ThreadPoolExecutor) -> None:
        """Prepare the existing threads of a pool for a job."""
        self._share_turn(pool_threads(pool))

    def _share_turn(self, threads: Iterable[threading.Thread]) -> None:
        if timers_here() is None:
            return
        if self._turn is None:
            self._turn = ActorTurn()
            self._turn.date_offset = self._loop.unix_time() - wall_clock()
        for thread in threads:
            simulated_threads[thread] = self._turn

    def submitted(self, job: Future[Any]) -> None:
        """Record a job for a thread pool."""
        self._has_started_any = True
        if _called_by_application():
            self._running.append(lambda: not job.done())

    def wait(self) -> None:
        """Refuse to wait on an event or queue that only other code of the simulation could set.

        Outside of `explore`, a thread of the outer program may set it.
        """
        if self._world.explored_block is not None and not self._has_started_any and _called_by_application():
            raise self._loop.unsupported(
                "code that blocks on a threading or queue object",
                "Use time.sleep, or asyncio's Event or Queue",
            )

    def end_turn(self) -> None:
        """Report the threads that still run."""
        if self._turn is not None:
            self._turn.end()
            self._turn = None
        running = self._running
        self._running = []
        if any(is_running() for is_running in running):
            self._loop.unsupported(_OUTLIVES, _USE_TASKS)

    def new_event_loop(self) -> asyncio.AbstractEventLoop:
        """Return a loop, as for `asyncio.run`, that waits in virtual time."""
        host = self._loop

        class Selector(selectors.SelectSelector):
            def select(self, timeout: float | None = None) -> Any:
                if timeout is None or len(self.get_map()) > 1:  # it always watches its own wake-up socket
                    raise host.unsupported(
                        "an event loop in a plain method that waits for more than time",
                        "Make the method async",
                    )
                host.block(timeout)
                return []

        return asyncio.SelectorEventLoop(Selector())


def _called_by_application() -> bool:
    """Return whether a stand-in was called by the application's own code; libraries manage their threads."""
    frame: Any = sys._getframe()  # noqa: SLF001 - documented
    while _is_intermediate(frame.f_globals.get("__name__", "")):
        frame = frame.f_back
    return is_user_file(frame.f_code.co_filename)


def _is_intermediate(module: str) -> bool:
    return module in _WAITING or module.startswith(__package__)
