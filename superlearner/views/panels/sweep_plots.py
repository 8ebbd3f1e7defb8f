"""The points of a sweep as plots, one for each metric, and as text."""

from collections import defaultdict
from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import replace
from itertools import cycle, pairwise
from typing import Any, NamedTuple

from superlearner.views.charts.plot import Plot, Series, Style
from superlearner.views.panels.sweep_controls import SweepControls, is_number
from superlearner.views.panels.sweep_failures import FailedPoint
from superlearner.views.panels.sweep_point import Point, Value, plottable

#: The grey of the palette.
_RING_COLOR = 7
#: The colours of real repeats, by preference; those that a simulated curve has are skipped.
_REAL_COLORS = (4, 6, 3, 5, 7)
#: More lines over time than this are hard to read.
_MAX_LINES = 3
#: The characters that fit along a y axis.
_MAX_AXIS_LABEL = 24


class _Datum(NamedTuple):
    x: Any
    y: Any
    #: The key of its point.
    key: str


def plots(
    points: Mapping[str, Point],
    chosen: str | None,
    controls: SweepControls,
    time_label: str,
    failures: Sequence[FailedPoint] = (),
) -> list[Plot]:
    """Return a plot of each metric; `points` are by key, and `chosen` is the key of the one to highlight."""
    metrics = dict.fromkeys(name for point in points.values() for name in point.metrics)
    origins = sorted({point.origin for point in points.values()} - {""}, reverse=True)
    slider = controls.widgets[controls.x]
    positions = [parameters[controls.x] for parameters in controls.curve()]
    xs = [*positions, *(point.parameters[controls.x] for point in points.values())]
    numeric = all(map(is_number, xs))
    logarithmic = numeric and min(xs) > 0 and (hasattr(slider, "base") or _is_geometric(sorted(positions)))
    labels = [controls.label(controls.x, value) for value in positions]
    # The legend names only the parameters that differ between points.
    varied = [
        n for n in controls.widgets if len({controls.label(n, p.parameters[n]) for p in points.values()}) > 1
    ]
    other_controls = [name for name in controls.widgets if name != controls.x]

    def x_of(point: Point | FailedPoint) -> Any:
        value = point.parameters[controls.x]
        return plottable(value) if numeric else controls.label(controls.x, value)

    def name_of(point: Point | FailedPoint, names: list[str]) -> str:
        values = {name: point.parameters[name] for name in names}
        if len(names) == 1 and isinstance(values[names[0]], str):  # a word needs no name
            return controls.label(names[0], values[names[0]])
        return controls.describe(values)

    def gaps(marks: list[_Datum]) -> Iterator[_Datum]:
        """Yield a mark without a value for each point of this curve that failed."""
        curves = {(name_of(points[m.key], other_controls), bool(points[m.key].real)): m.key for m in marks}
        for failure in failures:
            key = curves.get((name_of(failure, other_controls), failure.real))
            if key is None:
                continue
            x = x_of(failure)
            if is_number(x) and all(mark.x != x for mark in marks):
                yield _Datum(x, None, key)

    def against_parameter(metric: str, values: Mapping[str, Value]) -> Plot:
        curves: dict[str, list[_Datum]] = defaultdict(list)
        for key, value in values.items():
            others = name_of(points[key], [name for name in varied if name != controls.x])
            for part, y in value.items() if isinstance(value, dict) else [("", value)]:
                curves[_joined(part, others)].append(_Datum(x_of(points[key]), y, key))
        if any(isinstance(value, str) for value in values.values()):
            curves = {name: [m._replace(y=_text(m.y)) for m in marks] for name, marks in curves.items()}
        continuous = numeric and not any(isinstance(value, str) for value in values.values())
        for marks in curves.values():
            marks.extend(list(gaps(marks)) if continuous else ())
            marks.sort(key=lambda mark: mark.x if numeric else [*labels, mark.x].index(mark.x))
        rings = [mark for marks in curves.values() for mark in marks if mark.key == chosen]
        series = [
            *drawn(curves, "line+points" if continuous else "points"),
            series_of("", rings, "rings", _RING_COLOR),
        ]
        if not numeric:  # puts every option on the axis, in the control's order
            series.insert(0, Series("", labels, [None] * len(labels), style="points"))
        title, y_label = _captions(metric)
        return Plot(
            title,
            series,
            x_label=slider.description,
            y_label=y_label,
            x_scale="log" if logarithmic else "linear",
            x_range=(min(positions), max(positions)) if numeric else None,
        )

    def against_time(metric: str, values: Mapping[str, Value]) -> Plot:
        names = varied or [controls.x]
        if len(values) > _MAX_LINES and chosen is not None:
            point = points[chosen]
            # If another plot has all points, compare the alternatives: the options on the x axis, or else the curves.
            if not all(_is_series(plottable(value)) for value in point.metrics.values()):
                same, names = ([controls.x], names) if numeric else (other_controls, [controls.x])
                values = {k: v for k, v in values.items() if name_of(points[k], same) == name_of(point, same)}
        curves: dict[str, list[_Datum]] = defaultdict(list)
        for key, value in values.items():
            if isinstance(value, dict) and _is_series(value):
                curves[name_of(points[key], names)] += [_Datum(*xy, key) for xy in value.items()]
        lines = list(drawn(curves, "line", "dashed"))
        series = list(lines)
        for line in lines:  # each ends in a marker to click on
            if known := [
                mark for mark in map(_Datum, line.x, line.y, line.keys, strict=False) if mark.y is not None
            ]:
                end = known[-1]
                point = points[known[-1].key]
                marker = series_of("", [end], "diamonds" if point.real else "points", line.color)
                series.append(replace(marker, notes=[heading(point, controls)]))
                if end.key == chosen:
                    series.append(series_of("", [end], "rings", _RING_COLOR))
        title, y_label = _captions(metric)
        return Plot(title, series, x_label=time_label, y_label=y_label)

    def drawn(
        curves: Mapping[str, list[_Datum]], style: Style, real_style: Style = "diamonds"
    ) -> Iterator[Series]:
        """Yield the curves; where there are both kinds, the real points lie on top, in colours of their own."""
        both = len(origins) > 1
        spare = cycle([color for color in _REAL_COLORS if color >= len(curves)] or _REAL_COLORS)
        for on_top in (False, True):
            for color, (name, marks) in enumerate(curves.items()):
                own = [mark for mark in marks if bool(both and points[mark.key].real) == on_top]
                if not own:
                    continue
                if on_top:
                    yield series_of(_joined(name, "real"), own, real_style, next(spare))
                else:
                    default_label = "simulated" if both else ""
                    yield series_of(name or default_label, own, style, color)

    def series_of(label: str, marks: list[_Datum], style: Style, color: int | None) -> Series:
        x, y, keys = ([mark[i] for mark in marks] for i in range(3))
        return Series(label, x, y, style=style, color=color, keys=keys)

    found = []
    for metric in metrics:
        values = {key: plottable(point.metrics.get(metric)) for key, point in points.items()}
        if any(map(_is_series, values.values())):
            found.append(against_time(metric, values))
        else:
            found.append(against_parameter(metric, values))
    return found


def _is_geometric(values: Sequence[float]) -> bool:
    """Return whether each value at least doubles, over so wide a range that a linear axis would crowd the first."""
    return values[-1] > 20 * values[0] and all(later >= 2 * earlier for earlier, later in pairwise(values))


def _captions(metric: str) -> tuple[str, str]:
    """Return the title and the y axis label for a metric. A name that is too long for the axis leaves only its unit.

    >>> _captions("outage (s)"), _captions("mean time from order to commit (ms)")
    (('Outage', 'outage (s)'), ('Mean time from order to commit', 'milliseconds'))
    """
    name, unit = metric[:-1].rsplit(" (", 1) if metric.endswith(")") and " (" in metric else (metric, "")
    unit = {"s": "seconds", "ms": "milliseconds"}.get(unit, unit)
    return name[:1].upper() + name[1:], metric if len(metric) <= _MAX_AXIS_LABEL else unit


def provenance(points: Iterable[Point]) -> str:
    """Return the note below the plots, which says what a point is."""
    origins = " or ".join(sorted({point.origin for point in points} - {""}, reverse=True))
    return f"Each point is a single run on a {origins} cluster." if origins else "Each point is a single run."


def heading(point: Point, controls: SweepControls) -> str:
    """Return a point's parameters and origin, such as ``lease=2 (simulated)``."""
    return controls.describe(point.parameters) + (f" ({point.origin})" if point.origin else "")


def summary(point: Point, controls: SweepControls) -> str:
    """Return a point as one line of text."""
    metrics = "; ".join(f"{name} = {_text(plottable(value))}" for name, value in point.metrics.items())
    return f"{heading(point, controls)}: {metrics}"


def _is_series(value: Value) -> bool:
    return isinstance(value, dict) and any(map(is_number, value))


def _text(value: Value) -> str:
    if isinstance(value, dict) and _is_series(value):
        known = [item for item in value.values() if item is not None]
        return f"{_text(min(known))} to {_text(max(known))}, last {_text(known[-1])}" if known else "none"
    if isinstance(value, dict):
        return ", ".join(f"{name} {_text(item)}" for name, item in value.items())
    if isinstance(value, float):
        return f"{value:.3g}" if abs(value) < 100 else f"{value:.0f}"
    return "none" if value is None else str(value)


def _joined(*parts: str) -> str:
    return ", ".join(filter(None, parts))
