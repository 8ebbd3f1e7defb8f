"""The stage as a still SVG picture, for pages without a kernel; it carries its own colours.

>>> from superlearner.core.snapshot.cluster import ClusterSnapshot
>>> from superlearner.views.stage.layout import stage
>>> still(stage(ClusterSnapshot()), real=True).startswith("<svg ")
True
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from html import escape
from textwrap import wrap
from typing import Any

from superlearner.views.stage.layout import State, text, trees, word_of
from superlearner.views.text.numbers import ending, shorten
from superlearner.views.text.status_marks import origin

_INK, _SOFT, _LINE, _BODY, _END = "#212121", "#666", "#bbb", "#f4f4f4", "#d32f2f"
_WIDTH, _GAP, _ROW, _COLUMNS = 290, 24, 26, 3
#: How wide a letter of the headline is, and what stands beside it: whether this is real.
_LETTER, _ORIGIN = 9, 90
#: So many processes of a sandbox are drawn.
_MOST = 14


def still(state: State, *, real: bool) -> str:
    """Return a moment as a complete SVG document."""
    columns = max(1, min(_COLUMNS, len(state["nodes"])))
    width, parts = columns * (_WIDTH + _GAP) - _GAP + 24, []
    headline = wrap(state["glance"]["text"].replace(" in {left}", " soon"), (width - _ORIGIN) // _LETTER)
    top = next_top = 28 + 20 * max(1, len(headline))
    processes = trees(state)
    for place, (name, node) in enumerate(state["nodes"].items()):
        column = place % columns
        top = top if column else next_top
        x, y = 12 + column * (_WIDTH + _GAP), top
        colour = _END if node["status"] == "down" else _INK
        parts.append(f'<path d="M{x} {y}h{_WIDTH}" stroke="{colour}" stroke-width="2"/>')
        parts.append(
            _text(x, y + 20, name, weight=600)
            + _text(x + _WIDTH, y + 20, word_of(node), anchor="end", fill=_SOFT)
        )
        y += 32
        for id, sandbox in state["sandboxes"].items():
            if sandbox["node"] == name:
                parts += _sandbox(id, sandbox, processes[id][:_MOST], x, y)
                y += 34 + _ROW * len(processes[id][:_MOST])
        next_top = max(next_top, y + 8)
    opening = (
        f'<svg xmlns="http://www.w3.org/2000/svg" width="{width}" height="{next_top}" role="img" '
        f'viewBox="0 0 {width} {next_top}" aria-label="{escape(text(state))}" font-family="system-ui, sans-serif">'
    )
    return "\n".join(
        [
            opening,
            f'<rect width="{width}" height="{next_top}" fill="#fff"/>',
            *(_text(12, 28 + 20 * row, line, size=16, weight=600) for row, line in enumerate(headline)),
            _text(width - 12, 28, origin(real), anchor="end", fill=_SOFT),
            *parts,
            "</svg>",
        ]
    )


def _sandbox(
    id: str, sandbox: Mapping[str, Any], processes: list[tuple[int, dict[str, Any]]], x: int, y: int
) -> Iterator[str]:
    yield f'<rect x="{x}" y="{y}" width="{_WIDTH}" height="{28 + _ROW * len(processes)}" rx="3" fill="{_BODY}"/>'
    yield _text(x + 10, y + 17, ending(id, 24), weight=600)
    word = "" if sandbox["status"] == "running" else f"{sandbox['status']} · "
    yield _text(x + _WIDTH - 10, y + 17, f"{word}epoch {sandbox['epoch']}", size=11, anchor="end", fill=_SOFT)
    for row, (depth, process) in enumerate(processes):
        left, middle = x + 10 + 20 * depth, y + 37 + _ROW * row
        up, supervisor = process["status"] == "up", process.get("type") == "supervisor"
        value = str(process.get("value", "")) if up else process["status"]
        label = f"{process['name']}  {value}".rstrip()
        dashes = "" if up else ' stroke-dasharray="3 2"'
        wide = min(_WIDTH - left + x - 8, 24 + 7 * len(label))
        yield (
            f'<rect x="{left}" y="{middle - 11}" width="{wide}" height="22" rx="{2 if supervisor else 11}" '
            f'fill="#fff" stroke="{_INK if up else _LINE}"{dashes}/>'
        )
        yield _text(left + 11, middle + 4, shorten(label, (wide - 18) // 6), fill=_INK if up else _SOFT)


def _text(
    x: int, y: int, words: str, *, size: int = 12, weight: int = 400, anchor: str = "start", fill: str = _INK
) -> str:
    return (
        f'<text x="{x}" y="{y}" font-size="{size}" font-weight="{weight}" text-anchor="{anchor}" '
        f'fill="{fill}">{escape(words)}</text>'
    )
