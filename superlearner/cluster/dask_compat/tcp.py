"""Dask's TCP internals for building a comm backend, and a fast path for Dask's own comms."""

# ruff: noqa: E402 - the check gives a better error than the imports

import socket
from collections.abc import Callable, Iterable
from contextlib import suppress
from functools import partial
from ssl import SSLError
from typing import Any

from superlearner.cluster.dask_compat.encoding import MessageReader, encode
from superlearner.cluster.dask_compat.features import FAST_FRAMES, TRANSPORT

TRANSPORT.require()

from distributed.comm import CommClosedError
from distributed.comm.tcp import (
    MAX_BUFFER_SIZE,
    TCP,
    TLS,
    BaseTCPBackend,
    TCPConnector,
    TCPListener,
    TLSConnector,
    TLSListener,
    convert_stream_closed_error,
)
from tornado.iostream import StreamClosedError
from tornado.tcpserver import TCPServer

__all__ = [
    "TCP",
    "TLS",
    "BaseTCPBackend",
    "connector",
    "has_fast_path",
    "listener",
    "mark_closed",
    "read",
    "serialize",
    "write_pieces",
    "write_plain",
]


def connector(scheme: str, make_comm: Callable[..., TCP], *, encrypted: bool) -> Any:
    """Return Dask's connector with a custom scheme and comm class."""
    made = TLSConnector() if encrypted else TCPConnector()
    made.prefix = f"{scheme}://"
    made.comm_class = make_comm
    return made


def listener(
    scheme: str,
    make_comm: Callable[..., TCP],
    *args: Any,
    encrypted: bool,
    listening: socket.socket | None,
    **options: Any,
) -> Any:
    """Return Dask's listener with a custom scheme and comm class; it serves the `listening` socket, if given."""
    listener_class = TLSListener if encrypted else TCPListener
    made = listener_class(*args, **options)
    made.prefix = f"{scheme}://"
    made.comm_class = make_comm
    if listening is not None:
        made.start = partial(_serve_socket, made, listening)
    return made


async def _serve_socket(listener: TCPListener, listening: socket.socket) -> None:
    listener.tcp_server = TCPServer(max_buffer_size=MAX_BUFFER_SIZE, **listener.server_args)
    listener.tcp_server.handle_stream = listener._handle_stream  # noqa: SLF001
    listener.tcp_server.add_sockets([listening])


def mark_closed(comm: TCP) -> None:
    """Make `TCP.closed` return True."""
    comm._closed = True  # noqa: SLF001


async def read(comm: TCP, reader: MessageReader | None, deserializers: Any = None) -> Any:
    """Read the next message with `reader`, or with Dask's code if it is None; close and raise as `TCP.read` does."""
    if reader is None:
        return await TCP.read(comm, deserializers)
    if comm.stream is None:
        raise CommClosedError
    try:
        return await reader.read(
            deserialize=comm.deserialize, deserializers=deserializers, allow_offload=comm.allow_offload
        )
    except (StreamClosedError, SSLError) as error:
        comm.stream = None
        mark_closed(comm)
        convert_stream_closed_error(comm, error)
    except EOFError:
        comm.abort()
        raise CommClosedError("aborted stream on truncated data") from None
    except BaseException:
        # The read stopped within a message, so the position in the stream is unknown.
        comm.abort()
        raise


def has_fast_path(comm: object) -> bool:
    """Return whether `comm` is an open comm of Dask's, with which `read` and `write_plain` can be used."""
    return FAST_FRAMES.available and type(comm) in (TCP, TLS) and comm.stream is not None  # type: ignore[attr-defined]


def write_plain(comm: TCP, message: Any) -> None:
    """Write a message of msgpack types synchronously; raise as `encode` and `write_pieces` do."""
    write_pieces(comm, encode(message))


def write_pieces(comm: TCP, pieces: Iterable[bytes | memoryview]) -> None:
    """Write an encoded message; raise `CommClosedError` if this end is closed."""
    if comm.stream is None:
        raise CommClosedError(f"in {comm}: closed")
    with suppress(StreamClosedError):  # the other side has closed; the reader reports it
        for piece in pieces:
            comm.stream.write(piece)


async def serialize(
    comm: TCP, msg: Any, serializers: Any, on_error: str | None
) -> tuple[int, list[memoryview]]:
    """Return the size and the chunks that `TCP.write` would send, without sending them."""
    captured = _CapturedWrite(comm)
    return await TCP.write(captured, msg, serializers, on_error), captured.chunks


class _CapturedWrite:
    """Replaces a comm and its stream, so that `TCP.write` serialises into a list of chunks."""

    def __init__(self, comm: TCP) -> None:
        self._comm = comm
        self.stream = self
        self.chunks: list[memoryview] = []
        self._write_buffer = self.chunks
        self._total_write_index = 0

    def __getattr__(self, name: str) -> Any:
        return getattr(self._comm, name)

    def write(self, data: bytes) -> None:
        """Ignore the last write: `chunks` has the whole message."""
