"""Requests and responses over simulated connections, and a pool with one channel per address."""

from typing import Any

from superlearner.testing.connections import ConnectionEnd, Connections
from superlearner.testing.virtual_time import Promise, SimulatedProcess


class Channel:
    """Requests and responses over one end of a connection."""

    def __init__(self, end: ConnectionEnd) -> None:
        self._end = end
        self._pending: dict[int, Promise] = {}
        self._number = 0
        end.on_message = self._on_answer
        end.on_close = self._on_close

    @property
    def closed(self) -> bool:
        """Whether the connection is closed."""
        return self._end.closed

    def request(self, *message: Any) -> Promise:
        """Send a request; return a promise of the response. If the connection breaks, it fails with ConnectionError."""
        promise = Promise()
        if self._end.closed:
            promise.fail(ConnectionError("the channel is closed"))
            return promise
        self._number += 1
        self._pending[self._number] = promise
        self._end.send((self._number, *message))
        return promise

    def _on_answer(self, message: tuple[int, Any, Exception | None]) -> None:
        number, value, error = message
        if (promise := self._pending.pop(number, None)) is not None:
            promise.finish(value, error)

    def _on_close(self) -> None:
        pending = self._pending
        self._pending = {}
        for promise in pending.values():
            promise.fail(ConnectionError("the connection broke"))

    def abort(self) -> None:
        """Break the connection now."""
        if not self._end.closed:
            self._end.abort()


class ChannelPool:
    """Channels of one kind, one per address."""

    def __init__(self, network: Connections, process: SimulatedProcess, kind: str) -> None:
        self._network = network
        self._process = process
        self._kind = kind
        self._opening: dict[str, Promise] = {}
        self._open: dict[str, Channel] = {}

    async def get(self, address: str) -> Channel:
        """Return the open channel to an address; raise OSError if there is no connection."""
        channel = self._open.get(address)
        if channel is not None and not channel.closed:
            return channel
        opening = self._opening.get(address)
        if opening is None or opening.done:
            opening = self._opening[address] = self._network.connect(self._process, address, self._kind)
        end = await opening
        channel = self._open.get(address)
        if channel is None or channel.closed:
            channel = self._open[address] = Channel(end)
        return channel

    async def ask(self, address: str, *message: Any) -> Any:
        """Send a request to an address and return the response."""
        channel = await self.get(address)
        return await channel.request(*message)

    def abandon(self, address: str) -> None:
        """Fail all requests to an address now."""
        if (opening := self._opening.pop(address, None)) is not None:
            opening.fail(ConnectionError("the node is gone"))
        if (channel := self._open.pop(address, None)) is not None:
            channel.abort()
