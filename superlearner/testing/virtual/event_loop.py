"""An asyncio event loop for a simulated process: it runs in virtual time, and waits for nothing."""

from __future__ import annotations

import asyncio
import contextlib
import io
import traceback
from asyncio import events, tasks
from collections.abc import Awaitable, Callable, Iterator
from contextvars import Context
from typing import Any, TextIO, TypeVar, TypeVarTuple

from superlearner.testing.virtual.memory_stream import StreamEnd
from superlearner.testing.virtual.redirect import redirected
from superlearner.testing.virtual.runaway_handlers import handling
from superlearner.testing.virtual_time import SimulatedProcess

T = TypeVar("T")
Ts = TypeVarTuple("Ts")
#: How often a coroutine is closed that awaits something at its end.
_CLOSINGS = 10


class HostedLoop(asyncio.BaseEventLoop):
    """The event loop of one simulated process. Its process's virtual time calls it when there is something to do.

    Parameters
    ----------
    process
        The process; the loop stands still while it is frozen, and for ever once it is dead.
    began
        Unix time at the start of virtual time.
    output
        Where the code of this process prints to; None: where this interpreter does.
    pid
        What ``os.getpid()`` returns in this process; None: the pid of this interpreter.
    """

    def __init__(
        self, process: SimulatedProcess, began: float, output: TextIO | None = None, pid: int | None = None
    ) -> None:
        super().__init__()
        self.process = process
        self._began = began
        self._output = output
        self._pid = pid
        #: Lets time pass until something is done, at most some seconds; only the client of a simulation waits so.
        self.wait_until: Callable[[float, Callable[[], bool]], bool] | None = None
        #: The same for a program that awaits.
        self.pass_time: Callable[[Callable[[], bool]], Awaitable[None]] | None = None
        #: The true time of the next turn; None if there is nothing to do.
        self._turn: float | None = None
        # What `BaseEventLoop` asks for readable sockets; there are none.
        self._selector = self
        self.set_task_factory(_make_task)
        process.on_death.append(self._drop_tasks)

    def __del__(self) -> None:
        """Do nothing: there are no sockets that somebody could have forgotten to close."""

    # -- Time

    def time(self) -> float:
        """Return the time of the process's machine."""
        return self.process.time()

    monotonic = time

    def unix_time(self) -> float:
        """Return Unix time."""
        return self._began + self.process.virtual_time.now

    # -- What `BaseEventLoop` needs of a loop

    def select(self, timeout: float | None) -> list[Any]:
        """Return no readable sockets, without waiting."""
        return []

    def _process_events(self, event_list: list[Any]) -> None:
        """Do nothing: there are no sockets."""

    def _write_to_self(self) -> None:
        """Do nothing: `call_soon` schedules a turn."""

    def call_soon(
        self, callback: Callable[[*Ts], object], *args: *Ts, context: Context | None = None
    ) -> asyncio.Handle:
        """Call a function in the next turn."""
        self._schedule(self.process.virtual_time.now)
        return super().call_soon(callback, *args, context=context)

    def call_soon_threadsafe(
        self, callback: Callable[[*Ts], object], *args: *Ts, context: Context | None = None
    ) -> asyncio.Handle:
        """Do the same: there is one thread."""
        return self.call_soon(callback, *args, context=context)

    def call_at(
        self, when: float, callback: Callable[[*Ts], object], *args: *Ts, context: Context | None = None
    ) -> asyncio.TimerHandle:
        """Call a function at a time of this loop."""
        self._schedule(self.process.clock.when(when))
        return super().call_at(when, callback, *args, context=context)

    def run_in_executor(self, executor: Any, func: Callable[[*Ts], T], *args: *Ts) -> asyncio.Future[T]:
        """Call a function here and now: there are no other threads."""
        future: asyncio.Future[T] = self.create_future()
        try:
            future.set_result(func(*args))
        except Exception as error:
            future.set_exception(error)
        return future

    async def create_unix_connection(self, protocol_factory: Any, path: Any = None, **options: Any) -> Any:
        """Attach a protocol to one end of a stream in memory, given as ``sock``."""
        end = options["sock"]
        assert isinstance(end, StreamEnd)
        protocol = protocol_factory()
        end.attach(self, protocol)
        return end, protocol

    # -- Turns

    def _schedule(self, when: float) -> None:
        if self._turn is None or when < self._turn:
            self._turn = when
            self.process.virtual_time.at(when, self.process.run, self._take_turn, when)

    def _take_turn(self, when: float) -> None:
        if when != self._turn or self.is_closed():
            return  # an earlier turn has done it
        self._turn = None
        # Only a host has a pid of its own, and runs the learner's handlers.
        with self._running(), contextlib.nullcontext() if self._pid is None else handling():
            try:
                self._run_once()  # type: ignore[attr-defined]
            except (SystemExit, KeyboardInterrupt):
                # asyncio stops a loop for these two; only the task that raised it has ended, or the process is dead.
                if self.process.alive:
                    traceback.print_exc()
        if self._ready:  # type: ignore[attr-defined]
            self._schedule(self.process.virtual_time.now)
        elif self._scheduled:  # type: ignore[attr-defined]
            self._schedule(self.process.clock.when(self._scheduled[0].when()))  # type: ignore[attr-defined]

    @contextlib.contextmanager
    def _running(self) -> Iterator[None]:
        """Make this the running loop, inside of one that may run this interpreter."""
        outer = events._get_running_loop()  # noqa: SLF001 - asyncio's own hook for event loops
        # From Python 3.14 on a thread has one current task, not one for each loop.
        swap = getattr(tasks, "_swap_current_task", None) if outer is not None else None
        inside = None if swap is None else swap(outer, None)
        events._set_running_loop(self)  # noqa: SLF001
        try:
            with contextlib.nullcontext() if self._output is None else redirected(self._output, self._pid):
                yield
        finally:
            events._set_running_loop(outer)  # noqa: SLF001
            if swap is not None:
                swap(outer, inside)

    def call_exception_handler(self, context: dict[str, Any]) -> None:
        """Report an error that nobody has handled; a dead process reports nothing."""
        if self.process.alive:
            super().call_exception_handler(context)

    def _drop_tasks(self) -> None:
        """Drop the tasks of a process that has died. What their code does at its end is not seen."""
        with self._running(), redirected(io.StringIO(), self._pid):
            for task in asyncio.all_tasks(self):
                work = task.get_coro()
                for _ in range(_CLOSINGS):
                    with contextlib.suppress(BaseException):
                        work.close()
                        break


def _make_task(loop: asyncio.AbstractEventLoop, work: Any, **options: Any) -> asyncio.Task[Any]:
    """Make a task that may be forgotten before it is done, as a killed process forgets its own."""
    task = asyncio.Task(work, loop=loop, **options)
    task._log_destroy_pending = False  # type: ignore[attr-defined] # noqa: SLF001
    return task
