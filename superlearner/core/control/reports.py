"""What instances report, and which facts follow from it; that depends on the role of the sender.

=================  ==============  ====================  ==============  =======================
report             owner           awaited               stopping        stranger
=================  ==============  ====================  ==============  =======================
started            (twice)         `Started`             to stop again   is told to stop
start failed       `Ended`         `NotStarted`          `InstanceGone`  (late)
restarted          `HostRestarted` kept until `Started`  (late)          (late)
exited             `Ended`         kept until `Started`  (late)          (late)
stopped            `Ended`         (late)                `InstanceGone`  (late)
=================  ==============  ====================  ==============  =======================

Messages overtake each other: a report of an instance may arrive before that of its start.
"""

from __future__ import annotations

from dataclasses import dataclass, replace
from enum import Enum, auto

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
from superlearner.core.control.facts import (
    Ended,
    HostRestarted,
    InstanceGone,
    NotQuiet,
    NotStarted,
    Quiet,
    Started,
)
from superlearner.core.control.instructions import StopInstance
from superlearner.core.control.migrations import Moves
from superlearner.core.control.nodes import Nodes
from superlearner.core.control.outbox import Outbox
from superlearner.core.control.records import OWNED, Work
from superlearner.core.control.registry import Registry
from superlearner.core.control.replicas import Copies
from superlearner.core.control.sandboxes import Sandboxes
from superlearner.core.control.transitions import Life

#: Reports kept of an instance whose start is still to be reported; a live one sends one or two.
EARLY = 16


class Role(Enum):
    """What the instance that sent a report is to its sandbox."""

    #: It owns the sandbox and has served.
    OWNER = auto()
    #: It was ordered to start, and has not reported that it did.
    AWAITED = auto()
    #: It was told to stop, and has not reported that it did.
    STOPPING = auto()
    #: Its epoch is over, or its sandbox is gone.
    STRANGER = auto()


def role_of(work: Work | None, epoch: int) -> Role:
    """Return the role of the instance with that epoch."""
    if work is None:
        return Role.STRANGER
    if work.phase in OWNED and work.record.epoch == epoch:
        return Role.AWAITED if work.phase == "starting" else Role.OWNER
    if work.phase == "moving" and work.move is not None and work.move.epoch == epoch:
        return Role.AWAITED
    return Role.STOPPING if epoch in work.stopping else Role.STRANGER


@dataclass(eq=False, repr=False)
class Reports:
    """One method for each kind of report."""

    _registry: Registry
    _nodes: Nodes
    _copies: Copies
    _sandboxes: Sandboxes
    _moves: Moves
    _life: Life
    _outbox: Outbox

    # -- Instances --

    def started(self, event: InstanceStarted) -> None:
        """An instance serves; one that nobody awaits is told to stop."""
        work = self._registry.work.get(event.sandbox)
        role = role_of(work, event.epoch)
        if work is not None and role is Role.AWAITED:
            early, work.early = work.early, []
            self._life.apply(work, Started(event.pid, event.restored, event.restored_at), event)
            for report in early:
                if isinstance(report, InstanceExited):
                    self.exited(report)
                else:
                    self.restarted(report)
        elif work is not None and role is Role.STOPPING:
            work.stop_again.add(
                event.epoch
            )  # the order to stop may have come before there was anything to stop
        elif role is Role.STRANGER and event.node in self._nodes.records:
            self._stop_stranger(work, event)

    def _stop_stranger(self, work: Work | None, event: InstanceStarted) -> None:
        sandbox, node, epoch = event.sandbox, event.node, event.epoch
        self._outbox.record("stale_instance", event, sandbox=sandbox, node=node, epoch=epoch)
        if work is not None:
            self._sandboxes.stop_instance(work, epoch, node, event, "its epoch is over")
            return
        address = self._nodes.records[node].address
        self._outbox.add(StopInstance(sandbox, node, address, epoch, "its sandbox is gone", event.cause))

    def start_failed(self, event: InstanceStartFailed) -> None:
        """An instance could not start, or not start its OS process again; nothing of it is left."""
        work = self._registry.work.get(event.sandbox)
        if work is not None:
            match role_of(work, event.epoch):
                case Role.OWNER:  # the node may be the cause
                    self._life.apply(work, Ended(event.reason, gave_up=True), event)
                case Role.AWAITED:
                    self._life.apply(work, NotStarted(event.reason), event)
                case Role.STOPPING:
                    self._life.apply(work, InstanceGone(event.epoch), event)

    def restarted(self, event: InstanceRestarted) -> None:
        """An instance has started its OS process again."""
        work = self._registry.work.get(event.sandbox)
        if work is not None:
            match role_of(work, event.epoch):
                case Role.OWNER:
                    fact = HostRestarted(event.pid, event.reason, event.restored, event.restored_at)
                    self._life.apply(work, fact, event)
                case Role.AWAITED:
                    _keep(work, event)

    def exited(self, event: InstanceExited) -> None:
        """An instance has ended by itself."""
        work = self._registry.work.get(event.sandbox)
        if work is not None:
            match role_of(work, event.epoch):
                case Role.OWNER:
                    # A reason that crossed a wire has its tuple as a list.
                    reason = tuple(event.reason) if isinstance(event.reason, list) else event.reason
                    self._life.apply(work, Ended(reason, event.gave_up), event)
                case Role.AWAITED:
                    _keep(work, event)

    def stopped(self, event: InstanceStopped) -> None:
        """Nothing is left of an instance."""
        work = self._registry.work.get(event.sandbox)
        if work is None:
            return
        role = role_of(work, event.epoch)
        if role is Role.OWNER:
            # It was stopped from outside; it comes back by its restart type, as a child would.
            self._life.apply(work, Ended("shutdown", gave_up=False), event)
            return
        self._moves.old_instance_stopped(work, event)
        if role is Role.STOPPING:
            self._life.apply(work, InstanceGone(event.epoch), event)

    def quiesced(self, event: Quiesced) -> None:
        """An instance is quiet for its move."""
        work = self._quiescing(event)
        if work is not None:
            self._life.apply(work, Quiet((event.epoch, event.seq), event.size), event)

    def quiesce_failed(self, event: QuiesceFailed) -> None:
        """An instance could not be quiesced for its move."""
        work = self._quiescing(event)
        if work is not None:
            self._life.apply(work, NotQuiet(event.reason), event)

    def _quiescing(self, event: Quiesced | QuiesceFailed) -> Work | None:
        """Return the sandbox if the event answers the order of its present move, not of an earlier one."""
        work = self._registry.work.get(event.sandbox)
        if work is None or work.phase != "quiescing" or work.move is None:
            return None
        return work if (work.record.epoch, work.move.cause) == (event.epoch, event.cause) else None

    # -- What instances store and run --

    def checkpoint_stored(self, event: CheckpointStored) -> None:
        """Nodes hold a new checkpoint."""
        work = self._registry.work.get(event.sandbox)
        if work is not None:
            self._copies.stored(work, event)

    def application_replaced(self, event: ApplicationReplaced) -> None:
        """Later instances start with the new application."""
        work = self._registry.work.get(event.sandbox)
        if work is not None and event.epoch == work.record.epoch:
            self._registry.set(work, spec=replace(work.record.spec, application=event.application))
            self._outbox.record("sandbox_reloaded", event, work)


def _keep(work: Work, event: InstanceRestarted | InstanceExited) -> None:
    """Keep a report that overtook that of the start; one that came twice is kept once."""
    if event not in work.early and len(work.early) < EARLY:
        work.early.append(event)
