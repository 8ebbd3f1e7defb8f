"""Traces that run in the background: limited in number, duration and events."""

from asyncio import TimerHandle
from collections.abc import Iterable
from typing import Any

from superlearner._util.clocks import unix_time
from superlearner._util.durations import Duration, wait_seconds
from superlearner.errors import InvalidSpec, NoTrace, TooManyTraces
from superlearner.otp._processes.kernel import Kernel
from superlearner.otp.tracing import Collector, Trace, begin_collecting, end_collecting

#: Maximum number of traces kept; the oldest finished one is evicted first.
MAX_TRACES = 8
#: Limits of one trace; the duration is in seconds.
MAX_EVENTS = 10_000
MAX_DURATION = 3600.0


class Traces:
    """The traces of one runtime. They end with it and are not part of checkpoints."""

    def __init__(self, kernel: Kernel) -> None:
        self._kernel = kernel
        self._kept: dict[str, _RunningTrace] = {}
        self._made = 0

    def start(self, duration: Duration, limit: int, only: Iterable[Any] | None) -> str:
        duration = wait_seconds(duration, "duration")
        if duration > MAX_DURATION:
            raise InvalidSpec(
                f"duration={duration!r} must be at most {MAX_DURATION:g} s; no trace was started."
            )
        if isinstance(limit, bool) or not isinstance(limit, int) or not 0 < limit <= MAX_EVENTS:
            raise InvalidSpec(
                f"limit={limit!r} must be an integer from 1 to {MAX_EVENTS}; no trace was started."
            )
        pids = None if only is None else frozenset(str(self._kernel.find(target).pid) for target in only)
        self._drop_oldest()
        self._made += 1
        id = f"trace-{self._made}"
        self._kept[id] = _RunningTrace(self._kernel, id, duration, Collector(limit, pids))
        return id

    def _drop_oldest(self) -> None:
        if len(self._kept) < MAX_TRACES:
            return
        ended = next((id for id, taken in self._kept.items() if not taken.running), None)
        if ended is None:
            raise TooManyTraces(MAX_TRACES)
        del self._kept[ended]

    def read(self, id: str, since: int) -> Trace:
        return self._find(id).so_far(since)

    def stop(self, id: str) -> Trace:
        taken = self._find(id)
        taken.end()
        del self._kept[id]
        return taken.so_far(0)

    def _find(self, id: str) -> _RunningTrace:
        try:
            return self._kept[id]
        except KeyError, TypeError:
            raise NoTrace(id, tuple(self._kept)) from None

    def close(self) -> None:
        for taken in self._kept.values():
            taken.end()


class _RunningTrace:
    def __init__(self, kernel: Kernel, id: str, duration: float, collector: Collector) -> None:
        self._kernel = kernel
        self._id = id
        self._collector = collector
        self._began = unix_time()
        self._ends = self._began + duration
        self._timer: TimerHandle | None = kernel.loop.call_later(duration, self.end)
        begin_collecting(kernel, collector)
        collector.on_full = self.end

    @property
    def running(self) -> bool:
        return self._timer is not None

    def end(self) -> None:
        """Stop recording; idempotent."""
        if self._timer is not None:
            self._timer.cancel()
            self._timer = None
            self._ends = unix_time()
            end_collecting(self._kernel, self._collector)

    def so_far(self, since: int) -> Trace:
        events = tuple(self._collector.events[since:])
        total = len(self._collector.events)
        return Trace(self._id, events, total, self.running, self._began, self._ends, self._collector.limit)
