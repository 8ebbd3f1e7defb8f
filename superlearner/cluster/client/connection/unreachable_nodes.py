"""Tells the control plane about the nodes that do not respond to this client."""

import asyncio
import math
from collections.abc import Callable

from superlearner import setting
from superlearner._util.clocks import on_grid
from superlearner.cluster.wire.link_meter import LinkMeter
from superlearner.cluster.wire.pool import ChannelPool
from superlearner.core.health.links import Reading


class UnreachableNodes:
    """Probes a client's channels while they are in use.

    `report` gets the readings of the silent nodes by address, and one more when such a node responds again.
    """

    def __init__(self, pool: ChannelPool, report: Callable[[dict[str, Reading]], None]) -> None:
        self._meter = LinkMeter(pool, slow=math.inf)
        self._report = report
        self._silent: set[str] = set()
        self._timer: asyncio.TimerHandle | None = None
        self._pool = pool
        pool.on_use = self._schedule

    def close(self) -> None:
        """Stop probing."""
        self._pool.on_use = None
        if self._timer is not None:
            self._timer.cancel()

    def _schedule(self) -> None:
        if self._timer is None:
            loop = asyncio.get_running_loop()
            interval = setting.get("telemetry.interval")
            self._timer = loop.call_at(on_grid(loop.time() + interval / 2, interval), self._read)

    def _read(self) -> None:
        self._timer = None
        silent = {address: reading for address, reading in self._meter.read() if reading.is_silent}
        if silent or self._silent:
            self._report(dict.fromkeys(self._silent, Reading(0.0)) | silent)
        self._silent = set(silent)
        if not self._meter.is_idle:
            self._schedule()
