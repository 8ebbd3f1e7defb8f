"""Checks regularly that a host responds and stays within its limits."""

import asyncio
import math
from collections.abc import Callable

from superlearner._util.clocks import on_grid
from superlearner.core.health.overload import fits_in_sandbox
from superlearner.core.spec import SandboxSpec
from superlearner.sandbox.limits.limits import broken_limit, free_memory, name_disk
from superlearner.sandbox.spawn.forkserver import HostProcess

#: Seconds between checks of the limits that the kernel does not enforce, and maximum seconds between pings.
TICK = 1.0
#: The free memory is measured again after these seconds, or when the queue has changed by this share of the limit.
_ROOM_AGE = 0.1
_ROOM_STEP = 1 / 256
#: Minimum number of consecutive unanswered pings after which a host counts as unresponsive.
MISSED_PINGS = 5
#: The pause after measuring the disk usage, as a multiple of the time that took.
_DISK_PAUSE_FACTOR = 10


class Watchdog:
    """Checks one host. Creating one has no effect before `limits` and `health`.

    `ping` sends a ping and sets `pinged`; its response must be passed to `pong`. `kill` gets the cause. `on_health`
    gets False when the host stops responding, and True when it recovers. `suspended_since` returns whether the host was
    suspended at any moment after a monotonic time.
    """

    def __init__(
        self,
        process: HostProcess,
        spec: SandboxSpec,
        ping: Callable[[], None],
        kill: Callable[[str], None],
        on_health: Callable[[bool], None],
        suspended_since: Callable[[float], bool],
    ) -> None:
        self._process = process
        self._spec = spec
        self._ping = ping
        self._kill_now = kill
        self._on_health = on_health
        self._suspended_since = suspended_since
        self._loop = asyncio.get_running_loop()
        self._timers: dict[str, asyncio.TimerHandle] = {}
        self._disk: asyncio.Task[None] | None = None
        self._shared = 0
        #: The latest measurement of `has_room`: its time, the queue's size, and the free bytes.
        self._room = (-math.inf, 0, 0)
        self._interval = min(TICK, spec.unresponsive_after / MISSED_PINGS)
        self._unanswered = 0
        #: Whether a ping has been sent since the last check; the node sends one with each extended lease.
        self.pinged = False
        self.responsive = True

    def limits(self, shared: int) -> None:
        """Start checking the limits; `shared` is the host's memory in bytes when it was forked."""
        self._shared = shared
        resources = self._spec.resources
        if (limit := resources.wall_clock) is not None:
            self._later("life", limit, lambda: self._kill_now(f"wall clock limit {limit:g} s"))
        if (resources.memory, resources.processes, resources.cpu_time) != (None, None, None):
            self._every("limits", TICK, self._check_limits)
        if resources.disk is not None:
            self._later("disk", TICK, self._check_disk)

    def has_room(self, size: int, queue: int, unread: int) -> bool:
        """Return whether the host's memory limit leaves room for `size` more bytes in a queue of `queue` bytes.

        The host reads ahead, so the `unread` bytes will need its memory too.
        """
        limit = self._spec.resources.memory_bytes
        if limit is None:
            return True
        measured_at, queue_then, free = self._room
        # Measuring takes far longer than passing on a call, and would stall the node during a burst of small ones.
        if self._loop.time() - measured_at > _ROOM_AGE or abs(queue - queue_then) > limit * _ROOM_STEP:
            free = free_memory(self._process.usage(), limit, self._shared) - unread
            self._room = (self._loop.time(), queue, free)
        return fits_in_sandbox(size, queue, free, limit)

    def health(self) -> None:
        """Start sending pings."""
        self._every("health", self._interval, self._check_health)

    def pong(self) -> None:
        """Handle the response to a ping."""
        self._unanswered = 0
        if not self.responsive:
            self.responsive = True
            self._on_health(True)

    def close(self) -> None:
        """Stop all checks."""
        for timer in self._timers.values():
            timer.cancel()
        if self._disk is not None:
            self._disk.cancel()

    def _later(self, what: str, delay: float, look: Callable[[], None]) -> None:
        self._timers[what] = self._loop.call_later(delay, look)

    def _every(self, what: str, interval: float, look: Callable[[], None]) -> None:
        """Schedule the next periodic check, aligned with other hosts' checks unless it is frequent."""
        now = self._loop.time()
        due = on_grid(now + interval / 2, interval) if interval >= TICK else now + interval
        self._timers[what] = self._loop.call_at(due, look)

    def _check_health(self) -> None:
        self._every("health", self._interval, self._check_health)
        if self._suspended_since(self._loop.time() - self._interval):
            self._unanswered = 0
            return
        # Count checks, not seconds, so that a frozen worker does not make its hosts look unresponsive.
        silent = self._unanswered * self._interval
        if silent >= self._spec.unresponsive_after - self._interval / 2 and self.responsive:
            self.responsive = False
            self._on_health(False)
            if self._spec.on_unresponsive == "restart":
                self._kill_now(f"unresponsive for {self._spec.unresponsive_after:g} s")
        self._unanswered += 1
        if self.responsive and not self.pinged:
            self._ping()
        self.pinged = False

    def _check_limits(self) -> None:
        self._every("limits", TICK, self._check_limits)
        broken = broken_limit(self._process.usage(), self._spec.resources, self._shared)
        if broken is not None:
            self._kill_now(broken)

    def _check_disk(self) -> None:
        self._disk = self._loop.create_task(self._measure_disk(), name=f"disk of host {self._process.pid}")

    async def _measure_disk(self) -> None:
        limit = self._spec.resources.disk_bytes or 0
        began = self._loop.time()
        if await self._process.disk_usage(limit) > limit:
            self._kill_now(name_disk(self._spec.resources))
        took = self._loop.time() - began
        self._later("disk", max(TICK, _DISK_PAUSE_FACTOR * took), self._check_disk)
