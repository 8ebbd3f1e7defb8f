"""Draws transactions on lanes as a still image. ``frontend/debugger/lanes.js`` draws the same for selecting."""

import textwrap
from typing import NamedTuple

from superlearner.core.checking.transaction_lanes import LaneEdge, Lanes, Place
from superlearner.views.debugger.figure_canvas import INK, LINE, RED, SOFT, Canvas, text_width
from superlearner.views.debugger.lanes import UNTIMED
from superlearner.views.text.numbers import shorten

#: In pixels. Steps are folded until the lanes fit into `_ROOM`.
_ROOM = 820
_GAP = 8
_BOX_HEIGHT = 38
_PITCH = 84
_FOLD_WIDTH = 20
_BADGE = 9
_LINE_HEIGHT = 19
#: In characters: a line of a box, and of an edge's reason.
_MAX_LABEL = 40
_SENTENCE_LENGTH = 96


class _Box(NamedTuple):
    left: float
    top: float
    width: float

    @property
    def middle(self) -> float:
        return self.left + self.width / 2


def draw_lanes(canvas: Canvas, lanes: Lanes) -> None:
    """Draw lanes below what the canvas has, and the reasons of their edges below them."""
    start = canvas.height and canvas.height + 2 * _GAP
    order = dict.fromkeys(place.transaction for place in lanes.steps)
    tops = {number: start + row * _PITCH for row, number in enumerate(order)}
    left = text_width(*lanes.names.values()) + 2 * _GAP
    folded = _folded(lanes, _ROOM - left)
    boxes = _boxes(lanes, folded, left, tops)
    right = max(box.left + box.width for box in boxes.values())

    for number, top in tops.items():
        y = top + _BOX_HEIGHT / 2
        own = [box.middle for place, box in boxes.items() if place.transaction == number]
        canvas.text(0, y + 4, lanes.names[number], anchor="start", bold=True)
        canvas.shape("path", d=f"M{left - _GAP} {y}H{right}", stroke=LINE)
        canvas.shape("path", d=f"M{own[0]} {y}H{own[-1]}", stroke=SOFT, stroke_width=1.5)
    for number, edge in enumerate(lanes.edges, 1):
        _draw_edge(canvas, boxes[edge.start], boxes[edge.end], number)
    joined = {place for edge in lanes.edges for place in (edge.start, edge.end)}
    for place, box in boxes.items():
        lines = ("…", "") if place in folded else _lines(lanes, place)
        _draw_box(canvas, box, lines, RED if place in joined else SOFT)

    canvas.reach(right, max(tops.values()) + _BOX_HEIGHT + _GAP)
    for number, edge in enumerate(lanes.edges, 1):
        _draw_reason(canvas, left, number, edge)
    canvas.text(left, canvas.height + _LINE_HEIGHT, UNTIMED, SOFT, anchor="start")
    canvas.reach(left + text_width(UNTIMED), canvas.height + _LINE_HEIGHT)


def _lines(lanes: Lanes, place: Place) -> tuple[str, str]:
    first, second = lanes.steps[place].lines
    return shorten(first, _MAX_LABEL), shorten(second, _MAX_LABEL)


def _width(lanes: Lanes, place: Place) -> int:
    return text_width(*_lines(lanes, place)) + _GAP


def _folded(lanes: Lanes, room: float) -> set[Place]:
    needed = sum(_width(lanes, place) + _GAP for place in lanes.steps)
    folded = set()
    for place in lanes.folding_order():
        if needed <= room:
            break
        folded.add(place)
        needed -= _width(lanes, place) - _FOLD_WIDTH
    return folded


def _boxes(lanes: Lanes, folded: set[Place], left: float, tops: dict[int, float]) -> dict[Place, _Box]:
    """Return the box of each step. Folded steps that follow each other on a lane share one."""
    boxes = {}
    previous = None
    for place in lanes.steps:
        continues = previous is not None and previous in folded and previous.transaction == place.transaction
        if not (continues and place in folded):
            width = _FOLD_WIDTH if place in folded else _width(lanes, place)
            boxes[place] = _Box(left, tops[place.transaction], width)
            left += width + _GAP
        previous = place
    return boxes


def _draw_box(canvas: Canvas, box: _Box, lines: tuple[str, str], colour: str) -> None:
    frame = {"x": box.left, "y": box.top, "width": box.width, "height": _BOX_HEIGHT}
    canvas.shape("rect", "", **frame, rx=5, fill="#fff", stroke=colour)
    first, second = lines
    canvas.text(box.middle, box.top + (16 if second else 23), first)
    canvas.text(box.middle, box.top + 31, second, bold=lines[0].startswith("reads"))


def _draw_edge(canvas: Canvas, start: _Box, end: _Box, number: int) -> None:
    """Draw an arrow that leaves and arrives vertically, with its number beside the lane that it leaves."""
    down = 1 if end.top > start.top else -1
    x0, x1 = start.middle - _GAP, end.middle + _GAP
    y0 = start.top + (_BOX_HEIGHT if down > 0 else 0)
    y1 = end.top + (0 if down > 0 else _BOX_HEIGHT)
    bend = down * (_PITCH - _BOX_HEIGHT) * 0.7
    curve = f"M{x0} {y0}C{x0} {y0 + bend} {x1} {y1 - bend} {x1} {y1 - down * 6}"
    canvas.shape("path", d=curve, fill="none", stroke=RED, stroke_width=1.5)
    canvas.shape("path", d=f"M{x1} {y1}l-4 {-down * 8}h8z", fill=RED)
    # The point of the curve at a fifth of its way.
    _draw_badge(canvas, x0 + (x1 - x0) * 0.104, y0 + 0.288 * bend + (y1 - y0) * 0.104, number)


def _draw_badge(canvas: Canvas, x: float, y: float, number: int) -> None:
    canvas.shape("circle", cx=x, cy=y, r=_BADGE, fill=RED)
    canvas.text(x, y + 4.5, str(number), "#fff", bold=True)


def _draw_reason(canvas: Canvas, left: float, number: int, edge: LaneEdge) -> None:
    y = canvas.height + 3
    _draw_badge(canvas, left + _BADGE, y + _LINE_HEIGHT - 4.5, number)
    for line in textwrap.wrap(edge.why, _SENTENCE_LENGTH):
        y += _LINE_HEIGHT
        canvas.text(left + 3 * _BADGE, y, line, INK, anchor="start")
        canvas.reach(left + text_width(line), y)
