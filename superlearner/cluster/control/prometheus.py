"""Exports Prometheus metrics for nodes, sandboxes and alerts on the Dask scheduler's ``/metrics`` page."""

from collections import Counter
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from importlib.util import find_spec
from itertools import accumulate, chain
from typing import Any, NamedTuple, get_args

from superlearner.core.health.alerts import Rule, Severity
from superlearner.core.health.deliveries import OutboxStatus
from superlearner.core.health.latency import BOUNDS, CallDurations
from superlearner.core.health.node_losses import NodeLosses
from superlearner.core.health.overload import Overloads
from superlearner.core.snapshot.cluster import ClusterSnapshot

Labels = tuple[str, ...]
#: The label values and the value of each time series.
Rows = list[tuple[Labels, float]]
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
    ("sandbox_errors_total", "errors", 1, "Failed calls of a sandbox, including an actor's exceptions"),
    ("sandbox_queue_length", "queue", 1, "Messages that have arrived for a sandbox, but have not started"),
    ("sandbox_outbox_length", "outbox", 1, "Stored calls and steps that an actor has pending"),
    ("sandbox_outbox_age_seconds", "outbox_age", 1, "Age of an actor's oldest pending stored call or step"),
    ("sandbox_calls_per_second", "calls", 1, "Calls handled by a sandbox per second"),
    ("sandbox_latency_seconds", "latency", 1, "Duration of the slowest call since the last sample"),
)

#: Exported even when zero, since Prometheus cannot compare an absent series.
_FIRING = [("firing", rule, severity) for rule in get_args(Rule) for severity in get_args(Severity)]


class Totals(NamedTuple):
    """The counters of the whole cluster.

    Their series exist from the start and outlive every sandbox, so Prometheus sees each increase.
    """

    durations: CallDurations
    losses: NodeLosses
    overloads: Overloads
    #: Not a counter: the last report of each actor that uses stored calls, also while it is down.
    outboxes: Mapping[str, OutboxStatus]


def publish(now: Callable[[], ClusterSnapshot], totals: Totals) -> Callable[[], None]:
    """Register a cluster's metrics and return a function that removes them; a no-op without ``prometheus_client``."""
    if find_spec("prometheus_client") is None:
        return lambda: None
    from prometheus_client import REGISTRY

    collector = Collector(now, totals)
    REGISTRY.register(collector)
    return lambda: REGISTRY.unregister(collector)


class Collector:
    """Builds the metrics on each scrape, omitting unmeasured values."""

    def __init__(self, now: Callable[[], ClusterSnapshot], totals: Totals) -> None:
        self._now = now
        self._totals = totals

    def describe(self) -> list[Any]:
        """Return nothing, which allows several clusters in one process."""
        return []

    def collect(self) -> Iterator[Any]:
        """Yield the metric families."""
        from prometheus_client.core import CounterMetricFamily, GaugeMetricFamily, HistogramMetricFamily

        for name, help, labels, rows in chain(_metrics(self._now()), _counters(self._totals)):
            kind = CounterMetricFamily if name.endswith("_total") else GaugeMetricFamily
            family = kind(f"superlearner_{name}", help, labels=labels)
            for values, value in rows:
                family.add_metric(values, value)
            yield family

        durations = self._totals.durations
        bounds = [*map(str, BOUNDS), "+Inf"]
        yield HistogramMetricFamily(
            "superlearner_call_duration_seconds",
            "Time from the arrival of a call at its node to its end",
            buckets=list(zip(bounds, accumulate(durations.counts), strict=True)),
            sum_value=durations.seconds,
        )


def _counters(totals: Totals) -> Iterator[tuple[str, str, Labels, Rows]]:
    overloads = totals.overloads.totals
    yield "node_losses_total", "Unplanned losses of nodes", (), [((), totals.losses.total)]
    yield "calls_refused_total", "Calls that found a queue full", (), [((), overloads["refused"])]
    yield (
        "messages_dropped_total",
        "Casts and sends that found a queue full, or their sandbox migrating or gone",
        (),
        [((), overloads["dropped"])],
    )
    failed: Rows = [((actor,), status.failed) for actor, status in sorted(totals.outboxes.items())]
    yield "sandbox_failed_calls", "Failed stored calls that an actor holds", ("sandbox",), failed


def _metrics(snapshot: ClusterSnapshot) -> Iterator[tuple[str, str, Labels, Rows]]:
    """Yield the name, help text, label names and rows of each metric."""
    nodes = snapshot.nodes()
    sandboxes = snapshot.sandboxes()
    yield "nodes", "Nodes by state", ("state",), _counts((node.status,) for node in nodes)
    quorum = int(snapshot.status().quorum)
    yield "quorum", "1 while more than half of the nodes are reachable, else 0", (), [((), quorum)]
    yield "sandboxes", "Sandboxes by state", ("state",), _counts((info.status,) for info in sandboxes)
    alerts = ((alert.state, alert.rule, alert.severity) for alert in snapshot.alerts)
    yield "alerts", "Alerts by state", ("state", "rule", "severity"), _counts(alerts, always=_FIRING)
    findings = _counts((one.rule, one.sandbox) for one in snapshot.findings())
    yield "findings", "1 while a sandbox stalls, falls behind or fails calls", ("rule", "sandbox"), findings
    restarts: Rows = [((info.id,), info.restarts) for info in sandboxes]
    yield "sandbox_restarts_total", "Restarts of a sandbox's OS process", ("sandbox",), restarts

    up = {node.name for node in nodes if node.status != "down"}
    of_nodes = [((node,), sample) for node, sample in sorted(snapshot.measured.items()) if node in up]
    of_sandboxes = [
        ((id, *node), own) for node, sample in of_nodes for id, own in sample.get("sandboxes", {}).items()
    ]
    yield from _measured(_NODES, ("node",), of_nodes)
    yield from _measured(_SANDBOXES, ("sandbox", "node"), of_sandboxes)


def _counts(found: Iterable[Labels], always: Iterable[Labels] = ()) -> Rows:
    counts = Counter(found)
    return [(values, counts[values]) for values in sorted({*counts, *always})]


def _measured(
    metrics: Iterable[Metric], labels: Labels, samples: Sequence[tuple[Labels, Mapping[str, Any]]]
) -> Iterator[tuple[str, str, Labels, Rows]]:
    for name, key, factor, help in metrics:
        rows = [(values, sample[key] * factor) for values, sample in samples if sample.get(key) is not None]
        yield name, help, labels, rows
