"""Applies link faults (cut, delay, slow, drop) to the connections of this process.

An `Endpoint` has a name and the rules of all links. A `LinkState` holds the current rule of one link. A
`FaultQueue` holds the messages of one connection in one direction while a fault delays or blocks them; without a
fault, messages skip it. Rule changes and timers drive everything; nothing polls.

The sender applies delay, slow and drop. Both ends apply a cut, so that bytes already in transit are held too.
Clients get no rules, because one client may use several clusters whose nodes have the same names: on a client's
link the other end applies the rules of both directions.
"""

import asyncio
import random
import threading
import weakref
from collections import deque
from collections.abc import Callable, Iterable, Mapping
from typing import Any

from superlearner.core.link_faults import CLEAR, CLIENT, Link, LinkRule, Shaper


def _chance(seed: str) -> Callable[[], float]:
    return random.Random(seed).random


class LinkState:
    """The current rule of one link, and the queues of its connections."""

    def __init__(self, link: Link, *, shaped: bool) -> None:
        self._shaped = shaped
        self.shaper = Shaper(link, _chance)
        self.queues: weakref.WeakSet[FaultQueue] = weakref.WeakSet()

    @property
    def rule(self) -> LinkRule:
        """The rule in force."""
        return self.shaper.rule

    def set(self, rule: LinkRule) -> None:
        """Apply `rule`; only its cut, if the other end shapes the traffic."""
        self.shaper.set(rule if self._shaped else LinkRule(cut=rule.cut))


class FaultQueue:
    """Holds one connection's messages in one direction, in order, while a fault affects its link."""

    def __init__(self, link_state: LinkState) -> None:
        self._link_state = link_state
        self._loop = asyncio.get_running_loop()
        #: Messages blocked by a cut, each as (size, release function).
        self._blocked: deque[tuple[int, Callable[[], None]]] = deque()
        #: Messages in transit, each as (arrival time, release function).
        self._in_transit: deque[tuple[float, Callable[[], None]]] = deque()
        self._last_arrival = 0.0
        self._timer: asyncio.TimerHandle | None = None
        #: True while no fault acts: then messages skip the queue.
        self.passes_at_once = link_state.rule.clear

    def push(self, size: int, release: Callable[[], None]) -> bool:
        """Call `release` when a message of `size` bytes may pass, now or later; return False if it is dropped."""
        if self.passes_at_once:
            release()
            return True
        if self._link_state.shaper.lost():
            return False
        self._blocked.append((size, release))
        self._start_transit()
        return True

    async def wait_passed(self) -> bool:
        """Wait until a small message has passed; return False if it was dropped."""
        done: asyncio.Future[None] = self._loop.create_future()

        def arrive() -> None:
            if not done.done():  # the waiting task may have been cancelled
                done.set_result(None)

        if not self.push(1, arrive):
            return False
        await done
        return True

    def refresh(self) -> None:
        """Apply the link's new rule; without a fault, release all held messages in order."""
        self._cancel_timer()
        self.passes_at_once = self._link_state.rule.clear
        if not self.passes_at_once:
            self._start_transit()
            return
        while self._in_transit:
            self._in_transit.popleft()[1]()
        while self._blocked:
            self._blocked.popleft()[1]()

    def refresh_threadsafe(self) -> None:
        """Call `refresh` on the connection's event loop, synchronously if that is the running one."""
        try:
            here = asyncio.get_running_loop()
        except RuntimeError:
            here = None
        if self._loop is here:
            self.refresh()
        elif not self._loop.is_closed():
            self._loop.call_soon_threadsafe(self.refresh)

    def clear(self) -> None:
        """Drop the held messages: the connection is closed."""
        self._cancel_timer()
        self._in_transit.clear()
        self._blocked.clear()

    def _start_transit(self) -> None:
        """Put blocked messages in transit unless the link is cut, and set the timer for the next arrival."""
        if self._link_state.rule.cut:
            return
        now = self._loop.time()
        while self._blocked:
            size, release = self._blocked.popleft()
            self._last_arrival = max(self._last_arrival, self._link_state.shaper.due(now, size))
            self._in_transit.append((self._last_arrival, release))
        if self._timer is None and self._in_transit:
            self._timer = self._loop.call_at(self._in_transit[0][0], self._arrive)

    def _arrive(self) -> None:
        self._timer = None
        now = self._loop.time()
        while self._in_transit and self._in_transit[0][0] <= now:
            self._in_transit.popleft()[1]()
        self._start_transit()

    def _cancel_timer(self) -> None:
        if self._timer is not None:
            self._timer.cancel()
            self._timer = None


class Endpoint:
    """One end of links, normally this process; `name` is a node's name, ``"scheduler"`` or ``"client"``.

    Set `ignores_rules` for an endpoint that would not be notified when rules are lifted.
    """

    def __init__(self, name: str = CLIENT, *, ignores_rules: bool = False) -> None:
        self.name = name
        self._ignores_rules = ignores_rules
        #: The name and the key of its Unix socket; see `superlearner.cluster.wire.unix_socket`.
        self.nearby: tuple[str, bytes] | None = None
        #: The version of the current rules; `adopt` ignores older ones.
        self.version = 0
        self._rules: dict[Link, LinkRule] = {}
        self._link_states: dict[tuple[Link, bool], LinkState] = {}
        self._lock = threading.Lock()  # connections may run on several event loops

    def queue(self, source: str, target: str, *, shaped: bool) -> FaultQueue:
        """Return a queue for a new connection on a link; `shaped`: this end applies delay, slow and drop."""
        link = (source, target)
        with self._lock:
            if (link_state := self._link_states.get((link, shaped))) is None:
                link_state = self._link_states[link, shaped] = LinkState(link, shaped=shaped)
                link_state.set(self._rules.get(link, CLEAR))
            queue = FaultQueue(link_state)
            link_state.queues.add(queue)
        return queue

    def queues(self, peer: str, *, shapes_incoming: bool) -> tuple[FaultQueue, FaultQueue]:
        """Return the outgoing and the incoming queue for a new connection with `peer`."""
        return self.queue(self.name, peer, shaped=True), self.queue(peer, self.name, shaped=shapes_incoming)

    def adopt(self, version: int, rules: Iterable[Iterable[Any]]) -> None:
        """Apply these rules unless a newer version is known."""
        if version <= self.version or self._ignores_rules:
            return
        self.version = version
        with self._lock:
            self._rules = {(source, target): LinkRule(*rule) for source, target, *rule in rules}
            for (link, _), link_state in self._link_states.items():
                link_state.set(self._rules.get(link, CLEAR))
            queues = [queue for link_state in self._link_states.values() for queue in link_state.queues]
        for queue in queues:
            queue.refresh_threadsafe()

    def rule(self, source: str, target: str) -> LinkRule:
        """Return the current rule of a link."""
        return self._rules.get((source, target), CLEAR)

    def plain(self) -> list[list[Any]]:
        """Return the rules in the form that `adopt` takes."""
        return plain_rules(self._rules)


def plain_rules(rules: Mapping[Link, LinkRule]) -> list[list[Any]]:
    """Return rules in the form that `Endpoint.adopt` takes."""
    return [[source, target, *rule.plain()] for (source, target), rule in rules.items()]


#: The endpoint of this process.
LOCAL_ENDPOINT = Endpoint()
