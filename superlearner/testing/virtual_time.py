"""Virtual time: simulated processes with clocks of their own, timers, and coroutines."""

import heapq
from collections import deque
from collections.abc import Callable, Coroutine, Generator
from contextlib import ExitStack
from typing import Any

from superlearner.errors import SuperlearnerError

#: Errors that a coroutine may raise; any other one is a bug and aborts the run.
EXPECTED = (OSError, LookupError, SuperlearnerError)
#: Seconds by which timers are late; they are never early, as in reality.
_TIMER_DELAY = 1e-6


class VirtualTime:
    """The true time, and the queue of all future events."""

    def __init__(self) -> None:
        #: Seconds since the start.
        self.now = 0.0
        #: A heap of the time, a tie-breaker, the function, its arguments, and the timer that may cancel it.
        self._queue: list[tuple[float, int, Callable[..., object], tuple[Any, ...], Timer | None]] = []
        self._count = 0

    def at(self, when: float, run: Callable[..., object], *args: Any) -> Timer:
        """Call a function at a true time."""
        self._count += 1
        timer = Timer()
        heapq.heappush(self._queue, (max(when, self.now), self._count, run, args, timer))
        return timer

    def post(self, when: float, run: Callable[..., object], *args: Any) -> None:
        """Schedule a call as `at` does, but faster; it cannot be cancelled."""
        self._count += 1
        heapq.heappush(self._queue, (when if when > self.now else self.now, self._count, run, args, None))  # noqa: FURB136

    def post_first(self, run: Callable[[], object]) -> None:
        """Call a function after the current event, before any other."""
        self._count += 1
        heapq.heappush(self._queue, (self.now, -self._count, run, (), None))

    def step(self, until: float) -> bool:
        """Run the next event, unless it is later than `until`; return whether there was one."""
        while self._queue and self._queue[0][0] <= until:
            self.now, _, run, args, timer = heapq.heappop(self._queue)
            if timer is None or not timer.cancelled:
                run(*args)
                return True
        self.now = max(self.now, until)  # an event may itself have advanced time
        return False


class Timer:
    """A scheduled call."""

    __slots__ = ("cancelled",)

    def __init__(self) -> None:
        self.cancelled = False

    def cancel(self) -> None:
        """Cancel the call."""
        self.cancelled = True


class Promise:
    """A value or an error that a coroutine of the same process can await."""

    def __init__(self) -> None:
        self.done = False
        self._value: Any = None
        self._error: BaseException | None = None
        self._then: list[Callable[[], object]] = []

    def resolve(self, value: Any = None) -> None:
        """Set the value."""
        self.finish(value, None)

    def fail(self, error: BaseException) -> None:
        """Set the error."""
        self.finish(None, error)

    def finish(self, value: Any, error: BaseException | None) -> None:
        """Set the error, or else the value; only the first outcome counts."""
        if not self.done:
            self.done = True
            self._value = value
            self._error = error
            then = self._then
            self._then = []
            for call in then:
                call()

    def value(self) -> Any:
        """Return the value or raise the error; raise TimeoutError if there is neither yet."""
        if not self.done:
            raise TimeoutError
        if self._error is not None:
            raise self._error
        return self._value

    def then(self, call: Callable[[], object]) -> None:
        """Call a function when the promise is done."""
        if self.done:
            call()
        else:
            self._then.append(call)

    def __await__(self) -> Generator[Promise, None, Any]:
        if not self.done:
            yield self
        return self.value()


class Task(Promise):
    """A coroutine running on a process, and its result."""

    def __init__(self, process: SimulatedProcess, work: Coroutine[Promise, None, Any]) -> None:
        super().__init__()
        self._process = process
        self._work = work
        self._running = False
        self._cancelled = False
        process.tasks[self] = None
        self._resume()

    def listed_in(self, tasks: dict[Task, Any], value: Any = None) -> Task:
        """Keep this task in a dict until it is done; return it."""
        tasks[self] = value
        self.then(lambda: tasks.pop(self))
        return self

    def _resume(self) -> None:
        if self.done or self._cancelled or not self._process.alive:
            return
        self._running = True
        try:
            waits_for = self._work.send(None)
        except StopIteration as stop:
            self._end(stop.value, None)
        except EXPECTED as error:
            self._end(None, error)
        else:
            self._running = False
            if self._cancelled:
                self._work.close()
            else:
                waits_for.then(self._resume)

    def _end(self, value: Any, error: BaseException | None) -> None:
        self._running = False
        self._process.tasks.pop(self, None)
        self.finish(value, error)

    def cancel(self) -> None:
        """Stop the coroutine; waiting for it then fails."""
        if self.done or self._cancelled:
            return
        self._cancelled = True
        self._process.tasks.pop(self, None)
        if not self._running:
            self._work.close()
        if self._process.alive:
            self.fail(ConnectionError("it was cancelled"))


class Clock:
    """A machine's clock, which differs from the true time by an offset and a rate."""

    def __init__(self, rate: float = 1.0, offset: float = 0.0) -> None:
        self.rate = rate
        self.offset = offset

    def shows(self, now: float) -> float:
        """Return the clock's time at a true time."""
        return self.offset + self.rate * now

    def when(self, shown: float) -> float:
        """Return the true time at which the clock shows `shown`."""
        return (shown - self.offset) / self.rate + _TIMER_DELAY


class SimulatedProcess:
    """An OS process, which may be frozen and dies once. It has an event loop's methods for time and timers."""

    def __init__(self, virtual_time: VirtualTime, name: str, clock: Clock) -> None:
        self.virtual_time = virtual_time
        self.name = name
        self.clock = clock
        self.alive = True
        self.frozen = False
        self.tasks: dict[Task, None] = {}
        self.on_death: list[Callable[[], object]] = []
        self._backlog: deque[tuple[Callable[..., object], tuple[Any, ...]]] = deque()

    def time(self) -> float:
        """Return the time of its machine's clock."""
        return self.clock.shows(self.virtual_time.now)

    def call_later(self, delay: float, run: Callable[..., object], *args: Any) -> Timer:
        """Call a function after `delay` seconds of its clock."""
        when = self.virtual_time.now + delay / self.clock.rate + _TIMER_DELAY
        return self._timer(when, run, args)

    def call_at(self, when: float, run: Callable[..., object], *args: Any) -> Timer:
        """Call a function at a time of its clock."""
        return self._timer(self.clock.when(when), run, args)

    def _timer(self, when: float, run: Callable[..., object], args: tuple[Any, ...]) -> Timer:
        timer = Timer()

        def fire() -> None:
            if not timer.cancelled:
                run(*args)

        self.virtual_time.at(when, self.run, fire)
        return timer

    def run(self, run: Callable[..., object], *args: Any) -> None:
        """Call a function now; if the process is frozen, later; if it is dead, never."""
        if self.alive and self.frozen:
            self._backlog.append((run, args))
        elif self.alive:
            run(*args)

    def freeze(self) -> None:
        """Freeze the process until `thaw`."""
        self.frozen = True

    def thaw(self) -> None:
        """Resume the process, starting with the delayed calls."""
        self.frozen = False
        while self._backlog and self.alive and not self.frozen:
            run, args = self._backlog.popleft()
            run(*args)

    def die(self) -> None:
        """Kill the process and all its coroutines."""
        if not self.alive:
            return
        self.alive = False
        for task in list(self.tasks):
            task.cancel()
        callbacks = self.on_death
        self.on_death = []
        with ExitStack() as stack:  # all run even if one fails, or else its tasks would never be closed
            for callback in reversed(callbacks):
                stack.callback(callback)

    def spawn(self, work: Coroutine[Promise, None, Any]) -> Task:
        """Run a coroutine."""
        return Task(self, work)

    def sleep(self, seconds: float) -> Promise:
        """Return a promise that is done after `seconds` of its clock."""
        promise = Promise()
        self.call_later(seconds, promise.resolve)
        return promise

    async def within(self, seconds: float, promise: Promise) -> Any:
        """Await a promise; after `seconds`, cancel it if it is a task, and raise `TimeoutError`."""
        first = Promise()
        timer = self.call_later(seconds, first.resolve)
        promise.then(first.resolve)
        await first
        timer.cancel()
        if not promise.done:
            if isinstance(promise, Task):
                promise.cancel()
            raise TimeoutError
        return await promise
