"""The restarts of a sandbox that is in no group: by its own restart type and intensity."""

from __future__ import annotations

from dataclasses import dataclass
from typing import Any

from superlearner.core.control.events import ControlEvent
from superlearner.core.control.instructions import Refuse
from superlearner.core.control.migrations import Moves
from superlearner.core.control.outbox import Outbox
from superlearner.core.control.records import ControlPolicy, Waiter, Work
from superlearner.core.control.sandboxes import Sandboxes, explain
from superlearner.core.scheduling.placement import Placement
from superlearner.core.supervision.restart import ASKED, should_restart


@dataclass(eq=False, repr=False)
class Alone:
    """The `Restarter` of all sandboxes without a group."""

    _policy: ControlPolicy
    _sandboxes: Sandboxes
    _moves: Moves
    _outbox: Outbox

    def created(self, work: Work, event: ControlEvent, placement: Placement) -> None:
        """Start it at once."""
        self._sandboxes.start(work, event, placement)
        self._outbox.record("sandbox_created", event, work, detail=explain(placement))

    def restart_requested(self, work: Work, event: ControlEvent, waiter: Waiter) -> None:
        """Start it from its checkpoint, with its whole intensity again, or refuse while no node can take it."""
        work.avoid.clear()
        placement = self._sandboxes.choose_node(work)
        if placement.node is None:
            self._outbox.add(Refuse(event.cause, self._sandboxes.no_node(work, placement)))
            return
        work.intensity = self._sandboxes.new_intensity()
        work.waiters.append(waiter)
        self._sandboxes.start(work, event, placement)
        self._outbox.record("sandbox_restarting", event, work, reason=ASKED, detail=explain(placement))

    def start_due(self, work: Work, event: ControlEvent) -> None:
        """Start it on some node, or leave it lost until a node can take it."""
        placement = self._sandboxes.choose_node(work)
        if placement.node is not None:
            self._sandboxes.start_again(work, event, placement)
        elif work.phase != "lost":
            self._sandboxes.lose(work, event, placement)

    def started(self, work: Work, event: ControlEvent) -> None:
        """Nothing waits for it."""

    def ended(self, work: Work, event: ControlEvent, reason: Any) -> None:
        """Start it again by its restart type, at once or after a back-off, while its intensity allows."""
        restart = work.record.spec.restart
        if not should_restart(restart, reason):
            failed = restart == "temporary" and should_restart("transient", reason)
            self._sandboxes.leave_down(work, event, reason, failed=failed)
            return
        work.intensity, allowed = work.intensity.spend(event.at)
        if not allowed:
            self._sandboxes.leave_down(work, event, reason, failed=True)
            return
        delay = self._policy.backoff.wait(len(work.intensity.restarts))
        if delay:
            self._sandboxes.wait(work, event, delay, work.intensity)
        else:
            self.start_due(work, event)

    def node_lost(self, work: Work, event: ControlEvent, reason: Any) -> None:
        """Start it elsewhere at once, as the loss of a node is not its fault; a temporary one stays down."""
        if work.record.spec.restart == "temporary":
            self._sandboxes.leave_down(work, event, reason, failed=True)
        else:
            self.start_due(work, event)

    def owner_lost_in_move(self, work: Work, event: ControlEvent, reason: Any, *, node_lost: bool) -> None:
        """Let the new instance of the move be the restart."""
        self._moves.adopt(work, event, reason)

    def instance_gone(self, work: Work) -> None:
        """Nothing waits for it."""

    def left(self, work: Work, event: ControlEvent) -> None:
        """Nothing else is concerned."""
