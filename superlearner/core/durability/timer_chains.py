"""Keeps each periodic job to one *chain* of timers, through failures, retries and starts.

A timer's *successor* is a timer that it sets for its own method. A chain gets a name, and its pending timer a `Link`,
only when something else could begin it again: the retry of a failed timer, or the start hook.
"""

from collections import Counter, deque
from collections.abc import Collection, Container
from contextlib import suppress
from dataclasses import dataclass, field
from typing import Any, NamedTuple

from superlearner.core.durability.failed_calls import Past
from superlearner.core.durability.stored_calls import TimerKey

#: The least delay of a successor that outlives an undo, in seconds. A job would otherwise fail in a tight loop.
MIN_PERIOD = 1.0


class Link(NamedTuple):
    """The place of a pending timer in a chain. Checkpoints have it as a plain tuple."""

    #: The number of the chain's first failed timer, or a name from `Start.next_chain`.
    chain: str
    #: The keys of the handles that the state may have for it. An undo leaves that of an earlier timer.
    handles: tuple[TimerKey, ...]


class NewTimer(NamedTuple):
    """A timer that a running one has set for its own method."""

    key: TimerKey
    seconds: float
    arguments: Any


@dataclass(eq=False)
class Tick:
    """One run of a timer, or of its retry."""

    method: str
    arguments: Any
    link: Link
    #: Whether the chain has a name that its successor must carry on.
    is_linked: bool
    #: Whether the chain has continued without this run. It may have ended since.
    has_successor: bool = False
    #: Whether an undo has dropped its successor, whose delay was too short.
    has_stopped: bool = False
    candidates: list[NewTimer] = field(default_factory=list)

    def successor(self, still_set: Container[TimerKey]) -> NewTimer | None:
        """Choose the first of the timers for its method; prefer a delay that outlives an undo, then equal arguments.

        >>> tick = Tick("poll", "a", Link("1", ()), is_linked=False)
        >>> tick.candidates = [NewTimer((0, 2), 0, "a"), NewTimer((9, 3), 9, "b"), NewTimer((9, 4), 9, "a")]
        >>> tick.successor({(0, 2), (9, 3), (9, 4)}).key, tick.successor({(0, 2), (9, 3)}).key
        ((9, 4), (9, 3))
        """
        candidates = [one for one in self.candidates if one.key in still_set]
        if len(candidates) > 1:  # comparing arguments may be slow
            candidates.sort(key=lambda one: (one.seconds < MIN_PERIOD, not self.has_arguments(one.arguments)))
        return candidates[0] if candidates else None

    def has_arguments(self, arguments: Any) -> bool:
        """Return whether it was called with equal arguments."""
        with suppress(Exception):  # arrays have no truth value
            return bool(arguments == self.arguments)
        return False

    def release(self) -> None:
        """Drop the arguments, whose classes a reload may replace."""
        self.arguments = None
        self.candidates.clear()


class Chains:
    """The links of one actor's pending timers."""

    def __init__(self) -> None:
        self.links: dict[TimerKey, Link] = {}
        #: The changes that the stored table of links still lacks; None removes one.
        self.edits: deque[tuple[TimerKey, tuple[Any, ...] | None]] = deque()
        #: The pending timer of each chain, and of each handle.
        self.pending: dict[str, TimerKey] = {}
        self._by_handle: dict[TimerKey, TimerKey] = {}
        #: By method: the chains of the latest start that has begun any. It is not stored, as every host runs the hook.
        self._started: dict[str, set[str]] = {}

    def timer_of(self, handle: TimerKey) -> TimerKey:
        """Return the timer that a handle cancels."""
        return self._by_handle.get(handle, handle)

    def link(self, timer: TimerKey, link: Link) -> None:
        """Make a timer the pending one of its chain."""
        self.unlink(self.pending.get(link.chain, timer))
        self.restore(timer, link)
        self.edits.append((timer, tuple(link)))

    def restore(self, timer: TimerKey, link: Link) -> None:
        """Add a link that the stored table has."""
        self.links[timer] = link
        self.pending[link.chain] = timer
        self._by_handle.update(dict.fromkeys(link.handles, timer))

    def unlink(self, timer: TimerKey) -> None:
        """Remove the link of a timer, if it has one."""
        if (link := self.links.pop(timer, None)) is not None:
            del self.pending[link.chain]
            for handle in link.handles:
                self._by_handle.pop(handle, None)
            self.edits.append((timer, None))

    def add_handle(self, timer: TimerKey, handle: TimerKey) -> None:
        """Let another handle cancel a linked timer, besides the one by which its failed call is known."""
        link = self.links[timer]
        self.link(timer, link._replace(handles=(link.handles[0], handle)))

    def link_of(self, timer: TimerKey) -> Link:
        """Return the link of a timer, or the one that it gets if it fails."""
        return self.links.get(timer) or _first_link(timer)

    def tick_of(self, timer: TimerKey, method: str, arguments: Any) -> Tick:
        """Return the run of a timer that is still set."""
        return Tick(method, arguments, self.link_of(timer), is_linked=timer in self.links)

    def retry_of(self, past: Past, method: str, arguments: Any) -> Tick | None:
        """Return the run of a failed timer's retry; None if a release that kept no key has stored it."""
        if past.timer is None:
            return None
        link = Link(past.chain, (past.timer,)) if past.chain else _first_link(past.timer)
        # While a timer is pending, `end` decides: the retry may cancel that one, and set another in its place.
        has_gone_on = past.has_set_timer or self._is_replaced(link.chain)
        has_ended = has_gone_on and link.chain not in self.pending
        return Tick(method, arguments, link, is_linked=True, has_successor=has_ended)

    def replace_with(self, start: Start) -> list[TimerKey]:
        """Note a start's chains; return the timers of those that they replace."""
        self._started |= start.chains
        return [timer for chain, timer in self.pending.items() if self._is_replaced(chain)]

    def _is_replaced(self, chain: str) -> bool:
        latest = self._started.get(chain.partition(" ")[0])
        return latest is not None and chain not in latest

    def end(self, tick: Tick, new: Collection[TimerKey], *, is_undone: bool) -> list[TimerKey]:
        """Return which of a run's `new` timers to set, and link its successor.

        The timer that has run, and those that it has cancelled for good, must be unlinked by now.
        """
        timers = [] if is_undone else list(new)
        successor = tick.successor(new)
        pending = self.pending.get(tick.link.chain)
        if pending is not None or tick.has_successor:  # a retry starts no second chain
            tick.has_successor = True
            if successor is not None and not is_undone:
                timers.remove(successor.key)
                if pending is not None:
                    self.add_handle(pending, successor.key)
        elif successor is not None and not is_undone:
            tick.has_successor = True
            self.carry_on(tick, successor.key)
        elif successor is not None and successor.seconds >= MIN_PERIOD:
            tick.has_successor = True
            timers.append(successor.key)
            self.link(successor.key, tick.link)
        else:
            tick.has_stopped = successor is not None
        return timers

    def carry_on(self, tick: Tick, successor: TimerKey) -> None:
        """Link the successor of a run whose changes stay, so that the state may have its handle."""
        if tick.is_linked:
            self.link(successor, Link(tick.link.chain, (successor,)))


def _first_link(timer: TimerKey) -> Link:
    return Link(str(timer[1]), (timer,))


@dataclass
class Start:
    """One run of the start hook. Its timers for a method take the place of those of the earlier runs."""

    #: The method of the call whose undo has led to this start; None after a creation, a restore or a reload.
    undone: str | None
    #: The names of its chains, by method.
    chains: dict[str, set[str]] = field(default_factory=dict)
    _calls: Counter[tuple[str, str]] = field(default_factory=Counter)

    def next_chain(self, method: str, digest: str) -> str:
        """Name the chain of its next timer, given a digest of the arguments. Every start gives it the same name.

        >>> start = Start(undone=None)
        >>> start.next_chain("poll", "af"), start.next_chain("poll", "af")
        ('poll af 1', 'poll af 2')
        """
        self._calls[method, digest] += 1
        chain = f"{method} {digest} {self._calls[method, digest]}"
        self.chains.setdefault(method, set()).add(chain)
        return chain

    def keeps(self, pending: TimerKey, now: float) -> bool:
        """Return whether a chain's pending timer stays, in place of the new one.

        One that is due may have been interrupted by a crash, and must still run. An undo must not move a deadline: a
        call that keeps failing would otherwise put the job off forever, or repeat it each time.
        """
        return self.undone is not None or pending[0] <= now

    def delay(self, method: str, seconds: float) -> float:
        """Return the delay of a new timer, which may be for the method that has just failed."""
        return max(seconds, MIN_PERIOD) if method == self.undone else seconds
