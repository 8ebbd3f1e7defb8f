"""What the handlers of one server share: registry, cluster connection, and limits."""

import asyncio
import contextlib
import hashlib
import json
import logging
from collections.abc import Awaitable, Callable, Hashable, Iterator
from dataclasses import dataclass, field
from typing import Any

from superlearner._util.immutable import immutable
from superlearner.arsenal.access import RateLimit
from superlearner.arsenal.operation import AwaitedCluster, Operation
from superlearner.arsenal.reference.openapi import document
from superlearner.arsenal.reference.pages import reference
from superlearner.arsenal.registry import Registry
from superlearner.arsenal.remote_operations import OperationTable
from superlearner.arsenal.routes import Match
from superlearner.errors import ClusterClosed, ClusterNotFound, ClusterSilent, SuperlearnerError

logger = logging.getLogger(__name__)
#: Errors after which a new connection to the cluster is needed.
CLOSED_ERRORS = (ClusterClosed, ClusterNotFound)
#: Seconds that a stopping server waits for running requests.
CLOSE_TIMEOUT = 5.0


@immutable
class Limits:
    """The limits of one server."""

    #: Maximum size of a request's body in bytes.
    body: int = 4 * 2**20
    #: Maximum seconds for receiving a body.
    body_time: float = 10.0
    #: Requests per second of one caller, and maximum burst.
    rate: float = 1000.0
    burst: float = 4000.0
    #: The same for callers without authentication, by address.
    stranger_rate: float = 50.0
    stranger_burst: float = 500.0
    #: Maximum number of concurrent event streams.
    streams: int = 64


class ClusterConnection:
    """A connection to a cluster, opened on first use, and opened again after the cluster has ended.

    Parameters
    ----------
    connect
        Returns a connected, asynchronous manager; raises `ClusterNotFound` if there is no cluster.
    """

    def __init__(self, connect: Callable[[], Awaitable[AwaitedCluster]]) -> None:
        self._connect = connect
        self._cluster: AwaitedCluster = None
        self._opening = asyncio.Lock()
        self._closed = False

    async def cluster(self) -> AwaitedCluster:
        """Return the connected cluster."""
        async with self._opening:
            if self._closed:
                raise ClusterClosed("This server is shutting down.")
            if self._cluster is None:
                self._cluster = await self._connect()
            return self._cluster

    async def lost(self, cluster: AwaitedCluster) -> None:
        """Close the connection to a cluster that has ended; the next request opens a new one."""
        async with self._opening:
            if self._cluster is cluster:
                self._cluster = None
                await cluster.close()

    async def close(self) -> None:
        """Close the connection for good."""
        async with self._opening:
            self._closed = True
            cluster = self._cluster
            self._cluster = None
            if cluster is not None:
                await cluster.close()


@dataclass
class ServerContext:
    """The shared objects and settings of one server."""

    #: The operations of this process.
    registry: Registry
    connection: ClusterConnection
    limits: Limits = field(default_factory=Limits)
    #: The URL path before ``/api/v1``.
    base: str = ""
    #: The name of this interface in the event log.
    face: str = "rest"

    def __post_init__(self) -> None:
        self.rate = RateLimit(self.limits.rate, self.limits.burst)
        self.unauthenticated_rate = RateLimit(self.limits.stranger_rate, self.limits.stranger_burst)
        self.streams = 0
        #: The `superlearner.views.web.broadcast.Broadcast` that the dashboard's pages share, by whether it is redacted.
        self.broadcasts: dict[bool, Any] = {}
        #: Set when the server stops, to end event streams.
        self.stopping = asyncio.Event()
        self._working = 0
        self._idle = asyncio.Event()
        self._idle.set()
        self._table = OperationTable(self.registry)
        self._openapi: tuple[Hashable, tuple[bytes, str]] | None = None
        self._page: tuple[Hashable, bytes] | None = None

    async def find(self, method: str, path: str) -> Match[Operation]:
        """Find the operation for a request to a path below ``/api/v1``, including those of other processes."""
        match = self.registry.find(method, path)
        if match.target is not None:
            return match
        await self.learn()
        return self._table.all.find(method, path)

    async def learn(self) -> None:
        """Load the operations of other processes; if the cluster does not respond, keep the known ones."""
        cluster = None
        try:
            cluster = await self.connection.cluster()
            await self._table.learn(cluster)
        except ClusterSilent as error:
            logger.warning("superlearner: %s", error)
        except CLOSED_ERRORS:
            self._table.forget()
            if cluster is not None:
                await self.connection.lost(cluster)
        except (SuperlearnerError, OSError) as error:
            logger.warning("superlearner: could not list the operations of the cluster: %s", error)

    def openapi(self) -> tuple[bytes, str]:
        """Return the OpenAPI document as JSON, and its ETag; cached until the operations change."""
        version = self._table.version
        if self._openapi is None or self._openapi[0] != version:
            body = json.dumps(document(self._table.all, server=self.base or "/")).encode()
            self._openapi = version, (body, etag(body))
        return self._openapi[1]

    def page(self, origin: str) -> bytes:
        """Return the reference page for a reader at this address; cached until the operations change."""
        key = self._table.version, origin
        if self._page is None or self._page[0] != key:
            openapi = json.loads(self.openapi()[0])
            page = reference(self._table.all, openapi, origin=origin, jupyter=self.face == "jupyter")
            self._page = key, page.encode()
        return self._page[1]

    @contextlib.contextmanager
    def in_flight(self) -> Iterator[None]:
        """Count a running request within the block."""
        self._working += 1
        self._idle.clear()
        try:
            yield
        finally:
            self._working -= 1
            if not self._working:
                self._idle.set()

    async def close(self) -> None:
        """End streams and the cluster connection; give running requests time to send their failure."""
        self.stopping.set()
        for broadcast in list(self.broadcasts.values()):
            await broadcast.close()
        await self.connection.close()
        with contextlib.suppress(TimeoutError):
            async with asyncio.timeout(CLOSE_TIMEOUT):
                await self._idle.wait()


def etag(body: bytes) -> str:
    """Return the ETag of a response."""
    return f'"{hashlib.sha256(body).hexdigest()[:32]}"'
