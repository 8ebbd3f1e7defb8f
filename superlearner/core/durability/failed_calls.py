"""The stored calls and timers that have failed, which their *holder* keeps until they are retried or discarded.

This is a dead-letter queue. A receiver holds the calls that raise, do not load or are skipped, because only its own
checkpoint can both count a call and keep it: a sender could take a lost error reply for success. A sender holds the
calls that it drops. A durable actor also holds its own timers and steps.
"""

from typing import Any, NamedTuple

from superlearner.core.durability.shards import EntityFilter
from superlearner.core.durability.stored_calls import TimerKey

#: Maximum number of calls, and of bytes of their arguments, in one page of a listing.
PAGE_CALLS = 1000
PAGE_BYTES = 2**20
#: Maximum bytes of arguments that are read to show a call as text.
SHOWN_BYTES = 2**16
#: Above every position.
NO_END = 10**18 - 1
CURSOR_PATTERN = r"^([0-9]{1,18}-){3}"
#: Maximum length of one traceback, and of all those of one holder. They never displace a call.
MAX_TRACEBACK = 8000
MAX_TRACEBACKS = 64 * 2**20


class Past(NamedTuple):
    """What a call takes from one failure to the next. Checkpoints and messages have it as a plain tuple."""

    failures: int = 0
    is_timer: bool = False
    #: Whether it is a timer whose chain has gone on, so that a retry must set no successor; see `timer_chains`.
    has_set_timer: bool = False
    #: Of a timer: its key, by which its handle can still cancel it.
    timer: TimerKey | None = None
    #: Of a pending retry: whether its timer was cancelled since, so that it must not run.
    is_cancelled: bool = False
    #: Whether no attempt has left a change in the state. Releases before 0.11.0 undid none.
    is_undone: bool = False
    #: Of a timer: the name of its chain.
    chain: str = ""
    #: Of a step, which is a timer too: the name of its task's function.
    step: str = ""

    def after_failure(self, *, is_undone: bool = True) -> Past:
        """Count a failure. What an earlier attempt has left is not undone by a later one.

        >>> Past().after_failure().after_failure().is_undone
        True
        >>> Past().after_failure(is_undone=False).after_failure().is_undone
        False
        """
        return self._replace(
            failures=self.failures + 1, is_undone=is_undone and (self.is_undone or not self.failures)
        )

    def in_place_of(self, other: Past) -> Past:
        """Take the place of the `other` failed call of its chain, and count its failures.

        A retry is older than the other, so only that knows whether the chain has gone on.

        >>> Past(1, has_set_timer=False).in_place_of(Past(4, has_set_timer=True))[:3]
        (5, False, False)
        >>> Past(2, has_set_timer=True).in_place_of(Past(1, has_set_timer=False))[:3]
        (3, False, False)
        """
        latest = other if self.failures > 1 else self
        return self._replace(failures=self.failures + other.failures, has_set_timer=latest.has_set_timer)


class FailedRecord(NamedTuple):
    """A failed call. Checkpoints have it as a plain tuple, so a new field needs a default."""

    #: Unique to this failure: a repeated request must not affect a later failure of the same call.
    id: str
    #: Ascending among the calls of its holder; see `next_position`.
    position: int
    sender: str
    receiver: str
    method: str
    #: ``(args, kwargs)``, serialised; empty in a listing that omits them.
    arguments: bytes
    error: str
    #: The Unix time of the failure.
    at: float
    #: Whether it was dropped without an answer.
    may_have_run: bool
    #: Empty unless it has raised, and in a listing that omits all arguments.
    traceback: str = ""
    #: Its `Past`, including this failure. Release 0.9.0 has not counted the earlier ones.
    past: tuple[Any, ...] = (1,)
    #: Why the latest reload could not convert its arguments, if so. A retry would run their old classes' code.
    misfit: str = ""


def next_position(last: int, at: float) -> int:
    """Return the position of a call that fails at a Unix time, given the `last` one that its holder has assigned.

    It follows the clock, so that one number tells the calls of all holders from those that fail later.

    >>> next_position(5, at=2.0), next_position(3_000_000, at=2.0)
    (2000000, 3000001)
    """
    return max(last + 1, int(at * 1_000_000))


def retry_risk(record: FailedRecord) -> str:
    """Return why a call must be retried individually, if at all; an empty string if a list may retry it."""
    if record.may_have_run:
        return "it may have run"
    return "" if Past(*record.past).is_undone else "it was not undone"


def shortened_traceback(text: str, longest: int = MAX_TRACEBACK) -> str:
    r"""Omit the middle of a long traceback: the first cause is at its beginning, and the innermost frame at its end.

    >>> shortened_traceback("a" * 50 + "z" * 50, 20), shortened_traceback("short", 20)
    ('aaaaaa\n[...]\nzzzzzz', 'short')
    """
    gap = "\n[...]\n"
    half = (longest - len(gap)) // 2
    return text if len(text) <= longest else text[:half] + gap + text[-half:]


class PageRequest(NamedTuple):
    """Asks an actor for its next failed calls. It travels as an inspection, so the actor need not be idle."""

    #: The position of the last call of the previous page.
    after: int = 0
    #: Arguments of more bytes are omitted; None: no limit. With 0, so are the tracebacks, which may quote them.
    max_size: int | None = None
    limit: int = PAGE_CALLS
    #: The position at which the listing ends.
    end: int = NO_END
    #: Only the calls that these entities have sent or received.
    entities: EntityFilter | None = None


class Page(NamedTuple):
    """The response to a `PageRequest`."""

    records: list[FailedRecord]
    #: How many more follow.
    remaining: int
    #: The `PageRequest.end` that leaves out the calls which fail from now on.
    end: int = 0


class Cursor(NamedTuple):
    """Where a listing of several holders continues.

    It ends with the calls that existed when it began: otherwise it would never end for a client that retries each call,
    and finds it again further on.

    >>> Cursor.parse(str(Cursor("web-1", after=3, holder_end=7, end=9)))
    Cursor(holder='web-1', after=3, holder_end=7, end=9)
    """

    holder: str = ""
    after: int = 0
    #: The end for that holder, which is exact even if its clock is behind; and the end for those that follow.
    holder_end: int = NO_END
    end: int = NO_END

    def __str__(self) -> str:
        return f"{self.after}-{self.holder_end}-{self.end}-{self.holder}"

    @classmethod
    def parse(cls, text: str) -> Cursor:
        """Read a text that matches `CURSOR_PATTERN`."""
        after, holder_end, end, holder = text.split("-", 3)
        return cls(holder, int(after), int(holder_end), int(end))
