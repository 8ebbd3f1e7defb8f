"""One step of a run as an SVG image: its picture, and below it the diagram so far."""

import textwrap

from superlearner.core.checking.protocol_trace import ProtocolTrace
from superlearner.views.debugger.figure_canvas import (
    BLUE,
    DASHES,
    INK,
    RED,
    SOFT,
    TONE_COLOURS,
    Canvas,
    text_width,
)
from superlearner.views.debugger.figure_diagram import draw_diagram
from superlearner.views.debugger.figure_lanes import draw_lanes
from superlearner.views.debugger.history import cycle_lines, without_cycle
from superlearner.views.debugger.picture import Box, Grid, grid_at, grid_lines, palette_index
from superlearner.views.debugger.steps import Steps

_GAP = 10
_LINE_HEIGHT = 17
_CELL_HEIGHT = 42
_MIN_CELL_WIDTH = 56
#: A violation's message is wrapped at no fewer than this many characters, and cut after this many lines.
_MIN_LINE = 50
_MAX_LINES = 6
#: The baselines within a cell, from its top: for two lines of text, and for a single one.
_UPPER_LINE = 17
_LOWER_LINE = 34
_ONLY_LINE = 26


def figure(trace: ProtocolTrace, step: int, since: int | None = None) -> str:
    """Return the image of a step. If the steps before `since` are set-up, that step's image is only its picture."""
    canvas = Canvas()
    grid = grid_at(trace, step)
    description = grid_lines(grid) if grid else []
    failed = trace.violation.step if trace.violation else None
    violation = trace.violation if step == (len(trace.frames) - 1 if failed is None else failed) else None
    if grid is not None:
        _draw_grid(canvas, grid)
    if grid is None or step != since:
        draw_diagram(canvas, trace, step, since or 0, fails=violation is not None)
    if violation is not None:
        _draw_violation(canvas, f"Violation: {without_cycle(violation)}")
        description += [f"Violation: {without_cycle(violation)}", *cycle_lines(violation.cycle)]
        if violation.lanes is not None:
            draw_lanes(canvas, violation.lanes)
    caption = trace.frames[step].caption.replace("**", "") or Steps(trace).steps[step].sentence
    return canvas.svg(caption, "\n".join(description))


def _draw_violation(canvas: Canvas, text: str) -> None:
    characters = max(_MIN_LINE, int(canvas.width) // text_width("x"))
    y = canvas.height + _GAP
    for line in textwrap.wrap(text, characters, max_lines=_MAX_LINES, placeholder=" …"):
        y += _LINE_HEIGHT
        canvas.text(0, y - 4, line, RED, anchor="start", bold=True)
        canvas.reach(text_width(line), y)


def _draw_grid(canvas: Canvas, grid: Grid) -> None:
    labels = [text for row in grid.rows for text in (row.label, row.note)]
    x: float = text_width(grid.heading, *labels) + 2 * _GAP
    canvas.text(x - _GAP, _GAP, grid.heading, SOFT, anchor="end")

    places = []
    for number, column in enumerate(grid.columns):
        texts = [text for row in grid.rows for text in _texts(row.boxes[number])]
        width = max(_MIN_CELL_WIDTH, text_width(column.label, *texts) + 2 * _GAP)
        canvas.text(x + width / 2, _GAP, column.label)
        places.append((x, width))
        x += width + _GAP

    y = 2 * _GAP
    for row in grid.rows:
        canvas.text(0, y + (_UPPER_LINE if row.note else _ONLY_LINE), row.label, anchor="start", bold=True)
        canvas.text(0, y + _LOWER_LINE, row.note, TONE_COLOURS[palette_index(row.tone)], anchor="start")
        for box, (left, width) in zip(row.boxes, places, strict=True):
            _draw_box(canvas, box, left, y, width, RED if grid.alarm else BLUE)
        pins = max((len(box.pins) for box in row.boxes), default=0)
        y += _CELL_HEIGHT + pins * _LINE_HEIGHT + _GAP
    canvas.reach(x - _GAP, y - _GAP)

    for symbol, meaning in grid.legend:
        line = f"Dashed: {meaning}" if symbol == "dashed" else f"{symbol} {meaning}".lstrip()
        y += _LINE_HEIGHT
        canvas.text(0, y - 6, line, SOFT, anchor="start")
        canvas.reach(text_width(line), y)


def _texts(box: Box) -> list[str]:
    pins = [f"{pin.glyph} {pin.name}" for pin in box.pins]
    return [box.cell.text, box.cell.tag, *pins] if box.cell else pins


def _draw_box(canvas: Canvas, box: Box, x: float, y: float, width: float, mark: str) -> None:
    middle = x + width / 2
    if cell := box.cell:
        colour = TONE_COLOURS[palette_index(cell.tone)]
        canvas.shape(
            "rect",
            x=x,
            y=y,
            width=width,
            height=_CELL_HEIGHT,
            rx=5,
            fill=colour,
            fill_opacity=0.04 if cell.dashed else 0.09,
            stroke=colour,
            stroke_dasharray=DASHES if cell.dashed else None,
        )
        canvas.text(middle, y + (_UPPER_LINE if cell.text else _ONLY_LINE), cell.tag, colour)
        canvas.text(middle, y + (_LOWER_LINE if cell.tag else _ONLY_LINE), cell.text, INK, bold=True)
    elif box.marked:
        canvas.text(middle, y + _ONLY_LINE, "none", SOFT)
    if box.marked:
        ring = {"x": x - 3, "y": y - 3, "width": width + 6, "height": _CELL_HEIGHT + 6}
        canvas.shape("rect", "", **ring, rx=7, fill="none", stroke=mark, stroke_width=2)
    for number, pin in enumerate(box.pins, 1):
        canvas.text(middle, y + _CELL_HEIGHT + number * _LINE_HEIGHT, f"{pin.glyph} {pin.name}".strip())
