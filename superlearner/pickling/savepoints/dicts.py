"""A `DurableDict`'s part in a savepoint, which costs only as much as the items that were touched since the last one.

The savepoint's pickle has the inline items. The others have their records in the dictionary's log, which stays as it is
while a method runs. Checkpoints refer to `StoredDict` by name.
"""

# ruff: noqa: SLF001 - this is the other half of `DurableDict`

import pickle
from collections.abc import Mapping
from typing import Any, NamedTuple

from superlearner._util.stored_names import stored_as
from superlearner.core.durability.change_log import Record, SavedLog
from superlearner.pickling.objects.durable_dict import _FORMAT, DurableDict, _loaded_code, _saving, _setting

__name__ = stored_as("pickling.objects.dict_savepoint")

#: Items by their numbers.
Items = dict[int, tuple[Any, Any]]


class DictSavepoint:
    """A dictionary as it is now. It does not refer to the dictionary, which would then count as shared."""

    __slots__ = ("_code", "_id", "_next", "_replaced", "_size", "log", "revision")

    def __init__(self, mapping: DurableDict[Any, Any]) -> None:
        self.log = mapping._updated_log()
        self.revision = self.log.revision
        self._size = self.log.size
        self._id = id(mapping)
        self._code = mapping._code.objects
        self._next = mapping._next
        self._replaced: dict[int, Record | None] = {}

    @property
    def code(self) -> list[Any]:
        """The classes and functions that the records refer to."""
        return list(self._code.values())

    @staticmethod
    def inline_items(mapping: DurableDict[Any, Any]) -> Items:
        """Return the items that the savepoint's pickle must have."""
        items = {number: mapping._items.get(number) for number in mapping._inline}
        return {number: item for number, item in items.items() if item is not None}  # a task may delete one

    def begin(self) -> None:
        """Keep the records that are replaced from now on. The previous savepoint needs them until this one is whole."""
        self.log.replaced = self._replaced

    def release(self) -> None:
        """Stop keeping them."""
        if self.log.replaced is self._replaced:
            self.log.replaced = None

    @property
    def is_intact(self) -> bool:
        """Whether the log still has the savepoint's records."""
        return self.log.replaced is self._replaced and not self._replaced

    def mapping(self) -> DurableDict[Any, Any]:
        """Return the dictionary, or an empty one if it was dropped."""
        mapping = DurableDict._instances.get(self._id)
        return mapping if mapping is not None and mapping._log is self.log else DurableDict()

    def fill(self, mapping: DurableDict[Any, Any], inline: Items) -> None:
        """Put back the items of `mapping` that may have changed, in their order."""
        is_same = mapping._log is self.log
        suspects = {*mapping._touched, *mapping._inline} if is_same else self.log.records.keys()
        items = {number: self._item(number) for number in {*suspects, *self._replaced} - inline.keys()}
        items |= inline

        # First, since a key that was deleted and set again has two numbers.
        for number, item in items.items():
            if item is None and number in mapping._items:
                del mapping[mapping._items[number][0]]
        is_in_order = True
        for number, item in items.items():
            if item is not None:
                # A key that compares by identity is now a copy.
                is_in_order &= mapping._numbers.get(item[0]) == number
                mapping._items[number] = item
                mapping._touched[number] = None
        if not is_in_order:
            mapping._items = dict(sorted(mapping._items.items()))
            mapping._numbers = {key: number for number, (key, _) in mapping._items.items()}
        mapping._next = max(mapping._next, self._next)

    def _item(self, number: int) -> tuple[Any, Any] | None:
        record = self._replaced.get(number, self.log.records.get(number))
        with _setting(_loaded_code, (self._code, [])):
            return pickle.loads(record) if isinstance(record, bytes) else record

    def __reduce__(self) -> tuple[Any, ...]:
        saving = _saving.get(None)
        if saving is None:  # the running method has dropped the last dictionary
            saved = SavedLog([], [], dict(self.log.records), self.log.size, self.log.size)
        else:
            saved = saving.save_log(self.log)
        if self._replaced:
            tail = saved.tail | self._replaced
            saved = saved._replace(tail=tail, size=self._size, peak=max(saved.peak, self._size))
        return StoredDict, (self._code, tuple(saved), self._next)


class CopiedDict(NamedTuple):
    """Stands for a `DictSavepoint` that is loaded into a new dictionary, and leaves the live one as it is."""

    savepoint: DictSavepoint

    def mapping(self) -> DurableDict[Any, Any]:
        """Return an empty dictionary."""
        return DurableDict()

    def fill(self, mapping: DurableDict[Any, Any], inline: Items) -> None:
        """Load the items."""
        self.savepoint.fill(mapping, inline)


class StoredDict(NamedTuple):
    """What a checkpoint has in place of a `DictSavepoint`."""

    code: Mapping[int, Any]
    log: tuple[Any, ...]
    next: int

    def mapping(self) -> DurableDict[Any, Any]:
        """Return an empty dictionary."""
        return DurableDict()

    def fill(self, mapping: DurableDict[Any, Any], inline: Items) -> None:
        """Load the items."""
        mapping.__setstate__((self.code, self.log, inline, self.next, _FORMAT))
