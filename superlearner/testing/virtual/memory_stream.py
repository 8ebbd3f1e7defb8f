"""A connected pair of in-memory streams that replaces a Unix socket pair."""

from __future__ import annotations

import asyncio
from collections.abc import Callable
from typing import TYPE_CHECKING, Any

from superlearner.testing.guard import Guard

if TYPE_CHECKING:
    from superlearner.testing.virtual.event_loop import VirtualLoop


class StreamEnd(asyncio.Transport):
    """One end of a stream: the socket, and once a protocol is attached, also its transport."""

    def __init__(self, guard: Guard) -> None:
        super().__init__()
        self._guard = guard
        self._peer: StreamEnd
        self._loop: VirtualLoop | None = None
        self._protocol: Any = None
        #: Received but unread bytes.
        self._arrived = bytearray()
        #: Transforms written bytes before the peer receives them.
        self.filter: Callable[[bytes], bytes] = bytes
        self._paused = False
        self._ended = False
        self._closed = False

    @classmethod
    def pair(cls, guard: Guard) -> tuple[StreamEnd, StreamEnd]:
        """Return two connected ends."""
        one = cls(guard)
        other = cls(guard)
        one._peer = other
        other._peer = one
        return one, other

    def attach(self, loop: VirtualLoop, protocol: Any) -> None:
        """Deliver incoming data to a protocol on this loop."""
        self._loop = loop
        self._protocol = protocol
        # First: the process's tasks are closed next, and what their handlers then write must not arrive.
        loop.process.on_death.insert(0, self._on_death)
        protocol.connection_made(self)
        self._wake()

    # -- Sending

    def send(self, data: bytes) -> int:
        """Send data as a socket does, and return how much was sent."""
        self.write(data)
        return len(data)

    def write(self, data: Any) -> None:
        """Send data."""
        if not self._closed:
            self._emit(self._pass_on, bytes(data))

    def _pass_on(self, data: bytes) -> None:
        try:
            if not self._peer.is_closing():
                self._peer.arrive(self.filter(data))
        except Exception as error:
            self._guard.record(error)
            raise

    def _emit(self, effect: Callable[..., None], *args: Any) -> None:
        if self._loop is None:
            effect(*args)
        else:
            self._loop.emit(effect, *args)

    def set_write_buffer_limits(self, high: int | None = None, low: int | None = None) -> None:
        """Do nothing: a simulated peer applies no backpressure."""

    def _on_death(self) -> None:
        self._closed = True
        self._peer.end()

    def close(self) -> None:
        """Close this end once the peer has received everything."""
        if not self._closed:
            self._closed = True
            self._emit(self._peer.end)
            if self._loop is not None:
                self._loop.call_soon(self._protocol.connection_lost, None)

    abort = close

    def is_closing(self) -> bool:
        """Return whether this end is closed."""
        return self._closed

    # -- Receiving

    def arrive(self, data: Any) -> None:
        """Receive data from the peer."""
        self._arrived += data
        self._wake()

    def pause_reading(self) -> None:
        """Buffer incoming data until `resume_reading`."""
        self._paused = True

    def resume_reading(self) -> None:
        """Resume delivering data."""
        self._paused = False
        self._wake()

    def end(self) -> None:
        """Handle the peer's end of file."""
        self._ended = True
        self._wake()

    def _wake(self) -> None:
        if self._loop is not None:
            self._loop.call_soon(self._read)

    def _read(self) -> None:
        while self._arrived and not self._paused and not self._closed:
            buffer = self._protocol.get_buffer(-1)
            size = min(len(buffer), len(self._arrived))
            buffer[:size] = self._arrived[:size]
            del self._arrived[:size]
            self._protocol.buffer_updated(size)
        if self._ended and not self._arrived:
            self.close()
