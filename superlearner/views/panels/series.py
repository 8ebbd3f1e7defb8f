"""Bokeh charts of a cluster's metrics, live or from a recorded run."""

import math
import threading
from collections import deque
from collections.abc import Iterable
from itertools import takewhile
from pathlib import Path
from typing import Any, TypeAlias

import ipywidgets

from superlearner._util.durations import Duration, in_seconds
from superlearner.cluster.client.actors.proxy_handles import handle_of
from superlearner.core.health.samples import KEPT, CompactSample, expand_sample
from superlearner.core.history import Event
from superlearner.core.sandbox_references import Reference, SandboxLike, referent, sandbox_id
from superlearner.core.snapshot.cluster import ClusterSnapshot
from superlearner.errors import InvalidSpec
from superlearner.views.charts.chart import Chart
from superlearner.views.charts.plot import Plot
from superlearner.views.live.board import Board, is_real, refuse_async
from superlearner.views.panels.metric_history import MetricHistory
from superlearner.views.panels.metrics import choose_metrics, metric_plots
from superlearner.views.subjects import LiveCluster, RecordedRun, SandboxOf
from superlearner.views.text.series import series

#: Seconds of the past that a live panel keeps.
_RETENTION = 3600.0
#: What has charts: a cluster, the handle or proxy of a sandbox, or a recorded run.
Charted: TypeAlias = LiveCluster | Reference | RecordedRun


class SeriesPanel(Board[Any]):
    """Charts of a cluster's metrics, with faults, migrations and alerts as shaded bands; see `series_panel`."""

    gather = 0.5

    def __init__(
        self,
        cluster: Charted,
        metrics: Iterable[str] | None = None,
        *,
        sandboxes: Iterable[SandboxLike] | None = None,
        window: Duration = 60.0,
        owner: str = "",
    ) -> None:
        source = _source(cluster)
        if (sandbox := referent(cluster)) is not None:
            sandboxes = [sandbox.id]
        self._recorded = isinstance(source, RecordedRun)
        window = in_seconds(window, "window")
        if not 0 < window < math.inf:
            raise InvalidSpec(f"window={window!r} must be a positive number of seconds.")
        if isinstance(only := sandbox_id(sandboxes), str):
            sandboxes = [only]
        ids = None if sandboxes is None else sorted(map(sandbox_id, sandboxes))
        self.real = is_real(source)
        self._names = choose_metrics(metrics, physical=self.real and ids is None)
        self._window = None if self._recorded else window
        self._history = _read(source, ids) if isinstance(source, RecordedRun) else MetricHistory(ids)
        self._pending: deque[Event] = deque()
        self._newest: Event | None = None
        self._collecting = threading.Lock()
        self._placed = ""
        self._plotted: tuple[str, ...] = ()
        #: The widget with the figures.
        self.chart = self._new_chart()
        place = source.path if isinstance(source, RecordedRun) else source.address
        super().__init__(
            ("series", f"{owner} {place} {self._names} {ids}"),
            source,
            ipywidgets.VBox([self.chart]).add_class("sl-series"),
        )
        if self._recorded:
            self._show()
        else:
            self.begin()

    @property
    def figure(self) -> Any:
        """The Bokeh model to extend or save: the figure of a single metric, or a grid of `figures`."""
        return self._current().figure

    @property
    def figures(self) -> dict[str, Any]:
        """The ``bokeh.plotting.figure`` of each metric, by name."""
        return dict(zip(self._plotted, self._current().figures, strict=True))

    def save(self, path: str | Path) -> Path:
        """Write the charts as a web page that works offline, and return its path."""
        return self._current().save(path)

    def text(self) -> str:
        """Return the charts as text."""
        return self._current().text()

    def csv(self) -> str:
        """Return the samples of `metrics` as CSV."""
        return series(self.metrics(), real=self.real).csv()

    def metrics(self) -> dict[str, list[Any]]:
        """Return each node's recent samples, like ``cluster.metrics()``; for a recorded run, all samples."""
        samples = self._cluster.metrics() if self._recorded else self._cluster.live_snapshot.samples
        return {node: list(kept) for node, kept in sorted(samples.items())}

    @property
    def events(self) -> list[Event]:
        """The most recent events; for a recorded run, all events."""
        return self._cluster.events() if self._recorded else super().events

    @property
    def note(self) -> str:
        """Why the live charts may be out of date; empty if they are current."""
        return "" if self._recorded else super().note

    def show_placement(self, sandbox: str) -> None:
        """Show the placement scores of this sandbox."""
        self._placed = sandbox
        if self._recorded:
            self._show()
        self._live.draw()

    def backfill(self, samples: Iterable[CompactSample]) -> None:
        """Add samples from before the panel was opened."""
        with self._lock:
            self._history.clear_samples()
            for sample in sorted(samples, key=lambda short: short[0]):
                self._history.add_samples({sample[1]: [expand_sample(sample)]})
        self._live.draw()

    def live_widgets(self) -> list[Any]:
        """Return the chart."""
        return [self.chart]

    def changed(self) -> None:
        """Collect new events now: in a restart storm the snapshot would drop some before the next redraw."""
        self._collect()
        super().changed()

    def _collect(self) -> None:
        with self._collecting:
            events = list(self._cluster.live_snapshot.events)
            if new := list(takewhile(lambda event: event is not self._newest, reversed(events))):
                self._newest = new[0]
                self._pending.extend(reversed(new))

    def draw(self, snapshot: ClusterSnapshot) -> None:
        """Add new data to the charts."""
        with self._lock:
            history = self._history
            snapshot = self._cluster.live_snapshot.snapshot  # the argument predates the wait for the lock
            self._collect()
            history.add_samples(self.metrics())
            while self._pending:
                history.add_event(self._pending.popleft())
            if snapshot is self._cluster.live_snapshot.snapshot:
                history.reconcile(snapshot)
            history.forget(history.end - _RETENTION)
            self._show()

    def retire(self, note: str) -> None:
        """Stop updating, and say so below the charts."""
        super().retire(note)
        self.chart.note = note

    def close(self) -> None:
        """Stop updating and remove the charts; `figure` and `text` keep the data up to now. Safe to call twice."""
        try:
            self._current()
        finally:
            super().close()

    def _new_chart(self) -> Chart:
        return Chart(height=210)

    def _plots(self) -> dict[str, Plot]:
        plots = metric_plots(
            self._history, self._names, real=self.real, window=self._window, placed=self._placed
        )
        return dict(zip(self._names, plots, strict=True))

    def _show(self) -> None:
        plots = self._plots()
        self._plotted = tuple(plots)
        self.chart.show(plots.values())
        self.chart.note = self.note

    def _current(self) -> Chart:
        """Return the chart, without the delay of the next drawing."""
        if not self._recorded and not self.closed:
            self._draw()
        return self.chart


def _source(subject: Charted) -> LiveCluster | RecordedRun:
    """Return what has the subject's samples: for a sandbox, its cluster."""
    handle = handle_of(subject)
    source: LiveCluster | RecordedRun = handle.cluster if isinstance(handle, SandboxOf) else handle
    refuse_async(source, "The chart")
    if not isinstance(source, RecordedRun) and not hasattr(source, "live_snapshot"):
        raise InvalidSpec(f"Cannot chart {source!r}: pass a cluster, a sandbox or open_history().")
    return source


def _read(history: RecordedRun, sandboxes: list[str] | None) -> MetricHistory:
    metrics = MetricHistory(sandboxes, limit=KEPT)
    metrics.add_samples(history.metrics())
    for event in history.events():
        metrics.add_event(event)
    return metrics


def series_panel(
    cluster: Charted,
    metrics: Iterable[str] | None = None,
    *,
    sandboxes: Iterable[SandboxLike] | None = None,
    window: Duration = 60.0,
) -> SeriesPanel:
    """Return Bokeh charts of a cluster's metrics.

    They stay live until ``close()``, until the same panel is opened again, or until the kernel exits.

    Parameters
    ----------
    cluster
        A cluster, a sandbox, or a recorded run from `superlearner.open_history`.
    metrics
        Any of ``calls``, ``latency``, ``mailbox``, ``restarts``, ``placement``, and for nodes ``cpu``, ``memory``,
        ``network``, ``delay``. By default all that apply.
    sandboxes
        The ids of the sandboxes to include, which need not exist yet. By default all.
    window
        The length of the live time axis, in seconds.

    Notes
    -----
    - A chart shows the eight nodes or sandboxes with the highest values, four for latency, and says if it leaves any
      out.
    - A live panel starts with the retained samples and the last 400 events, and keeps one hour. Beyond 400 points in
      a line it downsamples the older ones, keeping peaks.
    - Runs recorded by version 0.1 show the slowest call instead of percentiles, and have no mailbox lengths.
    - On the static site ``figure`` and ``save`` are unavailable, because its Python has no NumPy.
    """
    return SeriesPanel(cluster, metrics, sandboxes=sandboxes, window=window)
