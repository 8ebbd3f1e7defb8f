"""The dashboard's Bokeh charts, which follow its selection."""

from dataclasses import replace
from typing import Any

import traitlets

from superlearner.views.charts.chart import Chart
from superlearner.views.charts.plot import Plot
from superlearner.views.panels.metrics import METRICS, Metric, metric_plots
from superlearner.views.panels.series import Charted, SeriesPanel

_OF_SANDBOXES = ("calls", "latency", "queue", "sandbox_memory")
_OF_NODE = ("cpu", "memory", "network", "delay")
_METRICS = METRICS | {
    "queue": Metric("Queue", "calls", {"queue": "line"}),
    "sandbox_memory": Metric("Memory", "MiB", {"sandbox_memory": "line"}, 2**-20, by_growth=True),
}
_WITH_ERRORS = _METRICS | {"calls": replace(METRICS["calls"], lines={"errors": "dashed", "calls": "line"})}
#: The most lines of sandboxes in one chart, so that its legend stays short.
_LINES = 3
#: Stands in for the properties that move with the clock: inside a dashboard, the stage's time axis determines them.
_NO_TIME_RANGE = {"x_range": {}, "extent": {"data": {"x": [0], "y": [0]}}}


class _FeaturingChart(Chart):
    """Sends only the featured plots, until it is also shown outside its dashboard."""

    _streamed = (*Chart._streamed, "featured")  # noqa: SLF001
    #: The indexes of the plots that are drawn inside a dashboard.
    featured = traitlets.List().tag(sync=True)
    _sends_all = False

    def send_all(self) -> None:
        """Send every plot from now on."""
        self._sends_all = True
        self.send_state("content")

    def _streamed_state(self) -> dict[str, Any]:
        state = super()._streamed_state()
        if not self._sends_all:
            state["content"] = [
                plot | {"properties": plot["properties"] | _NO_TIME_RANGE}
                if index in state["featured"]
                else None
                for index, plot in enumerate(state["content"])
            ]
            used = {plot["template"] for plot in state["content"] if plot}
            state["templates"] = {name: text for name, text in state["templates"].items() if name in used}
        return state

    def _receive(self, widget: Any, message: Any, buffers: Any) -> None:
        if message == {"all": True}:
            self.send_all()
        super()._receive(widget, message, buffers)


class SelectionCharts(SeriesPanel):
    """Has a figure for every metric; inside a dashboard, it shows those that concern the selection."""

    def __init__(self, subject: Charted, only: str | None) -> None:
        self._only = only or ""
        self._selected = self._only
        self._featured: list[int] = []
        super().__init__(subject, sandboxes=only, owner="dashboard")

    def follow(self, key: str) -> None:
        """Show what a key of the stage selects; an empty one selects everything."""
        self._selected = key.partition("/")[0] or self._only
        self._placed = self._selected
        if self._recorded:
            self._show()
        else:
            self._live.do(self._show_now)  # the writer would first wait for more changes

    def _show_now(self) -> None:
        with self._lock:
            self._show()

    def _new_chart(self) -> Chart:
        return _FeaturingChart(height=150)

    def _show(self) -> None:
        # `hold_sync` is not thread-safe: without the lock, it would also hold back another thread's `refresh`.
        with self.chart._lock, self.chart.hold_sync():  # noqa: SLF001
            super()._show()
            self.chart.featured = self._featured  # after the plots to which it refers

    def _repr_mimebundle_(self, **kwargs: Any) -> dict[str, Any]:
        self.chart.send_all()  # the page's own request might wait for the cell to end
        return super()._repr_mimebundle_(**kwargs)

    def _plots(self) -> dict[str, Plot]:
        selected = self._selected
        node = selected[1:] if selected.startswith("@") else ""
        sandbox = "" if node else selected
        names = [*self._names, "queue", *(["sandbox_memory"] if self.real else [])]
        # Without the node's own metrics, the charts show its sandboxes.
        shown = _OF_NODE if node and "cpu" in names else _OF_SANDBOXES
        self._featured = [names.index(name) for name in shown if name in names]

        def includes(metric: Metric, name: str) -> bool:
            if metric.physical:
                return node in {"", name}
            return self._history.homes.get(name) == node if node else sandbox in {"", name}

        plots = metric_plots(
            self._history,
            names,
            real=self.real,
            window=self._window,
            placed=self._placed,
            metrics=_WITH_ERRORS if sandbox else _METRICS,
            includes=includes,
            most=_LINES,
        )
        return dict(zip(names, plots, strict=True))
