"""Fetches the output of followed sandboxes from their nodes; `cluster/node/output_feed.py` has the protocol."""

import asyncio
import threading
import time
from collections.abc import Awaitable, Callable, Coroutine, Mapping
from contextlib import suppress
from dataclasses import dataclass, field
from typing import Any

from superlearner.cluster.client.output.sandbox_output import SandboxOutput
from superlearner.cluster.wire.channel import FOLLOW
from superlearner.core.history import Event
from superlearner.core.snapshot.rows import ENDED
from superlearner.errors import SuperlearnerError
from superlearner.sandbox.protocol.statuses import OK

#: Events that name a node on which a sandbox has run, and events after which it runs nowhere.
_ARRIVALS = frozenset({"sandbox_started", "sandbox_restarted", "sandbox_moved", "start_failed"})
_DEPARTURES = frozenset(
    {"start_failed", "sandbox_lost", "sandbox_stopped", "sandbox_failed", "sandbox_destroyed"}
)
_MOVES = _ARRIVALS | _DEPARTURES
#: Maximum seconds that creating a sandbox waits for its first output.
_CATCH_UP_TIMEOUT = 1.0
#: Seconds between requests while a node is unreachable, or while the output is discarded.
_PAUSE = 0.5
#: Seconds between checks whether the last output has arrived.
_POLL = 0.002

#: By sandbox and address: the stamp of the last piece shown. A cell that connects may have been run twice, and then
#: each connection receives every piece.
_shown: dict[tuple[str, str], int] = {}
_lock = threading.Lock()


@dataclass
class _Stream:
    """The output of one sandbox on one node."""

    #: That of the last piece received.
    stamp: int = 0
    is_open: bool = False
    #: Whether the node is pushing each new piece.
    is_live: bool = False
    caught_up: asyncio.Event = field(default_factory=asyncio.Event)


class OutputStreams:
    """Keeps a request open at the node of each sandbox that `output` follows.

    A request outlives the sandbox's stay on that node, so its last words arrive too. `known` has the addresses and
    epochs that the transport has looked up.
    """

    def __init__(
        self,
        output: SandboxOutput,
        ask: Callable[[str], Awaitable[Any]],
        channel_to: Callable[[str], Awaitable[Any]],
        known: Mapping[str, tuple[str, int]],
    ) -> None:
        self._output = output
        self._ask = ask
        self._channel_to = channel_to
        self._known = known
        self._loop = asyncio.get_running_loop()
        #: By sandbox and address.
        self._streams: dict[tuple[str, str], _Stream] = {}
        #: By sandbox: the address at which its request is renewed.
        self._current: dict[str, str] = {}
        #: By sandbox: the task that handles its latest event.
        self._moves: dict[str, asyncio.Task[None]] = {}
        #: When the followed sandboxes whose last output may still arrive were destroyed.
        self._destroyed: dict[str, float] = {}
        self._node_addresses: dict[str | None, str] = {}
        self._tasks: set[asyncio.Task[None]] = set()
        self._is_closed = False

    def open(self, sandbox: str, address: str) -> None:
        """Note where a sandbox runs, and fetch its output from there if it is followed."""
        if sandbox in self._output and not self._is_closed:
            self._current[sandbox] = address
            stream = self._streams.setdefault((sandbox, address), _Stream())
            if not stream.is_open:
                stream.is_open = True
                stream.caught_up.clear()
                self._spawn(self._fetch(sandbox, address, stream))

    def open_soon(self, sandbox: str) -> None:
        """From any thread, `open` a sandbox whose address is known; otherwise the transport does after its lookup."""
        if (place := self._known.get(sandbox)) is not None:
            address, _ = place
            with suppress(RuntimeError):  # the loop is closed
                self._loop.call_soon_threadsafe(self.open, sandbox, address)

    def receive(self, sandbox: str, address: str, stamp: int, data: bytes) -> None:
        """Handle a node's push."""
        if (stream := self._streams.get((sandbox, address))) is None:
            return
        stream.stamp = stamp
        if not data:
            stream.is_live = True
            stream.caught_up.set()
            return
        with _lock:  # held while showing, so that the other connection's reply cannot overtake the output
            if stamp > _shown.get((sandbox, address), 0):
                _shown[sandbox, address] = stamp
                self._output.show(sandbox, data)

    async def catch_up(self, sandbox: str) -> None:
        """Wait briefly for a new sandbox's first output. The event of its start precedes the control plane's reply."""
        if (move := self._moves.get(sandbox)) is not None:
            await asyncio.wait([move], timeout=_CATCH_UP_TIMEOUT)

    async def flush(self) -> None:
        """Wait for all output that the nodes have so far."""
        if self._moves:
            await asyncio.wait(self._moves.values())
        addresses = {address for (_, address), stream in self._streams.items() if stream.is_open}
        await asyncio.gather(*map(self._flush_node, addresses))

    async def _flush_node(self, address: str) -> None:
        with suppress(OSError):
            # No instance has the epoch 0. The refusal arrives after all that the node has pushed before it.
            channel = await self._channel_to(address)
            await channel.request("command", "", 0, None, b"", None)
            await asyncio.sleep(_POLL)  # a request that has just ended no longer counts as live
            streams = [stream for (_, at), stream in self._streams.items() if at == address]
            while any(stream.is_open and not stream.is_live for stream in streams):  # noqa: ASYNC110
                await asyncio.sleep(_POLL)

    async def close(self) -> None:
        """Stop fetching."""
        self._is_closed = True
        for task in self._tasks:
            task.cancel()
        await asyncio.gather(*self._tasks, return_exceptions=True)

    def _spawn(self, work: Coroutine[Any, Any, None]) -> asyncio.Task[None]:
        task = self._loop.create_task(work, name="superlearner-output")
        self._tasks.add(task)
        task.add_done_callback(self._tasks.discard)
        return task

    def on_event(self, event: Event) -> None:
        """Follow the sandboxes from node to node."""
        sandbox = event.sandbox
        if event.kind == ENDED:
            self._current.clear()
        elif event.kind == "node_joined":
            self._node_addresses.pop(event.node, None)
        elif event.kind in _MOVES and sandbox is not None and sandbox in self._output and not self._is_closed:
            if event.kind == "sandbox_destroyed":
                self._destroyed[sandbox] = time.monotonic()
            elif event.kind in _ARRIVALS:
                self._destroyed.pop(sandbox, None)
            self._moves[sandbox] = self._spawn(self._move(sandbox, event, self._moves.get(sandbox)))

    async def _move(self, sandbox: str, event: Event, previous: asyncio.Task[None] | None) -> None:
        if previous is not None:
            await previous  # otherwise a slow lookup could undo a later event
        if event.kind in _ARRIVALS and (address := await self._address_of(event.node)) is not None:
            self.open(sandbox, address)
            with suppress(TimeoutError, KeyError):  # it may no longer be followed
                async with asyncio.timeout(_CATCH_UP_TIMEOUT):
                    await self._streams[sandbox, address].caught_up.wait()
        if event.kind in _DEPARTURES:
            self._current.pop(sandbox, None)
        if self._moves[sandbox] is asyncio.current_task():
            del self._moves[sandbox]

    async def _address_of(self, node: str | None) -> str | None:
        if node not in self._node_addresses:
            with suppress(SuperlearnerError):  # the next call finds the sandbox
                self._node_addresses = {one.name: one.address for one in await self._ask("nodes")}
        return self._node_addresses.get(node)

    async def _fetch(self, sandbox: str, address: str, stream: _Stream) -> None:
        try:
            while self._current.get(sandbox) == address and sandbox in self._output:
                if (pause := self._output.pause(sandbox)) is not None:
                    stream.caught_up.set()
                    await pause
                    continue
                try:
                    channel = await self._channel_to(address)
                    if sandbox not in self._output:
                        return
                    wanted = (address, stream.stamp, self._output.age(sandbox))
                    status, _ = await channel.request(FOLLOW, sandbox, 0, wanted, b"", None)
                except OSError:
                    await asyncio.sleep(_PAUSE)
                    continue
                finally:
                    stream.is_live = False
                if status != OK:
                    return
                if sandbox in self._output and self._output.is_hidden(sandbox):
                    await asyncio.sleep(_PAUSE)
        finally:
            stream.is_open = False
            stream.caught_up.set()
            if sandbox in self._destroyed:
                self._forget(sandbox, address)

    def _forget(self, sandbox: str, address: str) -> None:
        """Drop the records of a destroyed sandbox: a service may create any number of them."""
        self._output.forget(sandbox, self._destroyed.pop(sandbox))
        if sandbox not in self._output:
            del self._streams[sandbox, address]
            _shown.pop((sandbox, address), None)
