"""The counterpart of `UnixTransport` for a spawned host's TCP socket, on top of the event loop's own transport."""

import asyncio
from collections import deque
from contextlib import suppress
from typing import Any, cast

from superlearner.sandbox.protocol.transport import Piece, size_of


class TcpTransport(asyncio.Transport, asyncio.BufferedProtocol):
    """The transport of `protocol`, and the protocol of the loop's transport. It expands pieces as the peer reads.

    An exception while writing closes it, and is passed to ``connection_lost``.
    """

    def __init__(self, protocol: asyncio.BufferedProtocol) -> None:
        super().__init__()
        self._protocol = protocol
        self._unsent: deque[Piece] = deque()
        #: Bytes in `_unsent`.
        self._size = 0
        self._paused = False
        self._closing = False
        self._error: Exception | None = None

    # -- As a transport

    def set_write_buffer_limits(self, high: int | None = None, low: int | None = None) -> None:
        """Pause the protocol above `high` unsent bytes."""
        self._transport.set_write_buffer_limits(high, low)

    def get_write_buffer_size(self) -> int:
        """Return the number of unsent bytes."""
        return self._size + self._transport.get_write_buffer_size()

    def write(self, data: Any) -> None:
        """Send a `Piece` after all earlier ones."""
        if not self._closing:
            self._unsent.append(data)
            self._size += size_of(data)
            self._write_unsent()

    def _write_unsent(self) -> None:
        try:
            while self._unsent and not self._paused and not self._transport.is_closing():
                piece = self._unsent.popleft()
                if callable(piece):
                    rest = piece()
                    self._size += sum(map(size_of, rest))
                    self._unsent.extendleft(reversed(rest))
                else:
                    self._size -= len(piece)
                    self._transport.write(piece)
        except Exception as error:
            # Usually a MemoryError. A piece is lost, and the peer would wait for it forever.
            self.abort(error)
        if self._closing and not self._unsent and not self._transport.is_closing():
            with suppress(OSError):  # the peer has closed, which the next read reports
                self._transport.write_eof()

    def pause_reading(self) -> None:
        """Stop reading."""
        self._transport.pause_reading()

    def resume_reading(self) -> None:
        """Continue reading."""
        self._transport.resume_reading()

    def close(self) -> None:
        """Send the rest, and discard input until the peer closes: a reset could destroy what it has yet to read."""
        self._closing = True
        self.resume_reading()
        self._write_unsent()

    def abort(self, error: Exception | None = None) -> None:
        """Close the socket immediately."""
        self._closing = True
        self._error = self._error or error
        self._unsent.clear()
        self._transport.abort()

    # -- As a protocol

    def connection_made(self, transport: asyncio.BaseTransport) -> None:
        """Attach the loop's transport."""
        self._transport = cast("asyncio.Transport", transport)
        self._protocol.connection_made(self)

    def get_buffer(self, sizehint: int) -> Any:
        """Return the buffer for the next bytes."""
        return self._protocol.get_buffer(sizehint)

    def buffer_updated(self, nbytes: int) -> None:
        """Pass on the received bytes."""
        if not self._closing:
            self._protocol.buffer_updated(nbytes)

    def pause_writing(self) -> None:
        """Hold back further pieces."""
        self._paused = True
        self._protocol.pause_writing()

    def resume_writing(self) -> None:
        """Continue soon: the loop's transport is in the middle of a write."""
        asyncio.get_running_loop().call_soon(self._resume)

    def _resume(self) -> None:
        self._paused = False
        self._write_unsent()
        if not self._paused:
            self._protocol.resume_writing()

    def connection_lost(self, exc: Exception | None) -> None:
        """Report the end; a reset is how a killed peer closes."""
        self._unsent.clear()
        error = self._error or exc
        self._protocol.connection_lost(None if isinstance(error, ConnectionError) else error)
