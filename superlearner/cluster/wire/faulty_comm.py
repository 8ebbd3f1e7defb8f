"""Connections of the comm backends ``faulty://`` and ``faulty+tls://``, which apply the faults of their link.

The connection's queues (`superlearner.cluster.wire.link_faults`) hold outgoing messages as encoded bytes, incoming
ones as decoded messages, and last the close of the connection.
"""

import asyncio
import weakref
from collections import deque
from collections.abc import Awaitable
from functools import partial
from typing import Any

from dask.sizeof import sizeof
from distributed.comm import CommClosedError
from tornado.iostream import IOStream

from superlearner.cluster.dask_compat import tcp
from superlearner.cluster.dask_compat.encoding import MessageReader, encode
from superlearner.cluster.dask_compat.features import FAST_FRAMES
from superlearner.cluster.wire.link_faults import Endpoint, FaultQueue
from superlearner.cluster.wire.unix_socket import HANDSHAKE
from superlearner.core.link_faults import CLIENT, SCHEDULER


class FaultyTCP(tcp.TCP):
    """A connection that holds messages in the queues of its link while a fault acts."""

    #: None once this end is closed.
    stream: IOStream | None

    def __init__(self, endpoint: Endpoint, *args: Any) -> None:
        self.exempt = False
        self._endpoint = endpoint
        #: The peer's handshake, if it was read before Dask asked for it.
        self._early_handshake: dict[str, Any] | None = None
        #: The peer's name, from its handshake.
        self._peer = ""
        # The queues; None if no fault can affect this connection.
        self._outgoing: FaultQueue | None = None
        self._incoming: FaultQueue | None = None
        #: Fills the incoming queue during a fault, so that each message is delayed independently.
        self._read_ahead_task: asyncio.Task[None] | None = None
        self._received: deque[Any] = deque()
        self._reader_waiting: asyncio.Future[None] | None = None
        #: Why the connection has closed, once readers may know.
        self._end_reason: str | None = None
        #: Whether the other side has closed and a fault still hides that from this side.
        self._end_held = False
        super().__init__(*args)
        assert self.stream is not None
        self._reader = MessageReader(self.stream) if FAST_FRAMES.available else None
        if self._reader is None:
            self.write_plain = None  # type: ignore[assignment,method-assign]  # channels then use `write`
        self.stream.set_close_callback(partial(_on_stream_closed, weakref.ref(self)))

    # -- Handshake ------------------------------------------------------------------------------------

    def handshake_info(self) -> dict[str, Any]:
        """Return Dask's handshake with this end's name; the scheduler adds the current link rules."""
        mine: dict[str, Any] = {"name": self._endpoint.name, "exempt": self.exempt}
        if self._endpoint.name == SCHEDULER:
            mine["rules"] = [self._endpoint.version, self._endpoint.plain()]
        if self._endpoint.nearby is not None:
            mine["nearby"] = self._endpoint.nearby
        return {**super().handshake_info(), HANDSHAKE: mine}

    async def handshake(self) -> None:
        """Read the listener's handshake, and wait until the link lets a new connection pass."""
        self._early_handshake = await tcp.read(self, self._reader)
        self._identify_peer(self._early_handshake)
        if self._outgoing is None:
            return
        for queue in self._endpoint.queues(self._peer, shapes_incoming=True):
            if not queue.passes_at_once and not await queue.wait_passed():
                raise CommClosedError(f"in {self}: the network broke the connection while connecting")

    def _identify_peer(self, handshake: Any) -> None:
        """Set the queues of this connection, now that the peer's name is known."""
        theirs = handshake.get(HANDSHAKE, {}) if isinstance(handshake, dict) else {}
        self._peer = str(theirs.get("name", CLIENT))
        me = self._endpoint.name
        peer = self._peer
        self.exempt = self.exempt or bool(theirs.get("exempt"))
        if me in {CLIENT, peer} or self.exempt:
            return
        if peer == SCHEDULER and "rules" in theirs:
            self._endpoint.adopt(*theirs["rules"])
        shapes_incoming = peer == CLIENT or "ignores_rules" in theirs
        self._outgoing, self._incoming = self._endpoint.queues(peer, shapes_incoming=shapes_incoming)

    # -- Writing --------------------------------------------------------------------------------------

    def write(self, msg: Any, serializers: Any = None, on_error: str | None = "message") -> Awaitable[int]:
        """Write a message, or hold it while a fault blocks the link."""
        if self._can_send:
            return super().write(msg, serializers, on_error)
        return self._capture_and_hold(msg, serializers, on_error)

    @property
    def _can_send(self) -> bool:
        """Whether a message can be written to the stream now."""
        return (self._outgoing is None or self._outgoing.passes_at_once) and not self._end_held

    def write_plain(self, message: Any) -> None:
        """Write a message of msgpack types synchronously, or hold it as `write` does.

        Raises as `encode` does, without writing anything, or `CommClosedError` if this end is closed.
        """
        pieces = encode(message)
        if self._can_send:
            tcp.write_pieces(self, pieces)
        else:
            self._hold(sum(map(len, pieces)), [memoryview(piece) for piece in pieces])

    async def _capture_and_hold(self, msg: Any, serializers: Any, on_error: str | None) -> int:
        size, chunks = await tcp.serialize(self, msg, serializers, on_error)
        self._hold(size, chunks)
        return size

    def _hold(self, size: int, chunks: list[memoryview]) -> None:
        if self.closed():
            raise CommClosedError(f"in {self}: closed")
        assert self._outgoing is not None
        if not self._outgoing.push(size, partial(self._send, chunks)):
            self.abort()
            raise CommClosedError(f"in {self}: the network broke the connection")

    def _send(self, chunks: list[memoryview]) -> None:
        if self.stream is not None:
            tcp.write_pieces(self, chunks)

    # -- Reading --------------------------------------------------------------------------------------

    async def read(self, deserializers: Any = None) -> Any:
        """Return the next message that the link lets pass."""
        if self._early_handshake is not None:
            handshake = self._early_handshake
            self._early_handshake = None
            return handshake
        if self._read_ahead_task is None and not self._received and not self._end_held:
            try:
                message = await tcp.read(self, self._reader, deserializers)
            except CommClosedError as end:
                if self._incoming is None or self._incoming.passes_at_once or self._end_reason is not None:
                    raise
                self._hold_end(str(end))
            else:
                if not self._peer:
                    self._identify_peer(message)
                if self._incoming is None or self._incoming.passes_at_once:
                    return message
                self._arrive(message)
                self._read_ahead_task = asyncio.create_task(self._read_ahead(deserializers))
        return await self._next()

    async def _next(self) -> Any:
        """Wait for the next message that the queue releases."""
        while not self._received:
            if self._end_reason is not None:
                raise CommClosedError(self._end_reason)
            self._reader_waiting = asyncio.get_running_loop().create_future()
            await self._reader_waiting
        return self._received.popleft()

    async def _read_ahead(self, deserializers: Any) -> None:
        """Read messages into the incoming queue until the link has no fault."""
        assert self._incoming is not None
        try:
            while not self._incoming.passes_at_once:
                self._arrive(await tcp.read(self, self._reader, deserializers))
        except CommClosedError as end:
            if self._end_reason is None:
                self._hold_end(str(end))
        finally:
            self._read_ahead_task = None

    def _arrive(self, message: Any) -> None:
        assert self._incoming is not None
        if not self._incoming.push(sizeof(message), partial(self._deliver, message)):
            self.abort()

    def _deliver(self, message: Any) -> None:
        self._received.append(message)
        self._wake_reader()

    def _wake_reader(self) -> None:
        if self._reader_waiting is not None and not self._reader_waiting.done():
            self._reader_waiting.set_result(None)

    # -- Closing --------------------------------------------------------------------------------------

    def closed(self) -> bool:
        """Return whether this end is closed, or knows that the other end is."""
        return super().closed() and not self._end_held

    def abort(self) -> None:
        """Close immediately."""
        self._drop_held()
        super().abort()

    def close(self) -> Awaitable[None]:
        """Close after pending writes; messages held by a fault are dropped."""
        self._drop_held()
        return super().close()

    def _hold_end(self, end: str) -> None:
        """Hide the close of the other side until the link lets it pass, after all earlier messages."""
        assert self._incoming is not None
        if not self._end_held:
            self._end_held = True
            if not self._incoming.push(0, partial(self._deliver_end, end)):
                self._deliver_end(end)  # the close itself cannot be dropped

    def _deliver_end(self, end: str) -> None:
        tcp.mark_closed(self)
        self._end_held = False
        self._end_reason = end
        self._wake_reader()

    def _drop_held(self) -> None:
        if self._end_reason is None:
            self._end_reason = f"in {self}: closed locally"
        self._end_held = False
        for queue in (self._outgoing, self._incoming):
            if queue is not None:
                queue.clear()
        if self._read_ahead_task is not None and not self._read_ahead_task.get_loop().is_closed():
            self._read_ahead_task.cancel()
        self._wake_reader()

    def stream_closed(self) -> None:
        """Handle the close of the stream by either side."""
        if self._incoming is None or self._incoming.passes_at_once or self._end_reason is not None:
            tcp.mark_closed(self)
        else:
            self._hold_end(f"in {self}: closed by the peer")


def _on_stream_closed(ref: weakref.ref[FaultyTCP]) -> None:
    comm = ref()
    if comm is not None:
        comm.stream_closed()


class FaultyTLS(FaultyTCP, tcp.TLS):
    """`FaultyTCP` over TLS."""
