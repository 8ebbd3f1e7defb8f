"""Restarts a sandbox without a group, according to its own restart type and intensity."""

from dataclasses import dataclass
from typing import Any

from superlearner.core.control.events import ControlEvent
from superlearner.core.control.instruction_buffer import InstructionBuffer
from superlearner.core.control.instructions import Refuse
from superlearner.core.control.migrations import Migrations
from superlearner.core.control.records import ControlPolicy, SandboxEntry, Waiter
from superlearner.core.control.sandboxes import Sandboxes, explain
from superlearner.core.scheduling.placement import Placement
from superlearner.core.supervision.restart import ASKED, should_restart
from superlearner.errors.sandboxes import is_from_other_python


@dataclass(eq=False, repr=False)
class StandaloneRestarter:
    """The `Restarter` of all sandboxes without a group."""

    _policy: ControlPolicy
    _sandboxes: Sandboxes
    _migrations: Migrations
    _output: InstructionBuffer

    def created(self, entry: SandboxEntry, event: ControlEvent, placement: Placement) -> None:
        """Start it immediately."""
        self._sandboxes.start(entry, event, placement)
        self._output.record("sandbox_created", event, entry, detail=explain(placement))

    def restart_requested(self, entry: SandboxEntry, event: ControlEvent, waiter: Waiter) -> None:
        """Start it with a fresh intensity, or reject the request if no node can take it."""
        entry.avoid.clear()
        placement = self._sandboxes.choose_node(entry)
        if placement.node is None:
            self._output.add(Refuse(event.cause, self._sandboxes.no_node(entry, placement)))
            return
        entry.intensity = self._sandboxes.new_intensity()
        entry.waiters.append(waiter)
        self._sandboxes.start(entry, event, placement)
        self._output.record("sandbox_restarting", event, entry, reason=ASKED, detail=explain(placement))

    def replace_instance(self, entry: SandboxEntry, event: ControlEvent) -> None:
        """Stop it; the next instance must not start before `instance_gone`, as it needs the final checkpoint."""
        entry.waiters.append(Waiter("restart", event.cause))
        entry.prefer = entry.record.node
        self._sandboxes.stop_owner(entry, event, ASKED, keep=True)
        self._sandboxes.leave_node(entry, ASKED, "held")

    def start_due(self, entry: SandboxEntry, event: ControlEvent) -> None:
        """Start it on some node, or leave it lost until a node can take it."""
        placement = self._sandboxes.choose_node(entry)
        if placement.node is not None:
            self._sandboxes.restart(entry, event, placement)
        elif entry.phase != "lost":
            self._sandboxes.lose(entry, event, placement)

    def started(self, entry: SandboxEntry, event: ControlEvent) -> None:
        """Do nothing: no other sandbox waits for it."""

    def exited(self, entry: SandboxEntry, event: ControlEvent, reason: Any) -> None:
        """Restart it according to its restart type, after any backoff, while its intensity allows."""
        restart = entry.record.spec.restart
        if not should_restart(restart, reason):
            failed = restart == "temporary" and should_restart("transient", reason)
            self._sandboxes.leave_down(entry, event, reason, failed=failed)
            return
        entry.intensity, allowed = entry.intensity.spend(event.at)
        # All nodes have the same Python, and each attempt might convert the whole state, only to refuse it again.
        if not allowed or is_from_other_python(reason):
            self._sandboxes.leave_down(entry, event, reason, failed=True)
            return
        delay = self._policy.backoff.wait(len(entry.intensity.restarts))
        if delay:
            self._sandboxes.wait(entry, event, delay, entry.intensity)
        else:
            self.start_due(entry, event)

    def node_lost(self, entry: SandboxEntry, event: ControlEvent, reason: Any) -> None:
        """Fail over immediately, without spending intensity; a temporary sandbox stays down."""
        if entry.record.spec.restart == "temporary":
            self._sandboxes.leave_down(entry, event, reason, failed=True)
        else:
            self.start_due(entry, event)

    def owner_lost_in_migration(
        self, entry: SandboxEntry, event: ControlEvent, reason: Any, *, node_lost: bool
    ) -> None:
        """Adopt the new instance of the migration as the restart."""
        self._migrations.adopt(entry, event, reason, "node_lost" if node_lost else None)

    def instance_gone(self, entry: SandboxEntry, event: ControlEvent) -> None:
        """Start it if `replace_instance` was waiting for that."""
        if entry.phase == "held" and not entry.stopping:
            self.start_due(entry, event)

    def destroyed(self, entry: SandboxEntry, event: ControlEvent) -> None:
        """Do nothing: no other sandbox is affected."""
