"""A table of records, saved at a cost that follows its changes: a small log-structured merge tree.

A saved table has three parts, which are applied in this order:

- the *base* has all records, in up to `PIECES` segments;
- *layers* are segments with later changes; each is merged into the next one unless it is more than twice as large;
- the *tail* has the latest changes, and is part of each checkpoint. It becomes a layer at `TAIL` bytes.

When the layers reach a sixteenth of the base, a new base is written, one piece with each checkpoint, so that no call
waits for all of it. Its pieces are from different moments, which the layers since its beginning make up for.
"""

import pickle
from collections.abc import Mapping
from typing import Any, NamedTuple, TypeAlias

from superlearner.core.durability.segments import SegmentId, identify, size_of

#: A pickle, or a tuple of scalars, which needs none of its own.
Record: TypeAlias = bytes | tuple[Any, ...]
#: The segments that exist, each with its content until the node has it.
Store: TypeAlias = dict[SegmentId, bytes | None]
#: Maximum bytes of the tail, and minimum bytes of a piece of the base.
TAIL = 2**13
PIECE = 2**16
PIECES = 32
#: How many times as large as its layers a base is when it is replaced.
RATIO = 16
#: Estimated bytes that a segment adds to each record, and that a scalar other than a string takes.
_RECORD_OVERHEAD = 8
_SCALAR_SIZE = 4


class SavedLog(NamedTuple):
    """What a checkpoint has of a `ChangeLog`. In the tail and in layers, None marks a deleted record."""

    base: list[SegmentId]
    layers: list[SegmentId]
    tail: dict[int, Record | None]
    #: The estimated bytes of all records, now and at most since the base was begun.
    size: int
    peak: int


class ChangeLog:
    """Records by number, and the segments that hold them.

    >>> log, store = ChangeLog(), {}
    >>> log.put(1, b"large" * TAIL)
    >>> first = log.save(store)
    >>> log.put(2, b"small")
    >>> second = log.save(store)
    >>> len(store), second.base == first.base, second.tail
    (1, True, {2: b'small'})
    >>> ChangeLog.load(second, store).records == log.records
    True
    """

    def __init__(self) -> None:
        self.records: dict[int, Record] = {}
        #: How often `put` has been called.
        self.revision = 0
        #: While a savepoint needs them: the first record, if any, that `put` has replaced for each number.
        self.replaced: dict[int, Record | None] | None = None
        self._base: list[SegmentId] = []
        #: Each with the numbers of its records.
        self._layers: list[tuple[SegmentId, list[int]]] = []
        self._tail: dict[int, Record | None] = {}
        #: Estimated bytes: of all records, their maximum since the base was begun, and of the tail.
        self._size = 0
        self._peak = 0
        self._tail_size = 0
        #: Of the next base: the pieces so far, the numbers for the others, and how many layers it replaces.
        self._written: list[SegmentId] = []
        self._unwritten: list[list[int]] = []
        self._replaced = 0

    @classmethod
    def load(cls, saved: SavedLog, contents: Mapping[SegmentId, Any]) -> ChangeLog:
        """Continue a saved log, given the contents of its segments."""
        log = cls()
        records = {}
        for id in saved.base:
            records.update(pickle.loads(contents[id]))
        for id in saved.layers:
            layer = pickle.loads(contents[id])
            records.update(layer)
            log._layers.append((id, list(layer)))
        records.update(saved.tail)

        log.records = {number: record for number, record in records.items() if record is not None}
        log._base = saved.base
        log._size = saved.size
        log._peak = saved.peak
        log._set_tail(saved.tail)
        return log

    @property
    def segments(self) -> list[SegmentId]:
        """The segments to keep, including those of an unfinished base."""
        return [*self._base, *self._written, *(id for id, _ in self._layers)]

    @property
    def size(self) -> int:
        """The estimated bytes of all records."""
        return self._size

    @property
    def is_small(self) -> bool:
        """Whether a fresh tail would hold all records."""
        return self._size <= TAIL / 2

    @property
    def pieces_left(self) -> int:
        """How many checkpoints it takes to finish the next base."""
        return len(self._unwritten)

    def put(self, number: int, record: Record | None) -> None:
        """Set a record, or delete an existing one.

        >>> log = ChangeLog()
        >>> log.put(1, b"old")
        >>> log.replaced = {}
        >>> log.put(1, b"new"), log.put(1, None), log.put(2, b"added"), log.replaced
        (None, None, None, {1: b'old', 2: None})
        """
        self.revision += 1
        if self.replaced is not None:
            self.replaced.setdefault(number, self.records.get(number))
        size = _estimate(record)
        if number in self._tail:
            self._tail_size -= _estimate(self._tail[number])
        self._tail[number] = record
        self._tail_size += size

        if number in self.records:
            self._size -= _estimate(self.records[number])
        if record is None:
            del self.records[number]
        else:
            self.records[number] = record
            self._size += size

    def save(self, store: Store) -> SavedLog:
        """Add the segments that are due to `store`; start afresh if it lacks earlier ones."""
        self._peak = max(self._peak, self._size)
        mostly_new = self._tail_size > max(TAIL, self._size / 2)
        mostly_deleted = self._peak > 2 * self._size + TAIL
        has_segments = all(map(store.__contains__, self.segments))
        if mostly_new or mostly_deleted or not has_segments:
            self._start_afresh(store)
        elif self._tail_size > TAIL:
            self._add_layer(store)
        elif self.pieces_left:
            self._add_piece(store)
        return SavedLog(self._base, [id for id, _ in self._layers], self._tail, self._size, self._peak)

    def drop_segments(self) -> None:
        """Put all records into the tail, and forget the deleted ones; for a log that is not being saved."""
        self._reset(self.records)

    def _reset(self, tail: Mapping[int, Record | None]) -> None:
        self._base = []
        self._layers = []
        self._written = []
        self._unwritten = []
        self._replaced = 0
        self._peak = self._size
        self._set_tail(tail)

    def _set_tail(self, tail: Mapping[int, Record | None]) -> None:
        self._tail = dict(tail)
        self._tail_size = sum(map(_estimate, tail.values()))

    def _start_afresh(self, store: Store) -> None:
        """Replace all segments at once: by a whole base, or by the tail alone."""
        if self.is_small:
            self._reset(self.records)
            return
        self._reset({})
        self._begin_base()
        while self._unwritten:
            self._add_piece(store)

    def _add_layer(self, store: Store) -> None:
        """Turn the tail into a layer, merged with the newest ones unless they are much larger."""
        numbers = set(self._tail)
        size = self._tail_size
        while len(self._layers) > self._replaced and size_of(self._layers[-1][0]) <= 2 * size:
            id, older = self._layers.pop()
            numbers.update(older)
            size += size_of(id)
        layer = _add(store, {number: self.records.get(number) for number in numbers})
        self._layers.append((layer, list(numbers)))
        self._set_tail({})

        changes = sum(size_of(id) for id, _ in self._layers)
        if not self._unwritten and RATIO * changes > sum(map(size_of, self._base)):
            self._begin_base()
        if self._unwritten:
            self._add_piece(store)

    def _begin_base(self) -> None:
        """Divide the records among the pieces of the next base."""
        numbers = list(self.records)
        pieces = min(max(self._size // PIECE, 1), PIECES)
        length = len(numbers) // pieces + 1
        self._unwritten = [numbers[at : at + length] for at in range(0, len(numbers), length)]
        self._peak = self._size
        self._replaced = len(self._layers)

    def _add_piece(self, store: Store) -> None:
        """Write a piece of the next base, from last to first; the final one puts that base in use."""
        records = self.records
        piece = {number: records[number] for number in self._unwritten[-1] if number in records}
        self._written.append(_add(store, piece))
        self._unwritten.pop()

        if not self._unwritten:
            self._base = self._written[::-1]
            self._layers = self._layers[self._replaced :]
            self._written = []
            self._replaced = 0


def _add(store: Store, records: Mapping[int, Record | None]) -> SegmentId:
    """Add a segment with these records to `store`, and return its id."""
    content = pickle.dumps(records, protocol=5)
    id = identify(content)
    store.setdefault(id, content)
    return id


def _estimate(record: Record | None) -> int:
    """Return about how many bytes a record takes in a segment."""
    size = _RECORD_OVERHEAD
    parts = record if type(record) is tuple else (record,)
    for part in parts:
        size += len(part) if type(part) is str or type(part) is bytes else _SCALAR_SIZE
    return size
