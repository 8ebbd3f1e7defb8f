"""Reads arrays, tables and long strings by position, so that the first items cost the same for any size.

Only the libraries' own classes are read: a subclass could run code of the application.
"""

from collections.abc import Callable
from typing import Any, NamedTuple

from superlearner._util.value_parts import MAX_TEXT, library_name, shortened
from superlearner._util.value_text import ValueText, cut

#: The characters in one piece of a long string, and the cells in the summary of a table's row.
_PIECE = 80
_CELLS = 6
#: The dimensions of an array whose rows show their first items.
_MATRIX = 2
_short_text = ValueText(length=MAX_TEXT // 2, depth=1, items=4).of


class Items(NamedTuple):
    """The items of a value."""

    size: int
    #: Returns the label and the value at a position.
    at: Callable[[int], tuple[str, Any]]


class Section(NamedTuple):
    """An item that is no object of its own, such as a row of a table."""

    text: str
    items: Items | None = None


def items_of(value: Any) -> Items | None:
    """Return the items of an array, a table or a long string; None for other values."""
    if type(value) is Section:
        return value.items
    read = _READERS.get(library_name(type(value)))
    return None if read is None else read(value)


def _pieces(string: Any) -> Items | None:
    # A piece that its escapes make too long is divided once more.
    step = _PIECE if len(string) > _PIECE else _PIECE // 10

    def at(position: int) -> tuple[str, Any]:
        start = position * step
        return f"{start}:", string[start : start + step]

    is_shown_whole = len(repr(string[:MAX_TEXT])) <= MAX_TEXT
    return None if is_shown_whole else Items(len(range(0, len(string), step)), at)


def _sequence(values: Any) -> Items:
    return Items(len(values), lambda position: (str(position), values[position]))


def _array(array: Any) -> Items:
    if array.ndim == _MATRIX:
        return Items(len(array), lambda row: (str(row), _matrix_row(array[row])))
    return _sequence(array if array.ndim else array.reshape(1))


def _matrix_row(row: Any) -> Section:
    text = ", ".join(map(_short_text, row[:_CELLS]))
    more = ", …" if len(row) > _CELLS else ""
    return Section(cut(f"[{text}{more}]", MAX_TEXT), _sequence(row))


def _record(record: Any) -> Items:
    names = record.dtype.names or ()
    return Items(len(names), lambda position: (_label(names[position]), record[position]))


def _pandas_series(series: Any) -> Items:
    return Items(len(series), lambda position: (_label(series.index[position]), series.iloc[position]))


def _table(labels: Any, columns: Any, cell: Callable[[int, int], Any]) -> Items:
    def at(row: int) -> tuple[str, Section]:
        cells = Items(len(columns), lambda column: (_label(columns[column]), cell(row, column)))
        first = map(cells.at, range(min(cells.size, _CELLS)))
        text = ", ".join(f"{name}={_short_text(value)}" for name, value in first)
        more = ", …" if cells.size > _CELLS else ""
        return _label(labels[row]), Section(cut(text + more, MAX_TEXT), cells)

    return Items(len(labels), at)


def _label(label: Any) -> str:
    return shortened(label) if type(label) is str else _short_text(label)


_READERS: dict[str, Callable[[Any], Items | None]] = {
    "array.array": _sequence,
    "builtins.bytearray": _pieces,
    "builtins.bytes": _pieces,
    "builtins.str": _pieces,
    "numpy.memmap": _array,
    "numpy.ndarray": _array,
    "numpy.void": _record,
    "pandas.DataFrame": lambda table: _table(table.index, table.columns, lambda *cell: table.iloc[cell]),
    "pandas.DatetimeIndex": _sequence,
    "pandas.Index": _sequence,
    "pandas.Series": _pandas_series,
    "polars.DataFrame": lambda table: _table(range(table.height), table.columns, table.item),
    "polars.Series": _sequence,
}
