"""Limits a client's calls in flight to one durable actor."""

from __future__ import annotations

import asyncio
from collections import deque

#: A durable actor remembers the last 1,000 calls, and one that it has forgotten could not be retried after a crash.
MAX_DURABLE_CALLS = 250


class CallSlots:
    """A fair semaphore that callbacks can use as well as tasks. Its holders resume in the order in which they asked."""

    def __init__(self) -> None:
        self._free = MAX_DURABLE_CALLS
        self._waiting: deque[asyncio.Future[None]] = deque()
        #: Also counts the waiters that have a slot but have not resumed, which a new call must not overtake either.
        self._not_resumed = 0

    def take(self) -> bool:
        """Take a slot if that needs no waiting."""
        if not self._free or self._not_resumed:
            return False
        self._free -= 1
        return True

    def wait(self) -> asyncio.Future[None]:
        """Return a future that is done once the caller has a slot, after `take` has failed; `resume` must follow."""
        granted = asyncio.get_running_loop().create_future()
        self._waiting.append(granted)
        self._not_resumed += 1
        return granted

    def resume(self) -> None:
        """End a wait, even a cancelled one. Send the call in the same step, or a new one could get ahead of it."""
        self._not_resumed -= 1
        self._grant()

    async def acquire(self) -> None:
        """Wait for a slot."""
        if self.take():
            return
        granted = self.wait()
        try:
            await granted
        except asyncio.CancelledError:
            if not granted.cancelled():
                self.release()
            raise
        finally:
            self.resume()

    def release(self) -> None:
        """Give a slot back."""
        self._free += 1
        self._grant()

    def cancel_waiters(self) -> None:
        """Cancel the futures of the calls that have no slot."""
        while self._waiting:
            self._waiting.popleft().cancel()

    def _grant(self) -> None:
        while self._free and self._waiting:
            granted = self._waiting.popleft()
            if not granted.cancelled():
                self._free -= 1
                granted.set_result(None)
