"""A simulated network: ordered connections with delays, which stall while a link is cut, and may break."""

import random
import zlib
from collections import Counter, deque
from collections.abc import Callable
from functools import partial
from typing import Any

from superlearner.testing.virtual_time import Promise, SimulatedProcess, Timer, VirtualTime

#: Timeout in seconds for opening a connection, as with Dask.
CONNECT_TIMEOUT = 5.0
#: Seconds until a live process notices that a connection is broken.
_NOTICE = 0.01
#: The range of a message's delay in seconds.
_DELAY = (0.0005, 0.01)
#: The probability that a message is slow, and its maximum delay in seconds.
_SLOW_SHARE = 0.03
_SLOW_DELAY = 0.4
#: Seconds that opening a connection takes.
_CONNECT_TIME = 0.002


def _ignore(*_: Any) -> None:
    """Do nothing."""


class _Close:
    """The last message from a process that has died."""


class ConnectionEnd:
    """One end of a connection, whose `delays` are drawn from a generator, or constant."""

    def __init__(
        self, network: Connections, process: SimulatedProcess, delays: random.Random | float
    ) -> None:
        self.network = network
        self.process = process
        self._delays = delays
        self.other: ConnectionEnd
        self.closed = False
        self.on_message: Callable[[Any], object] = _ignore
        self.on_close: Callable[[], object] = lambda: None
        self._in_transit: deque[Any] = deque()
        #: When the last message in transit arrives; no later one overtakes it.
        self._last = 0.0
        #: Number of messages held back by a cut link.
        self._stalled = 0

    @property
    def pair(self) -> frozenset[str]:
        """The names of the two processes."""
        return frozenset((self.process.name, self.other.process.name))

    def send(self, message: Any, *, twice: bool = False) -> None:
        """Send a message; drop it if the connection is broken. With `twice` it may be duplicated."""
        if self.closed:
            return
        self._enqueue(message)
        if twice and not isinstance(self._delays, float) and self._delays.random() < self.network.doubling:
            self._enqueue(message)

    def send_aside(self, message: Any) -> None:
        """Send a message with the least delay. It draws no random number, so all others arrive as they would have."""
        if not self.closed:
            self._in_transit.append(message)
            self._arrive_after(_DELAY[0])

    def hold(self, seconds: float) -> None:
        """Delay all further messages until at least `seconds` from now."""
        self._last = max(self._last, self.network.virtual_time.now + seconds)

    def _enqueue(self, message: Any) -> None:
        self._in_transit.append(message)
        self._schedule()

    def _schedule(self) -> None:
        network = self.network
        delays = self._delays
        if isinstance(delays, float):
            delay = delays
        else:
            delay = delays.uniform(*_DELAY) + network.slowness(self.process.name, self.other.process.name)
            is_slow = delays.random() < _SLOW_SHARE
            if is_slow and network.doubling > 0:  # only while there are faults
                delay += delays.uniform(0.0, _SLOW_DELAY)
        self._arrive_after(delay)

    def _arrive_after(self, delay: float) -> None:
        time = self.network.virtual_time
        self._last = max(self._last, time.now + delay)
        time.post(self._last, self._arrive)

    def _arrive(self) -> None:
        if self.network.is_cut(self.process.name, self.other.process.name):
            self._stalled += 1
        elif self._in_transit:
            message = self._in_transit.popleft()
            other = self.other
            other.process.run(other.take, message)

    def take(self, message: Any) -> None:
        """Handle an arriving message."""
        if self.closed:
            return
        if isinstance(message, _Close):
            self.close_here()
        else:
            self.on_message(message)

    def close_here(self) -> None:
        """Close this end."""
        if not self.closed:
            self.closed = True
            self.network.forget(self)
            self.on_close()

    def release(self) -> None:
        """Resume delivering the messages that a cut link has held back."""
        stalled = self._stalled
        self._stalled = 0
        for _ in range(stalled):
            self._schedule()

    def send_close(self) -> None:
        """Notify the other end, after all earlier messages, that this process has died."""
        if not self.closed:
            self._enqueue(_Close())
            self.closed = True

    def drop(self) -> None:
        """Drop the messages in transit, and close this end a little later, when the process notices."""
        self._in_transit.clear()
        self.network.virtual_time.at(
            self.network.virtual_time.now + _NOTICE, partial(self.process.run, self.close_here)
        )

    def abort(self) -> None:
        """Break the connection now."""
        self.other.drop()
        self._in_transit.clear()
        self.close_here()


class Connections:
    """Addresses, connections, and cut links.

    `seed` determines the delays. Each connection has its own random numbers, so that removing a fault changes little
    elsewhere. With `steady`, each connection has a constant delay.
    """

    def __init__(self, virtual_time: VirtualTime, seed: int, *, steady: bool = False) -> None:
        self.virtual_time = virtual_time
        self._seed = seed
        self._steady = steady
        #: The probability that a report is duplicated while there are faults.
        self.doubling = 0.02
        self._cuts: Counter[frozenset[str]] = Counter()
        self._slow: dict[str, float] = {}
        self._listening: dict[str, tuple[SimulatedProcess, Callable[[str, ConnectionEnd], object]]] = {}
        #: By the names of two processes: the ends of the connections between them, with their kinds.
        self._ends: dict[frozenset[str], dict[ConnectionEnd, str]] = {}
        self._waiting: dict[frozenset[str], list[Callable[[], None]]] = {}
        self._made: Counter[str] = Counter()

    def listen(
        self, address: str, process: SimulatedProcess, accept: Callable[[str, ConnectionEnd], object]
    ) -> None:
        """Accept connections at an address, until the process dies."""
        self._listening[address] = (process, accept)
        process.on_death.append(lambda: self._listening.pop(address))
        process.on_death.append(lambda: self.close_all(process))

    def connect(self, process: SimulatedProcess, address: str, kind: str) -> Promise:
        """Open a connection; return a promise of this side's end, which may fail with OSError."""
        promise = Promise()
        timer = process.call_later(CONNECT_TIMEOUT, promise.fail, TimeoutError("no connection in time"))
        delay = _CONNECT_TIME + self.slowness(process.name, address)
        self.virtual_time.at(self.virtual_time.now + delay, self._try, process, address, kind, promise, timer)
        return promise

    def _try(
        self, process: SimulatedProcess, address: str, kind: str, promise: Promise, timer: Timer
    ) -> None:
        target, accept = self._listening.get(address, (None, None))
        name = address.split(":", maxsplit=1)[0]
        if promise.done or not process.alive:
            return
        if self.is_cut(process.name, name):
            pair = frozenset((process.name, name))
            again = partial(self._try, process, address, kind, promise, timer)
            self._waiting.setdefault(pair, []).append(again)
            return
        timer.cancel()
        if target is None or accept is None:
            process.run(promise.fail, ConnectionRefusedError(address))
            return

        key = f"{process.name} {name} {kind}"
        self._made[key] += 1
        delays = self._delays(f"{self._seed} {key} {self._made[key]}")
        here = ConnectionEnd(self, process, delays)
        there = ConnectionEnd(self, target, delays)
        here.other = there
        there.other = here
        self._ends.setdefault(here.pair, {}).update({here: kind, there: kind})
        target.run(accept, kind, there)
        process.run(promise.resolve, here)

    def _delays(self, seed: str) -> random.Random | float:
        if not self._steady:
            return random.Random(seed)
        shortest, longest = _DELAY
        return shortest + (longest - shortest) * zlib.crc32(seed.encode()) / 2**32

    def forget(self, end: ConnectionEnd) -> None:
        """Remove a closed end."""
        self._ends[end.pair].pop(end, None)

    def close_all(self, process: SimulatedProcess) -> None:
        """Close all connections of a process that has died."""
        for pair in [pair for pair in self._ends if process.name in pair]:
            for end in [end for end in self._ends[pair] if end.process is process]:
                end.send_close()
                self.forget(end)

    # -- Faults --

    def is_cut(self, one: str, other: str) -> bool:
        """Return whether the link between two processes is cut."""
        return bool(self._cuts) and self._cuts[frozenset((one, other))] > 0

    def cut(self, one: str, other: str) -> None:
        """Cut the link between two processes until `heal`; messages wait meanwhile, as TCP retransmits them."""
        self._cuts[frozenset((one, other))] += 1

    def heal(self, one: str, other: str) -> None:
        """Undo one cut."""
        pair = frozenset((one, other))
        self._cuts[pair] -= 1
        if self._cuts[pair] > 0:
            return
        del self._cuts[pair]
        for end in list(self._ends.get(pair, ())):
            end.release()
            end.other.release()
        for again in self._waiting.pop(pair, ()):
            again()

    def break_(self, one: str, other: str, kind: str) -> None:
        """Break the connections of one kind between two processes; messages in transit are lost."""
        ends = self._ends.get(frozenset((one, other)), {})
        for end, end_kind in list(ends.items()):
            if end_kind == kind and end.process.name == one:
                end.drop()
                end.other.drop()

    def slow_down(self, name: str, seconds: float) -> None:
        """Delay all messages from and to a process by `seconds`; 0 removes the delay."""
        self._slow[name] = seconds

    def slowness(self, one: str, other: str) -> float:
        """Return the delay of messages between two processes in seconds."""
        return self._slow.get(one, 0.0) + self._slow.get(other.split(":", maxsplit=1)[0], 0.0)
