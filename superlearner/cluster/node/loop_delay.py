"""Measures the delay of an event loop."""

import asyncio

from superlearner._util.clocks import on_grid

#: Seconds between probes; any longer stall is always detected.
PROBE_INTERVAL = 0.2


class LoopDelay:
    """Measures how late the running event loop is with its timers, until `close`."""

    def __init__(self) -> None:
        self._loop = asyncio.get_running_loop()
        self._longest = 0.0
        self._schedule()

    def _schedule(self) -> None:
        due = on_grid(self._loop.time(), PROBE_INTERVAL)
        self._timer = self._loop.call_at(due, self._tick, due)

    def _tick(self, due: float) -> None:
        self._longest = max(self._longest, self._loop.time() - due)
        self._schedule()

    def read(self) -> float:
        """Return the longest delay in seconds since the last reading."""
        longest = self._longest
        self._longest = 0.0
        return longest

    def close(self) -> None:
        """Stop measuring."""
        self._timer.cancel()
