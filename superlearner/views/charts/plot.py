"""A plot as plain data, and the Bokeh properties that draw it. This module does not import Bokeh.

>>> outage = Series("simulated", [1, 2], [1.1, 2.25])
>>> print(Plot("Failover", [outage], x_label="lease (s)", y_label="outage (s)").text())
Failover: outage (s) by lease (s)
  simulated  1: 1.1, 2: 2.25
"""

import math
from collections.abc import Iterator, Sequence
from itertools import groupby, pairwise
from typing import Any, Literal, get_args

from superlearner._util.immutable import immutable
from superlearner.errors import InvalidSpec
from superlearner.views.text.numbers import UNKNOWN, clock

Style = Literal["line", "dashed", "step", "points", "line+points", "bars", "diamonds", "rings"]
Scale = Literal["linear", "log", "time"]
Value = float | str | None
#: Property values by the name of their Bokeh model.
Properties = dict[str, dict[str, Any]]

#: Mid-tone colours that are legible on both light and dark backgrounds.
PALETTE = ("#2f7fd0", "#d9731a", "#2e9b6b", "#a45fc4", "#d0506a", "#1f9bb0", "#a08a1c", "#7a8594")
GREY = "#8a8f98"
#: The columns of each data source of a figure.
COLUMNS = {
    "lines": ("x", "y", "label", "color", "dash", "width"),
    "joins": ("x", "y", "label", "color", "dash", "width"),
    "rings": ("x", "y", "color"),
    "points": ("x", "y", "label", "color", "key", "tip", "marker", "size", "fill"),
    "bars": ("x", "y", "label", "color", "key", "tip", "width"),
    "bands": ("start", "end", "label", "color", "tip"),
    "marks": ("x", "label"),
    "entries": ("label", "color", "dash", "line", "marker", "outline", "fill"),
    "extent": ("x", "y"),
}
_LINES = {"line", "dashed", "step", "line+points"}
#: Marker, size and fill opacity.
_DOT = ("circle", 4, 1.0)
_MARKERS = {
    "points": ("circle", 8, 0.8),
    "line+points": ("circle", 8, 1.0),
    "bars": ("square", 8, 1.0),
    "diamonds": ("diamond", 17, 1.0),
}
#: The pixels added to a marker's size and to a line's width, by the number of later series that cover it.
_LARGER = (0, 6, 10)
_WIDER = (0, 3, 6)
#: The text version lists a series up to this length, and summarises a longer one.
_LISTED = 24
#: The width of one bar and of all bars of a category, as fractions of the distance between categories.
_MAX_BAR_WIDTH = 0.4
_BAR_GROUP_WIDTH = 0.8
#: The fraction of the x axis that the upright label of a mark covers in a narrow figure.
_MARK_WIDTH = 0.055


@immutable
class Series:
    """One line, or one set of points or bars. Strings make an axis categorical; a `y` of None is a gap."""

    #: The legend entry; empty for none.
    label: str
    x: Sequence[Any]
    y: Sequence[Any]
    style: Style = "line+points"
    #: An index into `PALETTE`; by default the position of the series in its plot.
    color: int | None = None
    #: For each point, what the chart's ``on_tap`` receives.
    keys: Sequence[str] = ()
    #: For each point, more text for its tooltip.
    notes: Sequence[str] = ()

    def __post_init__(self) -> None:
        _require("style", self.style, get_args(Style))
        count = len(self.x)
        if len(self.y) != count or not {len(self.keys), len(self.notes)} <= {0, count}:
            raise InvalidSpec(
                f"Series {self.label!r} has {count} x values: y, keys and notes must have the same length."
            )


@immutable
class Band:
    """A shaded interval of a numeric or time axis."""

    start: float
    end: float
    label: str
    #: The tooltip; by default the label.
    note: str = ""
    color: str = GREY


@immutable
class Mark:
    """A named instant of a numeric or time axis, such as a click."""

    x: float
    label: str


@immutable
class Plot:
    """The content of one figure. On a ``time`` scale, x is Unix time in seconds."""

    title: str
    series: Sequence[Series] = ()
    x_label: str = ""
    y_label: str = ""
    bands: Sequence[Band] = ()
    x_scale: Scale | Literal["category"] = "linear"
    #: The interval that a time axis shows, and that a numeric axis shows at least; by default that of the data.
    x_range: tuple[float, float] | None = None
    #: Oldest first.
    marks: Sequence[Mark] = ()

    def __post_init__(self) -> None:
        _require("x_scale", self.x_scale, (*get_args(Scale), "category"))

    @property
    def axes(self) -> tuple[str, str]:
        """The types of the x and y axes, which select the figure that can draw this plot."""
        x = any(isinstance(value, str) for series in self.series for value in series.x)
        y = any(isinstance(value, str) for series in self.series for value in series.y)
        return "category" if x else self.x_scale, "category" if y else "linear"

    def text(self) -> str:
        """Return the title, the values of each series and the newest bands."""
        axes = " by ".join(filter(None, (self.y_label, self.x_label)))
        listed = [series for series in self.series if len(series.x) and not self._is_decoration(series)]
        width = max((len(series.label) for series in listed), default=0)
        lines = [f"{series.label:{width}}  {self._values(series)}".lstrip() for series in listed] or [
            "no data"
        ]
        lines += [
            f"{self._x(band.start)} to {self._x(band.end)}: {band.note or band.label}"
            for band in self.bands[-_LISTED:]
        ]
        lines += [f"at {self._x(mark.x)}: {mark.label}" for mark in self.marks[-_LISTED:]]
        return "\n  ".join([": ".join(filter(None, (self.title, axes))), *lines])

    def _is_decoration(self, series: Series) -> bool:
        """Return whether a series adds no values: it marks a point of another one, or only fills an axis."""
        if series.style == "rings":
            return True
        others = [other for other in self.series if other is not series and other.style != "rings"]
        if series.label or not others:
            return False
        is_marker = len(series.keys) == 1 and any(series.keys[0] in other.keys for other in others)
        return is_marker or all(None in point for point in _points(series))

    def _values(self, series: Series) -> str:
        if self.axes[1] == "category" or (self.x_scale != "time" and len(series.x) <= _LISTED):
            return ", ".join(f"{self._x(x)}: {_format(y)}" for x, y in zip(series.x, series.y, strict=True))
        known = [(x, y) for x, y in zip(series.x, series.y, strict=True) if _number(y) is not None]
        if not known:
            return "no data"
        notable = {"last": known[-1], "max": max(known, key=lambda point: point[1])}
        return ", ".join(f"{name} {_format(y)} at {self._x(x)}" for name, (x, y) in notable.items())

    def _x(self, x: Any) -> str:
        return clock(x) if self.x_scale == "time" else _format(x)

    def properties(self) -> Properties:
        """Return what turns an empty figure into this plot, as JSON data; None stands for NaN."""
        rows: dict[str, list[tuple[Any, ...]]] = {name: [] for name in COLUMNS}
        x_axis, y_axis = self.axes
        all_x: list[Any] = []
        all_y: list[Any] = []
        for index, series in enumerate(self.series):
            xs = _coordinates(series.x, x_axis)
            ys = _coordinates(series.y, y_axis)
            all_x += [x for x in xs if x is not None]
            all_y += [y for y in ys if y is not None]
            for source, row in self._rows(index, xs, ys):
                rows[source].append(row)
        for band in self.bands:
            start, end = _coordinates((band.start, band.end), x_axis)
            rows["bands"].append((start, end, band.label, band.color, band.note or band.label))
        found: Properties = {
            "title": {"text": self.title},
            "x_axis": {"axis_label": self.x_label},
            "y_axis": {"axis_label": self.y_label},
        }
        ends: list[Any] = [] if x_axis == "category" else _coordinates(self.x_range or (), x_axis)
        rows["marks"] = self._mark_rows(x_axis, ends or all_x)
        if x_axis == "category":
            found["x_range"] = {"factors": list(dict.fromkeys(all_x)) or [""]}
        elif x_axis == "time":
            times = ends or all_x or [0]
            found["x_range"] = {"start": min(times), "end": max(*times, min(times) + 1)}

        # Invisible points, so that the axes include zero and `x_range`, and exist without data.
        numeric_levels = [0, 0] if any(all_y) else [0, 1]
        levels = all_y[:1] if y_axis == "category" else numeric_levels
        anchors = ends or all_x[:1] or ["" if x_axis == "category" else 1]
        rows["extent"] = [(x, y) for x in anchors for y in levels]
        if y_axis == "category":
            found["y_range"] = {"factors": list(dict.fromkeys(all_y))}
        else:
            found["y_ticker"] = {"min_interval": int(all(y.is_integer() for y in all_y))}
        if x_axis == "linear":
            found["x_ticker"] = {"min_interval": int(all(x.is_integer() for x in all_x + ends))}
        elif x_axis == "log":
            doubles = all(math.frexp(x)[0] == 0.5 for x in all_x + ends)  # powers of two
            found["x_ticker"] = {"base": 2 if doubles else 10}
        for name, columns in COLUMNS.items():
            found[name] = {"data": {key: [row[i] for row in rows[name]] for i, key in enumerate(columns)}}
        return found

    def _mark_rows(self, x_axis: str, extent: list[Any]) -> list[tuple[Any, ...]]:
        """Return a row for each mark. Of marks whose labels would overlap, the latest has them all."""
        if not self.marks:
            return []
        xs: list[Any] = _coordinates([mark.x for mark in self.marks], x_axis)
        room = (max(extent + xs) - min(extent + xs)) * _MARK_WIDTH
        rows: list[tuple[Any, list[str]]] = []
        group: list[str] = []
        labelled = math.inf
        for x, mark in reversed(list(zip(xs, self.marks, strict=True))):
            if labelled - x > room:
                labelled = x
                group = []
            group.insert(0, mark.label)
            rows.append((x, group if len(group) == 1 else []))
        return [(x, _joined(labels)) for x, labels in reversed(rows)]

    def _rows(self, index: int, xs: list[Any], ys: list[Any]) -> Iterator[tuple[str, tuple[Any, ...]]]:
        """Yield the rows that draw one series, each with the name of its data source."""
        series = self.series[index]
        label = series.label
        style = series.style
        color = PALETTE[(index if series.color is None else series.color) % len(PALETTE)]
        dash = "dashed" if style == "dashed" else "solid"
        marker, size, fill = _MARKERS.get(style, _DOT)
        marked = style in _MARKERS
        if style == "rings":
            yield from (("rings", (x, y, color)) for x, y in zip(xs, ys, strict=True) if y is not None)
            return
        # Series that coincide are nested, so that each stays visible. On a time axis only totals are, because
        # idle metrics would all nest at zero.
        above = self.series[index + 1 :]
        timed = self.x_scale == "time"
        markers_above = [set(_points(other)) for other in above if other.style in _MARKERS and not timed]
        covers = _same_total if timed else _covers
        thickness = 2 + _extra(_WIDER, sum(covers(other, series) for other in above))
        if label:
            legend_fill = fill if marked else 0.0
            yield "entries", (label, color, dash, int(style in _LINES), marker, int(marked), legend_fill)
        if style == "step":
            yield "lines", (_twice(xs)[1:], _twice(ys)[:-1], label, color, dash, thickness)
        elif style in _LINES:
            yield "joins" if marked else "lines", (xs, ys, label, color, dash, thickness)
        padded = [None, *ys, None]
        for i, (x, y) in enumerate(zip(xs, ys, strict=True)):
            isolated = padded[i] is None and padded[i + 2] is None  # a line cannot show this point
            if x is None or y is None or not (marked or isolated):
                continue
            key = series.keys[i] if series.keys else ""
            tip = self._tip(series.x[i], y, series.notes[i] if series.notes else "")
            if style == "bars":
                grouped = [
                    n
                    for n, other in enumerate(self.series)
                    if other.style == "bars" and series.x[i] in other.x
                ]
                width = min(_MAX_BAR_WIDTH, _BAR_GROUP_WIDTH / len(grouped))
                offset = (grouped.index(index) - (len(grouped) - 1) / 2) * width
                yield (
                    "bars",
                    ((x, offset) if isinstance(x, str) else x + offset, y, label, color, key, tip, width),
                )
            else:
                extra = _extra(_LARGER, sum((series.x[i], series.y[i]) in each for each in markers_above))
                yield "points", (x, y, label, color, key, tip, marker, size + extra, fill)

    def _tip(self, x: Any, y: Any, note: str) -> str:
        if self.x_label and self.y_label:
            return f"{self.y_label}: {_format(y)}\n{self.x_label}: {self._x(x)}\n{note}".rstrip()
        return f"{_format(y)} {self.y_label}".rstrip() + f" at {self._x(x)}\n{note}".rstrip()


def _joined(labels: Sequence[str]) -> str:
    """Join the labels of marks.

    >>> _joined(["Freeze", "Kill", "Kill"])
    'Freeze, Kill ×2'
    """
    runs = [(label, len(list(same))) for label, same in groupby(labels)]
    return ", ".join(label if times == 1 else f"{label} ×{times}" for label, times in runs)


def _points(series: Series) -> list[tuple[Any, Any]]:
    return list(zip(series.x, series.y, strict=True))


def _covers(upper: Series, lower: Series) -> bool:
    """Return whether one line lies on at least half of another."""
    if not {upper.style, lower.style} <= _LINES:
        return False
    segments = {(a, b) for a, b in pairwise(_points(lower)) if None not in (a[1], b[1])}
    return 2 * len(segments.intersection(pairwise(_points(upper)))) >= len(segments) > 0


def _same_total(upper: Series, lower: Series) -> bool:
    """Return whether two step lines end at the same value, other than zero. Their steps rarely coincide exactly."""
    if not (upper.style == lower.style == "step" and len(upper.y) and len(lower.y)):
        return False
    return bool(lower.y[-1] and upper.y[-1] == lower.y[-1])


def _extra(pixels: tuple[int, ...], covering: int) -> int:
    return pixels[min(covering, len(pixels) - 1)]


def _coordinates(values: Sequence[Any], axis: str) -> list[Value]:
    """Convert values to what Bokeh expects on an axis: factors, milliseconds or floats."""
    if axis == "category":
        return [None if value is None else str(value) for value in values]
    if axis == "time":
        return [round(value * 1000) for value in values]
    return [_number(value) for value in values]


def _number(value: Any) -> float | None:
    return float(value) if value is not None and math.isfinite(value) else None


def _twice(values: list[Any]) -> list[Any]:
    return [value for value in values for _ in range(2)]


def _format(value: Any) -> str:
    if isinstance(value, str):
        return value
    number = _number(value)
    if number is None:
        return UNKNOWN
    return f"{number:.0f}" if abs(number) >= 1000 else f"{number:.4g}"


def _require(name: str, value: str, choices: tuple[str, ...]) -> None:
    if value not in choices:
        raise InvalidSpec(f"{name}={value!r} is not valid: choose one of {', '.join(choices)}.")
