"""Collects a cluster's samples and events as time series and bands, in bounded memory."""

from collections import defaultdict, deque
from collections.abc import Collection, Iterable, Mapping
from dataclasses import replace
from itertools import groupby
from statistics import median_low
from typing import Any

from superlearner.core.health.samples import NODE
from superlearner.core.history import Event
from superlearner.core.snapshot.cluster import ClusterSnapshot
from superlearner.views.charts.plot import GREY, Band
from superlearner.views.text.alerts import PAST_RULE
from superlearner.views.text.faults import describe_fault
from superlearner.views.text.placement import Scores, scores
from superlearner.views.text.sentences import describe

#: Unix time and value; None begins a gap.
Point = tuple[float, float | None]
#: The quantities of a sandbox, each with its name in a sample.
_SANDBOX = {name: name for name in ("calls", "latency", "p50", "p99", "mailbox", "queue")}
_SANDBOX |= {"errors": "error_rate", "sandbox_memory": "memory"}
_COLORS = {"fault": GREY, "migration": "#4f9de8", "alert": "#e5534b"}
#: A line is interrupted where no sample came for this many sampling intervals.
_GAP = 2.5


class MetricHistory:
    """The metrics and events of a live or recorded cluster.

    `sandboxes` are the ids to include; None for all. `limit` is the maximum number of points in a line, and of bands;
    beyond it the older points are downsampled.
    """

    def __init__(self, sandboxes: Collection[str] | None = None, limit: int = 400) -> None:
        self._sandboxes = sandboxes
        self._limit = limit
        #: By quantity, then by node or sandbox.
        self.lines: defaultdict[str, dict[str, list[Point]]] = defaultdict(dict)
        #: The latest placement of each sandbox, newest last.
        self.placements: dict[str, Scores] = {}
        #: The node that last measured each sandbox.
        self.homes: dict[str, str] = {}
        #: The sandboxes that have lines, but no longer exist.
        self.deleted: set[str] = set()
        #: The earliest and the latest time seen.
        self.start = self.end = 0.0
        self._sampled: dict[str, float] = {}
        self._intervals: deque[float] = deque(maxlen=15)
        self._closed: deque[Band] = deque(maxlen=limit)
        self._open: dict[tuple[str, Any], Band] = {}

    def add_samples(self, metrics: Mapping[str, Iterable[Mapping[str, Any]]]) -> None:
        """Add those samples of ``cluster.metrics()`` that are new."""
        new = [
            (node, one) for node in metrics for one in metrics[node] if one["at"] > self._sampled.get(node, 0)
        ]
        for node, sample in sorted(new, key=lambda each: each[1]["at"]):
            at = sample["at"]
            self._saw(at)
            if node in self._sampled:
                self._intervals.append(at - self._sampled[node])
            self._sampled[node] = at
            gap = _GAP * median_low(self._intervals) if len(self._intervals) > 2 else None
            for quantity in NODE:
                self._append(quantity, node, (at, sample.get(quantity)), gap)
            for id, values in sample.get("sandboxes", {}).items():
                if self._includes(id):
                    self.homes[id] = node
                    for quantity, name in _SANDBOX.items():
                        self._append(quantity, id, (at, values.get(name)), gap)

    def clear_samples(self) -> None:
        """Forget all samples, so that earlier ones can be added."""
        self._sampled.clear()
        for quantity in (*NODE, *_SANDBOX):
            self.lines[quantity].clear()

    def add_event(self, event: Event) -> None:
        """Add the next event."""
        self._saw(event.at)
        if not self._includes(event.sandbox):
            return
        if event.sandbox and (found := scores(event)):
            self.placements.pop(event.sandbox, None)
            self.placements[event.sandbox] = found
            if len(self.placements) > self._limit:
                del self.placements[next(iter(self.placements))]
        id = event.detail.get("id")
        at = event.at
        if event.kind == "sandbox_destroyed" and event.sandbox:
            self._end_restarts(event.sandbox, at)
            self.deleted.add(event.sandbox)
        elif event.kind == "sandbox_created" and event.sandbox:
            self.deleted.discard(event.sandbox)
        match event.kind:
            case "process_restarted" | "sandbox_restarted" if event.sandbox:
                last, count = self.lines["restarts"].setdefault(event.sandbox, [(self.start, 0)])[-1]
                self._append("restarts", event.sandbox, (max(at, last), (count or 0) + 1))
            case "fault_injected":
                self._begin("fault", id, at, describe(event).text)
                if id is None:  # a kill has no duration
                    self._finish("fault", id, at)
            case "fault_reverted" | "healed":
                for fault in event.detail.get("faults", [id]):
                    self._finish("fault", fault, at)
            case "alert_firing":
                self._begin("alert", id, at, describe(event).text)
                if event.detail.get("rule") == PAST_RULE:
                    self._finish("alert", id, at)
            case "alert_resolved":
                self._finish("alert", id, at)
            case "sandbox_moving":
                self._begin("migration", event.sandbox, at, describe(event).text)
            case "sandbox_moved" | "move_rolled_back" | "sandbox_destroyed" | "sandbox_lost":
                self._finish("migration", event.sandbox, at)
            case "run_ended" | "cluster_stopped" | "cluster_started":
                for key in list(self._open):
                    self._finish(*key, event.detail.get("last_heard", at))

    def reconcile(self, snapshot: ClusterSnapshot) -> None:
        """Open and close the bands whose events were missed. All events up to `snapshot` must have been added."""
        self._saw(snapshot.at)
        self.deleted = {*self.homes, *self.lines["restarts"]} - snapshot.sandbox_rows.keys()
        active = {("fault", fault.id): (fault.at, describe_fault(fault)) for fault in snapshot.faults}
        for alert in snapshot.alerts:
            if alert.fired_at is not None and alert.rule != PAST_RULE and self._includes(alert.sandbox):
                active["alert", alert.id] = alert.fired_at, alert.summary
        for key, (at, note) in active.items():
            self._begin(*key, at, note)
        for kind, id in self._open.keys() - active.keys():
            row = snapshot.sandbox_rows.get(id) if kind == "migration" else None
            if row is None or row.status != "migrating":
                self._finish(kind, id, snapshot.at)

    def forget(self, before: float) -> None:
        """Drop what ended before a time."""
        self.start = max(self.start, before)
        for lines in self.lines.values():
            for name, points in list(lines.items()):
                while len(points) > 1 and points[1][0] < before:
                    del points[0]
                if points[-1][0] < before:
                    del lines[name]
        self.homes = {id: node for id, node in self.homes.items() if id in self.lines["calls"]}

    def bands(self) -> list[Band]:
        """Return faults, migrations and alerts. Overlapping ones of a kind are merged, so the shade stays light."""
        ongoing = [replace(band, end=self.end) for band in self._open.values()]
        groups: list[tuple[Band, list[str]]] = []
        for band in sorted([*self._closed, *ongoing], key=lambda band: (band.label, band.start)):
            if groups:
                last, notes = groups[-1]
                if last.label == band.label and band.start <= last.end:
                    groups[-1] = (replace(last, end=max(last.end, band.end)), [*notes, band.note])
                    continue
            groups.append((band, [band.note]))
        merged = (replace(band, note=_summary(notes)) for band, notes in groups if band.end >= self.start)
        return sorted(merged, key=lambda band: band.start)

    def _includes(self, sandbox: str | None) -> bool:
        return self._sandboxes is None or sandbox is None or sandbox in self._sandboxes

    def _saw(self, at: float) -> None:
        if at:
            self.start = min(self.start or at, at)
            self.end = max(self.end, at)

    def _begin(self, kind: str, id: Any, at: float, note: str) -> None:
        self._open.setdefault((kind, id), Band(at, at, kind, note, _COLORS[kind]))

    def _finish(self, kind: str, id: Any, at: float) -> None:
        if band := self._open.pop((kind, id), None):
            self._closed.append(replace(band, end=max(band.start, at)))

    def _end_restarts(self, sandbox: str, at: float) -> None:
        if points := self.lines["restarts"].get(sandbox):
            last, count = points[-1]
            points += [(max(at, last), count), (max(at, last), None)]

    def _append(self, quantity: str, name: str, point: Point, gap: float | None = None) -> None:
        points = self.lines[quantity].setdefault(name, [])
        at, value = point
        if points and at < points[-1][0]:  # a late sample from the node that a sandbox has left
            return
        if points and gap is not None and at - points[-1][0] > gap:
            points.append((points[-1][0], None))
        if len(points) > 1 and points[-1][1] == points[-2][1] == value:
            points.pop()  # a flat stretch needs only its ends
        points.append(point)
        if len(points) > self._limit:
            recent = self._limit // 3
            points[:-recent] = downsample(points[:-recent], self._limit // 10)


def downsample(points: list[Point], buckets: int) -> list[Point]:
    """Keep the first, last, lowest and highest point of each time bucket (M4, Jugel et al. 2014), and a gap.

    >>> downsample([(0, 1), (1, 2), (2, 9), (3, 2), (4, None), (5, 3), (6, 1)], 1)
    [(0, 1), (2, 9), (4, None), (6, 1)]
    """
    start = points[0][0]
    width = (points[-1][0] - start) / buckets or 1
    kept = []
    for _, group in groupby(points, lambda point: min(buckets - 1, (point[0] - start) // width)):
        bucket = list(group)
        ranked = [i for _, i in sorted((y, i) for i, (_, y) in enumerate(bucket) if y is not None)]
        gaps = [i for i, (_, y) in enumerate(bucket) if y is None]
        kept += [bucket[i] for i in sorted({0, len(bucket) - 1, *ranked[:1], *ranked[-1:], *gaps[:1]})]
    return kept


def _summary(notes: list[str]) -> str:
    return " ".join(notes[:3]) + (f" And {len(notes) - 3} more." if notes[3:] else "")
