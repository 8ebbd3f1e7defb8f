"""Scores from 0 to 100 for nodes, sandboxes and the cluster, each with reasons and recommendations.

By superlearner's own convention, a metric scores 100 up to half of its limit, 50 at the limit, where a warning begins,
and 0 when it is exhausted, with linear interpolation. The limits are in
`superlearner.core.health.thresholds.Thresholds`. A node or a sandbox gets its worst score, since one exhausted resource
stalls the rest. A metric with too few samples has no score.
"""

from collections.abc import Iterable, Mapping, Sequence
from dataclasses import replace
from itertools import islice
from typing import Any

from superlearner._util.immutable import immutable
from superlearner.core.health import links as link_rules
from superlearner.core.health.alert_rules import DiskFacts, NodeFacts, SandboxFacts
from superlearner.core.health.alerts import Alert
from superlearner.core.health.thresholds import DISK_LOW_BELOW, Thresholds

#: CPU use is the median of this many samples, to distinguish load from a burst.
CPU_SAMPLES = 5
#: The best score, and the score of a metric that has reached its limit.
_BEST_SCORE = 100
_AT_LIMIT = 50
#: The seconds of a link's round trip at which it scores 0.
_USELESS_LINK = 10.0
Sample = Mapping[str, Any]


@immutable
class Check:
    """One metric, compared with its limit."""

    what: str
    #: None: it was not measured often enough.
    value: float | None
    limit: float
    #: The value at which it scores 0.
    full: float
    score: int | None


@immutable
class Score:
    """The health of one node or sandbox."""

    name: str
    #: None: nothing is known yet.
    score: int | None
    checks: tuple[Check, ...] = ()
    #: How to fix each problem.
    advice: tuple[str, ...] = ()


@immutable
class ClusterScore:
    """The health of the cluster."""

    score: int | None
    #: One sentence: how the score came about.
    why: str
    nodes: tuple[Score, ...]
    sandboxes: tuple[Score, ...]
    advice: tuple[str, ...] = ()


def points(value: float, limit: float, full: float) -> int:
    """Return the score of a metric.

    >>> [points(value, limit=0.8, full=1.0) for value in (0.4, 0.6, 0.8, 0.9, 1.2)]
    [100, 75, 50, 25, 0]
    """
    half = limit / 2
    if value <= half:
        return _BEST_SCORE
    if value <= limit:
        return round(_BEST_SCORE - (_BEST_SCORE - _AT_LIMIT) * (value - half) / (limit - half))
    return max(0, round(_AT_LIMIT * (full - value) / (full - limit)))


def check(what: str, value: float | None, limit: float, full: float) -> Check:
    """Compare a metric with its limit."""
    return Check(what, value, limit, full, None if value is None else points(value, limit, full))


def steady(samples: Sequence[Sample], metric: str) -> float | None:
    """Return the median of the newest samples of a metric; None if there are too few.

    >>> steady([{"cpu": value} for value in (1.0, 90.0, 2.0, 3.0, None, 2.0)], "cpu")
    2.0
    >>> steady([{"cpu": 1.0}], "cpu") is None
    True
    """
    newest_first = (value for sample in reversed(samples) if (value := sample.get(metric)) is not None)
    known = list(islice(newest_first, CPU_SAMPLES))
    return None if len(known) < CPU_SAMPLES else float(sorted(known)[CPU_SAMPLES // 2])


def node_score(
    node: NodeFacts, samples: Sequence[Sample], limits: Thresholds, links: Sequence[link_rules.LinkInfo] = ()
) -> Score:
    """Score a node; of its `links`, only those that are not healthy count.

    >>> node_score(NodeFacts("beta", reachable=False), [], Thresholds()).advice
    ('Node beta is unreachable: check its machine, or restart it.',)
    >>> node_score(NodeFacts("beta", suspected=True, fault="cut-1"), [], Thresholds()).advice
    ('Node beta is silenced by the injected fault cut-1: call heal() to remove it.',)
    """
    if node.fault is not None and (node.suspected or not node.reachable):
        advice = f"Node {node.name} is silenced by the injected fault {node.fault}: call heal() to remove it."
        return Score(node.name, 0, advice=(advice,))
    if node.planned and not node.reachable:
        advice = (
            f"Node {node.name} was shut down as planned: remove it if nothing replaces it, or restart it."
        )
        return Score(node.name, None, advice=(advice,))
    if not node.reachable:
        advice = f"Node {node.name} is unreachable: check its machine, or restart it."
        return Score(node.name, 0, advice=(advice,))
    most = limits.memory_of(node.memory_total)
    checks = [
        check("memory", node.memory, most, 2 * most),
        check("processes", node.processes, limits.processes, 2 * limits.processes),
        check("machine memory", node.machine, limits.machine_short, limits.machine_full),
        check("cpu", _share(steady(samples, "cpu")), limits.busy, 1.0),
    ]
    if node.limit is not None:
        checks.append(check("memory limit", node.limit, 1.0, 2.0))
    if node.suspected:  # silent for half of its lease
        checks.append(check("silence", value=0.5, limit=0.5, full=1.0))
    scored = _scored(f"Node {node.name}", node.name, checks)
    return _with_links(scored, [link for link in links if link.status != "healthy"])


def _with_links(scored: Score, bad: Sequence[link_rules.LinkInfo]) -> Score:
    if not bad:
        return scored
    worst = max(link.seconds for link in bad)
    score = points(worst, link_rules.SLOW, _USELESS_LINK)
    return Score(
        scored.name,
        score if scored.score is None else min(score, scored.score),
        (*scored.checks, Check("round trip", worst, link_rules.SLOW, _USELESS_LINK, score)),
        (*scored.advice, *dict.fromkeys(map(link_rules.advice, bad))),
    )


def sandbox_score(sandbox: SandboxFacts, samples: Sequence[Sample], limits: Thresholds) -> Score:
    """Score a sandbox from its samples, each with the ``cpu`` and ``memory`` of this sandbox alone.

    >>> sandbox_score(SandboxFacts("shop", "running", memory=0.95), [], Thresholds()).score
    25
    >>> sandbox_score(SandboxFacts("shop", "suspended"), [], Thresholds()).score
    0
    """
    who = f"Sandbox {sandbox.id}"
    if sandbox.status == "suspended":
        return Score(sandbox.id, 0, advice=(f"{who} is suspended: check the alerts for the cause.",))
    if sandbox.status in {"failed", "lost", "stopped"}:
        advice = f"{who} is {sandbox.status}: check its event log for the cause, then restart it."
        return Score(sandbox.id, 0, advice=(advice,))
    if sandbox.deadlocked:
        return Score(
            sandbox.id, 0, advice=(f"{who} is stuck because of a deadlock: the alerts name the cycle.",)
        )
    if sandbox.responsive is False:
        why = "a handler is blocking, as its output shows"
        remedy = "Make it async, or restart the sandbox, with skip_call=True if it hangs in a stored call or timer."
        advice = f"{who} is not responding: {why}. {remedy}"
        return Score(sandbox.id, 0, advice=(advice,))
    checks = [
        check("memory", sandbox.memory, limits.nearly, 1.0),
        # One event loop serves all of its processes, so one core is all that it can use.
        check("cpu", steady(samples, "cpu"), limits.busy, 1.0),
    ]
    return _scored(who, sandbox.id, checks)


def _share(percent: float | None) -> float | None:
    return None if percent is None else percent / 100


#: The advice for each metric that exceeds its limit.
ADVICE = {
    "memory": "uses a lot of memory: find out what is growing, or give it more.",
    "processes": "runs a large number of processes: spread its sandboxes over more nodes.",
    "memory limit": "has reached its memory limit: migrate sandboxes away, or raise its worker's limit.",
    "machine memory": (
        "is on a machine that is low on memory: migrate sandboxes away, or add a node on another machine."
    ),
    "cpu": "is busy: spread its work over more sandboxes or nodes.",
    "silence": "is not sending heartbeats: check its machine and the network.",
}


def _scored(who: str, name: str, checks: Iterable[Check]) -> Score:
    known = tuple(checks)
    scores = [one.score for one in known if one.score is not None]
    problems = [one.what for one in known if one.score is not None and one.score <= _AT_LIMIT]
    advice = tuple(f"{who} {ADVICE[what]}" for what in problems)
    return Score(name, min(scores, default=None), known, advice)


def disk_points(disk: DiskFacts) -> int:
    """Return the score of the disk with the state directory.

    >>> [disk_points(DiskFacts("/state", free=free * 2**20)) for free in (0, 100, 1000)]
    [0, 25, 100]
    """
    if not disk.writable:
        return 0
    return _BEST_SCORE if disk.free >= DISK_LOW_BELOW else round(_AT_LIMIT * disk.free / DISK_LOW_BELOW)


def cluster_score(
    nodes: Iterable[Score], sandboxes: Iterable[Score], *, quorum: bool, disk: DiskFacts | None = None
) -> ClusterScore:
    """Score the cluster: 0 without a quorum, else the least of its disk and of the means of its nodes and sandboxes.

    >>> scored = cluster_score([Score("alpha", 100), Score("beta", 0)], [], quorum=True)
    >>> scored.score, scored.why
    (50, 'It is the mean of its nodes: 2 of 2 are scored.')
    """
    nodes = tuple(nodes)
    sandboxes = tuple(sandboxes)
    # Both ends of a link give the same advice.
    advice = tuple(dict.fromkeys(text for one in (*nodes, *sandboxes) for text in one.advice))
    room = _BEST_SCORE if disk is None else disk_points(disk)
    if disk is not None and room < _BEST_SCORE:
        advice = (disk.advice, *advice)
    if not quorum:
        first = (
            "At least half of the nodes are not sending heartbeats: recover them, or remove those that are "
            "permanently gone."
        )
        return ClusterScore(0, "There is no quorum.", nodes, sandboxes, (first, *advice))
    means = [(_mean(scores), what, scores) for what, scores in (("nodes", nodes), ("sandboxes", sandboxes))]
    known = [(mean, what, scores) for mean, what, scores in means if mean is not None]
    if disk is not None and room < min((mean for mean, *_ in known), default=_BEST_SCORE):
        return ClusterScore(room, f"It is the score of the disk of {disk.path}.", nodes, sandboxes, advice)
    if not known:
        why = (
            "Nothing has been measured yet." if nodes or sandboxes else "There are no nodes and no sandboxes."
        )
        return ClusterScore(None, why, nodes, sandboxes, advice)
    worst, what, scores = min(known, key=lambda one: one[0])
    counted = sum(one.score is not None for one in scores)
    why = f"It is the mean of its {what}: {counted} of {len(scores)} are scored."
    return ClusterScore(worst, why, nodes, sandboxes, advice)


def limited_by_alerts(scored: ClusterScore, alerts: Iterable[Alert]) -> ClusterScore:
    """Limit a cluster's score to 50 while a critical alert is firing: no metric may show its cause."""
    is_critical = any((alert.state, alert.severity) == ("firing", "critical") for alert in alerts)
    if is_critical and (scored.score is None or scored.score > _AT_LIMIT):
        return replace(scored, score=_AT_LIMIT, why="A critical alert is firing.")
    return scored


def _mean(scores: Sequence[Score]) -> int | None:
    known = [one.score for one in scores if one.score is not None]
    return round(sum(known) / len(known)) if known else None
