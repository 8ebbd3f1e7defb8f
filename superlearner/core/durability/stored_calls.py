"""Stored calls: a call between two durable actors that changes the receiver's state exactly once, and in order.

This is a transactional outbox with an idempotent receiver. The sender saves each call with its state, and a `Lane`
decides when to send it: only after that checkpoint is stored, and then until it is answered. The receiver saves the
number of each sender's last call with that call's effect, and `classify` compares the next one with it.

The outbox and the inbox in `superlearner.sandbox.actors.stored_calls` execute these rules.
"""

from collections import Counter, deque
from typing import Literal, NamedTuple

from superlearner.core.retry import MAX_DEATHS

#: Lower than the number of any call.
NO_CALL = 0
#: Maximum number of unanswered calls in flight to one receiver.
WINDOW = 64
#: Above this many pending calls, or bytes of their arguments, the sender refuses ordinary calls that may write.
MAX_CALLS = 100_000
MAX_BYTES = 64 * 2**20
#: Seconds without an answer after which an alert fires, and for which a receiver may be missing while it is replaced.
PATIENCE = 60.0
#: Seconds without an answer after which the sender asks whether its calls have arrived.
SILENCE = 5.0
#: Seconds for which the timers of an actor from a reopened state directory, and the calls to it, wait for the program.
MAX_HOLD = 30.0
#: The shortest and the longest delay before a retry, in seconds.
_MIN_BACKOFF = 0.02
MAX_BACKOFF = 5.0

#: ``died``: the receiver's OS process died during this call; ``missing``: no sandbox has the receiver's name.
Failure = Literal["died", "missing", "other"]
#: A timer's deadline in Unix time, and its number.
TimerKey = tuple[float, int]


def first_number(epoch: int, serial: int) -> int:
    """Return the number of a host's first call, which is above all those of the sandbox's earlier hosts.

    `serial` is that of the actor's pid. A counter in the state would not do: ``restore`` would rewind it, and receivers
    would take the new calls for duplicates.

    >>> first_number(1, 2) + 10**18 < first_number(1, 4) < first_number(2, 2)
    True
    """
    return (epoch << 128) + (serial << 64) + 1


def classify(number: int, after: int, last: int) -> Literal["new", "duplicate", "gap"]:
    """Decide about a call that must run `after` another, given the `last` one of its sender that has run here.

    A call behind a gap must not run: the missing one would then count as a duplicate, and be lost.

    >>> [classify(8, after=7, last=last) for last in (6, 7, 8)]
    ['gap', 'new', 'duplicate']
    """
    if number <= last:
        return "duplicate"
    return "gap" if after > last else "new"


def is_repeat(timer: TimerKey, revived: int, latest: TimerKey | None) -> bool:
    """Decide about a delayed call with a new number, given the `latest` timer of its sender whose call has run here.

    A delayed call is numbered when its timer fires, so it gets a second number if ``restore`` revives that timer.
    Timers fire in the order of their keys, so one up to `latest` has fired before, or was cancelled. Only those up to
    the number `revived` are compared: another may have a lower key because the clock has stepped back.

    >>> [is_repeat((60.0, 1), revived=1, latest=latest) for latest in (None, (30.0, 2), (60.0, 1))]
    [False, False, True]
    >>> is_repeat((50.0, 2), revived=1, latest=(60.0, 1))
    False
    """
    _, number = timer
    return number <= revived and latest is not None and timer <= latest


def is_full(calls: int, size: int) -> bool:
    """Return whether an outbox with that many pending calls and bytes makes its actor refuse new work.

    Storing a call never fails or waits for room: an error would leave its method half done, and two actors that call
    each other would deadlock.
    """
    return calls > MAX_CALLS or size > MAX_BYTES


def limit_at(calls: int) -> str:
    """Return the limit that a table of that many calls exceeds if it `is_full`.

    >>> limit_at(100_001), limit_at(2)
    ('100,000 calls', '64 MiB of arguments')
    """
    return f"{MAX_CALLS:,} calls" if calls > MAX_CALLS else f"{MAX_BYTES / 2**20:g} MiB of arguments"


class Attempt(NamedTuple):
    """A call to send."""

    number: int
    #: The unanswered call before it. The first has `NO_CALL`, so that a restored or replaced receiver accepts it.
    after: int


class Dropped(NamedTuple):
    """Calls that are given up."""

    numbers: list[int]
    reason: str


class Lane:
    """The pending calls of one sender to one receiver; after a failure, all unanswered ones are sent again (go-back-N).

    >>> lane = Lane(now=0.0)
    >>> lane.pending.extend([1, 2, 3])
    >>> lane.take_sendable(stored=2, now=0.0)
    [Attempt(number=1, after=0), Attempt(number=2, after=1)]
    >>> lane.answered(2, now=0.1)
    [1, 2]
    """

    def __init__(self, now: float) -> None:
        #: The numbers of the calls, in ascending order.
        self.pending: deque[int] = deque()
        #: Seconds from the latest failure to the next `rewind`; 0 after an answer.
        self.backoff = 0.0
        #: Why the latest attempts have failed; empty after an answer.
        self.error = ""
        #: How many of the first pending calls have been sent since the last `rewind`, and whether one has failed.
        self._sent = 0
        self._has_failed = False
        #: How often the receiver has died during each call.
        self._deaths: Counter[int] = Counter()
        #: Up to this number, calls are sent singly: one of them may kill the receiver, and only that one is to blame.
        self._suspect_until = NO_CALL
        self._missing_since: float | None = None
        self._progress_at = now
        self._silent_since = now

    def take_sendable(self, stored: int, now: float) -> list[Attempt]:
        """Return the calls to send now; the sender's stored checkpoint has those up to the number `stored`."""
        if self._has_failed or not self.pending:
            return []
        if not self._sent:
            self._silent_since = now
        window = 1 if self.backoff or self.pending[0] <= self._suspect_until else WINDOW
        attempts = []
        while self._sent < min(window, len(self.pending)) and self.pending[self._sent] <= stored:
            after = self.pending[self._sent - 1] if self._sent else NO_CALL
            attempts.append(Attempt(self.pending[self._sent], after))
            self._sent += 1
        return attempts

    def answered(self, number: int, now: float) -> list[int]:
        """Remove and return a call whose effect is stored, and the earlier ones: a receiver leaves no gaps."""
        done = []
        while self.pending and self.pending[0] <= number:
            done.append(self.pending.popleft())
            del self._deaths[done[-1]]
        self._sent = max(0, self._sent - len(done))
        self.backoff = 0.0
        self.error = ""
        self._missing_since = None
        self._progress_at = self._silent_since = now
        return done

    def failed(self, number: int, failure: Failure, error: str, now: float) -> Dropped | None:
        """Record the failure of a call in flight; nothing more is sent until `rewind`."""
        if not self._has_failed:  # the calls behind it fail only because of the gap
            self._has_failed = True
            self.backoff = min(max(2 * self.backoff, _MIN_BACKOFF), MAX_BACKOFF)
            self.error = error

        if failure != "missing":
            self._missing_since = None
        elif self._missing_since is None:
            self._missing_since = now
        elif now - self._missing_since >= PATIENCE:
            return Dropped(self.answered(self.pending[-1], now), "that actor no longer exists")

        if failure == "died":
            self._deaths[number] += 1
            self._suspect_until = max(self._suspect_until, self.pending[self._sent - 1])
            if number == self.pending[0] and self.deaths(number) >= MAX_DEATHS:
                reason = f"that actor's process died {MAX_DEATHS} times during the call"
                return Dropped(self.answered(number, now), reason)
        return None

    def deaths(self, number: int) -> int:
        """Return how often the receiver has died during a call."""
        return self._deaths[number]

    def rewind(self) -> None:
        """Give up the attempts in flight, and start again from the first pending call."""
        self._sent = 0
        self._has_failed = False

    def is_silent(self, now: float) -> bool:
        """Return whether the calls in flight, or their answers, may have been lost without an error."""
        return self._sent > 0 and not self._has_failed and now - self._silent_since >= SILENCE

    def is_overdue(self, now: float) -> bool:
        """Return whether no call has been answered for `PATIENCE` seconds."""
        return now - self._progress_at >= PATIENCE
