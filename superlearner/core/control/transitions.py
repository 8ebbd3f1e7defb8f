"""The sandbox lifecycle: the table at the end of this file maps each phase and fact to a transition.

::

    created ──► starting ──► running ──► rebooting ──► running          (its OS process restarts in place)
                                │ ──► quiescing ──► moving ──► running  (a migration)
                                ▼
                  waiting, held or lost ──► starting                    (it exited, or its node was lost)
                  stopped or failed                                     (until a client restarts it)
                  destroying ──► gone

Whether and when a sandbox without an owner restarts is decided by its `Restarter`.
"""

from collections.abc import Callable
from dataclasses import dataclass
from typing import Any, TypeAlias

from superlearner.core.control.events import ControlEvent
from superlearner.core.control.facts import (
    BackoffElapsed,
    DestroyCommand,
    Fact,
    FailedToQuiesce,
    FailedToStart,
    GroupStopCommand,
    HostRestarted,
    InstanceGone,
    MigrateCommand,
    NodeAvailable,
    OwnerExited,
    OwnerLost,
    OwnerQuiesced,
    RestartCommand,
    Started,
    TargetLost,
)
from superlearner.core.control.instruction_buffer import InstructionBuffer
from superlearner.core.control.migrations import Migrations
from superlearner.core.control.nodes import Nodes
from superlearner.core.control.records import Phase, SandboxEntry, Waiter
from superlearner.core.control.registry import Registry
from superlearner.core.control.replicas import Replicas
from superlearner.core.control.sandboxes import Sandboxes, explain
from superlearner.core.supervision.restart import should_restart
from superlearner.errors import CheckpointFailed, InvalidTransition, MoveFailed, NoSandbox, StartFailed


@dataclass(eq=False, repr=False)
class Lifecycle:
    """Applies facts to sandboxes; the methods are the transitions in `TRANSITIONS`."""

    _registry: Registry
    _nodes: Nodes
    _replicas: Replicas
    _sandboxes: Sandboxes
    _migrations: Migrations
    _output: InstructionBuffer

    def apply(self, entry: SandboxEntry, fact: Fact, event: ControlEvent) -> None:
        """Run the transition for a fact; `event` supplies the cause and the time."""
        transition = TABLE.get((entry.phase, type(fact)))
        if transition is None:
            raise InvalidTransition(
                f"There is no change for {entry.id!r} in the phase {entry.phase!r} by {fact}."
            )
        transition(self, entry, fact, event)

    def start_lost(self, event: ControlEvent, limit: int | None = None) -> None:
        """Retry the sandboxes that have been lost longest; those that still fit nowhere move to the back."""
        lost = self._registry.lost
        for sandbox in list(lost)[:limit]:
            self.apply(self._registry.entries[sandbox], NodeAvailable(), event)
            if sandbox in lost:
                del lost[sandbox]
                lost[sandbox] = None

    def search_replicas(self, event: ControlEvent) -> None:
        """Retry the sandboxes whose state is lost: the node that has just joined may hold a replica."""
        for sandbox in list(self._registry.without_state):
            self.apply(self._registry.entries[sandbox], NodeAvailable(), event)

    def unchanged(self, entry: SandboxEntry, fact: Fact, event: ControlEvent) -> None:
        """Do nothing: the fact is stale, or its request is already in progress or complete."""

    # -- An instance starts or restarts --

    def serve(self, entry: SandboxEntry, fact: Started, event: ControlEvent) -> None:
        """Mark the sandbox as running, and reply to the requests that wait for that."""
        first = entry.fresh
        entry.fresh = False
        entry.seed = None
        restarts = entry.record.restarts if first else entry.record.restarts + 1
        self._registry.set(entry, "running", pid=fact.pid, restarts=restarts)
        kind = "sandbox_started" if first else "sandbox_restarted"
        self._output.record(kind, event, entry, detail=_restored(fact))
        self._replicas.send_peers(entry)
        entry.restarter.started(entry, event)
        self._migrations.finish_adopted(entry, event, None)
        self._output.reply(entry, entry.record)

    def finish_migration(self, entry: SandboxEntry, fact: Started, event: ControlEvent) -> None:
        """Make the new instance of a migration the owner."""
        self._migrations.finish(entry, fact, event)
        self._output.reply(entry, entry.record)

    def fail_to_start(self, entry: SandboxEntry, fact: FailedToStart, event: ControlEvent) -> None:
        """Reject a creation, or retry a restart on another node."""
        self._migrations.finish_adopted(entry, event, str(fact.reason))
        node = str(entry.record.node)
        self._output.record("start_failed", event, entry, reason=fact.reason, reason_code=fact.reason_code)
        self._sandboxes.leave_node(entry, fact.reason)
        if entry.fresh:
            self._sandboxes.refuse_creation(entry, event, StartFailed(fact.reason, entry.id))
            return
        if entry.chosen is not None:
            entry.chosen = None
            self._output.refuse(entry, {"restart": CheckpointFailed(entry.id, fact.reason)})
        entry.failed_starts += 1
        _avoid(entry, event, node, f"it could not start there: {fact.reason}")
        entry.restarter.exited(entry, event, fact.reason)

    def fail_to_migrate(self, entry: SandboxEntry, fact: FailedToStart, event: ControlEvent) -> None:
        """Roll back a migration whose new instance could not start."""
        assert entry.migration is not None
        entry.migration.epoch = 0  # the new instance is gone, so it needs no stop
        self._migrations.roll_back(entry, event, fact.reason)

    def record_host(self, entry: SandboxEntry, fact: HostRestarted, event: ControlEvent) -> None:
        """Record the new OS process of the owner."""
        if fact.pid is not None and fact.pid == entry.record.pid:
            return  # reported twice: by the instance itself and as the outcome of an order
        phase: Phase | None = "running" if entry.phase == "rebooting" else None
        self._registry.set(entry, phase, pid=fact.pid, restarts=entry.record.restarts + 1)
        self._output.record("sandbox_restarted", event, entry, reason=fact.reason, detail=_restored(fact))
        if entry.phase == "running":
            self._output.reply(entry, entry.record)

    # -- The owner exits or is lost --

    def exit_owner(self, entry: SandboxEntry, fact: OwnerExited, event: ControlEvent) -> None:
        """Remove the exited owner, and let the restarter decide."""
        node = str(entry.record.node)
        # A group member's instance always gives up at its first exit, which says nothing about the node.
        gave_up = fact.gave_up and entry.group is None
        detail = {"gave_up": gave_up}
        self._output.record("sandbox_exited", event, entry, reason=fact.reason, detail=detail)
        # An exited instance occupies its node until it is stopped.
        self._sandboxes.stop_owner(entry, event, "its application has ended")
        self._sandboxes.leave_node(entry, fact.reason)
        if gave_up:
            _avoid(entry, event, node, f"it ended there: {fact.reason}")
        else:
            entry.prefer = node
        entry.restarter.exited(entry, event, fact.reason)

    def exit_quiescing(self, entry: SandboxEntry, fact: OwnerExited, event: ControlEvent) -> None:
        """Roll back the migration, then handle the owner's exit."""
        self._migrations.roll_back(entry, event, f"it ended during the move: {fact.reason}", resume=False)
        self.exit_owner(entry, fact, event)

    def exit_moving(self, entry: SandboxEntry, fact: OwnerExited, event: ControlEvent) -> None:
        """Handle the owner's exit during a migration, whose new instance can serve as the restart."""
        if not should_restart(entry.record.spec.restart, fact.reason):
            self.exit_quiescing(entry, fact, event)
            return
        detail = {"gave_up": fact.gave_up}
        self._output.record("sandbox_exited", event, entry, reason=fact.reason, detail=detail)
        self._sandboxes.stop_owner(entry, event, "its application has ended")
        entry.restarter.owner_lost_in_migration(entry, event, fact.reason, node_lost=False)

    def lose_owner(self, entry: SandboxEntry, fact: OwnerLost, event: ControlEvent) -> None:
        """Fail over to another node; reject a creation that no other node can take."""
        self._migrations.finish_adopted(entry, event, fact.reason)
        self._sandboxes.leave_node(entry, fact.reason, code="node_lost")
        if not entry.fresh:
            entry.restarter.node_lost(entry, event, fact.reason)
            return
        placement = self._sandboxes.choose_node(entry)
        if placement.node is not None:
            self._sandboxes.restart(entry, event, placement)
            return
        detail = explain(placement)
        self._output.record("placement_refused", event, entry, reason=fact.reason, detail=detail)
        self._sandboxes.refuse_creation(entry, event, self._sandboxes.no_node(entry, placement))

    def lose_owner_quiescing(self, entry: SandboxEntry, fact: OwnerLost, event: ControlEvent) -> None:
        """Roll back the migration, then fail over."""
        self._migrations.roll_back(entry, event, fact.reason, resume=False)
        self.lose_owner(entry, fact, event)

    def lose_owner_moving(self, entry: SandboxEntry, fact: OwnerLost, event: ControlEvent) -> None:
        """Let the restarter decide about the instance that is starting on the target."""
        entry.restarter.owner_lost_in_migration(entry, event, fact.reason, node_lost=True)

    # -- Migrations --

    def start_target(self, entry: SandboxEntry, fact: OwnerQuiesced, event: ControlEvent) -> None:
        """Start the new instance of a migration, unless the quorum has been lost."""
        refusal = self._nodes.no_quorum
        if refusal is not None:
            self._migrations.roll_back(entry, event, refusal.what())
        else:
            self._migrations.start_target(entry, fact, event)

    def cancel_migration(
        self, entry: SandboxEntry, fact: FailedToQuiesce | TargetLost, event: ControlEvent
    ) -> None:
        """Roll back a migration; the owner resumes."""
        self._migrations.roll_back(entry, event, fact.reason)

    def begin_migration(self, entry: SandboxEntry, fact: MigrateCommand, event: ControlEvent) -> None:
        """Begin a migration."""
        self._migrations.begin(entry, fact, event)

    def refuse_migration(self, entry: SandboxEntry, fact: MigrateCommand, event: ControlEvent) -> None:
        """Reject the migration of a sandbox that is not running."""
        self._migrations.refuse(entry, event, MoveFailed(entry.id, f"it is {entry.status}"))

    # -- Starts and restarts --

    def start(self, entry: SandboxEntry, fact: NodeAvailable | BackoffElapsed, event: ControlEvent) -> None:
        """Restart the sandbox now, if its restarter can."""
        entry.restarter.start_due(entry, event)

    def start_on_request(self, entry: SandboxEntry, fact: RestartCommand, event: ControlEvent) -> None:
        """Start a sandbox that is down."""
        entry.restarter.restart_requested(entry, event, Waiter("restart", event.cause))

    def restart(self, entry: SandboxEntry, fact: RestartCommand, event: ControlEvent) -> None:
        """Restart the OS process of a running instance."""
        entry.waiters.append(Waiter("restart", event.cause))
        self._sandboxes.restart_host(entry, event)

    def await_start(self, entry: SandboxEntry, fact: RestartCommand, event: ControlEvent) -> None:
        """Reply once the sandbox runs: the start or migration in progress counts as the restart."""
        entry.waiters.append(Waiter("restart", event.cause))

    # -- Stops --

    def stop_for_group(self, entry: SandboxEntry, fact: GroupStopCommand, event: ControlEvent) -> None:
        """Stop the instance; its group decides when it restarts."""
        node = str(entry.record.node)
        self._output.record("sandbox_exited", event, entry, reason=fact.reason, detail={"gave_up": False})
        self._sandboxes.stop_owner(entry, event, fact.reason, keep=fact.keep)
        self._sandboxes.leave_node(entry, fact.reason, "held")
        entry.prefer = node

    def stop_moving_for_group(self, entry: SandboxEntry, fact: GroupStopCommand, event: ControlEvent) -> None:
        """Roll back the migration, then stop the owner."""
        self._migrations.roll_back(entry, event, fact.reason, resume=False)
        self.stop_for_group(entry, fact, event)

    def destroy(self, entry: SandboxEntry, fact: DestroyCommand, event: ControlEvent) -> None:
        """Destroy the sandbox and its checkpoints."""
        self._migrations.finish_adopted(entry, event, fact.reason)
        errors = {"create": StartFailed(fact.reason, entry.id), "restart": NoSandbox(entry.id)}
        self._output.refuse(entry, errors)
        self._sandboxes.destroy(entry, event)

    def destroy_moving(self, entry: SandboxEntry, fact: DestroyCommand, event: ControlEvent) -> None:
        """Roll back the migration, then destroy the sandbox."""
        self._migrations.roll_back(entry, event, fact.reason, resume=False)
        self.destroy(entry, fact, event)

    def forget_instance(self, entry: SandboxEntry, fact: InstanceGone, event: ControlEvent) -> None:
        """Forget a stopped instance; stop it again if its start overtook the order to stop."""
        node = entry.stopping.pop(fact.epoch)
        self._registry.by_stop.remove(node, (entry.id, fact.epoch))
        entry.restarter.instance_gone(entry, event)
        if fact.epoch in entry.stop_again:
            entry.stop_again.discard(fact.epoch)
            reason = "it started while it was being stopped"
            self._sandboxes.stop_instance(entry, fact.epoch, node, event, reason)

    def finish_destroy(self, entry: SandboxEntry, fact: InstanceGone, event: ControlEvent) -> None:
        """Forget a stopped instance; the last one completes the destruction."""
        self.forget_instance(entry, fact, event)
        self._sandboxes.finish_destroy(entry, event)


def _avoid(entry: SandboxEntry, event: ControlEvent, node: str, why: str) -> None:
    """Prefer other nodes for the next start, so that each node is tried before any is tried twice."""
    if entry.intensity.left(event.at) == entry.intensity.max_restarts:
        entry.avoid.clear()  # the earlier failures have left the intensity's window
    entry.avoid[node] = why


def _restored(fact: Started | HostRestarted) -> dict[str, Any]:
    """Return the checkpoint that an instance started from, as an event's detail."""
    if fact.restored is None:
        return {"restored": None}
    source = {"restored_from": fact.restored_from} if fact.restored_from else {}
    return {"restored": list(fact.restored), "restored_at": fact.restored_at, **source}


#: A method of `Lifecycle`.
Transition: TypeAlias = Callable[[Lifecycle, SandboxEntry, Any, ControlEvent], None]

#: Every transition: fact -> phases -> method. A fact in any other phase is a bug.
TRANSITIONS: dict[type[Fact], dict[str, Transition]] = {
    Started: {
        "starting": Lifecycle.serve,
        "moving": Lifecycle.finish_migration,
    },
    FailedToStart: {
        "starting": Lifecycle.fail_to_start,
        "moving": Lifecycle.fail_to_migrate,
    },
    HostRestarted: {
        "running rebooting quiescing moving": Lifecycle.record_host,
    },
    OwnerExited: {
        "running rebooting": Lifecycle.exit_owner,
        "quiescing": Lifecycle.exit_quiescing,
        "moving": Lifecycle.exit_moving,
    },
    OwnerLost: {
        "starting running rebooting": Lifecycle.lose_owner,
        "quiescing": Lifecycle.lose_owner_quiescing,
        "moving": Lifecycle.lose_owner_moving,
    },
    TargetLost: {
        "quiescing moving": Lifecycle.cancel_migration,
    },
    FailedToQuiesce: {
        "quiescing": Lifecycle.cancel_migration,
    },
    OwnerQuiesced: {
        "quiescing": Lifecycle.start_target,
    },
    MigrateCommand: {
        "running": Lifecycle.begin_migration,
        "starting rebooting quiescing moving waiting held lost stopped failed": Lifecycle.refuse_migration,
    },
    NodeAvailable: {
        "lost failed": Lifecycle.start,
    },
    BackoffElapsed: {
        "waiting": Lifecycle.start,
    },
    RestartCommand: {
        "running": Lifecycle.restart,
        "stopped failed lost": Lifecycle.start_on_request,
        "starting rebooting quiescing moving waiting held": Lifecycle.await_start,
    },
    GroupStopCommand: {
        "starting running rebooting": Lifecycle.stop_for_group,
        "quiescing moving": Lifecycle.stop_moving_for_group,
        "waiting held lost stopped failed": Lifecycle.unchanged,
    },
    DestroyCommand: {
        "starting running rebooting waiting held lost stopped failed": Lifecycle.destroy,
        "quiescing moving": Lifecycle.destroy_moving,
        "destroying": Lifecycle.unchanged,
    },
    InstanceGone: {
        "starting running rebooting quiescing moving waiting held lost stopped failed": Lifecycle.forget_instance,
        "destroying": Lifecycle.finish_destroy,
    },
}
#: The same table by (phase, fact).
TABLE = {
    (phase, fact): transition
    for fact, by_phase in TRANSITIONS.items()
    for phases, transition in by_phase.items()
    for phase in phases.split()
}
