"""An asyncio event loop for a simulated process: it runs in virtual time and never blocks."""

import asyncio
import contextlib
import inspect
import io
import itertools
import traceback
import weakref
from asyncio import tasks
from collections import deque
from collections.abc import Awaitable, Callable, Coroutine, Iterator
from contextvars import Context, copy_context
from heapq import heappop, heappush
from math import isnan
from typing import Any

from superlearner._util.coroutines import close_unstarted
from superlearner._util.cpython_compat.event_loops import (
    allow_abandoning,
    running_loop,
    switch_loop,
    switched_loop,
)
from superlearner.errors import InvalidSpec
from superlearner.testing.guard import Guard, acts_for_user
from superlearner.testing.virtual.environment import Environment, entered
from superlearner.testing.virtual.memory_stream import StreamEnd
from superlearner.testing.virtual_time import SimulatedProcess

#: Maximum attempts to close a coroutine that awaits during cleanup.
_CLOSINGS = 10


class _Call:
    """A scheduled callback, with the methods of `asyncio.TimerHandle`; it costs a third of one."""

    __slots__ = ("__weakref__", "args", "callback", "context", "due")

    def __init__(self, callback: Any, args: tuple[Any, ...], context: Context, due: float = 0.0) -> None:
        self.callback = callback
        self.args = args
        self.context = context
        self.due = due

    def cancel(self) -> None:
        self.callback = None
        self.args = ()

    def cancelled(self) -> bool:
        return self.callback is None

    def when(self) -> float:
        return self.due

    def get_context(self) -> Context:
        return self.context


@acts_for_user
def timer_time(when: float) -> float:
    """Validate the time of a timer: one NaN in a loop's heap would stall the other timers."""
    if isnan(when):
        raise InvalidSpec("A delay or timeout is NaN, so the timer was not set. Pass a number of seconds.")
    return float(when)


class VirtualLoop(asyncio.BaseEventLoop):
    """The event loop of one simulated process. Virtual time gives it a turn whenever it has work.

    It pauses while `process` is frozen, and stops when that dies. `began` is the Unix time at the start of virtual
    time.
    """

    def __init__(self, process: SimulatedProcess, began: float, guard: Guard) -> None:
        super().__init__()
        self.guard = guard
        self.process = process
        self._time = process.virtual_time
        self._began = began
        #: Advances time until a condition holds or a timeout expires; only for the simulation's client.
        self.wait_until: Callable[[float, Callable[[], bool]], bool] | None = None
        #: The asynchronous variant.
        self.pass_time: Callable[[Callable[[], bool]], Awaitable[None]] | None = None
        self._calls: deque[_Call] = deque()
        self._timers: list[tuple[float, int, _Call]] = []
        self._numbers = itertools.count()
        #: The true time of the next turn; None if idle.
        self._turn: float | None = None
        #: The times for which virtual time already has a turn in its queue.
        self._alarms: set[float] = set()
        #: Its tasks, oldest first; `asyncio.all_tasks` would search those of all loops, and in no fixed order.
        self._tasks: dict[weakref.ref[asyncio.Task[Any]], None] = {}
        process.on_death.append(self._drop_tasks)

    def __del__(self) -> None:
        """Do nothing: there are no sockets to close."""

    # -- Time

    def time(self) -> float:
        """Return the virtual time."""
        return self._time.now

    def monotonic(self) -> float:
        """Return the same time, for `superlearner._util.clocks`."""
        return self.time()

    def unix_time(self) -> float:
        """Return Unix time."""
        return self._began + self.time()

    def advance_date(self, seconds: float) -> None:
        """Set Unix time forward."""
        self._began += seconds

    # -- The asyncio loop interface

    def call_soon[*Ts](
        self, callback: Callable[[*Ts], object], *args: *Ts, context: Context | None = None
    ) -> Any:
        """Call a function in the next turn."""
        try:
            now = self._time.now
            if self._turn is None or now < self._turn:
                self._turn = now
                self._time.post(now, self._take_turn, now)
            call = _Call(callback, args, copy_context() if context is None else context)
            self._calls.append(call)
        except Exception as error:
            self.guard.record(error)
            raise
        return call

    def call_soon_threadsafe[*Ts](
        self, callback: Callable[[*Ts], object], *args: *Ts, context: Context | None = None
    ) -> Any:
        """Do the same as `call_soon`: there is only one thread."""
        return self.call_soon(callback, *args, context=context)

    def call_at[*Ts](
        self, when: float, callback: Callable[[*Ts], object], *args: *Ts, context: Context | None = None
    ) -> Any:
        """Call a function at a time of this loop."""
        when = timer_time(when)
        try:
            self._wake_at(when)
            call = _Call(callback, args, copy_context() if context is None else context, when)
            heappush(self._timers, (when, next(self._numbers), call))
        except Exception as error:
            self.guard.record(error)
            raise
        return call

    def call_later[*Ts](
        self, delay: float, callback: Callable[[*Ts], object], *args: *Ts, context: Context | None = None
    ) -> Any:
        """Call a function after `delay` seconds."""
        return self.call_at(self.time() + delay, callback, *args, context=context)

    def timers(self) -> list[Any]:
        """Return the timers that have not fired, including cancelled ones."""
        waiting = [call for _, _, call in self._timers]
        due = [call for call in self._calls if call.due]
        return waiting + due

    def ready(self) -> list[Any]:
        """Return the callbacks of the next turn."""
        return list(self._calls)

    def create_task[T](self, coro: Coroutine[Any, Any, T], **options: Any) -> asyncio.Task[T]:
        """Create a task that may be destroyed while pending, as happens when its process is killed."""
        factory: Any = self.get_task_factory()
        task: asyncio.Task[T] = (
            factory(self, coro, **options) if factory else asyncio.Task(coro, loop=self, **options)
        )
        try:
            self._tasks[weakref.ref(task, self._tasks.pop)] = None
            allow_abandoning(task)
        except Exception as error:
            self.guard.record(error)
            raise
        return task

    @acts_for_user
    def run_in_executor[*Ts, T](
        self, executor: Any, func: Callable[[*Ts], T], *args: *Ts
    ) -> asyncio.Future[T]:
        """Call a function synchronously: there are no other threads."""
        future: asyncio.Future[T] = self.create_future()
        try:
            future.set_result(func(*args))
        except Exception as error:
            future.set_exception(error)
        return future

    async def create_unix_connection(self, protocol_factory: Any, path: Any = None, **options: Any) -> Any:
        """Attach a protocol to one end of an in-memory stream, given as ``sock``."""
        end = options["sock"]
        assert isinstance(end, StreamEnd)
        protocol = protocol_factory()
        end.attach(self, protocol)
        return end, protocol

    def call_exception_handler(self, context: dict[str, Any]) -> None:
        """Report an unhandled error; a dead process reports nothing, nor does a simulation that has failed."""
        if not self.process.alive:
            return
        if (error := context.get("exception")) is not None:
            self.guard.record_unhandled(error)
        if self.guard.failure is None:
            super().call_exception_handler(context)

    def emit[*Ts](self, effect: Callable[[*Ts], object], *args: *Ts) -> None:
        """Perform an effect that other processes can observe."""
        effect(*args)

    # -- Turns

    def call_first[*Ts](self, callback: Callable[[*Ts], object], *args: *Ts) -> None:
        """Call a function in the next turn, ahead of all scheduled calls."""
        self.call_soon(callback, *args)
        self._calls.rotate()

    def take_turn_now(self) -> None:
        """Take the next turn ahead of other processes; call it between two steps."""
        if self._turn == self._time.now:
            self._take_turn(self._turn)

    def _wake_at(self, shown: float) -> None:
        when = self.process.clock.when(shown)
        if self._turn is None or when < self._turn:
            self._turn = when
            if when not in self._alarms:
                self._alarms.add(when)
                self._time.post(when, self._ring, when)

    def _ring(self, when: float) -> None:
        self._alarms.discard(when)
        self._take_turn(when)

    def _take_turn(self, when: float) -> None:
        if when != self._turn:
            return  # superseded by an earlier turn
        process = self.process
        if process.frozen or not process.alive:
            process.run(self._take_turn, when)
            return
        self._turn = None
        self._run_calls()
        timers = self._timers
        while timers and timers[0][2].callback is None:
            heappop(timers)
        if not self._calls:
            if timers:
                self._wake_at(timers[0][0])
        elif self._turn is None or self._time.now < self._turn:
            now = self._time.now
            self._turn = now
            self._time.post(now, self._take_turn, now)

    def _run_calls(self) -> None:
        """Run one iteration as the running loop, possibly nested in the interpreter's real loop."""
        calls = self._calls
        timers = self._timers
        now = self._time.now
        while timers and timers[0][0] <= now:
            calls.append(heappop(timers)[2])
        outer = switch_loop(self)
        try:
            for _ in range(len(calls)):
                if not calls:  # see `suspended`
                    break
                call = calls.popleft()
                if call.callback is not None:
                    try:
                        call.context.run(call.callback, *call.args)
                    except SystemExit, KeyboardInterrupt:
                        # Only the task that raised it has failed, or the process is dead.
                        if self.process.alive:
                            traceback.print_exc()
                        break
                    except BaseException as error:
                        # Without this frame, a callback with a wrong signature is not taken for the simulator's.
                        error.__traceback__ = error.__traceback__ and error.__traceback__.tb_next
                        message = f"Exception in callback {call.callback!r}"
                        self.call_exception_handler({"message": message, "exception": error})
        finally:
            switch_loop(*outer)

    @contextlib.contextmanager
    def suspended(self) -> Iterator[None]:
        """Let the loop take turns in the block, although one of its own tasks may be the caller."""
        if running_loop() is not self or asyncio.current_task(self) is None:
            yield
            return
        # Schedules a turn, which runs the remaining calls of the interrupted one.
        self.call_soon(lambda: None)
        with switched_loop(self):
            yield

    def _drop_tasks(self) -> None:
        """Close the tasks of a dead process, discarding the output of their cleanup code."""
        with self.guard, switched_loop(self), entered(self._silenced()):
            for reference in list(self._tasks):
                task = reference()
                if task is not None and not task.done():
                    _close(task.get_coro())
            for call in list(self._calls):  # `run_coroutine_threadsafe` has not created its task yet
                close_unstarted(call.args)
                if getattr(call.callback, "__module__", None) == tasks.__name__:
                    close_unstarted(inspect.getclosurevars(call.callback).nonlocals.values())

    def _silenced(self) -> Environment:
        return Environment(io.StringIO())


def _close(work: Any) -> None:
    close_unstarted([work])
    for _ in range(_CLOSINGS):
        try:
            work.close()
        except BaseException:  # noqa: S112 - it has awaited something in a `finally`
            continue
        return
