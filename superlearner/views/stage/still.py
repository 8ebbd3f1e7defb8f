"""The stage as a static SVG image with its own colours, for pages without a kernel.

>>> from superlearner.core.snapshot.cluster import ClusterSnapshot
>>> from superlearner.views.stage.layout import stage
>>> still(stage(ClusterSnapshot()), real=True).startswith("<svg ")
True
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping, Sequence
from html import escape
from textwrap import wrap
from typing import Any

from superlearner.views.stage.layout import State, status_label, text, trees
from superlearner.views.text.numbers import ending, shorten
from superlearner.views.text.status_marks import origin

_INK = "#212121"
_SOFT = "#666"
_LINE = "#bbb"
_BODY = "#f4f4f4"
_END = "#d32f2f"
#: The approximate width of a character, in pixels.
_CHAR_WIDTH = 7
_WIDTH = 290
_GAP = 24
_COLUMNS = 3
_MARGIN = 12
_HEADER = 28
_ROW = 26
_INDENT = 20
_LINE_HEIGHT = 20
#: Pixel widths of a headline character, and of the label "real" or "simulated".
_LETTER = 9
_ORIGIN = 90
#: The maximum number of processes drawn for a sandbox.
_MAX_PROCESSES = 14

#: The processes of one sandbox with their depths, parents first, as `superlearner.views.stage.layout.trees` lists them.
Processes = Sequence[tuple[int, Mapping[str, Any]]]


def still(state: State, *, real: bool) -> str:
    """Return the stage as a complete SVG document."""
    columns = max(1, min(_COLUMNS, len(state["nodes"])))
    width = columns * (_WIDTH + _GAP) - _GAP + 2 * _MARGIN
    parts = []
    headline = wrap(state["glance"]["text"].replace(" in {left}", " soon"), (width - _ORIGIN) // _LETTER)
    top = next_top = 28 + _LINE_HEIGHT * max(1, len(headline))
    processes = trees(state)
    for place, (name, node) in enumerate(state["nodes"].items()):
        column = place % columns
        top = top if column else next_top
        x = _MARGIN + column * (_WIDTH + _GAP)
        y = top
        colour = _END if node["status"] == "down" else _INK
        parts.append(f'<path d="M{x} {y}h{_WIDTH}" stroke="{colour}" stroke-width="2"/>')
        parts.append(
            _text(x, y + 20, name, weight=600)
            + _text(x + _WIDTH, y + 20, status_label(node), anchor="end", fill=_SOFT)
        )
        y += 32
        for id, sandbox in state["sandboxes"].items():
            if sandbox["node"] == name:
                word = "" if sandbox["status"] == "running" else f"{sandbox['status']} · "
                shown = processes[id][:_MAX_PROCESSES]
                parts += _sandbox(id, f"{word}epoch {sandbox['epoch']}", shown, x, y)
                y += _HEADER + _ROW * len(shown) + 6
        next_top = max(next_top, y + 8)
    heading = [
        _text(_MARGIN, 28 + _LINE_HEIGHT * row, line, size=16, weight=600)
        for row, line in enumerate(headline)
    ]
    heading.append(_text(width - _MARGIN, 28, origin(real), anchor="end", fill=_SOFT))
    return _document(width, next_top, text(state), heading + parts)


def still_sandbox(id: str, processes: Processes, *, real: bool, note: str, description: str) -> str:
    """Return one sandbox, drawn as on the stage but with all its processes, as a complete SVG document."""
    width, height = sandbox_size([depth for depth, _ in processes], note)
    parts = list(_sandbox(id, origin(real), processes, _MARGIN, _MARGIN, width=width - 2 * _MARGIN))
    for row, line in enumerate(reversed(_note_lines(note))):
        parts.append(_text(_MARGIN, height - _MARGIN - _LINE_HEIGHT * row, line, fill=_SOFT))
    return _document(width, height, description, parts)


def sandbox_size(depths: Sequence[int], note: str) -> tuple[int, int]:
    """Return the width and height of `still_sandbox` for processes at these depths."""
    height = _HEADER + _ROW * len(depths) + _LINE_HEIGHT * len(_note_lines(note))
    return _WIDTH + _INDENT * max(depths, default=0) + 2 * _MARGIN, height + 2 * _MARGIN


def position(depth: int, row: int, x: int = _MARGIN, y: int = _MARGIN) -> tuple[int, int]:
    """Return the top left corner of a process in a sandbox whose own corner is at `x`, `y`."""
    return x + 10 + _INDENT * depth, y + _ROW * (row + 1)


def _note_lines(note: str) -> list[str]:
    return wrap(note, _WIDTH // _CHAR_WIDTH)


def _document(width: int, height: int, description: str, parts: Iterable[str]) -> str:
    opening = (
        f'<svg xmlns="http://www.w3.org/2000/svg" width="{width}" height="{height}" role="img" '
        f'viewBox="0 0 {width} {height}" aria-label="{escape(description)}" font-family="system-ui, sans-serif">'
    )
    return "\n".join([opening, f'<rect width="{width}" height="{height}" fill="#fff"/>', *parts, "</svg>"])


def _sandbox(
    id: str, status: str, processes: Processes, x: int, y: int, *, width: int = _WIDTH
) -> Iterator[str]:
    yield f'<rect x="{x}" y="{y}" width="{width}" height="{_HEADER + _ROW * len(processes)}" rx="3" fill="{_BODY}"/>'
    yield _text(x + 10, y + 17, ending(id, 24), weight=600)
    yield _text(x + width - 10, y + 17, status, size=11, anchor="end", fill=_SOFT)
    bottoms: dict[int, int] = {}  # of the latest process at each depth
    for row, (depth, process) in enumerate(processes):
        left, top = position(depth, row, x, y)
        bottoms[depth] = top + 22
        if depth:
            branch = f"M{left - _INDENT // 2} {bottoms[depth - 1]}V{top + 11}H{left}"
            yield f'<path d="{branch}" fill="none" stroke="{_LINE}"/>'
        yield _process(process, left, top, x + width - 8 - left)


def _process(process: Mapping[str, Any], x: int, y: int, room: int) -> str:
    up = process["status"] == "up"
    supervisor = process.get("type") == "supervisor"
    value = str(process.get("value", process.get("strategy", ""))) if up else process["status"]
    restarts = f"↻ {process['restarts']}" if process.get("restarts") else ""
    label = " · ".join(filter(None, (str(process["name"]), value, restarts)))
    dashes = "" if up else ' stroke-dasharray="3 2"'
    width = min(room, 24 + _CHAR_WIDTH * len(label))
    return (
        f"<g><title>{escape(process.get('description', label))}</title>"
        f'<rect x="{x}" y="{y}" width="{width}" height="22" rx="{2 if supervisor else 11}" '
        f'fill="#fff" stroke="{_INK if up else _LINE}"{dashes}/>'
        f"{_text(x + 11, y + 15, shorten(label, (width - 17) // _CHAR_WIDTH), fill=_INK if up else _SOFT)}</g>"
    )


def _text(
    x: int, y: int, words: str, *, size: int = 12, weight: int = 400, anchor: str = "start", fill: str = _INK
) -> str:
    return (
        f'<text x="{x}" y="{y}" font-size="{size}" font-weight="{weight}" text-anchor="{anchor}" '
        f'fill="{fill}">{escape(words)}</text>'
    )
