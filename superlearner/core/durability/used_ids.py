"""The request ids that callers have chosen, remembered long after their replies are gone.

Each is an entry of 32 bytes in a log, in the order of their effects: a hash of the id, the time, and the digest of the
request. An index of eight more bytes finds it. Both are byte arrays, as a Python object for each id would be larger.

A checkpoint has only the end of the log, its *tail*. The rest is in segments, which successive checkpoints share. A new
segment is merged with the previous one until that is at least twice as large, so there are few of them.
"""

import hashlib
import math
import struct
from collections import defaultdict
from collections.abc import Mapping, Sequence
from typing import NamedTuple

from superlearner.core.durability.change_log import Store
from superlearner.core.durability.segments import SegmentId, identify, size_of

_KEY_SIZE = 12
#: The hash of the id, the seconds of running time, and the digest of the request.
_ENTRY = struct.Struct(f">{_KEY_SIZE}sI16s")
#: The start of that hash: the number of its bucket in the index, and its tag there.
_PLACE = struct.Struct(">B4s")
#: In a bucket: a tag, and the position of its entry, which wraps around.
_POINTER = struct.Struct(">4sI")
_POSITIONS = 2**32
#: The entries from which the tail becomes a segment, and from which a segment is no longer merged.
TAIL = 128
_FULL = 2**15
#: The most entries that expire in one step, so that no call waits for those of a whole day.
_SWEEP = 256

#: The seconds of running time, the segments, and the tail.
SavedIds = tuple[float, Sequence[SegmentId], bytes]


class _Segment(NamedTuple):
    id: SegmentId
    #: The position after its last entry.
    stop: int

    @property
    def length(self) -> int:
        return size_of(self.id) // _ENTRY.size


class UsedIds:
    """The ids of the last `age` seconds of a sandbox's running time. It is full at `limit`, and forgets none early.

    >>> used = UsedIds(limit=1, age=60.0)
    >>> used.add("order-17", b"a request digest", now=0.0)
    >>> used.find("order-17", now=60.0), used.find("order-18", now=60.0), used.room(now=60.0)
    (b'a request digest', None, 0)
    >>> used.find("order-17", now=61.0), used.room(now=61.0)
    (None, 1)
    """

    def __init__(self, limit: float = math.inf, age: float = math.inf) -> None:
        self.limit = limit
        self._age = age
        self._log = bytearray()
        #: The position of the log's first entry: the number of those that have expired.
        self._first = 0
        self._index: defaultdict[int, bytearray] = defaultdict(bytearray)
        self._segments: list[_Segment] = []
        #: The time by this machine's clock at which the running time was zero; None until the first entry.
        self._origin: float | None = None

    def __len__(self) -> int:
        return len(self._log) // _ENTRY.size

    @property
    def _end(self) -> int:
        return self._first + len(self)

    def _running_time(self, now: float) -> float:
        if self._origin is None:
            self._origin = now
        return max(now - self._origin, 0.0)

    def add(self, id: str, digest: bytes, now: float) -> None:
        """Record that the request with this id and digest has taken effect."""
        key = _key_of(id)
        bucket, tag = _PLACE.unpack_from(key)
        self._index[bucket] += _POINTER.pack(tag, self._end % _POSITIONS)
        self._log += _ENTRY.pack(key, math.ceil(self._running_time(now)), digest)

    def find(self, id: str, now: float) -> bytes | None:
        """Return the digest of the request that has used an id; None if there is none."""
        key = _key_of(id)
        bucket, tag = _PLACE.unpack_from(key)
        pointers = self._index.get(bucket, b"")
        at = len(pointers)
        # From the newest, since an id that has expired may have been used again.
        while (at := pointers.rfind(tag, 0, at + len(tag) - 1)) >= 0:
            _, position = _POINTER.unpack_from(pointers, at - at % _POINTER.size)
            offset = (position - self._first) % _POSITIONS * _ENTRY.size
            found, time, digest = _ENTRY.unpack_from(self._log, offset)
            if found == key:
                return None if self._has_expired(time, now) else bytes(digest)
        return None

    def room(self, now: float) -> float:
        """Return how many more ids it takes."""
        self._expire(now)
        return self.limit - len(self)

    def _has_expired(self, time: int, now: float) -> bool:
        return time + self._age < self._running_time(now)

    def _expire(self, now: float) -> None:
        for _ in range(min(len(self), _SWEEP)):
            key, time, _digest = _ENTRY.unpack_from(self._log)
            if not self._has_expired(time, now):
                return
            bucket, _tag = _PLACE.unpack_from(key)
            del self._index[bucket][: _POINTER.size]
            del self._log[: _ENTRY.size]
            self._first += 1

    # -- In a checkpoint

    @property
    def segments(self) -> list[SegmentId]:
        """The segments that a `snapshot` needs."""
        return [segment.id for segment in self._segments]

    @property
    def _tail_start(self) -> int:
        return self._segments[-1].stop if self._segments else self._first

    @property
    def needs_segments(self) -> bool:
        """Whether a checkpoint must `seal` the log first, and store its `segments`."""
        return bool(self._segments) or len(self) >= TAIL

    def seal(self, store: Store) -> None:
        """Turn a long tail into segments, and add those to `store`; start afresh if that lacks earlier ones."""
        self._segments = [segment for segment in self._segments if segment.stop > self._first]
        if not all(segment.id in store for segment in self._segments):
            self._segments = []
        while self._end - self._tail_start >= TAIL:
            stop = min(self._end, self._tail_start + _FULL)
            while self._segments and self._segments[-1].length < min(2 * (stop - self._tail_start), _FULL):
                self._segments.pop()
            content = self._entries(self._tail_start, stop)
            self._segments.append(_Segment(identify(content), stop))
            store.setdefault(self._segments[-1].id, content)

    def _entries(self, start: int, stop: int) -> bytes:
        """Return the entries between two positions, without those that have expired."""
        start = max(start, self._first)
        return bytes(self._log[(start - self._first) * _ENTRY.size : (stop - self._first) * _ENTRY.size])

    def snapshot(self, now: float) -> SavedIds:
        """Return what a checkpoint stores."""
        self._expire(now)
        return self._running_time(now), self.segments, self._entries(self._tail_start, self._end)

    def restore(self, saved: SavedIds, contents: Mapping[SegmentId, bytes], now: float) -> None:
        """Load a snapshot into an empty log, given the contents of its segments.

        Its clock may be another machine's, so the time in between does not count.
        """
        running_time, segments, tail = saved
        self._origin = now - running_time
        for id in segments:
            self._log += contents[id]
            self._segments.append(_Segment(id, self._end))
        self._log += tail
        places = struct.iter_unpack(f"{_PLACE.format}{_ENTRY.size - _PLACE.size}x", self._log)
        for position, (bucket, tag) in enumerate(places):
            self._index[bucket] += _POINTER.pack(tag, position)


def _key_of(id: str) -> bytes:
    return hashlib.blake2b(id.encode(errors="surrogatepass"), digest_size=_KEY_SIZE).digest()
