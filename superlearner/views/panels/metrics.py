"""The metrics of a cluster that can be charted, and the plot of each."""

from collections import Counter
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from math import inf

from superlearner._util.immutable import immutable
from superlearner.errors import InvalidSpec
from superlearner.views.charts.plot import PALETTE, Plot, Series, Style
from superlearner.views.panels.metric_history import MetricHistory, Point
from superlearner.views.text.numbers import shorten
from superlearner.views.text.status_marks import origin


@immutable
class Metric:
    """How a metric is labelled and drawn."""

    title: str
    unit: str
    #: The quantities of a `MetricHistory` to draw, each with its style.
    lines: dict[str, Style]
    #: Converts a sample's value to `unit`.
    factor: float = 1.0
    #: Whether it is a resource of a node, which a simulated cluster does not model.
    physical: bool = False
    #: Whether the lines that have grown most are shown, instead of the highest.
    by_growth: bool = False


METRICS = {
    "calls": Metric("Call rate", "calls/s", {"calls": "line"}),
    "latency": Metric("Latency", "ms", {"p50": "line", "p99": "dashed"}, 1000),
    "mailbox": Metric("Mailbox length", "messages", {"mailbox": "line"}),
    "cpu": Metric("Node CPU", "% of machine", {"cpu": "line"}, physical=True),
    "memory": Metric("Node memory", "MiB", {"memory": "line"}, 2**-20, physical=True),
    "restarts": Metric("Restarts", "total", {"restarts": "step"}),
    "network": Metric("Network", "KiB/s", {"network": "line"}, 2**-10, physical=True),
    "delay": Metric("Event loop delay", "ms", {"delay": "line"}, 1000, physical=True),
    "placement": Metric("Placement", "score", {}),
}
#: Stands in for percentiles in runs recorded by version 0.1.
_SLOWEST = Metric("Slowest call", "ms", {"latency": "line"}, 1000)
_NAME_LENGTH = 24
#: An index into the palette.
_RED = 4


def choose_metrics(names: Iterable[str] | None, *, physical: bool) -> tuple[str, ...]:
    """Validate names of metrics. None chooses all; those of nodes only if `physical`."""
    if names is None:
        return tuple(name for name, metric in METRICS.items() if physical or not metric.physical)
    chosen = (names,) if isinstance(names, str) else tuple(names)
    if not chosen or not all(name in METRICS for name in chosen):
        raise InvalidSpec(f"Cannot chart metrics={names!r}: choose one or more of {', '.join(METRICS)}.")
    return chosen


def metric_plots(
    history: MetricHistory,
    names: Sequence[str],
    *,
    real: bool,
    window: float | None = None,
    placed: str = "",
    metrics: Mapping[str, Metric] = METRICS,
    includes: Callable[[Metric, str], bool] = lambda _metric, _name: True,
    most: int = len(PALETTE),
) -> list[Plot]:
    """Return the plot of each metric.

    `window` is the length of the time axis in seconds, by default the whole run. `placed` is the sandbox whose
    placement is shown, by default the one placed last. `includes` says whether a metric shows a node or sandbox, and
    `most` limits the lines of sandboxes in one plot.
    """
    start = history.start if window is None else max(history.start, history.end - window)
    x_range = start, max(history.end, start + (window or 1))
    bands = history.bands()
    measured = {
        key for key in ("latency", "p99") if any(_peak(line, 0) >= 0 for line in history.lines[key].values())
    }
    if measured == {"latency"}:
        metrics = {**metrics, "latency": _SLOWEST}
    timed = {
        name: metrics[name] for name in names if name != "placement" and (real or not metrics[name].physical)
    }
    ranked = {name: _ranked(history, metric, start, includes) for name, metric in timed.items()}
    shown = {
        name: sorted(ranked[name][: (len(PALETTE) if metric.physical else most) // len(metric.lines)])
        for name, metric in timed.items()
    }
    of_nodes = [shown[name] for name in timed if timed[name].physical]
    of_sandboxes = [shown[name] for name in timed if not timed[name].physical]
    node_colors = _colors(of_nodes, history.lines["cpu"])
    sandbox_colors = _colors(of_sandboxes, history.lines["calls"] | history.lines["restarts"])

    def plot(name: str) -> Plot:
        if name == "placement":
            return _placement(history, placed, real=real)
        metric = metrics[name]
        if name not in timed:
            return Plot(f"{metric.title}: only on a real cluster", (), "", metric.unit, (), "time", x_range)
        colors = node_colors if metric.physical else sandbox_colors
        series = [one for each in shown[name] for one in _series(history, metric, each, colors[each])]
        in_window = sum(_peak(_points(history, metric, each), start) >= 0 for each in ranked[name])
        total = f" of {in_window}" if most == len(PALETTE) else ""  # a small plot has no room for it
        top = f", top {len(shown[name])}{total}" if len(shown[name]) < in_window else ""
        return Plot(f"{metric.title}{top} ({origin(real)})", series, "", metric.unit, bands, "time", x_range)

    return [plot(name) for name in names]


def _points(history: MetricHistory, metric: Metric, name: str, quantity: str = "") -> list[Point]:
    """Return a line of a node or sandbox; by default that of the metric's last quantity, by which it is ranked."""
    quantity = quantity or list(metric.lines)[-1]
    points = history.lines[quantity][name]
    if metric.lines[quantity] == "step":  # a total keeps its last value until the present
        return [*points, (history.end, points[-1][1])]
    return points


def _ranked(
    history: MetricHistory, metric: Metric, since: float, includes: Callable[[Metric, str], bool]
) -> list[str]:
    """Return the nodes or sandboxes that have values, the most notable first, and deleted sandboxes last."""
    lines = {
        name: _points(history, metric, name)
        for name in history.lines[list(metric.lines)[-1]]
        if includes(metric, name)
    }
    peaks = {name: (_peak(points, since), _peak(points, 0)) for name, points in lines.items()}
    ranked = sorted((name for name in peaks if peaks[name][1] >= 0), key=peaks.__getitem__, reverse=True)
    if metric.by_growth:
        ranked.sort(key=lambda name: _growth(lines[name], since), reverse=True)
    if not metric.physical:
        ranked.sort(key=lambda name: name in history.deleted)
    return ranked


def _colors(plots: Sequence[Sequence[str]], known: Iterable[str]) -> dict[str, int]:
    """Give each name one colour for all its plots.

    While the palette lasts, that is its position among the `known` names, so it does not change with the ranking. After
    that, names share a colour, if possible with none that is in the same plot.
    """
    uses = Counter(name for names in plots for name in names)
    positions = {name: position for position, name in enumerate(dict.fromkeys([*known, *uses]))}
    colors: dict[str, int] = {}
    # A name that is in many plots has the fewest colours to choose from, so it goes first.
    for name in sorted(uses, key=lambda name: (-uses[name], positions[name])):
        beside = {colors.get(other) for names in plots if name in names for other in names}
        choices = [(positions[name] + step) % len(PALETTE) for step in range(len(PALETTE))]
        unused = [color for color in choices if color not in colors.values()]
        distinct = [color for color in choices if color not in beside]
        colors[name] = (unused or distinct or choices)[0]
    return colors


def _series(history: MetricHistory, metric: Metric, name: str, color: int) -> Iterator[Series]:
    for quantity, style in metric.lines.items():
        points = _points(history, metric, name, quantity)
        label = f"{name} {quantity}" if len(metric.lines) > 1 else name
        values = [None if value is None else round(value * metric.factor, 3) for _, value in points]
        yield Series(label, [at for at, _ in points], values, style, _RED if quantity == "errors" else color)


def _peak(points: list[Point], since: float) -> float:
    return max((value for at, value in points if value is not None and at >= since), default=-1)


def _growth(points: list[Point], since: float) -> float:
    values = [value for at, value in points if value is not None and at >= since]
    return values[-1] - values[0] if values else -inf


def _placement_kind(rank: int, score: float | None) -> str:
    if score is None:
        return "excluded"
    return "chosen" if rank == 0 else "candidate"


def _placement(history: MetricHistory, sandbox: str, *, real: bool) -> Plot:
    if sandbox not in history.placements:
        sandbox = next(reversed(history.placements), "")
    scores = history.placements.get(sandbox, [])[: len(PALETTE)]  # the best first
    kinds = [_placement_kind(rank, score) for rank, (_, score, _) in enumerate(scores)]
    # The style of each kind, and the index of its colour in the palette.
    styles: dict[str, tuple[Style, int]] = {
        "chosen": ("bars", 0),
        "candidate": ("bars", 7),
        "excluded": ("points", 4),
    }
    series = []
    for kind, (style, color) in styles.items():
        if rows := [row for row, its_kind in zip(scores, kinds, strict=True) if its_kind == kind]:
            nodes, values, reasons = zip(*rows, strict=True)
            series.append(Series(kind, nodes, [value or 0 for value in values], style, color, notes=reasons))
    x_label = f"node for {shorten(sandbox, _NAME_LENGTH)}" if sandbox else ""
    return Plot(f"Last placement ({origin(real)})", series, x_label, "score", x_scale="category")
