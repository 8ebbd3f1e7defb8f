"""Health: metrics, scores, bottlenecks, anomalies and alerts."""

from collections.abc import Iterable
from dataclasses import asdict
from typing import Any, Literal

from superlearner._util.immutable import immutable
from superlearner.arsenal.access import caller_access, visible_to
from superlearner.arsenal.operation import AwaitedCluster, Field, Params, Result, operation
from superlearner.arsenal.operations.cluster import NoParams
from superlearner.arsenal.operations.nodes import known_node
from superlearner.arsenal.results.listing import Next, Page, Total, page
from superlearner.core.health.alerts import Alert, AlertState, Rule, Severity
from superlearner.core.health.anomalies import MIN_SAMPLES, Anomaly, anomalies
from superlearner.core.health.bottlenecks import Resource
from superlearner.core.health.scores import Score
from superlearner.errors import NoAlert, UnknownNode

# -- Metrics ------------------------------------------------------------------------------------------


class NodeSample(Result):
    """One sample of a node; null: not measured."""

    at: float = Field(description="Unix time in seconds.")
    cpu: float | None = Field(description="CPU utilisation of the machine, in percent.")
    memory: int = Field(description="Bytes used by the node and its sandboxes.")
    memory_used: int = Field(description="Bytes in use on the machine, or by the node if it has a limit.")
    memory_total: int = Field(description="Total bytes of the machine, or the node's limit.")
    network: float | None = Field(
        description="Network traffic of the machine in bytes per second, in and out."
    )
    delay: float = Field(description="Maximum event loop lag in seconds.")
    uptime: float = Field(description="Seconds.")
    processes: int = Field(description="Number of processes in all of the node's sandboxes.")
    sandboxes: int = Field(description="Number of measured sandboxes.")

    @classmethod
    def of(cls, sample: dict[str, Any]) -> NodeSample:
        """Return the row of a sample."""
        plain = {name: sample[name] for name in cls.model_fields}
        return cls(**plain | {"sandboxes": len(sample["sandboxes"])})


class NodeQuery(Params):
    """Filters for nodes."""

    node: str | None = Field(None, max_length=63, description="Only this node.")


class Newest(Result):
    """The newest sample of each node."""

    nodes: dict[str, NodeSample]
    not_measured: list[str] = Field(description="Nodes without a sample yet.")


@operation("GET", "/distributed/metrics", access="read", timeout=30.0, errors=[UnknownNode])
async def cluster_metrics(cluster: AwaitedCluster, params: NodeQuery) -> Newest:
    """Return the newest sample of each node; every node is measured every 2 s."""
    await known_node(cluster, params.node)
    found = await cluster.metrics()
    wanted = {name: samples for name, samples in found.items() if params.node in {None, name}}
    return Newest(
        nodes={name: NodeSample.of(samples[-1]) for name, samples in sorted(wanted.items()) if samples},
        not_measured=sorted(name for name, samples in wanted.items() if not samples),
    )


class HistoryQuery(NodeQuery):
    """Filters for samples."""

    since: float = Field(0.0, ge=0, description="Only samples after this Unix time, for polling clients.")
    limit: int = Field(
        100, ge=1, le=1000, description="Maximum number of samples per node; the newest are returned."
    )


class History(Result):
    """The samples of each node, oldest first."""

    nodes: dict[str, list[NodeSample]]


@operation("GET", "/distributed/metrics/history", access="read", timeout=30.0, errors=[UnknownNode])
async def metrics_history(cluster: AwaitedCluster, params: HistoryQuery) -> History:
    """Return the retained samples of each node: by default the newest 100."""
    await known_node(cluster, params.node)
    nodes = {
        name: [NodeSample.of(sample) for sample in samples if sample["at"] > params.since][-params.limit :]
        for name, samples in sorted((await cluster.metrics()).items())
        if params.node in {None, name}
    }
    return History(nodes=nodes)


# -- Scores -------------------------------------------------------------------------------------------


class Health(Result):
    """Scores from 0 to 100, with reasons and advice."""

    health: Literal["healthy", "degraded", "critical"]
    score: int | None = Field(description="The cluster's score; null if nothing was measured.")
    why: str = Field(description="The reason for that score.")
    nodes: list[Score]
    sandboxes: list[Score] = Field(description="Up to 100 sandboxes that score below 100, worst first.")
    sandboxes_well: int = Field(description="Number of sandboxes with a score of 100.")
    sandboxes_unknown: int = Field(
        description="Number of sandboxes that have no score because they have not been measured yet."
    )
    advice: list[str] = Field(description="Up to 100 recommendations, most urgent first.")


@operation("GET", "/distributed/cluster/health", access="read", timeout=30.0)
async def cluster_health(cluster: AwaitedCluster, params: NoParams) -> Health:
    """Score the health of the cluster, from 0 to 100.

    A metric scores 100 up to half of its limit, 50 at its limit, and 0 when the resource is exhausted. A node or a
    sandbox gets the score of its worst metric. The cluster gets the mean score of its nodes or of its sandboxes,
    whichever is lower; at most 50 while a critical alert is firing, and 0 without a quorum. CPU use is the median of
    5 samples, and is not scored with fewer. A link counts only if it is slow or unreachable.
    """
    scored = await cluster.health()
    known = [one for one in scored.sandboxes if one.score is not None]
    return Health(
        health=(await cluster.status()).cluster_health,
        score=scored.score,
        why=scored.why,
        nodes=list(scored.nodes),
        sandboxes=sorted((one for one in known if one.score < 100), key=lambda one: (one.score, one.name))[
            :100
        ],
        sandboxes_well=sum(one.score == 100 for one in known),
        sandboxes_unknown=len(scored.sandboxes) - len(known),
        advice=list(scored.advice)[:100],
    )


class BottleneckList(Result):
    """Overloaded resources, worst first."""

    bottlenecks: list[Resource]
    judged: int = Field(description="Number of resources evaluated.")
    unjudged: int = Field(description="Number of resources skipped: fewer than 5 samples, or no limit.")


@operation("GET", "/distributed/cluster/bottlenecks", access="read", timeout=30.0)
async def find_bottlenecks(cluster: AwaitedCluster, params: NoParams) -> BottleneckList:
    """Find resources with more than 70 % utilisation, or with a queue.

    For nodes: CPU, memory and network of their machines (100 % is 1 Gbit/s). For sandboxes: the one core that each can
    use, the memory limit, and the mailboxes. Utilisation is the median of the newest 5 samples; a queue is the number
    of messages that were waiting in each of them, and ``method`` is what they wait behind.
    """
    found = await cluster.bottlenecks()
    return BottleneckList(bottlenecks=list(found.found), judged=found.judged, unjudged=found.unjudged)


@immutable
class AnomalyRow(Anomaly):
    """An anomaly in one metric."""

    of: Literal["node", "sandbox"]
    name: str
    figure: str


class AnomalyList(Result):
    """Metrics that have changed abnormally."""

    anomalies: list[AnomalyRow]
    judged: int = Field(description="Number of metrics with enough samples.")
    too_few: list[str] = Field(
        description="Up to 100 nodes, then sandboxes, that have too few samples of a metric."
    )
    too_few_total: int = Field(description="Total number of nodes and sandboxes with too few samples.")
    needed: int = Field(description="Number of samples required per metric; one is taken every 2 s.")


#: Minimum change of each metric for an anomaly.
OF_NODES = {"cpu": 10.0, "memory": 16e6, "network": 1e6, "processes": 10.0}
OF_SANDBOXES = {"cpu": 0.1, "memory": 8e6, "mailbox": 10.0}
Series = dict[tuple[Literal["node", "sandbox"], str, str], list[tuple[float, float]]]


def series_of(metrics: dict[str, list[dict[str, Any]]], where: dict[str, str | None]) -> Series:
    """Return the metrics of all nodes, and of all sandboxes on their current nodes, as time series."""
    found: Series = {}

    def add(
        of: Literal["node", "sandbox"], name: str, at: float, sample: dict[str, Any], names: Iterable[str]
    ) -> None:
        for figure in names:
            points = found.setdefault((of, name, figure), [])
            if sample.get(figure) is not None:
                points.append((at, float(sample[figure])))

    for node, samples in metrics.items():
        for sample in samples:
            add("node", node, sample["at"], sample, OF_NODES)
            for id, figures in sample["sandboxes"].items():
                if where.get(id) == node:
                    add("sandbox", id, sample["at"], figures, OF_SANDBOXES)
    return found


@operation("GET", "/distributed/cluster/anomalies", access="read", timeout=30.0)
async def find_anomalies(cluster: AwaitedCluster, params: NoParams) -> AnomalyList:
    """Detect spikes and drift in metrics, relative to their own earlier samples.

    A spike: one of the newest 5 samples has a modified z-score above 3.5 against the earlier samples (Iglewicz and
    Hoaglin, 1993). Drift: the exponentially weighted moving average of the newer half leaves the 3-sigma limits of the
    older half (Roberts, 1959). Metrics with fewer than 40 samples are skipped.
    """
    where = {info.id: info.node for info in await cluster.sandboxes(status="running")}
    metrics = await cluster.metrics()
    series = series_of(metrics, where)
    rows = []
    judged = 0
    too_few = {*metrics, *where} - {name for _, name, _ in series}
    for (of, name, figure), points in sorted(series.items()):
        found = anomalies(points, (OF_NODES if of == "node" else OF_SANDBOXES)[figure])
        if found is None:
            too_few.add(name)
            continue
        judged += 1
        rows += [AnomalyRow(of=of, name=name, figure=figure, **asdict(one)) for one in found]
    nodes_first = sorted(too_few, key=lambda name: (name not in metrics, name))
    return AnomalyList(
        anomalies=rows,
        judged=judged,
        too_few=nodes_first[:100],
        too_few_total=len(nodes_first),
        needed=MIN_SAMPLES,
    )


# -- Alerts ---------------------------------------------------------------------------------------------


class AlertQuery(Page):
    """Filters for alerts."""

    state: AlertState | None = None
    rule: Rule | None = None
    severity: Severity | None = None
    node: str | None = Field(None, max_length=63, description="Only alerts about this node.")
    sandbox: str | None = Field(None, max_length=63, description="Only alerts about this sandbox.")


class AlertList(Result):
    """Alerts, sorted by when their cause began."""

    alerts: list[Alert]
    total: Total
    next: Next
    firing: int = Field(description="Number of firing alerts.")


@operation("GET", "/distributed/alerts", access="read", timeout=30.0)
async def list_alerts(cluster: AwaitedCluster, params: AlertQuery) -> AlertList:
    """List the active alerts and the most recently resolved ones.

    Rules: ``node_failure``, ``resource_exhaustion``, ``sandbox_failure``, ``flapping``, ``unsaved_state``,
    ``lost_state``, ``overload``, ``class_mismatch``, ``deadlock``, ``undelivered_calls``, ``failed_calls``.
    An alert is pending until its
    cause has lasted for the rule's delay, then it fires; it is resolved once the cause is gone. The rules are evaluated
    on cluster events, and every 30 s. For live alerts, use ``events/stream?kind=alert_firing``.
    """
    known: list[Alert] = visible_to(caller_access.get(), await cluster.alerts())
    only = params.model_dump(include={"state", "rule", "severity", "node", "sandbox"}, exclude_none=True)
    wanted = [alert for alert in known if all(getattr(alert, name) == value for name, value in only.items())]
    shown, after, total = page(wanted, params, key=lambda alert: f"{alert.since:017.6f} {alert.id}")
    firing = sum(alert.state == "firing" for alert in known)
    return AlertList(alerts=shown, total=total, next=after, firing=firing)


class Acknowledgement(Params):
    """An acknowledgement of an alert."""

    id: str = Field(min_length=1, max_length=100, description="The id of the alert.")
    by: str = Field(min_length=1, max_length=100, description="Who acknowledges it.")
    note: str | None = Field(None, max_length=500, description="A note on what is being done about it.")


class AlertResult(Result):
    """One alert."""

    alert: Alert


@operation(
    "POST",
    "/distributed/alerts/{id}/acknowledgements",
    access="operate",
    timeout=30.0,
    idempotent=True,
    errors=[NoAlert],
)
async def acknowledge_alert(cluster: AwaitedCluster, params: Acknowledgement) -> AlertResult:
    """Acknowledge a pending or firing alert; it stays active while its cause lasts."""
    return AlertResult(alert=await cluster.acknowledge_alert(params.id, params.by, params.note))
