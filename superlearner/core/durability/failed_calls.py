"""The stored calls that have failed, which their *holder* keeps until they are retried or discarded.

This is a dead-letter queue. A receiver holds the calls that raise, do not load or are skipped, because only its own
checkpoint can both count a call and keep it: a sender could take a lost error reply for success. A sender holds the
calls that it drops.
"""

from __future__ import annotations

from typing import NamedTuple

#: Maximum number of calls, and of bytes of their arguments, in one page of a listing.
PAGE_CALLS = 1000
PAGE_BYTES = 2**20
#: Maximum bytes of arguments that are read to show a call as text.
SHOWN_BYTES = 2**16


class FailedRecord(NamedTuple):
    """A failed call. Checkpoints have it as a plain tuple, so a new field needs a default."""

    #: Unique to this failure: a repeated request must not affect a later failure of the same call.
    id: str
    #: Ascending among the calls of its holder.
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


class PageRequest(NamedTuple):
    """Asks an actor for its next failed calls. It travels as an inspection, so the actor need not be idle."""

    #: The position of the last call of the previous page.
    after: int = 0
    #: Arguments of more bytes are omitted; None: no limit.
    max_size: int | None = None
    limit: int = PAGE_CALLS


class Page(NamedTuple):
    """The response to a `PageRequest`."""

    records: list[FailedRecord]
    #: How many more follow.
    remaining: int
