"""What a picture of a protocol's state consists of: rows of cells, whose equal columns line up."""

from collections.abc import Iterable, Mapping
from dataclasses import dataclass, field
from itertools import islice
from typing import Any

#: The name of a column, such as a log index or a member.
Column = int | str
#: A cell's position: the label of its row, and its column.
Position = tuple[str, Column]
#: The most rows of a picture, cells of a row, and characters of a text.
MAX_ROWS = 200
MAX_CELLS = 2000
_MAX_TEXT = 200


@dataclass(frozen=True, slots=True)
class Cell:
    """One box in a picture of a `Network`, such as a log entry.

    Parameters
    ----------
    text
        What the box shows.
    tag
        A small label, such as ``term 2``, so that colour is never the only mark.
    tone
        Its colour: 0 is grey, and other integers cycle through the palette.
    dashed
        Whether its border is dashed, as for something that is not final yet.

    Examples
    --------
    >>> Cell("Ann", tag="term 2", tone=2)
    Cell(text='Ann', tag='term 2', tone=2, dashed=False)
    """

    text: str
    tag: str = ""
    tone: int = 0
    dashed: bool = False


@dataclass(frozen=True, slots=True)
class Row:
    """One row in a picture of a `Network`, such as a member's log.

    Parameters
    ----------
    label
        Its name. A member's name puts the row on that member's lane.
    cells
        A `Cell` for each column, which is an integer or a string. Equal columns of all rows line up.
    note
        A few words under the label, such as ``leads term 2``.
    tone
        The colour of the member's lane; 0 is none.
    pins
        Labels that point at columns, such as ``{"next": 4}``.
    heading
        What the columns are, such as ``index``.
    legend
        What each pin means, and under the key ``"dashed"`` what a dashed cell means. A text under the empty key
        is a remark about the whole picture.

    Examples
    --------
    >>> row = Row("alpha", {1: Cell("Ann"), 2: Cell("Bob", dashed=True)}, pins={"next": 3}, heading="index")
    >>> row.cells[2].text
    'Bob'
    """

    label: str
    cells: Mapping[Any, Cell]
    note: str = ""
    tone: int = 0
    pins: Mapping[str, Any] = field(default_factory=dict)
    heading: str = ""
    legend: Mapping[str, str] = field(default_factory=dict)


def plain_rows(picture: object) -> tuple[Row, ...]:
    """Return a picture's rows as copies that hold only strings and integers; raise if it is not made of rows."""
    if not isinstance(picture, Iterable):
        raise TypeError(f"a picture must yield Rows, but it returned {type(picture).__name__}")
    rows = tuple(map(_plain_row, islice(picture, MAX_ROWS + 1)))
    if len(rows) > MAX_ROWS:
        raise ValueError(f"a picture may have at most {MAX_ROWS} rows")
    return rows


def plain_positions(look: Iterable[Any]) -> tuple[Position, ...]:
    """Return the positions of cells as `plain_rows` spells them; raise `TypeError` for anything but pairs."""
    positions = []
    for position in look:
        match position:
            case (label, column):
                positions.append((_text(label), _column(column)))
            case _:
                raise TypeError(f"a cell is named by (row label, column), not by {position!r:.60}")
    return tuple(positions)


def _plain_row(row: object) -> Row:
    if not isinstance(row, Row):
        raise TypeError(f"a picture must yield Rows, not {type(row).__name__}")
    for name in ("cells", "pins", "legend"):
        if not isinstance(getattr(row, name), Mapping):
            raise TypeError(f"the {name} of a Row must be a dict")
    if len(row.cells) > MAX_CELLS:
        raise ValueError(f"a Row may have at most {MAX_CELLS} cells")
    return Row(
        label=_text(row.label),
        cells={_column(column): _plain_cell(cell) for column, cell in row.cells.items()},
        note=_text(row.note),
        tone=_tone(row.tone),
        pins={_text(pin): _column(column) for pin, column in row.pins.items()},
        heading=_text(row.heading),
        legend={_text(key): _text(meaning) for key, meaning in row.legend.items()},
    )


def _plain_cell(cell: object) -> Cell:
    if not isinstance(cell, Cell):
        raise TypeError(f"the cells of a Row must be Cells, not {type(cell).__name__}")
    return Cell(_text(cell.text), _text(cell.tag), _tone(cell.tone), bool(cell.dashed))


def _column(column: object) -> Column:
    return column if type(column) is int else _text(column)


def _tone(tone: object) -> int:
    if not isinstance(tone, int):
        raise TypeError(f"a tone must be an integer, not {type(tone).__name__}")
    return int(tone)


def _text(value: object) -> str:
    text = str(value)
    return text if len(text) <= _MAX_TEXT else f"{text[: _MAX_TEXT - 1]}…"
