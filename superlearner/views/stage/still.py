"""The stage as a static SVG image with its own colours, for pages without a kernel.

>>> from superlearner.core.snapshot.cluster import ClusterSnapshot
>>> from superlearner.views.stage.layout import stage
>>> still(stage(ClusterSnapshot()), real=True).startswith("<svg ")
True
"""

import re
from collections.abc import Iterable, Iterator, Mapping, Sequence
from html import escape
from itertools import accumulate
from math import ceil
from textwrap import wrap
from typing import Any

from superlearner.views.stage import captions
from superlearner.views.stage.layout import ListedProcess, text, trees
from superlearner.views.stage.payloads import OldInstanceRow, SandboxRow, Side, State
from superlearner.views.text.numbers import ending, shorten
from superlearner.views.text.status_marks import origin

_INK = "#212121"
_SOFT = "#666"
_LINE = "#bbb"
_BODY = "#f4f4f4"
_END = "#c62828"
_ROSE = "#fdecec"
_YOU = "#0f62c4"
#: The symbol of a checkpoint, as a relative path.
_DRUM = "c0-3 11-3 11 0s-11 3-11 0v8c0 3 11 3 11 0v-8"
#: The approximate width of a character, in pixels.
_CHAR_WIDTH = 7
_WIDTH = 290
_GAP = 10
#: The gap between the sides of a partition.
_RIFT = 36
_COLUMNS = 4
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
Processes = Sequence[tuple[int, ListedProcess]]


def still(state: State, *, real: bool) -> str:
    """Return the stage as a complete SVG document."""
    sides = state.get("sides") or [Side(nodes=list(state["nodes"]), scheduler=True, clients=True)]
    rows = ceil(len(state["nodes"]) / _COLUMNS) or 1
    columns = [ceil(len(side["nodes"]) / rows) or 1 for side in sides]
    width = sum(map(_span, columns)) + _RIFT * (len(sides) - 1) + 2 * _MARGIN
    headline = wrap(state["glance"]["text"].replace(" in {left}", " soon"), (width - _ORIGIN) // _LETTER)
    parts = [
        _text(_MARGIN, 28 + _LINE_HEIGHT * row, line, size=16, weight=600)
        for row, line in enumerate(headline)
    ]
    parts.append(_text(width - _MARGIN, 28, origin(real), anchor="end", fill=_SOFT))

    top = 22 + _LINE_HEIGHT * max(1, len(headline))
    picture = _Picture(state)
    lefts = list(accumulate((_span(count) + _RIFT for count in columns[:-1]), initial=_MARGIN))
    bottom = max(picture.side(*placed, top) for placed in zip(sides, columns, lefts, strict=True))
    for left in lefts[1:]:
        zigzag = "l10 8l-10 8" * ((bottom - top) // 16)
        parts.append(
            f'<path d="M{left - _RIFT // 2 - 5} {top}{zigzag}" fill="none" stroke="{_END}" stroke-width="2"/>'
        )
    bottom = picture.below(bottom, width - 2 * _MARGIN)
    return _document(width, bottom + 4, text(state), parts + picture.parts)


def _span(columns: int) -> int:
    return columns * (_WIDTH + _GAP) - _GAP


class _Picture:
    """Collects the shapes of a stage. Each method draws downwards from `y`, and returns where it has ended."""

    def __init__(self, state: State) -> None:
        self._state = state
        self._trees = trees(state)
        self.parts: list[str] = []

    def side(self, side: Side, columns: int, x: int, y: int) -> int:
        """Draw the nodes of one side of a partition, or of the whole cluster."""
        state = self._state
        width = _span(columns)
        if "count" in side:
            y = self._lines([f"{side['count']}: {side['verdict']}"], x, y, width, weight=600) + 6
        if side["scheduler"] and (captions.reach(state) or "count" in side):
            words = filter(None, ["scheduler", captions.registry(state), captions.reach(state)])
            behind = len(self.parts)
            end = self._lines([" · ".join(words)], x + 8, y + 3, width - 16) + 6
            self.parts.insert(behind, _box(x, y, width, end - y, _BODY))
            y = end + 8
        elif "count" in side:
            y += 34  # level with the nodes below the scheduler
        for first in range(0, len(side["nodes"]), columns):
            names = side["nodes"][first : first + columns]
            y = self._nodes({name: x + column * (_WIDTH + _GAP) for column, name in enumerate(names)}, y)
        for id, sandbox in state["sandboxes"].items():
            callers = captions.callers(state, id, state["at"])
            if callers and side["clients"] and self._is_out_of_reach(sandbox["node"]):
                y = self._lines(
                    [f"{captions.label(state, id)}, across the gap: {callers}"], x, y, width, fill=_YOU
                )
        return y

    def _is_out_of_reach(self, node: str | None) -> bool:
        return any(node in side["nodes"] and not side["clients"] for side in self._state.get("sides", ()))

    def below(self, y: int, width: int) -> int:
        """Draw what belongs to no node."""
        state = self._state
        unplaced = [id for id, one in state["sandboxes"].items() if one["node"] not in state["nodes"]]
        if unplaced:
            y = self._lines(["not placed"], _MARGIN, y, width, fill=_SOFT) + 4
        for id in unplaced:
            y = self._instance(id, _MARGIN, y, width)
        y = self._lines(map(captions.link, state.get("links", ())), _MARGIN, y, width, fill=_END)
        notes = [*captions.migrations(state), *captions.shared_stores(state)]
        return self._lines(notes, _MARGIN, y, width, fill=_YOU)

    def _nodes(self, lefts: Mapping[str, int], y: int) -> int:
        behind = len(self.parts)
        shelf = max(self._node(name, x, y) for name, x in lefts.items())
        bottom = max(self._checkpoints(name, x + 8, shelf) for name, x in lefts.items()) + 6
        for name, x in lefts.items():
            node = self._state["nodes"][name]
            down = node["status"] == "down"
            is_lost = down and not node.get("has_left")
            colour = _END if is_lost else _INK
            stroke = f'stroke="{colour}" stroke-dasharray="3 3"' if down else f'stroke="{colour}"'
            self.parts.insert(
                behind,
                _box(x, y, _WIDTH, bottom - y, _ROSE if is_lost and not node.get("unheard") else _BODY),
            )
            self.parts.append(f'<path d="M{x} {y}h{_WIDTH}" {stroke} stroke-width="3"/>')
        return bottom + _GAP

    def _node(self, name: str, x: int, y: int) -> int:
        state = self._state
        node = state["nodes"][name]
        x += 8
        width = _WIDTH - 16
        status = captions.status_label(node)
        notes = [captions.lease(state, node, state["at"]), captions.note(state, f"@{name}")]
        y = self._title(name, "" if status == "up" else status, x, y + 6, width)
        y = self._lines(notes, x, y, width, fill=_SOFT) + 6
        for id, old in state["left"].items():
            if old["node"] == name:
                rows: Processes = [
                    (0, {"name": one, "status": "", "was": value, "note": "", "description": ""})
                    for one, value in old.get("values", ())
                ]
                y = self._card(
                    id, self._with_epoch(captions.fate(old), old), rows, [], (x, y, width), old=True
                )
        for id, sandbox in state["sandboxes"].items():
            if sandbox["node"] == name:
                y = self._instance(id, x, y, width)
        for task in state.get("tasks", ()):
            if task["node"] == name:
                y = self._title(task["name"], "lost" if task["lost"] else "running", x, y, width) + 6
        return y

    def _instance(self, id: str, x: int, y: int, width: int) -> int:
        state = self._state
        sandbox = state["sandboxes"][id]
        status = captions.sandbox_status(sandbox)
        status = self._with_epoch("" if status == "running" else status, sandbox)
        processes = self._trees[id] if sandbox["node"] else []
        more = len(processes) - _MAX_PROCESSES
        notes = [
            f"and {more} more" if more > 0 else "",
            sandbox.get("why", ""),
            *captions.sandbox_notes(state, id),
        ]
        y = self._card(id, status, processes[:_MAX_PROCESSES], notes, (x, y, width))
        callers = captions.callers(state, id, state["at"])
        if callers and not self._is_out_of_reach(sandbox["node"]):
            y = self._lines([f"▲ {callers}"], x, y - 4, width, fill=_YOU) + 6
        return y

    def _with_epoch(self, status: str, instance: SandboxRow | OldInstanceRow) -> str:
        epoch = f"epoch {instance['epoch']}" if captions.shows(self._state, "epochs") else ""
        return " · ".join(filter(None, [status, epoch]))

    def _card(
        self,
        id: str,
        status: str,
        processes: Processes,
        notes: Iterable[str],
        place: tuple[int, int, int],
        *,
        old: bool = False,
    ) -> int:
        x, top, width = place
        behind = len(self.parts)
        y = self._title(captions.label(self._state, id), status, x + 10, top + 4, width - 20) + 5
        self.parts += _tree(processes, x, y - _ROW, width)
        y = self._lines(notes, x + 10, y + _ROW * len(processes), width - 20, fill=_SOFT) + 4
        stroke = f'stroke="{_SOFT}" stroke-dasharray="3 3"' if old else f'stroke="{_LINE}"'
        self.parts.insert(behind, _box(x, top, width, y - top, "none" if old else "#fff", stroke))
        return y + 6

    def _checkpoints(self, node: str, x: int, y: int) -> int:
        for mark in captions.checkpoint_marks(self._state, node, self._state["at"]):
            self.parts.append(f'<path d="M{x} {y + 4}{_DRUM}" fill="none" stroke="{_INK}"/>')
            y = self._lines([mark], x + 17, y, _WIDTH - 33)
        return y

    def _title(self, name: str, status: str, x: int, y: int, width: int) -> int:
        """Draw a name, with its status beside it or, rather than hide it, below."""
        end = self._lines([name], x, y, width, weight=600)
        if (len(name) + len(status) + 2) * _CHAR_WIDTH > width:
            return self._lines([status], x, end, width, fill=_SOFT)
        self.parts.append(_text(x + width, y + 13, status, anchor="end", fill=_SOFT))
        return end

    def _lines(self, texts: Iterable[str], x: int, y: int, width: int, **style: Any) -> int:
        for words in texts:
            for line in wrap(words, width // _CHAR_WIDTH):
                self.parts.append(_text(x, y + 13, line, **style))
                y += 17
        return y


def _box(x: int, y: int, width: int, height: int, fill: str, stroke: str = "") -> str:
    return f'<rect x="{x}" y="{y}" width="{width}" height="{height}" rx="4" fill="{fill}" {stroke}/>'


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
    yield from _tree(processes, x, y, width)


def _tree(processes: Processes, x: int, y: int, width: int) -> Iterator[str]:
    bottoms: dict[int, int] = {}  # of the latest process at each depth
    for row, (depth, process) in enumerate(processes):
        left, top = position(depth, row, x, y)
        bottoms[depth] = top + 22
        if depth:
            branch = f"M{left - _INDENT // 2} {bottoms[depth - 1]}V{top + 11}H{left}"
            yield f'<path d="{branch}" fill="none" stroke="{_LINE}"/>'
        yield _process(process, left, top, x + width - 8 - left)


def _fit(label: str, width: int) -> str:
    """Truncate a label, but not within a number, which would then read as another.

    >>> _fit("sold=148, left=2", 8), _fit("sold=148, left=2", 12)
    ('sold=…', 'sold=148, l…')
    """
    if len(label) <= width:
        return label
    numbers = re.finditer(r"-?\d+(?:[.,]\d+|e[+-]?\d+)*", label)
    end = next((one.start() for one in numbers if one.start() < width - 1 <= one.end()), width - 1)
    return shorten(label, end + 1)


def _process(process: ListedProcess, x: int, y: int, room: int) -> str:
    up = process["status"] == "up"
    supervisor = process.get("type") == "supervisor"
    value = str(process.get("value", process.get("strategy", ""))) if up else process["status"]
    restarts = f"↻ {process['restarts']}" if process.get("restarts") else ""
    was = f"was {process['was']}" if process.get("was") else ""
    label = " · ".join(filter(None, (str(process["name"]), value, restarts, was, process["note"])))
    dashes = "" if up else ' stroke-dasharray="3 2"'
    width = min(room, 24 + _CHAR_WIDTH * len(label))
    return (
        f"<g><title>{escape(process['description'] or label)}</title>"
        f'<rect x="{x}" y="{y}" width="{width}" height="22" rx="{2 if supervisor else 11}" '
        f'fill="#fff" stroke="{_INK if up else _LINE}"{dashes}/>'
        f"{_text(x + 11, y + 15, _fit(label, (width - 17) // _CHAR_WIDTH), fill=_INK if up else _SOFT)}</g>"
    )


def _text(
    x: int, y: int, words: str, *, size: int = 12, weight: int = 400, anchor: str = "start", fill: str = _INK
) -> str:
    return (
        f'<text x="{x}" y="{y}" font-size="{size}" font-weight="{weight}" text-anchor="{anchor}" '
        f'fill="{fill}">{escape(words)}</text>'
    )
