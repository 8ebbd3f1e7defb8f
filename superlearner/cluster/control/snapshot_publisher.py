"""Maintains the cluster snapshot: builds rows for what has changed, and applies them as every subscriber does."""

from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass, field, replace
from typing import Any, Protocol

from superlearner.cluster.control.protocols import ClusterView
from superlearner.cluster.wire.addresses import plain_address
from superlearner.core.control.records import SandboxRecord
from superlearner.core.health.alert_rules import UnsavedStates
from superlearner.core.health.alerts import Alert
from superlearner.core.health.findings import CallHealth
from superlearner.core.health.links import LinkInfo
from superlearner.core.health.scores import ClusterScore
from superlearner.core.health.thresholds import Thresholds
from superlearner.core.history import Event, is_routine
from superlearner.core.holds import Holds
from superlearner.core.info import CheckpointInfo, LeaseInfo, NodeInfo, NodeStatus, SandboxInfo
from superlearner.core.link_faults import FaultRecord, frozen
from superlearner.core.plain_data import to_plain
from superlearner.core.snapshot import trees
from superlearner.core.snapshot.cluster import ClusterSnapshot
from superlearner.core.snapshot.recent_history import RecentHistory
from superlearner.core.snapshot.rows import ClusterRow, Rows, with_rows
from superlearner.core.snapshot.saved_values import Saved, SavedValues
from superlearner.core.snapshot.trees import TreeRows

#: Events between full snapshots, or the number of sandboxes if that is larger. Replay starts from the latest one.
EVENTS_PER_SNAPSHOT = 5000


@dataclass
class _RowKeys:
    """The keys of some rows."""

    nodes: set[str] = field(default_factory=set)
    sandboxes: set[str] = field(default_factory=set)
    groups: set[str] = field(default_factory=set)

    def add(self, nodes: Iterable[str], sandboxes: Iterable[str], groups: Iterable[str]) -> None:
        self.nodes.update(nodes)
        self.sandboxes.update(sandboxes)
        self.groups.update(groups)


class SnapshotSource(ClusterView, Protocol):
    """What snapshots are built from."""

    holds: Holds

    def held_checkpoint(self, sandbox: str) -> CheckpointInfo | None:
        """Return the checkpoint of a sandbox that only the control plane holds."""


class SnapshotPublisher:
    """The snapshot of one control plane."""

    def __init__(self, plane: SnapshotSource, thresholds: Thresholds, *, external: bool) -> None:
        self._plane = plane
        policy = plane.state.policy
        self._run = ClusterRow(
            run=plane.now(),
            partition=policy.partition,
            lease=policy.lease,
            thresholds=thresholds,
            external=external,
        )
        #: The newest snapshot, and the snapshot as of the last event that carried rows.
        self.snapshot = self._recorded = ClusterSnapshot()
        #: Active faults and unresolved alerts; their owners set them before recording the corresponding event.
        self.faults: tuple[FaultRecord, ...] = ()
        self.alerts: tuple[Alert, ...] = ()
        self.health: ClusterScore | None = None
        #: State changes that no checkpoint holds yet.
        self.unsaved = UnsavedStates()
        self._call_health: dict[str, CallHealth] = {}
        self.recent = RecentHistory()
        #: The rows that may differ from the newest snapshot.
        self._stale = _RowKeys()
        #: The rows that changed with a sample. The journal lacks them until the next event carries them.
        self._unrecorded = _RowKeys()
        #: The number of routine records since the last other event.
        self._skippable = 0
        #: Changes of process trees for the next event, and sandboxes whose trees changed without one.
        self._trees: dict[str, TreeRows] = {}
        self._quiet_trees: set[str] = set()
        #: By sandbox: the epoch and the process tree of a migration's new instance, until that is the owner.
        self._target_trees: dict[str, tuple[int, trees.Tree]] = {}
        self._until_full = 0
        #: When the scheduler's ownership of its object store expired, and with it all leases; None while it has not.
        self._expired_at: float | None = None
        #: Progress messages of sandboxes that are downloading checkpoints.
        self._downloads: dict[str, str] = {}

    def set_store_expired(self, *, expired: bool) -> None:
        """Show all leases as expired and all running sandboxes as suspended, or stop doing so."""
        if expired != (self._expired_at is not None):
            self._expired_at = self._plane.now() if expired else None
            self._stale.nodes |= self._plane.state.nodes.keys()
            self._stale.sandboxes |= self._plane.state.sandboxes.keys()

    def is_suspended(self, record: SandboxRecord) -> bool:
        """Return whether a sandbox is suspended because ownership of the object store expired."""
        return self._expired_at is not None and record.status == "running"

    # -- With events -----------------------------------------------------------------------------------

    def note_node(self, name: str) -> None:
        """Mark a node's row as changed."""
        self._stale.nodes.add(name)

    def note_sandboxes(self, ids: Iterable[str]) -> None:
        """Mark the rows of sandboxes as possibly changed."""
        self._stale.sandboxes.update(ids)

    def note_tree(self, sandbox: str, rows: TreeRows) -> None:
        """Queue a process tree change for the next event."""
        self._trees[sandbox] = rows

    def note_target_tree(self, sandbox: str, epoch: int, rows: TreeRows) -> None:
        """Keep a process tree change of a migration's new instance, which a rollback may yet discard."""
        known, tree = self._target_trees.get(sandbox, (epoch, {}))
        if epoch >= known:
            self._target_trees[sandbox] = epoch, trees.after(tree if epoch == known else {}, rows)

    def attach_rows(self, events: Sequence[Event]) -> list[Event]:
        """Return simultaneous events with rows; the last that is not routine carries everything that has changed.

        Routine records are pruned, so their changes wait for the next sample or other event.
        """
        carrier = None
        for event in events:
            if self.unsaved.note(event):
                self._stale.sandboxes.add(str(event.sandbox))
            self._note_download(event)
            if not is_routine(event):
                carrier = event
        if carrier is None:
            self.snapshot = replace(self.snapshot, seq=events[-1].seq)
            changes = Rows(self._plane.now())
        else:
            changes = self._take_changes(events[-1].seq)
        attached: list[Event] = []
        for event in events:
            if event is carrier:
                rows = replace(changes, skippable=self._skippable)
            else:
                rows = Rows(changes.at, skippable=self._skippable)
            attached.append(with_rows(event, rows))
            self._skippable = self._skippable + 1 if is_routine(event) else 0
        self.recent.add(attached, self._recorded)
        return attached

    def _take_changes(self, seq: int) -> Rows:
        """Return the rows of everything that has changed since the last event that carried rows."""
        self._stale.add(self._unrecorded.nodes, self._unrecorded.sandboxes, self._unrecorded.groups)
        rows = replace(self._changes(self._recorded), trees=self._tree_rows())
        self._stale = _RowKeys()
        self._unrecorded = _RowKeys()
        self.snapshot = self._recorded = self.snapshot.changed(rows, seq)
        if self._until_full == 0:
            self._until_full = max(EVENTS_PER_SNAPSHOT, len(self.snapshot.sandbox_rows))
            rows = self.snapshot.rows()
        self._until_full -= 1
        return rows

    def _note_download(self, event: Event) -> None:
        id = event.sandbox or ""
        if event.kind == "checkpoint_downloading" and id in self._plane.state.sandboxes:
            received = event.detail["bytes"]
            total = event.detail["total"]
            self._downloads[id] = (
                f"it is downloading its checkpoints ({received / total:.0%} of {total / 1e6:,.1f} MB)"
            )
        elif self._downloads.pop(id, None) is None:
            return
        self._stale.sandboxes.add(id)

    def end(self) -> None:
        """Show the cluster as ended from the next event on."""
        self._run = replace(self._run, control_plane="ended")

    def send_full_snapshot(self) -> None:
        """Attach a full snapshot to the next event, since readers may have missed earlier ones."""
        self._until_full = 0

    # -- Without events --------------------------------------------------------------------------------

    def measure(self, node: str, sample: Mapping[str, Any], links: Sequence[LinkInfo] = ()) -> Rows:
        """Apply a node's sample, and return it with the rows that have changed since the last sample or event."""
        for gone in self._call_health.keys() - self._plane.state.nodes.keys():
            del self._call_health[gone]
        findings = self._call_health.setdefault(node, CallHealth()).judge(sample)
        measured = {**sample, **self._heard(node), "findings": findings}
        if links:
            measured["links"] = to_plain(links)
        rows = replace(self._changes(), measured={node: measured})
        self._stale = _RowKeys()
        self._unrecorded.add(rows.nodes, rows.sandboxes, rows.groups)
        return self._fold(rows)

    def change_tree(self, sandbox: str, rows: TreeRows) -> Rows:
        """Apply a process tree change that has no event, and return it as a row."""
        self._quiet_trees.add(sandbox)
        return self._fold(Rows(self._plane.now(), trees={sandbox: rows}))

    def note_values(self, sandbox: str, saved: Saved, nodes: Sequence[str] | None) -> Rows:
        """Apply the values of a checkpoint that `nodes` hold, or else that was restored, and return them as a row."""
        now = self._plane.now()
        saved = replace(saved, reported_at=now)
        known = self.snapshot.saved.get(sandbox, SavedValues())
        later = replace(known, restored=saved) if nodes is None else known.stored(saved, nodes)
        return self._fold(Rows(now, saved={sandbox: later}))

    def _fold(self, rows: Rows) -> Rows:
        self.snapshot = self.snapshot.changed(rows, self.snapshot.seq)
        return rows

    def now(self) -> ClusterSnapshot:
        """Return the current snapshot."""
        measured = self.snapshot.measured
        heard = {name: {**measured.get(name, {}), **self._heard(name)} for name in self._plane.state.nodes}
        return self.snapshot.changed(replace(self._changes(), measured=heard), self.snapshot.seq)

    def _heard(self, node: str) -> dict[str, float]:
        record = self._plane.state.nodes.get(node)
        return {} if record is None else {"heard_at": record.heard_at}

    # -- Rows ------------------------------------------------------------------------------------------

    def _changes(self, *earlier: ClusterSnapshot) -> Rows:
        """Return the rows that differ from the newest snapshot or an `earlier` one, without trees and measurements."""
        state = self._plane.state
        known = (self.snapshot, *earlier)
        self._stale.add(*state.take_changes())
        for before in known:
            if self.faults != before.faults:
                self._stale.nodes |= {
                    name for name in state.nodes if frozen(name, (*before.faults, *self.faults))
                }
        reachable, members = state.reach
        cluster = replace(
            self._run, address=plain_address(self._plane.address), reachable=reachable, known=members
        )
        return Rows(
            at=self._plane.now(),
            cluster=None if all(cluster == one.cluster for one in known) else cluster,
            nodes=_changed(
                [one.node_rows for one in known], {name: self._node(name) for name in self._stale.nodes}
            ),
            sandboxes=_changed(
                [one.sandbox_rows for one in known], {id: self._sandbox(id) for id in self._stale.sandboxes}
            ),
            groups=_changed(
                [one.group_rows for one in known], {id: state.group(id) for id in self._stale.groups}
            ),
            faults=None if all(self.faults == one.faults for one in known) else self.faults,
            alerts=None if all(self.alerts == one.alerts for one in known) else self.alerts,
            health=None if all(self.health == one.health for one in known) else self.health,
        )

    def _settle_target_trees(self) -> None:
        """Show the trees of the new instances that have become owners, and drop those that never will."""
        state = self._plane.state
        for id, (epoch, tree) in list(self._target_trees.items()):
            if id in state.sandboxes and state.sandboxes[id].epoch == epoch:
                self._trees[id] = TreeRows(tuple(tree.values()), complete=True)
            elif state.migration_of(id) is not None:
                continue
            del self._target_trees[id]

    def _tree_rows(self) -> dict[str, TreeRows | None]:
        self._settle_target_trees()
        changed = self._trees
        self._trees = {}
        quiet = self._quiet_trees
        self._quiet_trees = set()
        rows: dict[str, TreeRows | None] = dict(changed)
        for id in quiet:
            tree = self.snapshot.tree_rows.get(id)
            if tree is None:
                continue
            if id in changed:
                tree = trees.after(tree, changed[id])
            rows[id] = TreeRows(tuple(tree.values()), complete=True)
        gone = (id for id in self._stale.sandboxes if id not in self._plane.state.sandboxes)
        return rows | dict.fromkeys(id for id in gone if id in self.snapshot.tree_rows or id in rows)

    def _node(self, name: str) -> NodeInfo | None:
        known = self._plane.known_nodes.get(name)
        record = self._plane.state.nodes.get(name)
        if known is None:
            return None

        status: NodeStatus
        if record is None:
            status = "down"
        elif record.load.draining:
            status = "draining"
        elif record.suspected:
            status = "suspected"
        else:
            status = "up"

        lease = None  # omitted while healthy, as it changes constantly
        if record is not None and (record.suspected or frozen(name, self.faults)):
            lease = self._plane.state.lease_of(name)
        elif record is not None and self._expired_at is not None:
            lease = LeaseInfo(self._expired_at, self._expired_at)
        return NodeInfo(
            name=name,
            address=known.address,
            pid=known.pid,
            status=status,
            health="critical" if record is None else "healthy",
            memory_limit=known.ready.memory,
            labels=known.ready.labels,
            lease=lease,
            reason=known.reason if record is None else None,
            reason_code=known.reason_code if record is None else None,
            joined_at=known.joined_at,
        )

    def _sandbox(self, id: str) -> SandboxInfo | None:
        record = self._plane.state.sandboxes.get(id)
        return None if record is None else self.row(record)

    def row(self, record: SandboxRecord) -> SandboxInfo:
        """Return a sandbox without its measurements."""
        state = self._plane.state
        info = record.info(
            failed_starts=state.failed_starts(record.id),
            move=state.migration_of(record.id),
            unsaved=self.unsaved.of(record.id),
        )
        if (step := self._plane.holds.step(record.id)) is not None:
            info = replace(info, held=step)
        if record.status == "lost":
            info = replace(info, reason=state.why_waiting)
        if record.id in self._downloads and record.status in {"starting", "restarting"}:
            info = replace(info, reason=self._downloads[record.id])
        if self.is_suspended(record):
            info = replace(info, status="suspended", reason="the scheduler cannot write to its object store")
        if info.checkpoint is None:
            info = replace(info, checkpoint=self._plane.held_checkpoint(record.id))
        return info


def _changed[T](
    known: Sequence[Mapping[str, object]], rows: Mapping[str, T] | Mapping[str, T | None]
) -> dict[str, T | None]:
    return {key: row for key, row in rows.items() if any(before.get(key) != row for before in known)}
