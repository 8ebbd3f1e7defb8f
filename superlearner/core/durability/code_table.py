"""The classes and functions that the records of a `DurableDict` refer to by index."""

from collections.abc import Mapping
from typing import Any


class CodeTable:
    """Objects by index, each kept for as long as a record uses it.

    >>> table = CodeTable({0: int})
    >>> table.use(1, (0,))
    >>> table.use(2, (0, table.add(str)))
    >>> table.use(2, ())
    >>> table.prune()
    >>> table.objects
    {0: <class 'int'>}
    """

    __slots__ = ("_counts", "_next", "_uses", "objects")

    def __init__(self, objects: Mapping[int, Any]) -> None:
        self.objects = dict(objects)
        #: By index: how many records use the object.
        self._counts = dict.fromkeys(objects, 0)
        #: By the number of a record: the indexes that it uses, if any.
        self._uses: dict[int, tuple[int, ...]] = {}
        self._next = max(objects, default=-1) + 1

    def add(self, obj: Any) -> int:
        """Add an object, and return its index."""
        index = self._next
        self._next += 1
        self._counts[index] = 0
        self.objects[index] = obj
        return index

    def use(self, number: int, indexes: tuple[int, ...]) -> None:
        """Record which objects a record uses from now on; a deleted record uses none."""
        before = self._uses.get(number, ())
        if indexes == before:
            return

        for index in indexes:
            self._counts[index] += 1
        if indexes:
            self._uses[number] = indexes
        else:
            del self._uses[number]
        for index in before:
            self._counts[index] -= 1

    def prune(self) -> None:
        """Drop the objects that no record uses."""
        if not all(self._counts.values()):
            self.objects = {index: obj for index, obj in self.objects.items() if self._counts[index]}
            self._counts = {index: self._counts[index] for index in self.objects}
