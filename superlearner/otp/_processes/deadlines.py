"""Timeouts of many calls with a single timer: a timer per call would take a quarter of the call's time."""

import asyncio
from collections import deque
from typing import Any, Final

from superlearner.errors import CallTimeout

#: Default timeout of a call in seconds, as in OTP.
DEFAULT_TIMEOUT: Final = 5.0

#: Number of entries above which completed ones are removed even if the oldest is still pending.
_MIN_ENTRIES = 1000


class Deadline:
    """A future with a deadline. The reference to the future is dropped early, as its result may be large."""

    __slots__ = ("due", "future", "target")

    def __init__(self, due: float, future: asyncio.Future[Any], target: Any) -> None:
        self.due = due
        self.future: asyncio.Future[Any] | None = future
        self.target = target

    @property
    def done(self) -> bool:
        return self.future is None or self.future.done()

    def cancel(self) -> None:
        self.future = None


class Deadlines:
    """Fails futures that are not done `seconds` after they were added.

    All have the same timeout, so they are in the order of their deadlines.
    """

    def __init__(self, loop: asyncio.AbstractEventLoop, seconds: float = DEFAULT_TIMEOUT) -> None:
        self._loop = loop
        self._seconds = seconds
        self._waiting: deque[Deadline] = deque()
        self._max_entries = _MIN_ENTRIES
        self._timer: asyncio.TimerHandle | None = None

    def add(self, future: asyncio.Future[Any], target: Any) -> Deadline:
        """Fail `future`, the reply of `target`, at its deadline; `Deadline.cancel` drops it earlier."""
        waiting = self._waiting
        while waiting and waiting[0].future is None:
            waiting.popleft()
        due = self._loop.time() + self._seconds
        entry = Deadline(due, future, target)
        waiting.append(entry)
        if self._timer is None:
            self._timer = self._loop.call_at(due, self._expire)
        elif len(waiting) > self._max_entries:
            self._waiting = deque(other for other in waiting if not other.done)
            self._max_entries = max(_MIN_ENTRIES, 2 * len(self._waiting))
        return entry

    def overdue(self) -> list[Any]:
        """Return the targets of the calls that time out if the timer fires now."""
        now = self._loop.time()
        return [entry.target for entry in self._waiting if not entry.done and entry.due <= now]

    def _expire(self) -> None:
        self._timer = None
        now = self._loop.time()
        while self._waiting:
            first = self._waiting[0]
            if first.future is not None and not first.future.done():
                if first.due > now:
                    self._timer = self._loop.call_at(first.due, self._expire)
                    return
                first.future.set_exception(self.error(first.target))
            self._waiting.popleft()

    def error(self, target: Any) -> Exception:
        return CallTimeout(target, self._seconds)

    def close(self) -> None:
        if self._timer is not None:
            self._timer.cancel()
            self._timer = None
        self._waiting.clear()
