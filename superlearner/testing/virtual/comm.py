"""Comms over `Connections`: the subset of Dask's comms that `superlearner.cluster.wire.channel` uses."""

import asyncio
from collections import deque
from collections.abc import Awaitable, Callable
from functools import partial
from typing import Any

from superlearner.cluster.wire.channel import ECHO, PROBE
from superlearner.cluster.wire.link_faults import FaultQueue
from superlearner.core.link_faults import CLIENT
from superlearner.sandbox.payloads.parcel import Parcel
from superlearner.testing.connections import ConnectionEnd
from superlearner.testing.virtual.event_loop import VirtualLoop
from superlearner.testing.virtual.world import World

#: The scheme of the addresses of simulated processes.
SCHEME = "simulated"
#: Overhead of a message in bytes, on a slow link.
_HEAD = 64
#: The batches that only measure a link. They are no events of an exploration, and leave a seed's run as it is.
_MEASUREMENTS = ((PROBE,), (ECHO,))
_SCALARS = frozenset({bool, bytes, float, int, str, type(None)})


class VirtualComm:
    """One end of a comm. Link faults do not affect an `exempt` one; `opener` marks the connecting end."""

    allow_offload = False

    def __init__(self, end: ConnectionEnd, world: World, *, exempt: bool, opener: bool) -> None:
        self.end = end
        self.exempt = exempt
        self.opener = opener
        #: The handler that serves the connection, as named by its first message.
        self.op = ""
        self._world = world
        self._messages: deque[Any] = deque()
        self._news = asyncio.Event()
        self._closed = False
        self._queue: FaultQueue | None = None
        if not exempt:
            source, target = (_endpoint(one.process.name) for one in (end, end.other))
            self._queue = world.cable.queue(source, target, shaped=True)
        end.on_message = self._on_message
        end.on_close = self._on_close

    @property
    def peer_address(self) -> str:
        """The name of the process at the other end."""
        return f"{SCHEME}://{self.end.other.process.name}"

    def closed(self) -> bool:
        """Return whether either end has closed the comm."""
        return self._closed

    async def passed(self) -> bool:
        """Wait until the link admits a new connection; return False if it is broken instead."""
        return self._queue is None or await self._queue.wait_passed()

    def write_plain(self, message: Any) -> None:
        """Send a message, without waiting."""
        if self._closed:
            raise ConnectionError("the comm is closed")
        try:
            sent = _as_received(message)
            send: Callable[[Any], None] = self.end.send
            if not self.op:
                self.op = sent["op"]
            elif sent in _MEASUREMENTS:
                send = self.end.send_aside
            elif self._world.watcher is not None:
                self._world.watcher.comm_wrote(self, sent)
            if self._queue is None or self._queue.passes_at_once:
                send(sent)
            elif not self._queue.push(_HEAD + _size(sent), partial(send, sent)):
                self.abort()  # a lost message breaks its connection
        except Exception as error:
            self._world.guard.record(error)
            raise

    async def write(self, message: Any, **_: Any) -> None:
        """Send a message."""
        self.write_plain(message)

    async def read(self) -> Any:
        """Return the next message; raise OSError once the comm is closed and drained."""
        while not self._messages:
            if self._closed:
                raise ConnectionError("the comm is closed")
            self._news.clear()
            await self._news.wait()
        return self._messages.popleft()

    def abort(self) -> None:
        """Close the comm immediately."""
        if not self._closed:
            self.end.abort()

    async def close(self) -> None:
        """Close the comm."""
        self.abort()

    def _on_message(self, message: Any) -> None:
        self._messages.append(message)
        self._news.set()

    def _on_close(self) -> None:
        self._closed = True
        if self._queue is not None:
            self._queue.clear()
        self._news.set()


class VirtualNetwork:
    """Opens and accepts comms for one simulated process; see `superlearner.cluster.wire.channel.Connector`."""

    def __init__(self, world: World, loop: VirtualLoop) -> None:
        self._world = world
        self._network = world.network
        self._loop = loop
        self._tasks: set[asyncio.Task[None]] = set()

    async def open(self, address: str, timeout: float, *, exempt: bool = False, **_: Any) -> VirtualComm:
        """Connect to the process that listens at an address."""
        place = address.partition("://")[2]
        opened: asyncio.Future[None] = self._loop.create_future()
        promise = self._network.connect(self._loop.process, place, "exempt" if exempt else "comm")
        promise.then(partial(_set, opened, None))
        await opened
        comm = VirtualComm(promise.value(), self._world, exempt=exempt, opener=True)
        if not await comm.passed():
            comm.abort()
            raise ConnectionError(f"the connection to {address} was lost")
        return comm

    def listen(self, place: str, serve: Callable[[VirtualComm], Awaitable[None]]) -> None:
        """Serve each comm that is opened to an address of this process."""

        def accept(kind: str, end: ConnectionEnd) -> None:
            early: list[Any] = []
            end.on_message = early.append

            async def take() -> None:
                comm = VirtualComm(end, self._world, exempt=kind == "exempt", opener=False)
                for message in early:
                    comm._on_message(message)  # noqa: SLF001 - it came before this end was ready
                await serve(comm)

            task = self._loop.create_task(take())
            self._tasks.add(task)
            task.add_done_callback(self._tasks.discard)

        self._network.listen(place, self._loop.process, accept)


def _set(future: asyncio.Future[Any], value: Any) -> None:
    if not future.done():  # the waiter may have been cancelled
        future.set_result(value)


def _endpoint(process: str) -> str:
    """Return the name by which faults refer to a process."""
    return CLIENT if process.startswith(CLIENT) else process


def _as_received(message: Any) -> Any:
    """Return a message as it arrives over a wire: a copy, in which lists are tuples."""
    if isinstance(message, (list, tuple)):
        return tuple([item if type(item) in _SCALARS else _as_received(item) for item in message])
    if isinstance(message, dict):
        return {key: item if type(item) in _SCALARS else _as_received(item) for key, item in message.items()}
    return bytes(message) if isinstance(message, bytearray | memoryview | Parcel) else message


def _size(message: Any) -> int:
    if isinstance(message, bytes | str):
        return len(message)
    if isinstance(message, dict):
        return sum(map(_size, message.values()))
    return sum(map(_size, message)) if isinstance(message, tuple) else 8
