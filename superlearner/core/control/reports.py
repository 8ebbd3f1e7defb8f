"""Turns the reports of instances into facts, depending on the role of the sender.

============  ===============  ====================  ==============  =======
report        owner            awaited               stopping        stale
============  ===============  ====================  ==============  =======
started       (twice)          `Started`             stopped again   stopped
start failed  `OwnerExited`    `FailedToStart`       `InstanceGone`  (late)
restarted     `HostRestarted`  kept until `Started`  (late)          (late)
exited        `OwnerExited`    kept until `Started`  (late)          (late)
stopped       `OwnerExited`    (late)                `InstanceGone`  (late)
============  ===============  ====================  ==============  =======

Messages can be reordered: a report of an instance may arrive before that of its start.
"""

from dataclasses import dataclass, replace
from enum import Enum, auto

from superlearner.core.control import facts
from superlearner.core.control.events import (
    ApplicationReplaced,
    CheckpointStored,
    InstanceExited,
    InstanceRestarted,
    InstanceStarted,
    InstanceStartFailed,
    InstanceStopped,
    Quiesced,
    QuiesceFailed,
)
from superlearner.core.control.instruction_buffer import InstructionBuffer
from superlearner.core.control.instructions import StopInstance
from superlearner.core.control.migrations import Migrations
from superlearner.core.control.nodes import Nodes
from superlearner.core.control.records import OWNED, SandboxEntry
from superlearner.core.control.registry import Registry
from superlearner.core.control.replicas import Replicas
from superlearner.core.control.sandboxes import Sandboxes
from superlearner.core.control.transitions import Lifecycle

#: Reports buffered for an instance whose start has not been reported; a live one sends one or two.
MAX_EARLY_REPORTS = 16


class Role(Enum):
    """The role of a reporting instance in its sandbox."""

    #: It owns the sandbox and has served.
    OWNER = auto()
    #: It was ordered to start, and has not reported that it did.
    AWAITED = auto()
    #: It was ordered to stop, and has not reported that it did.
    STOPPING = auto()
    #: Its epoch is stale, or its sandbox is gone.
    STALE = auto()


def role_of(entry: SandboxEntry | None, epoch: int) -> Role:
    """Return the role of the instance with that epoch."""
    if entry is None:
        return Role.STALE
    if entry.phase in OWNED and entry.record.epoch == epoch:
        return Role.AWAITED if entry.phase == "starting" else Role.OWNER
    if entry.phase == "moving" and entry.migration is not None and entry.migration.epoch == epoch:
        return Role.AWAITED
    return Role.STOPPING if epoch in entry.stopping else Role.STALE


@dataclass(eq=False, repr=False)
class Reports:
    """The handlers of reports from instances."""

    _registry: Registry
    _nodes: Nodes
    _replicas: Replicas
    _sandboxes: Sandboxes
    _migrations: Migrations
    _lifecycle: Lifecycle
    _output: InstructionBuffer

    # -- Instances --

    def started(self, event: InstanceStarted) -> None:
        """Handle a start; stop an instance that is not awaited."""
        entry = self._registry.entries.get(event.sandbox)
        role = role_of(entry, event.epoch)
        if entry is not None and role is Role.AWAITED:
            early = entry.early
            entry.early = []
            self._lifecycle.apply(
                entry, facts.Started(event.pid, event.restored, event.restored_at, event.restored_from), event
            )
            for report in early:
                if isinstance(report, InstanceExited):
                    self.exited(report)
                else:
                    self.restarted(report)
        elif entry is not None and role is Role.STOPPING:
            entry.stop_again.add(event.epoch)  # the order to stop may have preceded the start
        elif role is Role.STALE and event.node in self._nodes.records:
            self._stop_stale(entry, event)

    def _stop_stale(self, entry: SandboxEntry | None, event: InstanceStarted) -> None:
        sandbox = event.sandbox
        node = event.node
        epoch = event.epoch
        self._output.record("stale_instance", event, sandbox=sandbox, node=node, epoch=epoch)
        if entry is not None:
            self._sandboxes.stop_instance(entry, epoch, node, event, "its epoch is over")
            return
        address = self._nodes.records[node].address
        self._output.add(StopInstance(sandbox, node, address, epoch, "its sandbox is gone", event.cause))

    def start_failed(self, event: InstanceStartFailed) -> None:
        """Handle the failure of a start or of a restart."""
        entry = self._registry.entries.get(event.sandbox)
        if entry is not None:
            match role_of(entry, event.epoch):
                case Role.OWNER:  # the node may be the cause
                    self._lifecycle.apply(entry, facts.OwnerExited(event.reason, gave_up=True), event)
                case Role.AWAITED:
                    self._lifecycle.apply(entry, facts.FailedToStart(event.reason, event.reason_code), event)
                case Role.STOPPING:
                    self._lifecycle.apply(entry, facts.InstanceGone(event.epoch), event)

    def restarted(self, event: InstanceRestarted) -> None:
        """Handle the restart of an OS process."""
        entry = self._registry.entries.get(event.sandbox)
        if entry is not None:
            match role_of(entry, event.epoch):
                case Role.OWNER:
                    fact = facts.HostRestarted(
                        event.pid, event.reason, event.restored, event.restored_at, event.restored_from
                    )
                    self._lifecycle.apply(entry, fact, event)
                case Role.AWAITED:
                    _buffer(entry, event)

    def exited(self, event: InstanceExited) -> None:
        """Handle the exit of an instance."""
        entry = self._registry.entries.get(event.sandbox)
        if entry is not None:
            match role_of(entry, event.epoch):
                case Role.OWNER:
                    # Serialisation turns a tuple into a list.
                    reason = tuple(event.reason) if isinstance(event.reason, list) else event.reason
                    self._lifecycle.apply(entry, facts.OwnerExited(reason, event.gave_up), event)
                case Role.AWAITED:
                    _buffer(entry, event)

    def stopped(self, event: InstanceStopped) -> None:
        """Handle the removal of an instance."""
        entry = self._registry.entries.get(event.sandbox)
        if entry is None:
            return
        role = role_of(entry, event.epoch)
        if role is Role.OWNER:
            # It was stopped externally, so its restart type applies, as for any child.
            self._lifecycle.apply(entry, facts.OwnerExited("shutdown", gave_up=False), event)
            return
        self._migrations.old_instance_stopped(entry, event)
        if role is Role.STOPPING:
            self._lifecycle.apply(entry, facts.InstanceGone(event.epoch), event)

    def quiesced(self, event: Quiesced) -> None:
        """Continue a migration."""
        entry = self._quiescing(event)
        if entry is not None:
            self._lifecycle.apply(entry, facts.OwnerQuiesced((event.epoch, event.seq), event.size), event)

    def quiesce_failed(self, event: QuiesceFailed) -> None:
        """Roll back a migration."""
        entry = self._quiescing(event)
        if entry is not None:
            self._lifecycle.apply(entry, facts.FailedToQuiesce(event.reason), event)

    def _quiescing(self, event: Quiesced | QuiesceFailed) -> SandboxEntry | None:
        """Return the sandbox if the event belongs to its current migration, not to an earlier one."""
        entry = self._registry.entries.get(event.sandbox)
        if entry is None or entry.phase != "quiescing" or entry.migration is None:
            return None
        return entry if (entry.record.epoch, entry.migration.cause) == (event.epoch, event.cause) else None

    # -- What instances store and run --

    def checkpoint_stored(self, event: CheckpointStored) -> None:
        """Record a new checkpoint."""
        entry = self._registry.entries.get(event.sandbox)
        if entry is not None:
            self._replicas.stored(entry, event)

    def application_replaced(self, event: ApplicationReplaced) -> None:
        """Record the application for later instances."""
        entry = self._registry.entries.get(event.sandbox)
        if entry is not None and event.epoch == entry.record.epoch:
            self._registry.set(entry, spec=replace(entry.record.spec, application=event.application))
            self._output.record("sandbox_reloaded", event, entry)


def _buffer(entry: SandboxEntry, event: InstanceRestarted | InstanceExited) -> None:
    """Buffer a report that overtook the report of the start, without duplicates."""
    if event not in entry.early and len(entry.early) < MAX_EARLY_REPORTS:
        entry.early.append(event)
