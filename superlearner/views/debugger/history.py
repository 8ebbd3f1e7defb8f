"""Draws a judged history: a timeline of its operations, or the lanes of its transactions."""

import textwrap
from base64 import b64encode
from collections.abc import Sequence
from html import escape

from superlearner.core.checking.protocol_trace import TracedDependency, TracedViolation
from superlearner.core.checking.timelines import Bar, columns
from superlearner.core.checking.transaction_lanes import Lanes
from superlearner.testing.histories import (
    HistoryReport,
    bars_of,
    cycle_of,
    lanes_of,
    omission_of,
    timeline_of,
)
from superlearner.views.debugger.figure_canvas import BLUE, DASHES, INK, RED, SOFT, Canvas, text_width
from superlearner.views.debugger.figure_lanes import draw_lanes
from superlearner.views.debugger.payloads import DrawingView

_GAP = 10
_LINE_HEIGHT = 17
#: From the top of a line of text to its baseline.
_BASELINE = 13
_MAX_LINES = 6
#: The width of all columns of a timeline, and the characters in a line of a bar's label.
_TIMELINE_WIDTH = 360
_LABEL_LENGTH = 52
_BAR_HEIGHT = 10


def report_html(report: HistoryReport) -> str:
    """Return a verdict with its picture. The sentences of a cycle are in its picture, and in the text version."""
    return f"<p><b>{escape(report.headline)}</b> {escape(report.why)}</p>{evidence_html(report)}"


def evidence_html(report: HistoryReport) -> str:
    """Return the picture of a verdict, and its text version. It is an image, which needs no trusted notebook."""
    bars = bars_of(report)
    if not bars:
        return ""
    lanes = lanes_of(report)
    image = _timeline_image(bars, omission_of(report)) if lanes is None else lanes_image(lanes)
    text = "\n".join([*cycle_lines(cycle_of(report)), *timeline_of(report)])
    return (
        f"{_image_html(image)}"
        "<details><summary style='cursor:pointer;display:list-item'>Text version</summary>"
        f"<pre tabindex='0' style='overflow-x:auto;white-space:pre'>{escape(text)}</pre></details>"
    )


def without_cycle(violation: TracedViolation) -> str:
    """Return a violation's message without the sentences that its cycle shows."""
    return violation.message.removesuffix("".join(f" {one.why}" for one in violation.cycle))


def cycle_lines(cycle: Sequence[TracedDependency]) -> list[str]:
    """Return a cycle as text."""
    following = [*cycle[1:], *cycle[:1]]
    return [
        f"{one.client} → {later.client} ({one.kind}): {one.why}"
        for one, later in zip(cycle, following, strict=True)
    ]


def lanes_image(lanes: Lanes) -> DrawingView:
    """Return the image of some transactions."""
    canvas = Canvas()
    draw_lanes(canvas, lanes)
    steps = (f"{lanes.names[place.transaction]} {step}." for place, step in lanes.steps.items())
    return _image(canvas, "Transactions on lanes", [*steps, *(edge.why for edge in lanes.edges)])


def _timeline_image(bars: Sequence[Bar], omission: str) -> DrawingView:
    canvas = Canvas()
    left = text_width(*(bar.client for bar in bars)) + _GAP
    last = max(columns(bars), 1)
    y = 0.0
    for bar in bars:
        start = left + _TIMELINE_WIDTH * bar.first / last
        end = left + _TIMELINE_WIDTH * (last if bar.last is None else bar.last) / last
        colour = RED if bar.is_culprit else BLUE
        canvas.text(0, y + _BAR_HEIGHT, bar.client, anchor="start", bold=True)
        box = {"x": start, "y": y, "width": max(end - start, 2), "height": _BAR_HEIGHT}
        look = (
            {"fill_opacity": 0.08, "stroke_dasharray": DASHES} if bar.last is None else {"fill_opacity": 0.45}
        )
        canvas.shape("rect", "", **box, **look, rx=3, fill=colour, stroke=colour)

        label = f"✕ {bar.label} is impossible" if bar.is_culprit else bar.label
        y = _paragraph(
            canvas, start, y + _BAR_HEIGHT + 2, label, _LABEL_LENGTH, RED if bar.is_culprit else INK
        )
        y = _paragraph(canvas, start, y, bar.times, _LABEL_LENGTH, SOFT) + _GAP
    for note in ("Time runs to the right, not to scale.", omission):
        y = _paragraph(canvas, left, y, note, _LABEL_LENGTH, SOFT)
    canvas.reach(left + _TIMELINE_WIDTH, y)
    return _image(canvas, "A timeline of operations", [_sentence(bar) for bar in bars])


def _sentence(bar: Bar) -> str:
    return f"{bar.client}: {bar.label}, {bar.times}{', is impossible' if bar.is_culprit else ''}."


def _paragraph(canvas: Canvas, x: float, y: float, text: str, length: int, colour: str) -> float:
    """Write wrapped text below `y`, and return where it ends."""
    for line in textwrap.wrap(text, length, max_lines=_MAX_LINES, placeholder=" …"):
        canvas.text(x, y + _BASELINE, line, colour, anchor="start")
        y += _LINE_HEIGHT
        canvas.reach(x + text_width(line), y)
    return y


def _image(canvas: Canvas, title: str, lines: Sequence[str]) -> DrawingView:
    svg = canvas.svg(title, "\n".join(lines), follows_theme=True)
    address = f"data:image/svg+xml;base64,{b64encode(svg.encode()).decode()}"
    width, height = canvas.size
    return DrawingView(src=address, alt=" ".join([f"{title}.", *lines]), width=width, height=height)


def _image_html(image: DrawingView) -> str:
    style = "display:block;max-width:100%;margin:.4em 0"
    return f'<img alt="{escape(image["alt"])}" src="{image["src"]}" style="{style}"/>'
