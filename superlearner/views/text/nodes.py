"""The nodes of a cluster as cards: each metric with its unit, and "–" where nothing was measured.

>>> from superlearner.core.info import NodeInfo
>>> alpha = NodeInfo("alpha", "tls://127.0.0.1:1", 42, "up", "healthy", cpu=3.0, uptime=75.0, sandboxes=("shop",))
>>> print(nodes([alpha], real=True, now=100.0).text())
1 node (real)
node   status  health     lease  cpu    memory  uptime      sandboxes
alpha  ● up    ● healthy  –      3.0 %  –       1 min 15 s  shop
"""

from collections.abc import Sequence
from dataclasses import asdict
from datetime import tzinfo
from typing import Any

from superlearner._util.immutable import immutable
from superlearner.core.health.links import LinkInfo
from superlearner.core.info import ClusterStatus, LeaseInfo, NodeInfo
from superlearner.core.link_faults import CLIENT, SCHEDULER, FaultRecord, cut_off, frozen
from superlearner.core.reason_codes import GRACEFUL
from superlearner.views.text import numbers as fmt
from superlearner.views.text.faults import endpoints
from superlearner.views.text.status_marks import Tone, mark, origin


@immutable
class NodeCard:
    """One node's card; every field but `key`, `load` and the tones is ready-made text."""

    key: str
    name: str
    address: str
    pid: str
    status: str
    symbol: str
    status_tone: Tone
    health: str
    health_symbol: str
    tone: Tone
    #: Its injected faults: ``paused``, ``cut off``.
    flags: tuple[str, ...]
    lease: str
    cpu: str
    memory: str
    uptime: str
    last_seen: str
    sandboxes: tuple[str, ...]
    #: What is wrong with it, in sentences.
    trouble: str
    #: Fractions from 0 to 1; None where nothing was measured.
    cpu_load: float | None
    memory_load: float | None
    #: One sentence for screen readers and the tool tip.
    description: str


@immutable
class NodesView:
    """One card per node, sorted by name."""

    real: bool
    cards: tuple[NodeCard, ...]
    #: The cluster in one line, empty where it is not known.
    summary: str = ""
    tone: Tone = "quiet"
    note: str = ""

    def text(self) -> str:
        """Return the cards as an aligned table."""
        heading = f"{fmt.count(len(self.cards), 'node')} ({origin(self.real)})"
        heading += fmt.states([card.status for card in self.cards])
        heading = "\n".join(line for line in (heading, self.summary, self.note) if line)
        if not self.cards:
            return heading
        header = ("node", "status", "health", "lease", "cpu", "memory", "uptime", "sandboxes")
        rows = [
            (
                card.name,
                ", ".join((f"{card.symbol} {card.status}", *card.flags)),
                f"{card.health_symbol} {card.health}",
                card.lease,
                card.cpu,
                card.memory,
                card.uptime,
                ", ".join(card.sandboxes) or "none",
            )
            for card in self.cards
        ]
        troubles = [f"{card.name}: {card.trouble}" for card in self.cards if card.trouble]
        return "\n".join([heading, fmt.table(header, rows), *troubles])

    def as_dict(self) -> dict[str, Any]:
        """Return the view as plain data, for a widget's trait."""
        cards = [asdict(c) | {"sandboxes": list(c.sandboxes), "flags": list(c.flags)} for c in self.cards]
        return asdict(self) | {"cards": cards, "text": self.text()}


def nodes(
    infos: Sequence[NodeInfo],
    *,
    real: bool,
    now: float,
    status: ClusterStatus | None = None,
    faults: Sequence[FaultRecord] = (),
    note: str = "",
    tz: tzinfo | None = None,
) -> NodesView:
    """Turn ``cluster.nodes()`` into cards, sorted by name so that a card keeps its place.

    Parameters
    ----------
    infos
        The nodes.
    real
        Whether the nodes are real or simulated. Required, because every view is labelled with it.
    now
        The time of the snapshot, in Unix seconds; ages are relative to it.
    status
        ``cluster.status()``, for the summary line.
    faults
        ``cluster.chaos.faults()``, to mark the nodes with injected faults.
    note
        A caveat to show with the view.
    tz
        The time zone for timestamps; local time by default.
    """
    cards = tuple(_card(info, now, faults, tz) for info in sorted(infos, key=lambda info: info.name))
    if status is None:
        return NodesView(real, cards, note=note)
    return NodesView(real, cards, cluster(status), mark(status.cluster_health).tone, note)


def cluster(status: ClusterStatus) -> str:
    """Sum up ``cluster.status()`` in one line.

    >>> cluster(ClusterStatus(("alpha", "beta"), 2, 2, "healthy", True, "running", reachable_nodes=2, lease=3.0))
    '● healthy: 2 of 2 nodes healthy, quorum (2 of 2 reachable, policy quorum), lease 3 s, control plane running'
    """
    health = mark(status.cluster_health)
    quorum = "quorum" if status.quorum else "NO quorum"
    reach = f"{status.reachable_nodes} of {status.total_nodes} reachable, policy {status.partition}"
    well = f"{status.healthy_nodes} of {fmt.count(status.total_nodes, 'node')} healthy"
    lease = "" if status.lease is None else f" lease {status.lease:g} s,"
    return f"{health.symbol} {health.word}: {well}, {quorum} ({reach}),{lease} control plane {status.control_plane}"


def is_withheld(held: LeaseInfo) -> bool:
    """Return whether a lease has expired because the scheduler cannot renew it, as in an outage of its object store."""
    return held.ends_at <= held.heard_at


def lease(held: LeaseInfo | None, tz: tzinfo | None = None) -> str:
    """Describe the state of a lease.

    >>> from datetime import UTC
    >>> lease(LeaseInfo(0.0, 3.1)), lease(LeaseInfo(0.0, 43_384.12, suspected=True), UTC), lease(None)
    ('held', 'expires 12:03:04.120', '–')
    >>> lease(LeaseInfo(5.0, 5.0))
    'expired'
    """
    if held is None:
        return fmt.UNKNOWN
    if is_withheld(held):
        return "expired"
    return f"expires {fmt.clock(held.ends_at, tz)}" if held.suspected else "held"


def round_trip(link: LinkInfo) -> str:
    """Describe the measurement of a link.

    >>> round_trip(LinkInfo("client", "beta", "unreachable", 6.0))
    'no reply for 6.0 s'
    """
    if link.status == "unreachable":
        return f"no reply for {fmt.seconds(link.seconds)}"
    return f"{'slow ' if link.status == 'slow' else ''}round trip of {fmt.seconds(link.seconds)}"


def link_facts(info: NodeInfo, *, only_bad: bool = False) -> dict[str, str]:
    """Describe the slowest measurement between a node and each other end."""
    facts = {}
    for link in sorted(info.links, key=lambda link: link.seconds):
        other = link.target if link.source == info.name else link.source
        if not only_bad or (link.status != "healthy" and link.fault is None):
            facts[f"Link with {'clients' if other == CLIENT else other}"] = round_trip(link)
    return dict(sorted(facts.items()))


def _trouble(info: NodeInfo, cut: Sequence[str], tz: tzinfo | None) -> str:
    """Describe a node's problems; return an empty string if it has none."""
    problems = []
    if info.lease is not None and info.lease.suspected:
        since = fmt.clock(info.lease.heard_at, tz)
        over = fmt.clock(info.lease.ends_at, tz)
        problems.append(f"No heartbeat since {since}; its lease expires by {over}.")
    if info.reason_code in GRACEFUL:
        problems.append(f"Shut down: {info.reason}.")
    elif info.reason is not None:
        problems.append(f"Lost: {info.reason}.")
    if cut:
        problems.append(f"Cut off from {endpoints(cut)}.")
    problems += [f"{label}: {text}." for label, text in link_facts(info, only_bad=True).items()]
    return " ".join(problems)


def _card(info: NodeInfo, now: float, faults: Sequence[FaultRecord], tz: tzinfo | None = None) -> NodeCard:
    status = mark(info.status)
    health = mark(info.health)
    gone = info.status == "down"
    memory_load = info.memory / info.memory_limit if info.memory is not None and info.memory_limit else None
    # A dead node's last metrics are stale.
    cpu, memory = (None, None) if gone else (info.cpu, info.memory)
    uptime = None if gone else info.uptime
    cut = cut_off(info.name, faults)
    flags = ["paused"] if frozen(info.name, faults) else []
    if SCHEDULER in cut:
        flags.append("cut off")
    words = [status.word, *flags, health.word, f"CPU {fmt.percent(cpu)}", f"memory {fmt.size(memory)}"]
    return NodeCard(
        key=info.name,
        name=info.name,
        address=info.address,
        pid=fmt.UNKNOWN if info.pid is None else str(info.pid),
        status=status.word,
        symbol=status.symbol,
        status_tone=status.tone,
        health=health.word,
        health_symbol=health.symbol,
        tone=health.tone if health.tone != "good" else status.tone,
        flags=tuple(flags),
        lease=lease(info.lease, tz),
        cpu=fmt.percent(cpu),
        memory=fmt.size(memory),
        uptime=fmt.seconds(uptime),
        last_seen=fmt.age(info.last_seen, now),
        sandboxes=tuple(info.sandboxes),
        trouble=_trouble(info, cut, tz),
        cpu_load=None if cpu is None else min(1.0, cpu / 100),
        memory_load=None if gone or memory_load is None else min(1.0, memory_load),
        description=f"node {info.name}: {', '.join(words)}, {fmt.count(len(info.sandboxes), 'sandbox', 'sandboxes')}",
    )
