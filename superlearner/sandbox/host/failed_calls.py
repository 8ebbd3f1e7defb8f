"""The failed calls that one actor holds; see `superlearner.core.durability.failed_calls`."""

from __future__ import annotations

import bisect
import uuid
from collections.abc import Mapping
from typing import Any

from superlearner.core.durability import stored_calls
from superlearner.core.durability.failed_calls import PAGE_BYTES, FailedRecord, Page, PageRequest
from superlearner.otp.lowlevel import DurableDict, peek

#: Each `FailedRecord` as a plain tuple, by id, oldest first.
Table = DurableDict[str, tuple[Any, ...]]


class FailedTable:
    """The table and its size. Only the event loop may change it."""

    def __init__(self, table: Table | None = None) -> None:
        #: None until the first failure, so that other actors do not pay for one.
        self.table = table
        self._size = sum(map(len, self.arguments().values()))

    def __len__(self) -> int:
        return len(self.table or ())

    def _get(self, id: str) -> FailedRecord:
        assert self.table is not None
        return FailedRecord(*peek(self.table, id))

    @property
    def newest(self) -> str:
        """The id of the newest call; empty if there is none."""
        return next(reversed(self.table), "") if self.table else ""

    def add(self, **fields: Any) -> None:
        """Keep a call, given the fields of its record other than ``id`` and ``position``."""
        position = self._get(self.newest).position + 1 if self else 1
        record = FailedRecord(id=uuid.uuid4().hex[-16:], position=position, **fields)
        if self.table is None:
            self.table = DurableDict()
        self.table[record.id] = tuple(record)
        self._size += len(record.arguments)

    def take(self, id: str) -> FailedRecord | None:
        """Remove and return a call; None if it is not here."""
        if self.table is None or id not in self.table:
            return None
        record = FailedRecord(*self.table.pop(id))
        self._size -= len(record.arguments)
        return record

    def evict(self) -> list[FailedRecord]:
        """Remove and return the oldest calls beyond the limits."""
        evicted = []
        while self.table and stored_calls.is_full(len(self), self._size):
            evicted.append(self._get(next(iter(self.table))))
            self.take(evicted[-1].id)
        return evicted

    def page(self, request: PageRequest) -> Page:
        """Return the requested calls. This only reads, as it may run in a signal handler."""
        ids = list(self.table or ())
        first = bisect.bisect_right(ids, request.after, key=lambda one: self._get(one).position)
        records = []
        size = 0
        for id in ids[first : first + request.limit]:
            record = self._get(id)
            if request.max_size is not None and len(record.arguments) > request.max_size:
                record = record._replace(arguments=b"")
            records.append(record)
            size += len(record.arguments)
            if size >= PAGE_BYTES:
                break
        return Page(records, len(ids) - first - len(records))

    def arguments(self) -> dict[str, bytes]:
        """Return the arguments of each call, by id."""
        return {id: self._get(id).arguments for id in self.table or ()}

    def replace_arguments(self, pickles: Mapping[str, bytes]) -> None:
        """Replace the arguments of those of these calls that are still here."""
        for id, arguments in pickles.items():
            if self.table is not None and id in self.table:
                record = self._get(id)
                self.table[id] = tuple(record._replace(arguments=arguments))
                self._size += len(arguments) - len(record.arguments)
