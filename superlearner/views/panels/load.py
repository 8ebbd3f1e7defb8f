"""A load generator for one process, with delay and loss on the link that its calls take."""

import asyncio
import math
from collections import deque
from collections.abc import Awaitable, Callable
from contextlib import suppress
from dataclasses import dataclass, field
from typing import Any, Protocol

from superlearner.core.info import SandboxInfo
from superlearner.core.link_faults import CLIENT
from superlearner.errors import NoSandbox, SuperlearnerError
from superlearner.views.text.error_text import explain

#: Seconds until a call counts as failed.
TIMEOUT = 2.0
#: Seconds of history.
WINDOW = 60
#: Seconds between two checks for changed settings.
_TICK = 0.1


class LoadedSandbox(Protocol):
    """What the load needs of a `Sandbox` of an asynchronous cluster."""

    def call(self, target: str, request: Any, timeout: float, /) -> Awaitable[object]:
        """Call one of its processes."""

    def info(self) -> Awaitable[SandboxInfo]:
        """Describe it."""


class LoadedCluster(Protocol):
    """What the load needs of an asynchronous cluster."""

    @property
    def chaos(self) -> Any:
        """Its `Chaos`, whose methods the sliders choose by name."""

    def sandbox(self, id: str) -> LoadedSandbox:
        """Return the handle of a sandbox."""

    def time(self) -> float:
        """Return the cluster's time, in seconds."""


@dataclass
class Sample:
    """The calls that finished in about one second."""

    #: Seconds since the generator started.
    start: float
    end: float = 0.0
    latencies: list[float] = field(default_factory=list)
    failures: int = 0
    #: The message of the last failure.
    error: str = ""
    #: The strength of each fault that was active at its end.
    faults: dict[str, float] = field(default_factory=dict)

    def rate(self, count: int) -> float:
        """Return a count per second."""
        return round(count / (self.end - self.start), 1)

    def percentile(self, percent: int) -> float | None:
        """Return a percentile of the replies' latency in milliseconds, by nearest rank."""
        ordered = sorted(self.latencies)
        return 1000 * ordered[math.ceil(len(ordered) * percent / 100) - 1] if ordered else None


class LoadGenerator:
    """Calls a process at a steady rate, however slowly it replies. Runs on the event loop of an asynchronous cluster.

    Any thread may set `rate` and the items of `wanted`. `changed` is called when there is something new to show.
    """

    def __init__(
        self, cluster: LoadedCluster, sandbox: str, process: str, request: Any, changed: Callable[[], None]
    ) -> None:
        self._cluster = cluster
        self._sandbox = cluster.sandbox(sandbox)
        self._process = process
        self._request = request
        self._changed = changed
        #: Calls per second.
        self.rate = 0.0
        #: The strength of each fault, by its method of ``cluster.chaos``: seconds, and a probability.
        self.wanted = {"delay": 0.0, "drop": 0.0}
        self.samples: deque[Sample] = deque(maxlen=WINDOW)
        #: Why the settings could not be applied.
        self.problem = ""
        self._sample = Sample(0.0)
        #: The node and strength of each injected fault, and its handle.
        self._active: dict[str, tuple[str, float, Any]] = {}
        self._injecting = asyncio.Lock()
        self._tasks: list[asyncio.Task[None]] = []

    @property
    def running(self) -> bool:
        """Whether it has started, and neither it nor its cluster object has been closed."""
        return any(not task.done() for task in self._tasks)

    async def start(self) -> None:
        """Start in the background."""
        self._tasks = [asyncio.create_task(work()) for work in (self._send, self._measure, self._steer)]

    async def stop(self) -> None:
        """Stop the load and revert the faults."""
        async with self._injecting:  # a cancelled injection would leave its fault behind
            for task in self._tasks:
                task.cancel()
        await asyncio.gather(*self._tasks, return_exceptions=True)
        for *_, fault in self._active.values():
            await fault.revert()

    async def _send(self) -> None:
        last = self._cluster.time()
        async with asyncio.TaskGroup() as calls:
            while True:
                rate = self.rate
                now = self._cluster.time()
                due = last + 1 / rate if rate else math.inf
                if due <= now:
                    calls.create_task(self._call())
                    last = due if now - due < _TICK else now  # no burst after a pause
                await asyncio.sleep(min(_TICK, due - now))

    async def _call(self) -> None:
        began = self._cluster.time()
        try:
            await self._sandbox.call(self._process, self._request, TIMEOUT)
        except Exception as error:
            self._sample.failures += 1
            self._sample.error = error.what() if isinstance(error, SuperlearnerError) else explain(error)
        else:
            self._sample.latencies.append(self._cluster.time() - began)

    async def _measure(self) -> None:
        began = self._cluster.time()
        while True:
            await asyncio.sleep(1)
            sample = self._sample
            sample.end = self._cluster.time() - began
            sample.faults = {kind: strength for kind, (_, strength, _) in self._active.items()}
            self._sample = Sample(sample.end)
            self.samples.append(sample)
            self._changed()

    async def _steer(self) -> None:
        """Apply each change, and check once a second for a failover or a heal."""
        applied = dict(self.wanted)
        due = 0.0
        while True:
            await asyncio.sleep(_TICK)
            in_use = self.rate or self._active or any(applied.values())
            if self.wanted != applied or (in_use and self._cluster.time() >= due):
                applied = dict(self.wanted)
                due = self._cluster.time() + 1
                try:
                    await self._apply()
                    if self.rate or self._active:
                        self.problem = ""
                except SuperlearnerError as error:
                    await self._give_up(error)
                    applied = dict(self.wanted)
                self._changed()

    async def _apply(self) -> None:
        node = (await self._sandbox.info()).node
        chaos = self._cluster.chaos
        async with self._injecting:
            existing = {fault.id for fault in await chaos.faults()}
            for kind, (where, strength, fault) in list(self._active.items()):
                if fault.id not in existing and self.wanted[kind] == strength:  # healed by another client
                    self.wanted[kind] = 0.0
                if (where, strength) != (node or where, self.wanted[kind]):
                    await fault.revert()
                    del self._active[kind]
            for kind, strength in self.wanted.items():
                if strength and node and kind not in self._active:
                    self._active[kind] = node, strength, await getattr(chaos, kind)(CLIENT, node, strength)

    async def _give_up(self, error: SuperlearnerError) -> None:
        """Reset what cannot be applied, so that no slider claims an effect that it does not have."""
        self.problem = explain(error)
        self.wanted.update(delay=0.0, drop=0.0)
        if isinstance(error, NoSandbox):
            self.rate = 0.0
        for kind, (*_, fault) in list(self._active.items()):
            with suppress(SuperlearnerError):  # retried by the next check
                await fault.revert()
                del self._active[kind]
