"""The cluster snapshot: an immutable value that views and health rules read.

A snapshot can come from a running cluster, from the journal of a stopped one, or from a simulation. It has the
read-only methods of `Cluster`: ``status nodes sandboxes sandbox groups tree``.
"""

from collections import defaultdict
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import field, replace
from typing import Any

from superlearner._util.fast_dataclass import changed
from superlearner._util.immutable import immutable
from superlearner.core.durability.shards import ShardId, missing_shards, shards_by_collection
from superlearner.core.health.alerts import Alert
from superlearner.core.health.findings import Finding, finding
from superlearner.core.health.links import LinkInfo
from superlearner.core.health.scores import ClusterScore
from superlearner.core.health.thresholds import cluster_health, node_health
from superlearner.core.history import Event
from superlearner.core.info import (
    ClusterStatus,
    GroupInfo,
    LeaseInfo,
    NodeInfo,
    ProcessInfo,
    SandboxInfo,
)
from superlearner.core.link_faults import FaultRecord
from superlearner.core.sandbox_references import SandboxLike, sandbox_id
from superlearner.core.scheduling.lease import safe_expiry
from superlearner.core.scheduling.quorum import can_decide
from superlearner.core.snapshot import trees
from superlearner.core.snapshot.rows import ClusterRow, EventWithRows, Rows
from superlearner.core.snapshot.saved_values import SavedValues
from superlearner.core.snapshot.table import Table
from superlearner.errors import MissedEvents, NoGroup, NoSandbox

#: The statuses in which a sandbox's processes are alive.
_ALIVE = frozenset({"starting", "running", "suspended", "migrating"})
#: Seconds after the creation of a shard in which its declaration is expected to create the next one.
_NEXT_SHARD_WITHIN = 5.0


@immutable
class ClusterSnapshot:
    """The state of a cluster at one point in time.

    >>> alpha = NodeInfo("alpha", "tls://a", 1, "up", "healthy", joined_at=10.0)
    >>> began = EventWithRows("cluster_started", seq=1, rows=Rows(at=10.0, complete=True))
    >>> joined = EventWithRows("node_joined", seq=2, rows=Rows(at=11.0, nodes={"alpha": alpha}))
    >>> later = ClusterSnapshot().after(began).after(joined)
    >>> later.seq, [(node.name, node.uptime) for node in later.nodes(now=15.0)]
    (2, [('alpha', 5.0)])
    """

    cluster: ClusterRow = field(default_factory=ClusterRow)
    #: The sequence number of the last event that it contains. Together with `run`, it identifies the snapshot.
    seq: int = 0
    #: The time of that event: Unix time in seconds, by the clock of the control plane.
    at: float = 0.0
    #: Whether it shows real processes.
    real: bool = True
    #: The active faults, oldest first.
    faults: tuple[FaultRecord, ...] = ()
    #: The alerts that are pending or firing.
    alerts: tuple[Alert, ...] = ()
    #: The cluster's health, without the scores of its nodes and sandboxes; None if not evaluated yet.
    health: ClusterScore | None = None
    node_rows: Table[NodeInfo] = field(default_factory=Table)
    sandbox_rows: Table[SandboxInfo] = field(default_factory=Table)
    group_rows: Table[GroupInfo] = field(default_factory=Table)
    tree_rows: Table[trees.Tree] = field(default_factory=Table)
    #: The latest sample of each node, with ``heard_at``.
    measured: Mapping[str, Mapping[str, Any]] = field(default_factory=dict)
    #: The values in the checkpoints of sandboxes that are traced, or that a view has watched.
    saved: Mapping[str, SavedValues] = field(default_factory=dict)

    @property
    def run(self) -> float:
        """When the control plane started: Unix time in seconds. Each start begins a new run."""
        return self.cluster.run

    @property
    def ended(self) -> bool:
        """Whether the cluster has stopped. If so, nothing in it is running, and `at` is the time it stopped."""
        return self.cluster.control_plane == "ended"

    # -- Updates

    def after(self, event: Event) -> ClusterSnapshot:
        """Return the snapshot after `event`; an event that it already contains changes nothing.

        The events must be consecutive, as they come from ``cluster.subscribe(handler)`` or from a recorded history.
        Only routine records, such as ``checkpoint_stored``, may be missing.

        Raises
        ------
        MissedEvents
            Events between this snapshot and `event` are missing.
        """
        rows = event.rows if isinstance(event, EventWithRows) else None
        if not event.seq and rows is not None and rows.at < self.at:
            return self
        new_run = rows is not None and rows.cluster is not None and rows.cluster.run != self.run
        if 0 < event.seq <= self.seq and not new_run:
            return self
        if rows is None or (event.seq - rows.skippable > self.seq + 1 and not rows.complete):
            raise MissedEvents(self.seq, event.seq)
        return self.changed(rows, event.seq or self.seq)

    def changed(self, rows: Rows, seq: int) -> ClusterSnapshot:
        """Return the snapshot after event `seq`, with these rows applied."""
        before = ClusterSnapshot(real=self.real) if rows.complete else self
        return replace(
            before,
            cluster=rows.cluster or before.cluster,
            seq=seq,
            at=max(rows.at, before.at),
            faults=before.faults if rows.faults is None else rows.faults,
            alerts=before.alerts if rows.alerts is None else rows.alerts,
            health=rows.health or before.health,
            node_rows=before.node_rows.after(rows.nodes),
            sandbox_rows=before.sandbox_rows.after(rows.sandboxes),
            group_rows=before.group_rows.after(rows.groups),
            tree_rows=before.tree_rows.after(
                {
                    id: None if change is None else trees.after(before.tree_rows.get(id, {}), change)
                    for id, change in rows.trees.items()
                }
            ),
            measured={**before.measured, **rows.measured} if rows.measured else before.measured,
            saved=before._saved_after(rows),  # noqa: SLF001
        )

    def _saved_after(self, rows: Rows) -> Mapping[str, SavedValues]:
        destroyed = {id for id, row in rows.sandboxes.items() if row is None}
        if not rows.saved and not destroyed:
            return self.saved
        return {id: values for id, values in {**self.saved, **rows.saved}.items() if id not in destroyed}

    def rows(self) -> Rows:
        """Return the rows that rebuild this snapshot from an empty one."""
        processes = {
            id: trees.TreeRows(tuple(tree.values()), complete=True) for id, tree in self.tree_rows.items()
        }
        return Rows(
            at=self.at,
            complete=True,
            cluster=self.cluster,
            nodes=dict(self.node_rows),
            sandboxes=dict(self.sandbox_rows),
            groups=dict(self.group_rows),
            trees=processes,
            faults=self.faults,
            alerts=self.alerts,
            health=self.health,
        )

    def beside(self, other: ClusterSnapshot) -> ClusterSnapshot:
        """Merge the contents of another snapshot into this one; cluster-wide fields are taken from this one."""
        rows = other.rows()
        return self.changed(
            replace(
                rows,
                complete=False,
                cluster=None,
                faults=self.faults + other.faults,
                alerts=self.alerts + other.alerts,
                health=None,
                measured=other.measured,
                saved=other.saved,
            ),
            self.seq,
        )

    # -- Queries

    def status(self, now: float | None = None) -> ClusterStatus:
        """Return a summary of the cluster."""
        nodes = self.nodes(now)
        row = self.cluster
        quorum = can_decide(row.reachable, row.known) and not self.ended
        failed = sum(info.status in {"failed", "lost"} for info in self.sandbox_rows.values())
        health = cluster_health([node.health for node in nodes], failed) if quorum else "critical"
        firing = tuple(alert for alert in self.alerts if alert.state == "firing")
        if any(alert.severity == "critical" for alert in firing):
            health = "degraded" if health == "healthy" else health
        return ClusterStatus(
            nodes=tuple(node.name for node in nodes),
            total_nodes=len(nodes),
            healthy_nodes=sum(node.health == "healthy" for node in nodes),
            cluster_health=health,
            quorum=quorum,
            control_plane=row.control_plane,
            sandboxes=len(self.sandbox_rows),
            address=row.address,
            reachable_nodes=0 if self.ended else row.reachable,
            partition=row.partition,
            lease=row.lease,
            findings=tuple(self.findings()),
            alerts=firing,
        )

    def nodes(self, now: float | None = None) -> list[NodeInfo]:
        """Return the nodes by name, including those that are down, as of `now` if no further event arrives."""
        hosted: defaultdict[str | None, list[str]] = defaultdict(list)
        for info in self.sandbox_rows.values():
            hosted[info.node].append(info.id)
        now = self.at if now is None else now
        links = self.links_by_node()
        return [
            self._node(row, now, tuple(sorted(hosted[name])), tuple(links.get(name, ())))
            for name, row in sorted(self.node_rows.items())
        ]

    def links_by_node(self) -> Mapping[str, Sequence[LinkInfo]]:
        """Return the measured links from and to each reachable node.

        A measurement is omitted once the injected fault that explains it has ended.
        """
        ends = {name for name, row in self.node_rows.items() if row.reachable and not self.ended}
        faults = {None, *(fault.id for fault in self.faults)}
        found: defaultdict[str, list[LinkInfo]] = defaultdict(list)
        for node in sorted(ends & self.measured.keys()):
            for plain in self.measured[node].get("links", ()):
                link = LinkInfo(**plain)
                if link.target in ends and link.fault in faults:
                    for end in ends.intersection((link.source, link.target)):
                        found[end].append(link)
        return found

    def sandboxes(self, node: str | None = None, status: str | None = None) -> list[SandboxInfo]:
        """Return the sandboxes by id, optionally filtered by node or status."""
        leases = {name: self._lease(row) for name, row in self.node_rows.items()}
        return [
            self._measured(row, leases.get(row.node or ""))
            for _, row in sorted(self.sandbox_rows.items())
            if node in {None, row.node} and status in {None, row.status}
        ]

    def sandbox(self, id: SandboxLike) -> SandboxInfo:
        """Return one sandbox; raise `NoSandbox` if there is none with that id."""
        row = self.sandbox_rows.get(sandbox_id(id))
        if row is None:
            raise NoSandbox(sandbox_id(id), self.sandbox_rows)
        return self.with_measurements(row)

    def findings(self) -> list[Finding]:
        """Return the running sandboxes that are stalled, fall behind or fail many calls, and the missing shards.

        A history has only the latter.
        """
        found = [
            finding(rule, id)
            for node, sample in self.measured.items()
            for id, rules in sample.get("findings", {}).items()
            if (row := self.sandbox_rows.get(id)) and (row.node, row.status) == (node, "running")
            for rule in rules
        ]
        found += [finding("missing_shard", str(shard)) for shard in self._lost_shards()]
        return [] if self.ended else sorted(found, key=lambda one: one.sandbox)

    def _lost_shards(self) -> Iterator[ShardId]:
        """Yield the shards that collections lack, except those that a declaration is about to create, in order."""
        for shards in shards_by_collection(self.sandbox_rows.values()).values():
            last = self.sandbox_rows[str(shards[-1])]
            is_new = last.status == "starting" or self.at - last.created_at < _NEXT_SHARD_WITHIN
            yield from (shard for shard in missing_shards(shards) if shard < shards[-1] or not is_new)

    def groups(self) -> list[GroupInfo]:
        """Return the groups by id."""
        return [row for _, row in sorted(self.group_rows.items())]

    def group(self, id: str) -> GroupInfo:
        """Return one group; raise `NoGroup` if there is none with that id."""
        row = self.group_rows.get(id)
        if row is None:
            raise NoGroup(id)
        return row

    def tree(self, sandbox: SandboxLike) -> ProcessInfo | None:
        """Return the supervision tree of a sandbox; None if it is unknown.

        For a sandbox that is not running, this is its last tree, with every process marked as exited.
        """
        id = sandbox_id(sandbox)
        row = self.sandbox_rows.get(id)
        tree = self.tree_rows.get(id, {})
        if row is None or row.status not in _ALIVE or self.ended:
            tree = {path: replace(process, status="exited", pid=None) for path, process in tree.items()}
        return trees.nested(tree)

    # -- Derived from metrics and the clock

    def _node(
        self, row: NodeInfo, now: float, sandboxes: tuple[str, ...], links: tuple[LinkInfo, ...]
    ) -> NodeInfo:
        if self.ended:
            row = replace(row, status="down", reason=row.reason or "the cluster has ended")
        sample = self.measured.get(row.name, {})
        up = row.status != "down"
        lease = self._lease(row)
        metrics = sample if up else {}
        health = node_health(
            reachable=up,
            suspected=lease is not None and lease.suspected,
            processes=metrics.get("processes"),
            memory=metrics.get("memory"),
            memory_total=metrics.get("memory_total"),
            thresholds=self.cluster.thresholds,
        )
        return replace(
            row,
            health=health,
            cpu=metrics.get("cpu"),
            memory=metrics.get("memory"),
            network=metrics.get("network"),
            uptime=max(0.0, now - row.joined_at) if up else 0.0,
            sandboxes=sandboxes,
            links=links,
            last_seen=max(row.joined_at, sample.get("at", 0.0), sample.get("heard_at", 0.0)),
            lease=lease,
        )

    def _lease(self, row: NodeInfo | None) -> LeaseInfo | None:
        """Return a node's lease: the one in its row while it is suspected, else the one from its last heartbeat."""
        if row is None or row.status == "down" or self.cluster.lease is None or self.ended:
            return None
        heard_at = self.measured.get(row.name, {}).get("heard_at", row.joined_at)
        return row.lease or LeaseInfo(heard_at, heard_at + safe_expiry(self.cluster.lease))

    def with_measurements(self, row: SandboxInfo) -> SandboxInfo:
        """Return a sandbox with its latest measurements and the lease of its node."""
        return self._measured(row, self._lease(self.node_rows.get(row.node or "")))

    def _measured(self, row: SandboxInfo, lease: LeaseInfo | None) -> SandboxInfo:
        if self.ended:
            return changed(row, status="stopped", reason=row.reason or "the cluster has ended")
        sample = self.measured.get(row.node or "", {}).get("sandboxes", {}).get(row.id, {})
        return changed(
            row,
            memory=sample.get("memory"),
            cpu=sample.get("cpu"),
            responsive=sample.get("responsive") if row.status == "running" else None,
            lease=lease,
        )
