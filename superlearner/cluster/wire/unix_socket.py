"""Connections to a node on the same machine, through a Unix socket instead of TCP.

A node sends its socket's name and a key in the handshake of our comm backends, and to clients also with its cluster id.
On the same machine, a client then sends its requests over the socket, and another node its commands and replicas. A
node first says its name, so that both ends apply the link's faults, as over TCP. The listener closes connections whose
first message is not the key, and the others connect only to sockets of their own user.

The name is in Linux's abstract namespace, so a killed node leaves no file behind, and clients in other network
namespaces do not see it.
"""

import asyncio
import hmac
import logging
import os
import secrets
import socket
import struct
import sys
from collections import deque
from collections.abc import Callable, Coroutine
from contextlib import suppress
from functools import partial
from typing import Any

from superlearner.cluster.wire.link_faults import LOCAL_ENDPOINT, Endpoint, FaultQueue
from superlearner.core.link_faults import CLIENT, SCHEDULER
from superlearner.sandbox.protocol.frames import FrameStream, frame_size
from superlearner.sandbox.protocol.transport import until_ready

logger = logging.getLogger(__name__)
#: The handshake field that holds superlearner's data.
HANDSHAKE = "superlearner"
#: Maximum size of a message in bytes, given by the 4-byte length of a frame.
_MAX_MESSAGE = 2**32 - 1
#: Bytes of the key, and of the first message, which is the key.
_KEY_SIZE = 16
_FIRST_MESSAGE_SIZE = 18
#: The credentials of the peer (``SO_PEERCRED``): pid, user and group.
_PEER = struct.Struct("3i")
#: Seconds before retrying accept after running out of descriptors.
_ACCEPT_RETRY = 0.1

_Serve = Callable[[Any], Coroutine[Any, Any, None]]


def socket_path(name: str) -> str:
    """Return a socket's address. It includes the frame version, so incompatible clients fall back to TCP."""
    return f"\0{name}/3"


class NearbyComm:
    """One end of a connection: what `superlearner.cluster.wire.channel` uses of a Dask comm.

    A `key` is required as the first message, and longer messages are refused until it arrives.
    """

    def __init__(self, peer_address: str, key: bytes | None = None) -> None:
        self.peer_address = peer_address
        self._key = key
        limit = _MAX_MESSAGE if key is None else _FIRST_MESSAGE_SIZE
        self.stream: FrameStream[Any] = FrameStream(self._on_frame, self._on_close, limit, lists=False)
        #: The link's outgoing and incoming queues; None if the other end applies the faults.
        self._faults: tuple[FaultQueue, FaultQueue] | None = None
        #: While None, messages are queued.
        self._receive: Callable[[Any], None] | None = None
        self._waiting: deque[Any] = deque()
        #: Resolves when the connection closes, with the error of a message handler if there was one.
        self.ended: asyncio.Future[Exception | None] = asyncio.get_running_loop().create_future()

    def write_plain(self, message: Any) -> None:
        """Send a message of msgpack types, or hold it while a fault acts; raise OSError if this end is closed."""
        if self.stream.closed:
            raise ConnectionError("the connection is closed")
        if self._faults is None or self._faults[0].passes_at_once:
            self.stream.write(message)
        else:
            self._hold(self._faults[0], frame_size(message), partial(self.stream.write, message))

    def receive_with(self, receive: Callable[[Any], None] | None) -> None:
        """Pass each message to `receive` as it arrives; with None, queue them."""
        self._receive = receive
        while self._waiting and self._receive is not None:
            self._receive(self._waiting.popleft())

    def follow_link(self, endpoint: Endpoint, peer: str) -> None:
        """Apply the faults of the link between `endpoint` and `peer` from now on."""
        self._faults = endpoint.queues(peer, shapes_incoming=peer == CLIENT)

    def abort(self) -> None:
        """Close immediately."""
        self.stream.abort()

    def _hold(self, queue: FaultQueue, size: int, release: Callable[[], None]) -> None:
        if not queue.push(size, release):
            self.abort()  # a lost message breaks its connection

    def _on_frame(self, message: Any) -> None:
        if self._key is not None:
            if not isinstance(message, bytes) or not hmac.compare_digest(message, self._key):
                raise ConnectionRefusedError("the key is wrong")  # which closes the stream
            self._key = None
            self.stream.limit = _MAX_MESSAGE
        elif self._faults is None or self._faults[1].passes_at_once:
            self._deliver(message)
        else:
            self._hold(self._faults[1], frame_size(message), partial(self._deliver, message))

    def _deliver(self, message: Any) -> None:
        if self._receive is None:
            self._waiting.append(message)
        else:
            self._receive(message)

    def _on_close(self, error: Exception | None) -> None:
        error = None if isinstance(error, ConnectionError) else error
        if error is not None:
            logger.error(
                "superlearner: a message from %s could not be handled", self.peer_address, exc_info=error
            )
        for queue in self._faults or ():
            queue.clear()
        self.ended.set_result(error)


class NearbyListener:
    """A node's Unix socket; `serve` handles a client's connection until it closes, and `serve_node` another node's."""

    def __init__(self, serve: _Serve, serve_node: _Serve, endpoint: Endpoint) -> None:
        self._serve = serve
        self._serve_node = serve_node
        self._endpoint = endpoint
        self._key = secrets.token_bytes(_KEY_SIZE)
        #: The socket's name and key while it listens. The endpoint may be shared with other workers of this process.
        self.address: tuple[str, bytes] | None = None
        self._socket: socket.socket | None = None
        self._accepting: asyncio.Task[None] | None = None
        self._open: set[NearbyComm] = set()
        self._serving: set[asyncio.Task[None]] = set()

    async def start(self) -> None:
        """Listen, and add the socket to the handshakes of the endpoint."""
        name = f"superlearner-{secrets.token_hex(8)}"
        self._socket = socket.socket(socket.AF_UNIX)
        self._socket.setblocking(False)
        self._socket.bind(socket_path(name))
        self._socket.listen()
        self._accepting = asyncio.create_task(self._accept_all(self._socket), name="superlearner-accept")
        self.address = self._endpoint.nearby = (name, self._key)

    async def _accept_all(self, listener: socket.socket) -> None:
        while True:
            await until_ready(listener)
            try:
                sock, _ = listener.accept()
            except OSError:
                await asyncio.sleep(_ACCEPT_RETRY)
            else:
                with suppress(Exception):  # the connection is closed, which logs the error
                    await self._accept().attach(sock)

    def _accept(self) -> FrameStream[Any]:
        comm = NearbyComm("a process of this machine", self._key)
        comm.receive_with(partial(self._welcome, comm))
        self._open.add(comm)
        comm.ended.add_done_callback(lambda _: self._open.discard(comm))
        return comm.stream

    def _welcome(self, comm: NearbyComm, peer: str) -> None:
        """Serve an authenticated connection, given the name of its endpoint."""
        comm.receive_with(None)
        if self.address is None:
            comm.abort()
            return
        comm.follow_link(self._endpoint, peer)
        serve = self._serve if peer == CLIENT else self._serve_node
        task = asyncio.create_task(serve(comm))
        self._serving.add(task)
        task.add_done_callback(self._serving.discard)

    async def close(self) -> None:
        """Close the socket and all connections."""
        self.address = self._endpoint.nearby = None
        if self._socket is not None and self._accepting is not None:
            self._accepting.cancel()
            for comm in self._open:
                comm.abort()
            await asyncio.gather(self._accepting, *self._serving, return_exceptions=True)
            self._socket.close()


def note_nearby(comm: Any, address: tuple[str, bytes] | None) -> None:
    """Record the `NearbyListener.address` of the node at the other end, for `connect_nearby`."""
    comm.remote_info.setdefault(HANDSHAKE, {})["nearby"] = address


async def connect_nearby(comm: Any, *, as_node: bool = False) -> NearbyComm | None:
    """Return a connection to the Unix socket of the node at the other end; None if this process cannot reach it."""
    theirs = getattr(comm, "remote_info", {}).get(HANDSHAKE, {})
    there = theirs.get("nearby")
    if there is None or sys.platform != "linux":
        return None
    me = LOCAL_ENDPOINT.name
    # Workers that share a process share its endpoint too, so its handshake may name another worker's socket.
    if (me in (CLIENT, SCHEDULER, theirs["name"]) or comm.exempt) if as_node else me != CLIENT:
        return None
    name, key = there
    sock = socket.socket(socket.AF_UNIX)
    sock.setblocking(False)
    try:
        sock.connect(socket_path(name))
        _, user, _ = _PEER.unpack(sock.getsockopt(socket.SOL_SOCKET, socket.SO_PEERCRED, _PEER.size))
    except OSError:  # on another machine, or its backlog is full
        user = None
    if user != os.getuid():
        sock.close()
        return None
    nearby = NearbyComm(comm.peer_address)
    await nearby.stream.attach(sock)
    nearby.write_plain(key)
    nearby.write_plain(me)
    if as_node:
        nearby.follow_link(LOCAL_ENDPOINT, theirs["name"])
    return nearby
