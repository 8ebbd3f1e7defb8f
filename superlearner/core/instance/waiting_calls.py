"""What a node knows of a shard's calls while they overtake each other, because methods of entities are at an ``await``.

Otherwise calls run in the order of their arrival, so the node can tell which one is running without being told.
"""

from collections.abc import Callable, Collection
from typing import Any, NamedTuple

#: Seconds after which a stored call or timer that occupies its shard is taken for the one that hangs.
HANGS_AFTER = 1.0


class Work(NamedTuple):
    """Stored calls and timers that are running. The retry of a failed timer is both."""

    timers: frozenset[str]
    call: Any


class Attempt(NamedTuple):
    """A call by its number, or 0; a timer by its id. The retry of a failed timer is both."""

    number: int
    timer: str | None
    #: Whether one more crash would end it.
    is_last: bool


class Blame(NamedTuple):
    """The calls and timers that a crash counts against."""

    calls: set[int]
    timers: set[str]
    #: Whether a last attempt may have caused it, and was spared. The next host runs those one by one, to find it.
    is_unclear: bool = False


class WaitingCalls:
    """The reports of one host."""

    def __init__(self) -> None:
        #: By number: whether each reported call has begun, or is queued behind another.
        self.has_begun: dict[int, bool] = {}
        #: An ordered set of the stored calls and timers that are at an ``await``, oldest first.
        self.waiting: dict[Work, None] = {}
        #: The methods at an ``await`` that one more crash would end; and while there are any, whose code is running.
        self.last_attempts: set[Attempt] = set()
        self.running: Attempt | None = None

    def note_waiting(self, work: Work, *, waits: bool) -> None:
        """Record that a stored call or timer has released its shard, or has finished."""
        if waits:
            self.waiting[work] = None
        else:
            self.waiting.pop(work, None)

    def note_last_attempt(self, attempt: Attempt, *, waits: bool) -> None:
        """Record that a last attempt has released its shard, or has finished."""
        if waits:
            self.last_attempts.add(attempt)
        else:
            self.last_attempts.discard(attempt)

    def blame(self, calls: set[int], timers: set[str]) -> Blame:
        """Narrow down the suspects of a crash, so that it ends no last attempt that may be innocent."""
        if not self.last_attempts:
            return Blame(calls, timers)
        if self.running is not None:
            # Under steady traffic some call is always running, also when the thread of a last attempt crashes.
            is_unclear = not self.running.is_last
            return Blame(calls & {self.running.number}, timers & {self.running.timer}, is_unclear)
        other_calls = calls - {attempt.number for attempt in self.last_attempts}
        other_timers = timers - {attempt.timer for attempt in self.last_attempts}
        if len(self.last_attempts) == 1 and not (other_calls or other_timers):
            return Blame(calls, timers)
        return Blame(other_calls, other_timers, is_unclear=True)

    def suspects(self, is_unanswered: Callable[[int], bool]) -> set[int] | None:
        """Return the calls that may have killed the host; None if no reported call is unfinished."""
        unfinished = list(filter(is_unanswered, self.has_begun))
        return {number for number in unfinished if self.has_begun[number]} if unfinished else None

    def hanging(self, timers: Collection[str], call: Any, began_ago: float) -> Work:
        """Return the work to skip, given all running timers, and the latest stored call or timer to begin.

        That is the work which occupies the shard, unless it has only just begun; otherwise the longest to wait.
        """
        occupying = Work(
            frozenset(timers).difference(*(work.timers for work in self.waiting)),
            None if any(work.call == call for work in self.waiting) else call,
        )
        if not self.waiting or (any(occupying) and began_ago >= HANGS_AFTER):
            return occupying
        return next(iter(self.waiting))
