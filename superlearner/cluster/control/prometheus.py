"""Exports Prometheus metrics for nodes, sandboxes and alerts on the Dask scheduler's ``/metrics`` page."""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable, Iterable, Iterator, Mapping
from importlib.util import find_spec
from typing import Any, get_args

from superlearner.core.health.alerts import Rule, Severity
from superlearner.core.snapshot.cluster import ClusterSnapshot

#: Name, sample key, factor to the base unit, and help text. Counter names end in ``_total``.
Metric = tuple[str, str, float, str]
_NODES: tuple[Metric, ...] = (
    ("node_cpu_ratio", "cpu", 0.01, "Share of the machine's CPUs used by a node and its sandboxes"),
    ("node_memory_bytes", "memory", 1, "Memory used by a node and its sandboxes"),
    ("node_network_bytes_per_second", "network", 1, "Network traffic of a node's machine"),
    ("node_loop_delay_seconds", "delay", 1, "Longest delay of a node's event loop since the last sample"),
)
_SANDBOXES: tuple[Metric, ...] = (
    ("sandbox_cpu_cores", "cpu", 1, "CPU cores used by a sandbox"),
    ("sandbox_memory_bytes", "memory", 1, "Memory used by a sandbox"),
    ("sandbox_calls_total", "answered", 1, "Calls handled by a sandbox since it started on its node"),
    ("sandbox_errors_total", "errors", 1, "Handled calls that resulted in an error"),
    ("sandbox_calls_per_second", "calls", 1, "Calls handled by a sandbox per second"),
    ("sandbox_latency_seconds", "latency", 1, "Duration of the slowest call since the last sample"),
)

#: Exported even when zero, since Prometheus cannot compare an absent series.
_FIRING = [("firing", rule, severity) for rule in get_args(Rule) for severity in get_args(Severity)]


def publish(now: Callable[[], ClusterSnapshot]) -> Callable[[], None]:
    """Register a cluster's metrics and return a function that removes them; a no-op without ``prometheus_client``."""
    if find_spec("prometheus_client") is None:
        return lambda: None
    from prometheus_client import REGISTRY

    collector = Collector(now)
    REGISTRY.register(collector)
    return lambda: REGISTRY.unregister(collector)


class Collector:
    """Builds the metrics on each scrape, omitting unmeasured values."""

    def __init__(self, now: Callable[[], ClusterSnapshot]) -> None:
        self._now = now

    def describe(self) -> list[Any]:
        """Return nothing, which allows several clusters in one process."""
        return []

    def collect(self) -> Iterator[Any]:
        """Yield the metric families."""
        snapshot = self._now()
        up = {node.name for node in snapshot.nodes() if node.status != "down"}
        samples = {name: sample for name, sample in sorted(snapshot.measured.items()) if name in up}
        yield _counts("nodes", "Nodes", ("state",), ((node.status,) for node in snapshot.nodes()))
        yield _quorum(snapshot)
        yield _counts("sandboxes", "Sandboxes", ("state",), ((info.status,) for info in snapshot.sandboxes()))
        alerts = ((alert.state, alert.rule, alert.severity) for alert in snapshot.alerts)
        yield _counts("alerts", "Alerts", ("state", "rule", "severity"), alerts, always=_FIRING)
        yield _restarts(snapshot)
        for metric in _NODES:
            yield _family(metric, ("node",), (((name,), sample) for name, sample in samples.items()))
        for metric in _SANDBOXES:
            found = (
                ((id, name), metrics)
                for name, sample in samples.items()
                for id, metrics in sample.get("sandboxes", {}).items()
            )
            yield _family(metric, ("sandbox", "node"), found)


def _counts(
    name: str,
    what: str,
    labels: tuple[str, ...],
    found: Iterable[tuple[str, ...]],
    always: Iterable[tuple[str, ...]] = (),
) -> Any:
    from prometheus_client.core import GaugeMetricFamily

    family, counts = (
        GaugeMetricFamily(f"superlearner_{name}", f"{what} by state", labels=labels),
        Counter(found),
    )
    for values in sorted({*counts, *always}):
        family.add_metric(values, counts[values])
    return family


def _quorum(snapshot: ClusterSnapshot) -> Any:
    from prometheus_client.core import GaugeMetricFamily

    what = "1 while more than half of the nodes are reachable, else 0"
    return GaugeMetricFamily("superlearner_quorum", what, value=int(snapshot.status().quorum))


def _restarts(snapshot: ClusterSnapshot) -> Any:
    from prometheus_client.core import CounterMetricFamily

    what = "Restarts of a sandbox's OS process"
    family = CounterMetricFamily("superlearner_sandbox_restarts", what, labels=["sandbox"])
    for info in snapshot.sandboxes():
        family.add_metric([info.id], info.restarts)
    return family


def _family(
    metric: Metric, labels: tuple[str, ...], found: Iterator[tuple[tuple[str, ...], Mapping[str, Any]]]
) -> Any:
    from prometheus_client.core import CounterMetricFamily, GaugeMetricFamily

    name, key, factor, what = metric
    kind = CounterMetricFamily if name.endswith("_total") else GaugeMetricFamily
    family = kind(f"superlearner_{name}", what, labels=labels)
    for values, sample in found:
        if sample.get(key) is not None:
            family.add_metric(values, sample[key] * factor)
    return family
