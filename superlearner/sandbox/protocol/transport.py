"""A transport for Unix sockets that passes file descriptors, on any event loop; asyncio's and uvloop's drop them."""

import asyncio
import socket
import struct
from collections import deque
from collections.abc import Callable, Sequence
from contextlib import suppress
from typing import Any

#: Bytes to send, or a function that is called when all earlier bytes are sent, and returns the pieces that replace it.
Piece = bytes | memoryview | Callable[[], Sequence["Piece"]]

_FD = struct.Struct("i")
_SPACE = socket.CMSG_LEN(_FD.size) if hasattr(socket, "CMSG_LEN") else 0
# Plain integers: operations on the enums take microseconds.
_CLOEXEC, _TRUNCATED = (int(getattr(socket, name, 0)) for name in ("MSG_CMSG_CLOEXEC", "MSG_CTRUNC"))
#: Maximum number of pieces written in one iteration of the event loop.
_BURST = 64


class UnixTransport(asyncio.Transport):
    """Owns a connected socket. An exception in a callback closes it, and is passed to ``connection_lost``.

    The caller calls ``protocol.connection_made``, and then `resume_reading`. `on_descriptor` takes ownership of each
    received descriptor, before the protocol gets the bytes that came with it. It gets None if the kernel has dropped
    one because this process had no free descriptor.
    """

    def __init__(
        self,
        sock: socket.socket,
        protocol: asyncio.BufferedProtocol,
        on_descriptor: Callable[[int | None], None],
    ) -> None:
        super().__init__()
        sock.setblocking(False)
        self._socket = sock
        self._fd = sock.fileno()
        self._protocol = protocol
        self._on_descriptor = on_descriptor
        self._loop = asyncio.get_running_loop()
        self._unsent: deque[Piece] = deque()
        #: Bytes in `_unsent`, and the number above which the protocol is paused.
        self._size = self._high_water = 0
        self._paused = self._closing = self._lost = False

    def set_write_buffer_limits(self, high: int | None = None, low: int | None = None) -> None:
        """Pause the protocol above `high` unsent bytes, until a quarter of that is left."""
        self._high_water = high or 0

    def get_write_buffer_size(self) -> int:
        """Return the number of unsent bytes."""
        return self._size

    def write(self, data: Any) -> None:
        """Send a `Piece` after all earlier ones."""
        if self._closing:
            return
        if not self._unsent:
            if not callable(data):
                try:
                    sent = self._socket.send(data)
                except OSError:  # retried below
                    sent = 0
                if sent == len(data):
                    return
                data = memoryview(data)[sent:]
            self._queue(data)
            self._write_unsent()
            if self._unsent:
                self._loop.add_writer(self._fd, self._on_writable)
        else:
            self._queue(data)
        if self._size > self._high_water and not self._paused:
            self._paused = True
            self._protocol.pause_writing()

    def send_descriptor(self, data: bytes, fd: int) -> None:
        """Send a few bytes with a descriptor, from a `Piece`, which is called again after `BlockingIOError`."""
        self._socket.sendmsg([data], [(socket.SOL_SOCKET, socket.SCM_RIGHTS, _FD.pack(fd))])

    def _queue(self, piece: Piece) -> None:
        self._unsent.append(piece)
        self._size += size_of(piece)

    def _write_unsent(self) -> None:
        try:
            for _ in range(_BURST):
                if not self._unsent:
                    return
                first = self._unsent[0]
                if callable(first):
                    rest = first()
                else:
                    sent = self._socket.send(first)
                    rest = [memoryview(first)[sent:]] if sent < len(first) else []
                self._size += sum(map(size_of, rest)) - size_of(self._unsent.popleft())
                self._unsent.extendleft(reversed(rest))
        except BlockingIOError:
            pass
        except BrokenPipeError:
            # The peer has closed. What it sent before that is still to be read.
            self._unsent.clear()
            self._size = 0
            self.resume_reading()
        except Exception as error:
            self.abort(error)

    def _on_writable(self) -> None:
        self._write_unsent()
        if not self._unsent and not self._lost:
            self._loop.remove_writer(self._fd)
            if self._closing:
                self.abort()
        if self._paused and self._size <= self._high_water // 4 and not self._closing:
            self._paused = False
            self._protocol.resume_writing()

    def pause_reading(self) -> None:
        """Stop reading."""
        if not self._closing:
            self._loop.remove_reader(self._fd)

    def resume_reading(self) -> None:
        """Start reading."""
        if not self._closing:
            self._loop.add_reader(self._fd, self._on_readable)

    def _on_readable(self) -> None:
        try:
            size, rights, flags, _ = self._socket.recvmsg_into(
                (self._protocol.get_buffer(-1),), _SPACE, _CLOEXEC
            )
            if rights and rights[0][2]:
                self._on_descriptor(*_FD.unpack(rights[0][2]))
            elif flags & _TRUNCATED:
                self._on_descriptor(None)
            if size:
                self._protocol.buffer_updated(size)
            else:
                self.abort()
        except BlockingIOError:
            pass
        except ConnectionResetError:  # the peer has closed without reading everything
            self.abort()
        except Exception as error:
            self.abort(error)

    def close(self) -> None:
        """Send the rest, then close the socket."""
        self.pause_reading()
        self._closing = True
        if not self._unsent:
            self.abort()

    def abort(self, error: Exception | None = None) -> None:
        """Close the socket immediately."""
        if self._lost:
            return
        self._closing = self._lost = True
        self._unsent.clear()
        self._loop.remove_reader(self._fd)
        self._loop.remove_writer(self._fd)
        with suppress(OSError):  # an application may have closed the descriptor
            self._socket.close()
        self._loop.call_soon(self._protocol.connection_lost, error)


async def until_ready(sock: socket.socket, *, write: bool = False) -> None:
    """Wait until a socket is readable, or writable."""
    loop = asyncio.get_running_loop()
    ready = asyncio.Event()
    add, remove = (loop.add_writer, loop.remove_writer) if write else (loop.add_reader, loop.remove_reader)
    add(sock, ready.set)
    try:
        await ready.wait()
    finally:
        remove(sock)


def size_of(piece: Piece) -> int:
    """Return the bytes of a piece; 0 until it is expanded."""
    return 0 if callable(piece) else len(piece)
