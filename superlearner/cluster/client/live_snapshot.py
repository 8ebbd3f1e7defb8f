"""A snapshot of a cluster that keeps itself up to date; all views of a manager share it."""

import asyncio
import time
from collections import deque
from collections.abc import Callable, Mapping
from contextlib import suppress
from dataclasses import replace
from typing import Any, Literal

from superlearner import setting
from superlearner._util.running_cell import CellLogger
from superlearner.cluster.client.connection.session import Session
from superlearner.core.history import Event, EventLog
from superlearner.core.snapshot.cluster import ClusterSnapshot
from superlearner.core.snapshot.rows import ENDED, MEASURED, RECONNECTED, RECONNECTING
from superlearner.errors import MissedEvents, SuperlearnerError

logger = CellLogger(__name__)
#: The number of recent events that are kept, besides as many routine records of each kind.
EVENTS = 400
#: The delay in seconds before the snapshot is fetched again after a gap in the events.
_REFETCH_DELAY = 0.1
#: Seconds without a message after which the control plane is asked for a sign of life.
_PING_AFTER = 2.5


class LiveSnapshot:
    """Applies a cluster's events to a snapshot while there is a watcher.

    When the connection is lost, the snapshot stays, with ``control_plane`` ``reconnecting``, then ``ended``.
    """

    def __init__(self, session: Session) -> None:
        self._session = session
        self.snapshot = ClusterSnapshot()
        self._log = EventLog(EVENTS)
        #: The newest samples of each node, oldest first.
        self.samples: dict[str, deque[Mapping[str, Any]]] = {}
        #: When the last message arrived from the cluster, on the monotonic clock.
        self.heard_at = 0.0
        self._watchers: dict[object, Callable[[], None]] = {}
        self._subscriptions: list[Callable[[], None]] = []
        #: Events that arrived while the snapshot was being fetched.
        self._buffered: list[Event] = []
        self._loading: asyncio.Task[None] | None = None
        self._is_loaded = False
        self._probing: asyncio.Task[None] | None = None

    @property
    def silence(self) -> float:
        """Seconds since the last message from the control plane; 0 in a simulation, whose clock may stand still."""
        return time.monotonic() - self.heard_at if self._session.real else 0.0

    @property
    def is_closed(self) -> bool:
        """Whether its connection was closed, so that it will never change again."""
        return self._session.original.closed

    def recent_history(self) -> tuple[ClusterSnapshot, list[Event]] | None:
        """Fetch an earlier snapshot and the events since; None in a simulation, which the request would advance."""
        return self._session.ask("recent_history") if self._session.real else None

    @property
    def events(self) -> deque[Event]:
        """The newest events, oldest first."""
        return deque(self._log)

    def watch(self, changed: Callable[[], None]) -> Callable[[], None]:
        """Call `changed` after each change of the snapshot; return a function that unsubscribes it.

        The first watcher waits for the snapshot. `changed` runs on the connection's thread, so it must not block or
        call the cluster.
        """
        key = object()
        self._watchers[key] = changed
        if len(self._watchers) == 1:
            self._session.run(self._subscribe())
        return lambda: self._unwatch(key)

    def _unwatch(self, key: object) -> None:
        if self._watchers.pop(key, None) is not None and not self._watchers:
            for end in self._subscriptions:
                end()
            self._subscriptions.clear()

    async def _subscribe(self) -> None:
        transport = self._session.transport
        kinds = (None, MEASURED, RECONNECTING, RECONNECTED, ENDED)
        self._subscriptions = [transport.subscribe(self._take, kind) for kind in kinds]
        self._loading = asyncio.create_task(self._load(0.0))
        if self._session.real:
            self._start_probing()
        await asyncio.shield(self._loading)

    def _start_probing(self) -> None:
        if self._probing is None:
            self.heard_at = time.monotonic()
            self._session.before_close.append(self._stop_probing)
        if self._probing is None or self._probing.done():
            self._probing = asyncio.create_task(self._probe(), name="superlearner-probe")

    async def _stop_probing(self, _keeps_running: bool) -> None:
        assert self._probing is not None
        self._probing.cancel()
        await asyncio.gather(self._probing, return_exceptions=True)

    async def _probe(self) -> None:
        """Tell a silent control plane from one that has no samples to send, and retry a failed fetch."""
        while self._watchers and not self.snapshot.ended:
            if not self._is_loaded:
                self._reload()
            elif self.silence > _PING_AFTER:
                with suppress(SuperlearnerError):
                    await self._session.transport.ask("status")
                    self.heard_at = time.monotonic()
            await asyncio.sleep(1.0)

    async def _load(self, delay: float) -> None:
        """Fetch the snapshot, and apply the events that arrive meanwhile."""
        await asyncio.sleep(delay)
        self._is_loaded = False
        try:
            ask = self._session.transport.ask
            run = self.snapshot.run
            self.snapshot = await ask("snapshot")
            if (
                self.snapshot.seq < self._log.last_seq and self.snapshot.run != run
            ):  # its events are numbered from 1 again
                self._log = EventLog(EVENTS)
            for event in await ask("events", since=self._log.last_seq, newest=EVENTS):
                self._log.keep(event)
            limit = setting.get("telemetry.samples")
            self.samples = {node: deque(kept, maxlen=limit) for node, kept in (await ask("metrics")).items()}
            self.heard_at = time.monotonic()
            self._is_loaded = True
        except SuperlearnerError as error:
            logger.debug("superlearner: no snapshot of the cluster: %s", error)
        buffered = self._buffered
        self._buffered = []
        self._loading = None
        for event in buffered:
            self._fold(event)
        self._notify()

    def _take(self, event: Event) -> None:
        if self._loading is not None:
            self._buffered.append(event)
            return
        self._fold(event)
        self._notify()

    def _fold(self, event: Event) -> None:
        self.heard_at = time.monotonic()
        if event.seq > self._log.last_seq:
            self._log.keep(event)
        if event.kind in {RECONNECTING, ENDED}:
            lost: Literal["reconnecting", "ended"] = "ended" if event.kind == ENDED else "reconnecting"
            cluster = replace(self.snapshot.cluster, control_plane=lost)
            self.snapshot = replace(self.snapshot, cluster=cluster, at=event.at)
        elif event.kind == RECONNECTED:
            self._reload()
        else:
            try:
                self.snapshot = self.snapshot.after(event)
            except MissedEvents:
                self._reload()
            if event.kind == MEASURED:
                self._keep_samples()

    def _keep_samples(self) -> None:
        for node, sample in self.snapshot.measured.items():
            kept = self.samples.setdefault(node, deque(maxlen=setting.get("telemetry.samples")))
            if "at" in sample and (not kept or kept[-1]["at"] < sample["at"]):
                kept.append(sample)

    def _reload(self) -> None:
        if self._loading is None:
            self._loading = asyncio.get_running_loop().create_task(self._load(_REFETCH_DELAY))

    def _notify(self) -> None:
        for changed in list(self._watchers.values()):
            changed()
