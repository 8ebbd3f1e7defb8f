"""Migrations: quiesce the owner, start a new instance on the target, make it the owner, stop the old one.

Until the new instance serves, the old one stays the owner, so every failure rolls back to it. When the owner
is lost while the new instance starts, the new one is adopted: it starts from the owner's last checkpoint.
"""

from dataclasses import dataclass, replace
from typing import Any

from superlearner.core.control.events import ControlEvent, InstanceStopped
from superlearner.core.control.facts import MigrateCommand, OwnerQuiesced, Started
from superlearner.core.control.instruction_buffer import InstructionBuffer
from superlearner.core.control.instructions import QuiesceInstance, Refuse, Reply, ResumeInstance
from superlearner.core.control.nodes import Nodes
from superlearner.core.control.records import ActiveMigration, Phase, SandboxEntry
from superlearner.core.control.registry import Registry
from superlearner.core.control.replicas import Replicas
from superlearner.core.control.sandboxes import Sandboxes, explain
from superlearner.core.info import Migration, MoveInfo
from superlearner.core.reason_codes import SandboxDownCode
from superlearner.core.scheduling.placement import Placement
from superlearner.errors import MoveFailed, NoPlacement, SuperlearnerError, in_words


@dataclass(eq=False, repr=False)
class Migrations:
    """The steps of a migration, and its rollback."""

    _registry: Registry
    _nodes: Nodes
    _replicas: Replicas
    _sandboxes: Sandboxes
    _output: InstructionBuffer

    def begin(self, entry: SandboxEntry, fact: MigrateCommand, event: ControlEvent) -> None:
        """Choose a target and quiesce the owner, or reject the request without changing anything."""
        error: SuperlearnerError
        here = str(entry.record.node)
        placement = Placement(None, ())
        if fact.node == here:
            error = MoveFailed(entry.id, f"it runs on {here!r} already")
        elif fact.node != "auto" and fact.node not in self._nodes.records:
            error = self._nodes.unknown(fact.node)
        else:
            placement = self.place(entry, fact.node)
            error = NoPlacement(entry.id, placement.refusals)
        if placement.node is None:
            self.refuse(entry, event, error)
            return
        entry.migration = ActiveMigration(event.cause, here, placement.node, event.at)
        self._registry.by_target.add(placement.node, entry.id)
        self._nodes.reserve(placement.node, entry.record.spec)
        self._registry.set(entry, "quiescing")
        detail = {"target": placement.node, **explain(placement)}
        self._output.record("sandbox_moving", event, entry, detail=detail)
        record = entry.record
        (target,) = self._nodes.addresses((placement.node,))
        self._output.add(
            QuiesceInstance(entry.id, here, str(record.address), record.epoch, event.cause, target=target)
        )

    def place(self, entry: SandboxEntry, node: str) -> Placement:
        """Choose the target: `node`, or for ``"auto"`` any other node."""
        wanted = None if node == "auto" else node
        return self._nodes.place(entry.record.spec, wanted, {str(entry.record.node): "it runs there now"})

    def refuse(self, entry: SandboxEntry, event: ControlEvent, error: SuperlearnerError) -> None:
        """Reject a migration, and keep the reason for a drain."""
        entry.migration_failure = in_words(error)
        self._output.add(Refuse(event.cause, error))

    def start_target(self, entry: SandboxEntry, fact: OwnerQuiesced, event: ControlEvent) -> None:
        """Start the new instance, now that the old one is quiesced."""
        active = _active(entry)
        target = self._nodes.records[active.target]
        entry.highest_epoch += 1
        active.epoch = entry.highest_epoch
        active.quiesced_at = event.at
        active.size = fact.size
        active.peers = self._replicas.choose_peers(entry, target.name)
        self._registry.set(entry, "moving")
        detail = {"target": active.target, "bytes": active.size}
        self._output.record("sandbox_copying", event, entry, detail=detail)
        # The old instance has just stored its last checkpoint on its own node, even if that was not reported yet.
        own = self._nodes.addresses((active.source,))
        sources = own + tuple(pair for pair in self._replicas.sources(entry, None) if pair not in own)
        peers = self._nodes.addresses(active.peers)
        self._sandboxes.order_start(
            entry,
            target,
            active.epoch,
            event,
            sources=sources,
            peers=peers,
            expects=fact.version,
            tentative=True,
        )

    def finish(self, entry: SandboxEntry, fact: Started, event: ControlEvent) -> None:
        """Make the new instance the owner, and stop the old one."""
        active = _active(entry)
        old_epoch = entry.record.epoch
        old_pid = entry.record.pid
        migration = _migration(entry, active, event.at)
        self._take_over(entry, "running", pid=fact.pid, moved=migration)
        detail = migration.as_detail() | {"old_pid": old_pid}
        self._output.record("sandbox_moved", event, entry, detail=detail)
        self._replicas.set_peers(entry, self._replicas.choose_peers(entry, active.target, active.peers))
        self._replicas.send_peers(entry)
        entry.handover = (old_epoch, event.at)
        self._sandboxes.stop_instance(entry, old_epoch, active.source, event, f"moved to {active.target}")
        entry.migration = None
        self._output.add(Reply(active.cause, migration))

    def old_instance_stopped(self, entry: SandboxEntry, event: InstanceStopped) -> None:
        """Record how many buffered requests the old instance has forwarded to the new one."""
        moved = entry.record.moved
        handover = entry.handover
        if handover is None or handover[0] != event.epoch:
            return
        entry.handover = None
        if moved is None or moved.epoch != entry.record.epoch:
            return  # it has restarted since, so the record describes another instance
        phases = {**moved.phases, "resume": event.at - handover[1]}
        moved = replace(moved, phases=phases, buffered=event.buffered)
        self._registry.set(entry, moved=moved)
        self._output.record("move_completed", event, entry, detail=moved.as_detail())

    # -- Failures --

    def roll_back(
        self, entry: SandboxEntry, event: ControlEvent, reason: Any, *, resume: bool = True
    ) -> None:
        """Abort the migration; with `resume`, the old instance is alive and serves again."""
        active = _active(entry)
        entry.migration_failure = in_words(reason)
        if active.epoch:
            self._sandboxes.stop_instance(
                entry, active.epoch, active.target, event, "the move was rolled back"
            )
        self._registry.by_target.remove(active.target, entry.id)
        self._nodes.release(active.target, entry.record.spec, active.requested_at)
        entry.migration = None
        entry.early.clear()
        self._registry.set(entry, "running")
        record = entry.record
        detail = {"target": active.target}
        self._output.record("move_rolled_back", event, entry, reason=reason, detail=detail)
        if resume:
            node = str(record.node)
            address = str(record.address)
            self._output.add(ResumeInstance(entry.id, node, address, record.epoch, event.cause))
        self._output.add(Refuse(active.cause, MoveFailed(entry.id, reason, resume)))
        if resume and entry.waiters:
            self._sandboxes.restart_host(entry, event)  # requested during the migration

    def adopt(
        self, entry: SandboxEntry, event: ControlEvent, reason: Any, code: SandboxDownCode | None
    ) -> None:
        """Make the starting instance the owner, since the old one is gone: a restart on the target."""
        active = _active(entry)
        self._take_over(entry, "starting", pid=None, reason=reason)
        self._replicas.set_peers(entry, self._replicas.choose_peers(entry, active.target, active.peers))
        detail = {"note": f"its instance on {active.source!r} was lost during the move, which goes on"}
        self._output.record(
            "sandbox_restarting", event, entry, reason=reason, reason_code=code, detail=detail
        )

    def finish_adopted(self, entry: SandboxEntry, event: ControlEvent, failure: str | None) -> None:
        """Reply to the migration whose new instance was adopted, if any; a `failure` of None means success."""
        active = entry.migration
        if active is not None:
            entry.migration = None
            if failure is None:
                migration = _migration(entry, active, event.at)
                self._registry.set(entry, moved=migration)
                self._output.add(Reply(active.cause, migration))
            else:
                self._output.add(Refuse(active.cause, MoveFailed(entry.id, failure, stays=False)))

    def _take_over(self, entry: SandboxEntry, phase: Phase, **changes: Any) -> None:
        """Make the target the owner's node, with the epoch that was started there."""
        active = _active(entry)
        self._registry.disown(entry)
        self._registry.by_target.remove(active.target, entry.id)
        self._registry.by_node.add(active.target, entry.id)
        entry.placed_at = active.requested_at
        address = self._nodes.records[active.target].address
        self._registry.set(entry, phase, node=active.target, address=address, epoch=active.epoch, **changes)
        entry.peers_sent = None  # the new instance stores checkpoints once it is sent its peers


def migration_info(entry: SandboxEntry) -> MoveInfo | None:
    """Return the progress of a sandbox's migration, if any."""
    active = entry.migration
    if active is None:
        return None
    if not active.epoch:
        return MoveInfo(active.source, active.target, "quiesce", active.requested_at)
    return MoveInfo(active.source, active.target, "start", active.quiesced_at, active.size)


def _active(entry: SandboxEntry) -> ActiveMigration:
    assert entry.migration is not None
    return entry.migration


def _migration(entry: SandboxEntry, active: ActiveMigration, at: float) -> Migration:
    phases = {"quiesce": active.quiesced_at - active.requested_at, "start": at - active.quiesced_at}
    source = active.source
    target = active.target
    pause = at - active.requested_at
    return Migration(entry.id, source, target, active.epoch, phases, bytes=active.size, pause=pause)
