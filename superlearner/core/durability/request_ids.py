"""Request deduplication: a request with an id takes effect once, however often it is sent.

The ids are stored in the same checkpoint as the state. So a request whose effect survived gets its stored reply, and
one whose effect was lost is executed again.

A reply may be evicted to stay within a byte budget. Its id stays, so that a duplicate is refused instead of executed.

A caller that numbers its requests, as ``<caller>.<number>``, acknowledges all of them below some number. One entry with
that number, the caller's watermark, then replaces theirs. This keeps the checkpoints of durable actors small.

An id that a caller has *chosen* may be repeated by hand, much later. So it also goes into
`superlearner.core.durability.used_ids`, which outlasts its record.

Ids expire, so a late retry could look like a new request. Its stamp reveals it; see
`superlearner.core.durability.stamps`.
"""

import math
from collections.abc import Mapping, Sequence
from typing import Any, Literal, NamedTuple

from superlearner.core.durability.stamps import Horizon, SavedHorizon, Stamp, highest_per_client, split
from superlearner.core.durability.used_ids import UsedIds
from superlearner.errors import InvalidSpec

LONGEST_ID = 200
#: A request is ``new``; ``running``, so that a duplicate waits for its reply; uses the id of ``another``; was
#: executed, and its reply ``evicted``; is a retry whose id may have ``expired``; or is new, but the memory is ``full``.
Verdict = Literal["new", "running", "another", "evicted", "expired", "full"]
#: The status of a request whose reply was dropped; and that of a watermark, whose digest is its number.
EVICTED = -1
_WATERMARK = -2
#: If more clients than this send one id, the stamps of the others count as forgotten.
MAX_SENDERS = 32


def validate_request_id(id: Any) -> str:
    """Return `id` if it may name a request, else raise `InvalidSpec`.

    >>> validate_request_id("order-17")
    'order-17'
    >>> validate_request_id(17)
    Traceback (most recent call last):
        ...
    superlearner.errors.InvalidSpec: request_id=17 is not a valid id; nothing was sent. Use a unique string ...
    """
    if isinstance(id, str) and 0 < len(id) <= LONGEST_ID:
        return id
    raise InvalidSpec(
        f"request_id={id!r} is not a valid id; nothing was sent. Use a unique string of 1 to {LONGEST_ID} "
        "characters, such as str(uuid.uuid4()), and reuse it only to retry this request."
    )


class RequestRecord(NamedTuple):
    """A request that has taken effect."""

    #: A hash of its content.
    digest: bytes
    #: When it took effect, by its machine's clock.
    at: float
    #: As in a frame: 0 for a value, 1 for an error; None while the reply is pending, as after ``NoReply``; `EVICTED`
    #: once it was dropped.
    status: int | None = None
    body: bytes = b""


#: The fields of a `RequestRecord` as a plain tuple, which a checkpoint carries in a sixth of the time.
PlainRecord = tuple[bytes, float, int | None, bytes]
#: The time of a checkpoint by its own clock, and the requests that had taken effect by then.
SavedRequests = tuple[float, Mapping[str, PlainRecord]]
#: The stamps of those requests in the same order, of the requests in flight by id, and the forgotten ones.
SavedStamps = tuple[Sequence[bytes | None], Mapping[str, bytes], SavedHorizon]


class RequestMemory:
    """The requests with ids of one sandbox: those in flight, and the last `limit` that have taken effect.

    An id is kept for `age` seconds of the sandbox's running time. Beyond `budget` bytes, the oldest replies are
    evicted, except for small ones. A chosen id also stays in `used`, without its reply.

    >>> memory = RequestMemory(limit=2, age=60.0)
    >>> memory.classify("a", b"increment", now=0.0)
    'new'
    >>> memory.classify("a", b"increment", now=1.0), memory.classify("a", b"reset", now=1.0)
    ('running', 'another')
    >>> memory.complete("a", 0, b"1", now=2.0)
    >>> memory.classify("a", b"increment", now=3.0).body
    b'1'
    >>> memory.evict("a")
    >>> memory.classify("a", b"increment", now=4.0)
    'evicted'
    """

    def __init__(self, limit: int, age: float, budget: float = math.inf, used: UsedIds | None = None) -> None:
        self.used = UsedIds() if used is None else used
        #: The chosen ids that are not in `used` yet: their requests are in flight, or have no reply.
        self._chosen: set[str] = set()
        self._limit = limit
        self._age = age
        self.budget = budget
        #: The bytes of all replies.
        self.size = 0
        #: In flight, without an effect yet: id -> digest.
        self._running: dict[str, bytes] = {}
        #: In the order of their effects.
        self._records: dict[str, PlainRecord] = {}
        #: Of the requests that are in flight, recorded, or interrupted by a crash: one per sender, concatenated.
        self._stamps: dict[str, bytes] = {}
        self._forgotten = Horizon()

    def __len__(self) -> int:
        return len(self._records)

    def classify(
        self,
        id: str,
        digest: bytes,
        now: float,
        stamp: Stamp = b"",
        *,
        retry: bool = False,
        chosen: bool = False,
    ) -> Verdict | RequestRecord:
        """Classify a request; a `RequestRecord` has its stored reply.

        `retry`: whether an earlier attempt with this `stamp` may have taken effect. `chosen`: whether the id is the
        caller's own, rather than one that a proxy has made up.
        """
        self._expire(now)
        plain = self._records.get(id)
        record = None if plain is None else RequestRecord(*plain)
        known = self._running.get(id) if record is None else record.digest
        if known is None:
            if chosen and (used := self.used.find(id, now)) is not None:
                return "evicted" if used == digest else "another"
            return self._begin(id, digest, now, stamp, retry=retry, chosen=chosen)
        if known != digest:
            return "another"
        self._add_stamp(id, stamp)
        if record is None or record.status is None:
            return "running"
        return "evicted" if record.status == EVICTED else record

    def _begin(
        self, id: str, digest: bytes, now: float, stamp: Stamp, *, retry: bool, chosen: bool
    ) -> Verdict:
        """Classify a request whose id is unknown."""
        caller, _, number = id.rpartition(".")
        watermark = self._watermark(caller)
        if watermark and number.isdecimal() and int(number) < watermark:
            return "evicted"
        # A request that was in flight at the checkpoint has had no effect, even if later ones are forgotten.
        if retry and stamp in self._forgotten and stamp not in split(self._stamps.get(id, b"")):
            return "expired"
        if chosen:
            if self.used.room(now) <= len(self._chosen):
                return "full"
            self._chosen.add(id)
        self._running[id] = digest
        self._add_stamp(id, stamp)
        return "new"

    def digest_of(self, id: str, now: float) -> bytes:
        """Return the digest of the request that has taken an id."""
        if id in self._records:
            return self._records[id][0]
        return self._running.get(id) or self.used.find(id, now) or b""

    def _note_used(self, id: str, digest: bytes, now: float) -> None:
        if id in self._chosen:
            self._chosen.remove(id)
            self.used.add(id, digest, now)

    def _add_stamp(self, id: str, stamp: Stamp) -> None:
        """Record a request's stamp; a duplicate may be a separate call with retries of its own."""
        earlier = self._stamps.setdefault(id, stamp)
        if earlier != stamp:
            stamps = highest_per_client(earlier + stamp)
            if len(stamps) > MAX_SENDERS:
                self._forgotten.add(stamps.pop(0))
            self._stamps[id] = b"".join(stamps)

    def defer(self, id: str, now: float) -> None:
        """Record that a request has taken effect, and will get its reply later."""
        digest = self._running.pop(id, None)
        if digest is not None:
            self._records[id] = (digest, now, None, b"")
            self._expire(now)

    def complete(self, id: str, status: int, body: bytes, now: float) -> None:
        """Record the reply to a request, which has now taken effect; only the first reply counts."""
        digest = self._running.pop(id, None)
        if digest is None:
            if id not in self._records:
                return
            digest, _, earlier_status, _ = self._records[id]
            if earlier_status is not None:
                return
            del self._records[id]  # entries are ordered by reply
        self._records[id] = (digest, now, status, body)
        self._note_used(id, digest, now)
        self.size += len(body)
        self._expire(now)
        self._enforce_budget()

    def evict(self, id: str) -> None:
        """Drop the reply to a request, if there is one."""
        if id not in self._records:
            return
        digest, at, status, body = self._records[id]
        if status is not None:
            self._records[id] = (digest, at, EVICTED, b"")
            self.size -= len(body)

    def acknowledge(self, caller: str, below: int, now: float) -> None:
        """Forget the requests of a caller whose numbers are less than `below`, and refuse them from now on."""
        watermark = self._watermark(caller)
        if below <= watermark:
            return
        for number in range(max(watermark, below - self._limit), below):
            id = f"{caller}.{number}"
            record = self._records.pop(id, None)
            if record is not None:
                self._stamps.pop(id, None)  # its caller will not retry it
                _, _, _, body = record
                self.size -= len(body)
        self._records.pop(f"{caller}.", None)  # entries are ordered by time
        self._records[f"{caller}."] = (b"%d" % below, now, _WATERMARK, b"")
        self._expire(now)

    def _watermark(self, caller: str) -> int:
        record = self._records.get(f"{caller}.")
        if record is None:
            return 0
        digest, _, status, _ = record
        return int(digest) if status == _WATERMARK else 0

    def _enforce_budget(self) -> None:
        while self.size > self.budget:
            share = self.budget / max(self._limit, len(self._records))
            self.evict(next(id for id, (*_, body) in self._records.items() if len(body) > share))

    def withdraw(self, id: str) -> None:
        """Record that a request in flight certainly had no effect, so that its id counts as new again."""
        if self._running.pop(id, None) is not None:
            del self._stamps[id]
            self._chosen.discard(id)

    def withdraw_deferred(self, id: str) -> None:
        """Like `withdraw`, but also for a request whose reply was deferred."""
        if id in self._records and RequestRecord(*self._records[id]).status is None:
            del self._records[id]
            self._stamps.pop(id, None)
            self._chosen.discard(id)
        self.withdraw(id)

    def _expire(self, now: float) -> None:
        while self._records:
            id, (digest, at, _, body) = next(iter(self._records.items()))
            if len(self._records) <= self._limit and at >= now - self._age:
                return
            del self._records[id]
            self.size -= len(body)
            self._note_used(id, digest, now)  # its reply has never come
            for stamp in split(self._stamps.pop(id, b"")):
                self._forgotten.add(stamp)

    # -- In a checkpoint

    def snapshot(self, now: float) -> SavedRequests:
        """Return what a checkpoint stores; requests in flight have no effect yet, and are omitted."""
        return now, dict(self._records)

    def restore(self, saved: SavedRequests, now: float) -> None:
        """Load the requests of a checkpoint.

        Its clock may be another machine's, so the time in between does not count, and nothing is forgotten early.
        """
        then, records = saved
        later = now - then
        self._records = {
            id: (digest, at + later, status, body) for id, (digest, at, status, body) in records.items()
        }
        self.size = sum(len(body) for *_, body in records.values())
        # Only a GenServer replies later than its effect, and it has no proxy.
        self._chosen = {id for id, (_, _, status, _) in records.items() if status is None}
        self._enforce_budget()

    def snapshot_stamps(self) -> SavedStamps | None:
        """Return the stamps that a checkpoint stores with `snapshot`; None if there are none."""
        if not self._stamps and not self._forgotten:
            return None
        recorded = list(map(self._stamps.get, self._records))
        running = {id: self._stamps[id] for id in self._running}
        return recorded, running, self._forgotten.snapshot()

    def restore_stamps(self, saved: SavedStamps) -> None:
        """Load the stamps of a checkpoint, after its requests."""
        recorded, running, forgotten = saved
        self._stamps = {id: stamps for id, stamps in zip(self._records, recorded, strict=True) if stamps}
        self._stamps |= running
        self._forgotten = Horizon(*forgotten)
