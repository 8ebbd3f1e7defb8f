"""Dask comm backends ``faulty://`` and ``faulty+tls://``: TCP and TLS with fault injection on links.

The bytes on the wire are those of ``tcp://`` and ``tls://``, so a client without superlearner can use those schemes
with the same port. Each end adds its name to Dask's handshake, so that both know the link of a connection. Each
message then checks whether that link has a fault (`superlearner.cluster.wire.link_faults`), which costs one
attribute lookup if it has none.

Effect of each fault on a connection:

- **cut**: no data passes, in one direction or both. The connection stays open; new and in-transit messages are
  held. The close of a connection is held too, so neither side notices that the other has closed or died. A new
  connection waits until the caller's timeout.
- **delay**, **slow**: messages arrive later, still in order.
- **drop**: TCP would resend lost data, so a dropped message breaks its connection, as a reset does. Both ends
  see it closed and must connect again.

Held messages are dropped when the sender closes the connection. A connection that declares itself *exempt* in its
handshake ignores all faults; it carries the commands that set and end them.
"""

from collections.abc import Callable
from functools import partial
from typing import Any

from distributed.comm import CommClosedError

from superlearner.cluster.dask_compat import tcp
from superlearner.cluster.dask_compat.helpers import backends
from superlearner.cluster.wire.addresses import BREAKABLE
from superlearner.cluster.wire.faulty_comm import FaultyTCP, FaultyTLS
from superlearner.cluster.wire.link_faults import LOCAL_ENDPOINT, Endpoint
from superlearner.cluster.wire.tls import keep_errors_apart


class _FaultyConnector:
    def __init__(self, scheme: str, make_comm: Callable[..., FaultyTCP], *, encrypted: bool) -> None:
        self._scheme = scheme
        self._connector = tcp.connector(scheme, make_comm, encrypted=encrypted)

    async def connect(
        self, address: str, deserialize: bool = True, *, exempt: bool = False, **connection_args: Any
    ) -> FaultyTCP:
        """Connect, and wait until the link's faults let the new connection pass."""
        keep_errors_apart(connection_args)
        try:
            comm: FaultyTCP = await self._connector.connect(address, deserialize, **connection_args)
        except ValueError as error:
            # Tornado raises this when the peer closes between the TCP and the TLS handshake. Dask retries a
            # CommClosedError.
            raise CommClosedError(f"{self._scheme}://{address} has closed the connection: {error}") from error
        comm.exempt = exempt
        try:
            await comm.handshake()
        except BaseException:
            comm.abort()
            raise
        return comm


class FaultyBackend(tcp.BaseTCPBackend):
    """``faulty://``: TCP with fault injection. Its connections belong to `endpoint`, by default this process."""

    scheme = "faulty"
    _comm: type[FaultyTCP] = FaultyTCP
    _encrypted = False

    def __init__(self, endpoint: Endpoint = LOCAL_ENDPOINT, scheme: str | None = None) -> None:
        self._endpoint = endpoint
        self.scheme = scheme or self.scheme
        BREAKABLE.add(self.scheme)

    def get_connector(self) -> _FaultyConnector:
        """Return a connector, for Dask."""
        return _FaultyConnector(self.scheme, partial(self._comm, self._endpoint), encrypted=self._encrypted)

    def get_listener(self, loc: str, handle_comm: Any, deserialize: bool, **connection_args: Any) -> Any:
        """Return a listener at `loc`; a server object may have its own `endpoint` and `listening_socket`."""
        server = getattr(handle_comm, "__self__", None)
        endpoint = getattr(server, "endpoint", self._endpoint)
        keep_errors_apart(connection_args)
        return tcp.listener(
            self.scheme,
            partial(self._comm, endpoint),
            loc,
            handle_comm,
            deserialize,
            encrypted=self._encrypted,
            listening=getattr(server, "listening_socket", None),
            **connection_args,
        )


class FaultyTLSBackend(FaultyBackend):
    """``faulty+tls://``: TLS with fault injection."""

    scheme = "faulty+tls"
    _comm = FaultyTLS
    _encrypted = True


def register() -> None:
    """Register the backends with Dask, for installations without their entry points."""
    for backend in (FaultyBackend, FaultyTLSBackend):
        backends.setdefault(backend.scheme, backend())


register()
