"""The two transports of a dual manager: to the local sandboxes, and to a cluster while it is reachable."""

import asyncio
from collections.abc import Awaitable, Callable

from superlearner import setting
from superlearner.cluster.client.connection.event_handlers import EventHandlers
from superlearner.cluster.client.connection.transport import ClusterTransport
from superlearner.cluster.client.output.sandbox_output import SandboxOutput
from superlearner.cluster.local.promotion import destroy_copy, has_copy
from superlearner.cluster.local.transport import LocalTransport
from superlearner.cluster.storage.connection_file import ConnectionInfo, SchedulerAddress
from superlearner.core.history import Event, EventLog
from superlearner.core.snapshot.rows import without_rows
from superlearner.errors import ClusterClosed, ClusterNotFound, NoConnection

#: Seconds after a failed connection in which monitoring requests do not try again.
RETRY_DELAY = 5.0


class TransportPair:
    """Keeps the connection of a `DualTransport` to the cluster, and one log with the events of both sides."""

    def __init__(
        self, local: LocalTransport, find: Callable[[], Awaitable[ConnectionInfo | SchedulerAddress]]
    ) -> None:
        #: The last known address of the cluster; until one is found, that of the local manager.
        self.address = local.address
        self.local = local
        #: The reason why no cluster is connected; None if one is.
        self.missing: str | None = "no connection has been attempted yet"
        #: By sandbox: an event that is set when its promotion ends.
        self.promotions: dict[str, asyncio.Event] = {}
        self.handlers = EventHandlers()
        #: The events of both, with its own sequence numbers.
        self.log = EventLog(setting.get("events.limit"))
        self._find = find
        self._output: SandboxOutput | None = None
        self._remote: ClusterTransport | None = None
        self._loop = asyncio.get_running_loop()
        self._connecting = asyncio.Lock()
        #: When monitoring requests may try to connect again, on the loop's clock.
        self._retry_at = 0.0
        #: Sequence number, in the cluster's log, of its last event in this log.
        self._last_cluster_seq = 0

    @property
    def known(self) -> bool:
        """Whether a cluster has been connected before."""
        return self.address != self.local.address

    async def open(self) -> None:
        """Start the local manager, and connect to the cluster if it is reachable."""
        await self.local.open()
        for event in await self.local.ask("events"):
            self._on_event(event)
        self.local.subscribe(self._on_event, None)
        await self.cluster(retry=True)

    async def close(self) -> None:
        """Stop the local sandboxes, and close the connection to the cluster."""
        if self._remote is not None:
            await self._remote.close()
        await self.local.close()

    def send_output_to(self, output: SandboxOutput) -> None:
        """Deliver the output of sandboxes through both transports, and through any later one to the cluster."""
        self._output = output
        self.local.send_output_to(output)
        if self._remote is not None:
            self._remote.send_output_to(output)

    async def cluster(self, *, retry: bool = False) -> ClusterTransport | None:
        """Return the transport to the cluster; None if there is none. `retry`: try to connect now."""
        remote = self._remote
        if remote is not None and remote.connected:
            return remote
        if not retry and self.missing is not None and self._loop.time() < self._retry_at:
            return None
        async with self._connecting:
            if self._remote is remote:
                await self._connect()
        return self._remote

    async def _connect(self) -> None:
        if self._remote is not None:
            await self._remote.close()
            self._remote = None
        try:
            found = await self._find()
            transport = ClusterTransport(found.address, found.security.get_connection_args("client"))
            try:
                await transport.open()
                await self._follow_events(transport)
                await self._resolve_unfinished_moves(transport)
            except BaseException:
                await transport.close()
                raise
        except (ClusterNotFound, ClusterClosed, NoConnection) as error:
            self.missing = error.what()
            self._retry_at = self._loop.time() + RETRY_DELAY
        else:
            self.missing = None
            self._remote = transport
            if self._output is not None:
                transport.send_output_to(self._output)

    async def _follow_events(self, transport: ClusterTransport) -> None:
        """Append the cluster's events to the log: the missed ones, then each new one."""
        if transport.address != self.address:
            self.address = transport.address
            self._last_cluster_seq = 0
        pushed: list[Event] = []
        # Subscribe before fetching, so that no event is missed between the two.
        stop = transport.subscribe(pushed.append, None)
        past = await transport.ask("events", since=self._last_cluster_seq)
        stop()
        transport.subscribe(self._on_cluster_event, None)
        for event in [*past, *pushed]:
            self._on_cluster_event(event)

    async def _resolve_unfinished_moves(self, transport: ClusterTransport) -> None:
        """Decide where the sandboxes run whose promotion was interrupted."""
        plane = self.local.plane
        for sandbox, move in list(plane.unfinished_moves.items()):
            if sandbox in self.promotions:
                continue
            if move.state == "here":
                await destroy_copy(transport, sandbox, move.token)
                plane.mark_move(sandbox, None)
            elif sandbox in plane.undecided:
                plane.resolve_move(sandbox, start=not await has_copy(transport, sandbox, move.token))

    def _on_cluster_event(self, event: Event) -> None:
        if event.seq > self._last_cluster_seq:
            self._last_cluster_seq = event.seq
            self._on_event(event)

    def _on_event(self, event: Event) -> None:
        # Drop the rows: they describe only one side, so a merged snapshot must be requested.
        self.handlers.dispatch(self.log.append(without_rows(event)))
