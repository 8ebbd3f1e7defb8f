r"""Frames between an instance and its host: a 4-byte length, then a msgpack array.

`superlearner.sandbox.protocol.link` lists them. They use msgpack, not pickle, so that a corrupted sandbox cannot run
code in the worker. Frames written in one iteration of the event loop are sent together.

A payload in a frame may be a `Parcel`, whose content travels separately
(`superlearner.sandbox.protocol.blob_exchange`). On a simulated stream, it is sent inline as an ordinary pickle.

>>> from superlearner.sandbox.protocol.checkpoints import Save
>>> pack(Save(number=1))
b'\x00\x00\x00\x07\x92\xa4Save\x01'
"""

import asyncio
import socket
import struct
from collections.abc import Callable
from typing import Any, NamedTuple, cast

import msgpack

from superlearner.errors import SuperlearnerError
from superlearner.sandbox.payloads.blob import Blob
from superlearner.sandbox.payloads.parcel import Parcel
from superlearner.sandbox.protocol.batch_policy import Turn
from superlearner.sandbox.protocol.blob_exchange import CHUNK, BlobReceiver, BlobSender
from superlearner.sandbox.protocol.codec import Frame, encode
from superlearner.sandbox.protocol.tcp_transport import TcpTransport
from superlearner.sandbox.protocol.transport import Piece, UnixTransport

#: Default maximum size of a frame in bytes.
MAX_FRAME = 256 * 2**20
#: Bytes buffered in the transport above which the stream counts as blocked.
HIGH_WATER = 2**20
_READ_BUFFER_SIZE = 2**16
#: Number of frames after which the stream is flushed before the end of the iteration.
_MAX_UNFLUSHED_FRAMES = 64
_LENGTH = struct.Struct(">I")
_HEADER_SIZE = _LENGTH.size
#: The first bytes of msgpack's dicts of two and three items.
_DICT_MARKERS = (b"\x82", b"\x83")
#: Size in bytes from which copying costs more than a second write.
_MIN_SEPARATE_WRITE = 2**16
#: Size in bytes after which the packer is replaced, as its buffer never shrinks.
_MAX_PACKER_SIZE = 2**20


class Request(NamedTuple):
    """The fields of a request to an instance. It travels as a list, which the call path unpacks directly."""

    #: ``call``, ``calls`` (a batch), ``once`` (a call with a request id), ``ask``, ``cast``, ``send``, ``command``,
    #: ``watch`` or ``unwatch``.
    verb: str
    #: Identifies the response; a sequence in a batch, None if no response is wanted.
    id: Any
    epoch: int
    #: For ``once``, an `Envelope`.
    target: Any
    #: Pickled; a sequence in a batch.
    payload: Any
    timeout: float | None


class Envelope(NamedTuple):
    """What accompanies one attempt of a call with a request id. It travels as a plain tuple."""

    target: Any
    #: Identifies the calls that a client sends without a failure in between. Once a crash has failed one of them, or
    #: a migration has turned one away, the node refuses the rest. The client waits for all their responses, and then
    #: retries them in order as a new series.
    series: bytes
    #: See `superlearner.core.durability.stamps`.
    stamp: bytes
    #: 0 unless an earlier attempt may have taken effect; then 1, plus the deaths that were counted against the call.
    retry: int


def _packer() -> Callable[[Any], bytes]:
    return msgpack.Packer(use_bin_type=True, autoreset=True).pack  # type: ignore[no-any-return]


_pack = _packer()


class FrameError(SuperlearnerError):
    """A frame is too large or invalid; its stream is closed."""

    code = "frame_error"


def packed(thing: Any) -> bytes:
    """Return a value as msgpack; raise TypeError, ValueError or OverflowError for unsupported values."""
    global _pack  # noqa: PLW0603 - one packer serves all streams: creating one costs more than packing
    body = _pack(thing)
    if len(body) > _MAX_PACKER_SIZE:
        _pack = _packer()
    return body


def pack(frame: Any, limit: int = MAX_FRAME) -> bytes:
    """Return the bytes of a frame; raise `FrameError` if it is larger than `limit`."""
    return b"".join(_pieces(packed(encode(frame) if isinstance(frame, Frame) else frame), limit))


def frame_size(frame: Any) -> int:
    """Return the approximate size of a frame in bytes, including its parcels."""
    sizes: list[int] = []
    return len(msgpack.packb(frame, default=lambda parcel: sizes.append(len(parcel)))) + sum(sizes)


def pieces(head: bytes, body: bytes) -> list[bytes]:
    """Return the pieces to write for a message: two if copying them into one would cost more than a second write.

    >>> pieces(b"h", b"body")
    [b'hbody']
    >>> [len(piece) for piece in pieces(b"h", bytes(_MIN_SEPARATE_WRITE))]
    [1, 65536]
    """
    return [head + body] if len(body) < _MIN_SEPARATE_WRITE else [head, body]


def _pieces(body: bytes, limit: int) -> list[bytes]:
    if len(body) > limit:
        raise _too_large(len(body), limit)
    return pieces(_LENGTH.pack(len(body)), body)


def _too_large(size: int, limit: int) -> FrameError:
    return FrameError(
        f"A message of {size:,} bytes exceeds the limit of {limit:,}; split it into smaller ones"
    )


class FrameStream[Sent](asyncio.BufferedProtocol):
    """One end of a stream of frames; its type parameter is what this end may write.

    `on_frame` gets each frame as an array, and must not block; if it raises, the stream is closed. `on_close` is called
    once, with the error, or None if either side has closed the stream. `limit` is the maximum frame size in bytes, in
    both directions. Sequences arrive as lists if `lists` is true, otherwise as tuples.
    """

    def __init__(
        self,
        on_frame: Callable[[Any], None],
        on_close: Callable[[Exception | None], None],
        limit: int = MAX_FRAME,
        *,
        lists: bool = True,
    ) -> None:
        self._on_frame = on_frame
        self._on_close = on_close
        #: May be changed between two frames.
        self.limit = limit
        self._lists = lists
        self._loop = asyncio.get_running_loop()
        self._transport: asyncio.Transport | None = None
        self._buffer = bytearray(_READ_BUFFER_SIZE)
        self._start = 0
        self._end = 0
        self._needed = _HEADER_SIZE
        self._outgoing: list[Any] = []
        self._turn = Turn(self.flush)
        self._error: Exception | None = None
        #: None on a simulated stream.
        self._blobs_out: BlobSender | None = None
        self._blobs_in = BlobReceiver(self.write)
        #: Whether `_outgoing` has pieces that are not bytes.
        self._has_blobs = False
        #: Bytes written but not yet passed to the transport.
        self.queued = 0
        #: Whether the peer is applying backpressure.
        self.blocked = False
        #: Whether the stream is closed for writing.
        self.closed = False

    @classmethod
    async def open(
        cls,
        sock: socket.socket,
        on_frame: Callable[[Any], None],
        on_close: Callable[[Exception | None], None],
        limit: int = MAX_FRAME,
    ) -> FrameStream[Sent]:
        """Open a stream on a connected socket, and take ownership of the socket."""
        stream = cls(on_frame, on_close, limit)
        await stream.attach(sock)
        return stream

    async def attach(self, sock: socket.socket) -> None:
        """Take ownership of a connected socket."""
        if not isinstance(sock, socket.socket):  # a simulated one
            await self._loop.create_unix_connection(lambda: self, sock=sock)
            return
        if sock.family == socket.AF_INET:
            self._blobs_out = BlobSender(pack, None)
            await self._loop.create_connection(lambda: TcpTransport(self), sock=sock)
            return
        transport = UnixTransport(sock, self, self._blobs_in.on_descriptor)
        self._blobs_out = BlobSender(pack, transport.send_descriptor)
        try:
            self.connection_made(transport)
            transport.resume_reading()
        except Exception as error:
            transport.abort(error)
            raise

    # -- Writing

    @property
    def held(self) -> int:
        """Bytes that this process holds because the peer has not read them, including blobs."""
        if self._transport is None or self._blobs_out is None:
            return self.queued
        return self.queued + self._transport.get_write_buffer_size() + self._blobs_out.held

    def write(self, frame: Sent) -> None:
        """Send a frame at the end of this iteration of the event loop at the latest; on a closed stream, drop it.

        Raises `FrameError` if the frame exceeds the limit; the stream stays open.
        """
        plain = encode(frame) if isinstance(frame, Frame) else frame
        try:
            body = packed(plain)
        except TypeError:
            self._write_with_parcels(plain)
            return
        if len(body) > self.limit:  # `_pieces`, without the cost of a call
            raise _too_large(len(body), self.limit)
        self._send(pieces(_LENGTH.pack(len(body)), body))

    def _write_with_parcels(self, frame: object) -> None:
        blobs: list[Blob] = []

        def convert(parcel: Any) -> Any:
            if type(parcel) is not Parcel:
                raise TypeError(f"can not serialize {type(parcel).__name__!r} object")
            if self._blobs_out is not None:
                blobs.append(parcel.blob)
                return parcel.header()
            if len(parcel) > self.limit:
                raise _too_large(len(parcel), self.limit)
            return bytes(parcel)

        data = _pieces(msgpack.packb(frame, default=convert), self.limit)
        if self._blobs_out is not None:
            self._queue_blobs([*map(self._blobs_out.send, blobs)])
        self._send(data)

    def _queue_blobs(self, pieces: list[Piece]) -> None:
        if pieces and not self.closed:
            self._outgoing += pieces
            self._has_blobs = True

    def send(self, data: bytes) -> None:
        """Send bytes from `pack`, or the rest of them."""
        if data:
            self._send([data])

    def _send(self, pieces: list[bytes]) -> None:
        if self.closed:
            return
        self._outgoing += pieces
        self.queued += sum(map(len, pieces))
        if self._turn.take() or len(self._outgoing) >= _MAX_UNFLUSHED_FRAMES:
            self.flush()  # the peer can start while this side continues

    def flush(self) -> None:
        """Send all written frames now, so that the peer can start while this side continues."""
        if self._outgoing and not self.blocked and not self.closed and self._transport is not None:
            pieces = (
                self._outgoing
                if self.queued >= _MIN_SEPARATE_WRITE or self._has_blobs
                else [b"".join(self._outgoing)]
            )
            self._outgoing = []
            self.queued = 0
            self._has_blobs = False
            for piece in pieces:
                self._transport.write(piece)

    def pause_writing(self) -> None:
        """Block the stream: the peer reads too slowly."""
        self.blocked = True

    def resume_writing(self) -> None:
        """Unblock the stream: the peer has caught up."""
        self.blocked = False
        self.flush()

    # -- Reading

    def pause_reading(self) -> None:
        """Stop reading, so that the peer has to wait."""
        if self._transport is not None and not self.closed:
            self._transport.pause_reading()

    def resume_reading(self) -> None:
        """Continue reading."""
        if self._transport is not None and not self.closed:
            self._transport.resume_reading()

    def get_buffer(self, sizehint: int) -> memoryview:
        """Return the buffer for the next bytes."""
        if self._start:
            # Move the incomplete frame to the front; this copies at most one frame.
            self._buffer[: self._end - self._start] = self._buffer[self._start : self._end]
            self._end -= self._start
            self._start = 0
        if self._needed > len(self._buffer):
            grown = bytearray(self._needed)
            grown[: self._end] = self._buffer[: self._end]
            self._buffer = grown
        return memoryview(self._buffer)[self._end :]

    def buffer_updated(self, nbytes: int) -> None:
        """Handle the frames that are now complete."""
        self._end += nbytes
        try:
            self._parse()
        except Exception as error:
            # After an invalid frame the rest of the stream is unusable; on_close receives the error.
            self._error = error
            self.abort()

    def _parse(self) -> None:
        start = self._start
        end = self._end
        view = memoryview(self._buffer)
        try:
            while end - start >= _HEADER_SIZE:
                size = _LENGTH.unpack_from(view, start)[0]
                if size > self.limit:
                    raise FrameError(
                        f"Received a message of {size:,} bytes, which exceeds the limit of {self.limit:,}."
                    )
                stop = start + _HEADER_SIZE + size
                if stop > end:
                    self._needed = _HEADER_SIZE + size
                    break
                self._start = stop
                self._needed = _HEADER_SIZE
                self._handle(view[start + _HEADER_SIZE : stop])
                start = stop
        finally:
            view.release()
        if start == end:
            self._start = self._end = 0
            if len(self._buffer) > _READ_BUFFER_SIZE and self._needed <= _READ_BUFFER_SIZE:
                self._buffer = bytearray(_READ_BUFFER_SIZE)

    def _handle(self, body: memoryview) -> None:
        # A stream whose limit is too low for chunks, as before its peer is authenticated, accepts no blobs.
        if body[:1] in _DICT_MARKERS and self.limit > CHUNK and self._blobs_out is not None:
            frame = msgpack.unpackb(body)
            if "received" in frame:
                self._queue_blobs(self._blobs_out.answered(frame))
                self.flush()
                return
            self._blobs_in.on_frame(frame)
            while (waited := self._blobs_in.next_frame()) is not None:
                self._deliver(waited)
        elif self._blobs_in.waiting:
            self._blobs_in.waiting.append(bytes(body))
        else:
            self._deliver(body)

    def _deliver(self, body: bytes | memoryview) -> None:
        self._on_frame(
            msgpack.unpackb(body, use_list=self._lists, strict_map_key=False, ext_hook=self._parcel)
        )

    def _parcel(self, _code: int, header: bytes) -> Parcel:
        if not self._blobs_in.ready:
            raise FrameError("Received a message without its content.")
        return Parcel.from_header(header, self._blobs_in.ready.popleft())

    # -- Opening and closing

    def connection_made(self, transport: asyncio.BaseTransport) -> None:
        """Attach the transport."""
        self._transport = transport = cast("asyncio.Transport", transport)
        transport.set_write_buffer_limits(high=HIGH_WATER)
        if self.closed:
            transport.abort()

    def connection_lost(self, exc: Exception | None) -> None:
        """Release the buffers and call `on_close`."""
        self.closed = True
        self._outgoing.clear()
        # Free their blobs now, not at the next garbage collection.
        self._blobs_in = BlobReceiver(self.write)
        self._blobs_out = None
        self._transport = None
        self.queued = 0
        self._on_close(self._error or exc)

    def close(self) -> None:
        """Send all written frames, then close the stream."""
        self.flush()
        self.closed = True
        if self._transport is not None:
            self._transport.close()

    def abort(self) -> None:
        """Close the stream immediately, dropping unsent frames."""
        self.closed = True
        if self._transport is not None:
            self._transport.abort()
