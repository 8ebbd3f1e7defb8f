"""An immutable table whose updates cost time proportional to the changed rows."""

import zlib
from collections.abc import Iterator, Mapping
from itertools import chain
from typing import Any

#: An update copies only the buckets that it changes.
_BUCKETS = 256
_EMPTY: dict[str, Any] = {}


class Table[T](Mapping[str, T]):
    """Rows by key.

    >>> nodes = Table({"alpha": "up", "beta": "up"})
    >>> later = nodes.after({"beta": None, "gamma": "up"})
    >>> sorted(nodes), sorted(later)
    (['alpha', 'beta'], ['alpha', 'gamma'])
    """

    __slots__ = ("_buckets", "_length")

    def __init__(self, rows: Mapping[str, T] | None = None) -> None:
        self._buckets: tuple[dict[str, T], ...] = (_EMPTY,) * _BUCKETS
        self._length = 0
        if rows:
            self._buckets, self._length = self._with(rows)

    def after(self, changes: Mapping[str, T | None]) -> Table[T]:
        """Return a copy with these rows replaced; None removes a row."""
        if not changes:
            return self
        table: Table[T] = Table()
        table._buckets, table._length = self._with(changes)
        return table

    def _with(self, changes: Mapping[str, T | None]) -> tuple[tuple[dict[str, T], ...], int]:
        buckets = list(self._buckets)
        copied = set()
        length = self._length
        for key, row in changes.items():
            place = _place(key)
            if place not in copied:
                copied.add(place)
                buckets[place] = dict(buckets[place])
            bucket = buckets[place]
            size_before = len(bucket)
            if row is None:
                bucket.pop(key, None)
            else:
                bucket[key] = row
            length += len(bucket) - size_before
        return tuple(buckets), length

    def __getitem__(self, key: str) -> T:
        return self._buckets[_place(key)][key]

    def __iter__(self) -> Iterator[str]:
        return chain.from_iterable(self._buckets if self._length else ())

    def __len__(self) -> int:
        return self._length

    def __repr__(self) -> str:
        return f"Table({dict(sorted(self.items()))})"

    def __reduce__(self) -> tuple[Any, ...]:
        return Table, (dict(self),)


def _place(key: str) -> int:
    return zlib.crc32(key.encode("utf-8", "surrogatepass")) % _BUCKETS
