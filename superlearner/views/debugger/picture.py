"""Lays out the picture of one step: aligns its columns, finds its changes, and folds its repetitive stretches.

The debugger, its text version and the SVG figures all draw the `Grid` that this module returns.
"""

from collections.abc import Collection, Hashable, Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, replace
from itertools import compress, groupby, pairwise

from superlearner.core.checking.pictures import Cell, Column, Position, Row
from superlearner.core.checking.protocol_trace import ProtocolTrace

#: A picture with more columns than this is folded, in stretches of at least `MIN_FOLD` columns.
MAX_COLUMNS = 7
MIN_FOLD = 3
#: The text of a cell that stands for several.
FOLDED = "⋯"
#: The number of colours; tone 0 is grey.
TONES = 5
#: The symbols of pins, in the order of their first use.
GLYPHS = "●▲■◆"
#: Estimates in pixels: a character of a cell's text and of its tag, the padding, the limits of a column, and a fold.
_TEXT_WIDTH = 7.5
_TAG_WIDTH = 5.5
_PADDING = 16
_NARROWEST = 48
_WIDEST = 110
_FOLD_WIDTH = 58


@dataclass(frozen=True)
class Pin:
    """A label that points at a column."""

    name: str
    #: Its symbol in the legend; empty if the legend does not explain it.
    glyph: str
    moved: bool


@dataclass(frozen=True)
class Box:
    """One row's place in one column."""

    #: None if the row has nothing there.
    cell: Cell | None
    changed: bool = False
    #: The cell that it has replaced, if that had another text or tag.
    was: Cell | None = None
    #: Whether a caption or a violation points at it.
    marked: bool = False
    pins: tuple[Pin, ...] = ()
    #: A cell that was replaced or removed some pictures ago, and stays visible.
    trace: Cell | None = None
    #: Whether it stands for both dashed and solid cells. Its tag then counts the dashed ones.
    partly_dashed: bool = False


@dataclass(frozen=True)
class GridColumn:
    """A column, or a folded stretch of columns."""

    label: str
    #: Whether it is a place in a sequence, such as a log index, so that a missing cell is drawn as a gap.
    numbered: bool
    folded: bool = False


@dataclass(frozen=True)
class GridRow:
    """A row, with a box for each of the grid's columns."""

    label: str
    note: str
    tone: int
    boxes: tuple[Box, ...]


@dataclass(frozen=True)
class Grid:
    """A picture that is ready to be drawn."""

    heading: str
    columns: tuple[GridColumn, ...]
    rows: tuple[GridRow, ...]
    #: The symbol and meaning of each pin, and of ``"dashed"``, that occurs. A remark has no symbol.
    legend: tuple[tuple[str, str], ...]
    #: Whether a violation has marked the boxes, and not a caption.
    alarm: bool = False


def captioned(trace: ProtocolTrace) -> list[int]:
    """Return the steps that have a caption; they are the steps of a walkthrough."""
    return [index for index, frame in enumerate(trace.frames) if frame.caption]


def palette_index(tone: int) -> int:
    """Return the colour of a tone: 0 for grey, or one of 1 to `TONES`.

    >>> [palette_index(tone) for tone in (0, 1, 5, 6)]
    [0, 1, 5, 1]
    """
    return (tone - 1) % TONES + 1 if tone else 0


def grid_at(trace: ProtocolTrace, step: int, *, walkthrough: bool = False) -> Grid | None:
    """Return the picture after a step; None if there is none.

    In a `walkthrough`, changes count from the previous caption, and all captions share their columns and symbols.
    """
    frame = trace.frames[step]
    if frame.picture is None:
        return None

    previous = step - 1
    shared: list[Row] = []
    if walkthrough and frame.caption:
        stops = captioned(trace)
        previous = max((stop for stop in stops if stop < step), default=-1)
        shared = [row for stop in stops for row in trace.frames[stop].picture or ()]
    before = trace.frames[previous].picture if previous >= 0 else None
    if not walkthrough:  # what the picture no longer shows may well be on the member's disk
        stopped = {name for name, variables in frame.variables.items() if variables is None}
        hidden = {row.label for row in frame.picture if row.label in stopped and not row.cells}
        before = tuple(row for row in before or () if row.label not in hidden)

    violation = trace.violation
    last = len(trace.frames) - 1
    blamed = violation.look if violation is not None and step in (last, violation.stalled) else ()
    return lay_out(
        frame.picture,
        before or (),
        frame.look or without_hidden(blamed, trace, step),
        lanes=(*trace.members, *trace.clients),
        shared=shared,
        alarm=bool(blamed) and not frame.look,
    )


def without_hidden(look: Collection[Position], trace: ProtocolTrace, step: int) -> list[Position]:
    """Leave out the cells that a row lacks while its member is down: a mark would present them as missing."""
    if not look:
        return []
    variables = {
        name: values for frame in trace.frames[: step + 1] for name, values in frame.variables.items()
    }
    down = {name for name, values in variables.items() if values is None}
    drawn = {(row.label, column) for row in trace.frames[step].picture or () for column in row.cells}
    return [position for position in look if position[0] not in down or position in drawn]


def lay_out(
    rows: Sequence[Row],
    before: Sequence[Row] = (),
    look: Collection[Position] = (),
    *,
    lanes: Collection[str] = (),
    shared: Sequence[Row] = (),
    alarm: bool = False,
    room: int | None = None,
    traces: Mapping[Position, Cell] | None = None,
) -> Grid:
    """Align `rows`, compare them with those `before`, and mark the cells in `look`.

    Only the rows of `lanes` can change: another row, such as a message, may show something else in each step.
    The columns of the `shared` rows are included while there is room, so that nothing moves between steps.
    With `room`, numbered columns are folded until all fit into about that many pixels. The cells of `traces` stay
    visible, although they were replaced or removed.
    """
    labels = {row.label for row in rows}
    changing = labels.intersection(lanes) or labels
    earlier = {key: row for key, row in _by_occurrence(before).items() if row.label in changing}

    traces = traces or {}
    # A gap in a sequence can be marked. But a named column that no row has is unknown, and not empty.
    gaps = [(label, column) for label, column in look if isinstance(column, int)]
    looked_at = [column for label, column in (*gaps, *traces) if label in labels]
    columns = _columns([*shared, *rows, *earlier.values()], looked_at)
    if len(columns) > MAX_COLUMNS:
        columns = _columns([*rows, *earlier.values()], looked_at)

    meanings = {key: text for row in (*shared, *rows) for key, text in row.legend.items()}
    explained = [key for key in meanings if key not in ("", "dashed")]
    glyphs = {name: GLYPHS[number % len(GLYPHS)] for number, name in enumerate(explained)}

    keyed = _by_occurrence(rows)
    boxes = {
        column: [_box(row, earlier.get(key), column, look, glyphs, traces) for key, row in keyed.items()]
        for column in columns
    }
    stretches = list(_stretches(boxes)) if room is None else _fitted(boxes, room)
    grid_rows = []
    for number, row in enumerate(rows):
        merged = tuple(_merged([boxes[column][number] for column in stretch]) for stretch in stretches)
        grid_rows.append(GridRow(row.label, row.note, row.tone, merged))

    return Grid(
        heading=next((row.heading for row in rows if row.heading), ""),
        columns=tuple(map(_grid_column, stretches)),
        rows=tuple(grid_rows),
        legend=_legend([*shared, *rows], meanings, glyphs),
        alarm=alarm,
    )


def _by_occurrence(rows: Iterable[Row]) -> dict[tuple[str, int], Row]:
    """Return rows by their label, and by how many rows before them have the same."""
    keyed: dict[tuple[str, int], Row] = {}
    for row in rows:
        occurrence = sum(label == row.label for label, _ in keyed)
        keyed[row.label, occurrence] = row
    return keyed


def _columns(rows: Iterable[Row], more: Iterable[Column]) -> list[Column]:
    """Return the numbered columns in order, and then the named ones as they first appear."""
    found = dict.fromkeys(column for row in rows for column in (*row.cells, *row.pins.values()))
    found |= dict.fromkeys(more)
    numbered = sorted(column for column in found if isinstance(column, int))
    return [*numbered, *(column for column in found if isinstance(column, str))]


def _box(
    row: Row,
    earlier: Row | None,
    column: Column,
    look: Collection[Position],
    glyphs: dict[str, str],
    traces: Mapping[Position, Cell],
) -> Box:
    cell = row.cells.get(column)
    old = cell if earlier is None else earlier.cells.get(column)
    pins = tuple(
        Pin(name, glyphs.get(name, ""), moved=earlier is not None and earlier.pins.get(name) != column)
        for name, target in row.pins.items()
        if target == column
    )
    was = old if _content(old) != _content(cell) else None
    position = row.label, column
    return Box(
        cell, changed=old != cell, was=was, marked=position in look, pins=pins, trace=traces.get(position)
    )


def _content(cell: Cell | None) -> tuple[str, str] | None:
    return None if cell is None else (cell.text, cell.tag)


def _stretches(boxes: dict[Column, list[Box]]) -> Iterator[list[Column]]:
    """Yield the columns one by one, or several at a time where they are folded.

    The last column of a stretch stays as an example. So does the first, if that is where the rows begin to differ.
    """
    if len(boxes) <= MAX_COLUMNS:
        yield from ([column] for column in boxes)
        return

    for _, group in groupby(boxes, lambda column: _pattern(column, boxes[column])):
        *inner, last = group
        if inner and not _equal_everywhere(boxes[last]):
            yield [inner.pop(0)]
        if len(inner) >= MIN_FOLD:
            yield inner
        else:
            yield from ([column] for column in inner)
        yield [last]


def _fitted(boxes: dict[Column, list[Box]], room: int) -> list[list[Column]]:
    """Return stretches that fit into `room`. No column is dropped, and those in which the rows agree fold first."""
    widths = {column: _width(boxes[column]) for column in boxes}
    if sum(widths.values()) <= room:
        return [[column] for column in boxes]

    numbered = [column for column in boxes if isinstance(column, int)]
    named = list(_stretches({column: boxes[column] for column in boxes if isinstance(column, str)}))
    #: The columns that are folded together with the next one, and all that are part of a fold.
    joined: set[Column] = set()
    folded: set[Column] = set()
    needed = sum(widths[column] for column in numbered) + sum(widths[first] for first, *_ in named)
    for left, right in _folding_order(numbered, boxes):
        if needed <= room:
            break
        needed += _FOLD_WIDTH - sum(_FOLD_WIDTH if one in folded else widths[one] for one in (left, right))
        joined.add(left)
        folded |= {left, right}

    stretches: list[list[Column]] = []
    for column in numbered:
        if stretches and stretches[-1][-1] in joined:
            stretches[-1].append(column)
        else:
            stretches.append([column])
    return [*stretches, *named]


def _folding_order(columns: list[int], boxes: dict[Column, list[Box]]) -> list[tuple[int, int]]:
    """Return the pairs of neighbours that may be folded, beginning with those that hide the least."""
    agreements = {column: _agreement(boxes[column]) for column in columns}
    turns = {right for left, right in pairwise(columns) if agreements[left] != agreements[right]}
    differing = [column for column in columns if not _equal_everywhere(boxes[column])]
    marked = {column for column in columns if any(box.marked for box in boxes[column])}
    filled = [column for column in columns if any(box.cell for box in boxes[column])]
    traced = [column for column in columns if any(box.trace for box in boxes[column])]
    ends = {*differing[:1], *filled[-1:], *traced[:1]}
    # A row that begins late may begin with something special, such as a snapshot.
    rows = zip(*(boxes[column] for column in columns), strict=True)
    starts = {next(compress(columns, (box.cell for box in row)), 0) for row in rows} - {0, 1}

    def loss(pair: tuple[int, int]) -> tuple[bool, ...]:
        return (
            not marked.isdisjoint(pair),
            not starts.isdisjoint(pair),
            pair[1] in turns,
            not ends.isdisjoint(pair),
        )

    return sorted(pairwise(columns), key=loss)


def _width(boxes: Sequence[Box]) -> float:
    cells = [box.cell for box in boxes if box.cell]
    content = max((max(len(one.text) * _TEXT_WIDTH, len(one.tag) * _TAG_WIDTH) for one in cells), default=0)
    struck = max((len(cell_text(box.trace)) * _TAG_WIDTH for box in boxes if box.trace), default=0)
    return min(_WIDEST, max(_NARROWEST, content + _PADDING, struck + _PADDING))


def _equal_everywhere(boxes: Sequence[Box]) -> bool:
    """Return whether all rows that have a cell in a column have the same."""
    return len({_content(box.cell) for box in boxes if box.cell}) <= 1


def _pattern(column: Column, boxes: Sequence[Box]) -> Hashable:
    """Return how the rows compare in a column. Neighbours with the same pattern may be folded."""
    is_pointed_at = any(box.marked or box.pins for box in boxes)
    if is_pointed_at or (isinstance(column, str) and not _equal_everywhere(boxes)):
        return column
    return _agreement(boxes), tuple(box.changed for box in boxes)


def _agreement(boxes: Sequence[Box]) -> Hashable:
    """Describe each cell by the first row that has the same content, so that only which rows agree matters."""
    contents = [_content(box.cell) for box in boxes]
    return tuple(
        box.cell and (contents.index(content), box.cell.dashed)
        for box, content in zip(boxes, contents, strict=True)
    )


def _merged(boxes: Sequence[Box]) -> Box:
    """Return the box that stands for one row's boxes in a stretch; it keeps what they have in common.

    If the row has only some of these cells, or only some are dashed, it says how many.
    """
    if len(boxes) == 1:
        return boxes[0]
    cells = [box.cell for box in boxes if box.cell]
    styles = {(cell.tag, cell.tone) for cell in cells}
    tag, tone = styles.pop() if len(styles) == 1 else ("", 0)
    text = FOLDED if len(cells) == len(boxes) else f"{len(cells)} of {len(boxes)}"
    dashed = sum(cell.dashed for cell in cells)
    partly_dashed = 0 < dashed < len(cells)
    if partly_dashed:
        tag = f"{dashed} dashed"
    traced = sum(box.trace is not None for box in boxes)
    return Box(
        Cell(text, tag, tone, dashed == len(cells)) if cells else None,
        changed=any(box.changed for box in boxes),
        marked=any(box.marked for box in boxes),
        pins=tuple(pin for box in boxes for pin in box.pins),
        trace=Cell(f"{traced} of {len(boxes)}") if traced else None,
        partly_dashed=partly_dashed,
    )


def _grid_column(stretch: Sequence[Column]) -> GridColumn:
    first = stretch[0]
    numbered = isinstance(first, int)
    if len(stretch) == 1:
        return GridColumn(str(first), numbered)
    label = f"{first}\N{EN DASH}{stretch[-1]}" if numbered else f"{len(stretch)} more"
    return GridColumn(label, numbered, folded=True)


def _legend(
    rows: Sequence[Row], meanings: dict[str, str], glyphs: dict[str, str]
) -> tuple[tuple[str, str], ...]:
    used = {name for row in rows for name in row.pins}
    entries = [("", meanings[""])] if "" in meanings else []
    entries += [(glyph, meanings[name]) for name, glyph in glyphs.items() if name in used]
    if "dashed" in meanings and any(cell.dashed for row in rows for cell in row.cells.values()):
        entries.append(("dashed", meanings["dashed"]))
    return tuple(entries)


def cell_text(cell: Cell) -> str:
    """Return what a cell says.

    >>> cell_text(Cell("Ann", "term 2")), cell_text(Cell("", "term 2"))
    ('Ann (term 2)', 'term 2')
    """
    return f"{cell.text} ({cell.tag})" if cell.text and cell.tag else cell.text or cell.tag


def grid_lines(grid: Grid) -> list[str]:
    """Return a picture as text, with a line for each row.

    >>> rows = [Row("alpha", {1: Cell("Ann"), 2: Cell("Bob", dashed=True)}, "leads", heading="index"), Row("beta", {})]
    >>> grid_lines(lay_out(rows, look=[("beta", 1)]))
    ['alpha (leads): index 1: Ann; index 2: Bob [dashed]', 'beta: index 1: none [marked]']
    """
    dashed = dict(grid.legend).get("dashed", "dashed")
    lines = []
    for row in grid.rows:
        parts = []
        for column, box in zip(grid.columns, row.boxes, strict=True):
            remarks = [pin.name for pin in box.pins]
            if box.cell and box.cell.dashed:
                remarks.append(dashed)
            elif box.partly_dashed and dashed != "dashed":
                remarks.append(f"dashed: {dashed}")
            if was := box.trace or box.was:
                remarks.append(f"was {cell_text(was)}")
            if box.marked:
                remarks.append("marked")
            if box.cell or remarks:
                name = f"{grid.heading} {column.label}".strip() if column.numbered else column.label
                said = cell_text(box.cell) if box.cell else "none"
                if column.folded and box.cell and box.cell.text != FOLDED:
                    said = cell_text(replace(box.cell, text=f"{box.cell.text} places filled"))
                parts.append(f"{name}: {said} [{', '.join(remarks)}]" if remarks else f"{name}: {said}")
        label = f"{row.label} ({row.note})" if row.note else row.label
        # A note may say why a row has no cells, as "down" does.
        lines.append(label if row.note and not parts else f"{label}: {'; '.join(parts) or 'empty'}")
    return lines
