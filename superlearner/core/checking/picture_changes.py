"""Compares successive pictures of a protocol: which cells have changed, and which were replaced or removed."""

import re
from collections.abc import Iterable, Iterator
from dataclasses import dataclass

from superlearner.core.checking.pictures import Cell, Position, Row

_NUMBER = re.compile(r"-?\d+(?:\.\d+)?")


@dataclass(frozen=True)
class CellChange:
    """A cell that differs between two pictures; None where a picture has none."""

    position: Position
    old: Cell | None
    new: Cell | None

    @property
    def replaces(self) -> bool:
        """Whether what the old cell said is gone. A new colour or border replaces nothing."""
        return self.old is not None and _words(self.old) != _words(self.new)

    @property
    def is_numeric(self) -> bool:
        """Whether the cell says the same as before, but with other numbers."""
        return self.replaces and _without_numbers(self.old) == _without_numbers(self.new)

    @property
    def is_tick(self) -> bool:
        """Whether it is a counter's. In a numbered column, such as a log index, other numbers mean another entry."""
        _, column = self.position
        return self.is_numeric and isinstance(column, str)


def cell_changes(before: Iterable[Row], after: Iterable[Row]) -> Iterator[CellChange]:
    """Yield the changes in the rows that both pictures have."""
    earlier = {row.label: row.cells for row in before}
    for row in after:
        old = earlier.get(row.label, row.cells)
        for column in {**old, **row.cells}:
            if old.get(column) != row.cells.get(column):
                yield CellChange((row.label, column), old.get(column), row.cells.get(column))


class Traces:
    """The cells that were replaced or removed in a series of pictures: for each position, the first.

    >>> traces = Traces([Row("alpha", {1: Cell("Ann"), "sold": Cell("1")})])
    >>> traces.add([Row("alpha", {1: Cell("Bob"), "sold": Cell("2")})])
    >>> {position: cell.text for position, cell in traces.cells.items()}
    {('alpha', 1): 'Ann'}
    """

    def __init__(self, first: Iterable[Row]) -> None:
        self.cells: dict[Position, Cell] = {}
        self._rows = tuple(first)
        #: Where only numbers have changed. If that happens again, it is a counter even in a numbered column.
        self._numeric: set[Position] = set()

    def add(self, rows: Iterable[Row]) -> None:
        """Compare the next picture with the one before it."""
        before = self._rows
        self._rows = tuple(rows)
        for change in cell_changes(before, self._rows):
            position = change.position
            is_restored = position in self.cells and _words(self.cells[position]) == _words(change.new)
            if is_restored or (change.is_numeric and position in self._numeric):
                self.cells.pop(position, None)
            elif change.old is not None and change.replaces and not change.is_tick:
                self.cells.setdefault(position, change.old)
                if change.is_numeric:
                    self._numeric.add(position)


def _words(cell: Cell | None) -> tuple[str, ...]:
    return () if cell is None else (cell.text, cell.tag)


def _without_numbers(cell: Cell | None) -> list[str]:
    return [_NUMBER.sub("0", text) for text in _words(cell)]
