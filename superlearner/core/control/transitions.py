"""The sandbox lifecycle: the table at the end of this file maps each phase and fact to a transition.

::

    created ──► starting ──► running ──► rebooting ──► running          (its OS process is started again in place)
                                │ ──► quiescing ──► moving ──► running  (a planned move to another node)
                                ▼
                  waiting, held or lost ──► starting                    (it ended, or its node was lost)
                  stopped or failed                                     (until somebody restarts it)
                  destroying ──► gone

`Work.restarter` decides whether and when a sandbox without an owner starts again: `Alone`, or its `Group`. It starts
the sandbox, or leaves it down, by the steps in ``sandboxes``.
"""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import dataclass
from typing import Any, TypeAlias

from superlearner.core.control.events import ControlEvent
from superlearner.core.control.facts import (
    BackoffOver,
    DestroyWanted,
    Ended,
    Fact,
    GroupStops,
    HostRestarted,
    InstanceGone,
    MoveWanted,
    NodeAvailable,
    NotQuiet,
    NotStarted,
    OwnerLost,
    Quiet,
    RestartWanted,
    Started,
    TargetLost,
)
from superlearner.core.control.migrations import Moves
from superlearner.core.control.nodes import Nodes
from superlearner.core.control.outbox import Outbox
from superlearner.core.control.records import Phase, Waiter, Work
from superlearner.core.control.registry import Registry
from superlearner.core.control.replicas import Copies
from superlearner.core.control.sandboxes import Sandboxes, explain
from superlearner.core.supervision.restart import should_restart
from superlearner.errors import CheckpointFailed, InvalidTransition, MoveFailed, NoSandbox, StartFailed


@dataclass(eq=False, repr=False)
class Life:
    """Applies facts to sandboxes; each method is a change of the table."""

    _registry: Registry
    _nodes: Nodes
    _copies: Copies
    _sandboxes: Sandboxes
    _moves: Moves
    _outbox: Outbox

    def apply(self, work: Work, fact: Fact, event: ControlEvent) -> None:
        """Change a sandbox as the table says; `event` gives the cause and the time.

        Raises
        ------
        InvalidTransition
            The table has no such change: a bug of the machine.
        """
        change = TABLE.get((work.phase, type(fact)))
        if change is None:
            raise InvalidTransition(
                f"There is no change for {work.id!r} in the phase {work.phase!r} by {fact}."
            )
        change(self, work, fact, event)

    def start_lost(self, event: ControlEvent, limit: int | None = None) -> None:
        """Try to start the sandboxes that have been lost the longest; those that fit nowhere go to the end."""
        lost = self._registry.lost
        for sandbox in list(lost)[:limit]:
            self.apply(self._registry.work[sandbox], NodeAvailable(), event)
            if sandbox in lost:
                del lost[sandbox]
                lost[sandbox] = None

    def search_replicas(self, event: ControlEvent) -> None:
        """Retry the sandboxes whose state is lost: the node that has just joined may hold a replica."""
        for sandbox in list(self._registry.without_state):
            self.apply(self._registry.work[sandbox], NodeAvailable(), event)

    def unchanged(self, work: Work, fact: Fact, event: ControlEvent) -> None:
        """Change nothing: the fact is late, or what it asks for is under way or done."""

    # -- An instance starts or restarts --

    def serve(self, work: Work, fact: Started, event: ControlEvent) -> None:
        """Its first instance runs, or it runs again."""
        first, work.fresh, work.seed = work.fresh, False, None
        self._registry.set(work, "running", pid=fact.pid, restarts=work.record.restarts + (not first))
        kind = "sandbox_started" if first else "sandbox_restarted"
        self._outbox.record(kind, event, work, detail=_restored(fact))
        self._copies.send_peers(work)
        work.restarter.started(work, event)
        self._moves.end_adopted(work, event, None)
        self._outbox.answer(work, work.record)

    def finish_move(self, work: Work, fact: Started, event: ControlEvent) -> None:
        """The new instance of a move becomes the owner."""
        self._moves.finish(work, fact, event)
        self._outbox.answer(work, work.record)

    def fail_to_start(self, work: Work, fact: NotStarted, event: ControlEvent) -> None:
        """Refuse a creation; try a restart elsewhere."""
        self._moves.end_adopted(work, event, str(fact.reason))
        node = str(work.record.node)
        self._outbox.record("start_failed", event, work, reason=fact.reason)
        self._sandboxes.leave_node(work, fact.reason)
        if work.fresh:
            self._sandboxes.refuse_creation(work, event, StartFailed(fact.reason, work.id))
            return
        if work.chosen is not None:
            work.chosen = None
            self._outbox.refuse(work, {"restart": CheckpointFailed(work.id, fact.reason)})
        work.failed_starts += 1
        _avoid(work, event, node, f"it could not start there: {fact.reason}")
        work.restarter.ended(work, event, fact.reason)

    def fail_to_move(self, work: Work, fact: NotStarted, event: ControlEvent) -> None:
        """Roll a move back whose new instance could not start."""
        assert work.move is not None
        work.move.epoch = 0  # nothing is left of the new instance, so nothing is to be stopped
        self._moves.roll_back(work, event, fact.reason)

    def note_host(self, work: Work, fact: HostRestarted, event: ControlEvent) -> None:
        """Record the new OS process of the owner."""
        if fact.pid is not None and fact.pid == work.record.pid:
            return  # reported twice: by the instance itself and as the outcome of an order
        phase: Phase | None = "running" if work.phase == "rebooting" else None
        self._registry.set(work, phase, pid=fact.pid, restarts=work.record.restarts + 1)
        self._outbox.record("sandbox_restarted", event, work, reason=fact.reason, detail=_restored(fact))
        if work.phase == "running":
            self._outbox.answer(work, work.record)

    # -- The owner ends or is lost --

    def end(self, work: Work, fact: Ended, event: ControlEvent) -> None:
        """Its owner has ended: its restarter decides what comes next."""
        node = str(work.record.node)
        # The instances of a group's members give up at their first end, as ordered: that says nothing of the node.
        gave_up = fact.gave_up and work.group is None
        detail = {"gave_up": gave_up}
        self._outbox.record("sandbox_exited", event, work, reason=fact.reason, detail=detail)
        # An instance that ended by itself holds its place on the node until it is stopped.
        self._sandboxes.stop_owner(work, event, "its application has ended")
        self._sandboxes.leave_node(work, fact.reason)
        if gave_up:
            _avoid(work, event, node, f"it ended there: {fact.reason}")
        else:
            work.prefer = node
        work.restarter.ended(work, event, fact.reason)

    def end_quiescing(self, work: Work, fact: Ended, event: ControlEvent) -> None:
        """The owner has ended before its move copied anything."""
        self._moves.roll_back(work, event, f"it ended during the move: {fact.reason}", resume=False)
        self.end(work, fact, event)

    def end_moving(self, work: Work, fact: Ended, event: ControlEvent) -> None:
        """The owner has ended while the new instance starts, which is the restart if there is to be one."""
        if not should_restart(work.record.spec.restart, fact.reason):
            self.end_quiescing(work, fact, event)
            return
        detail = {"gave_up": fact.gave_up}
        self._outbox.record("sandbox_exited", event, work, reason=fact.reason, detail=detail)
        self._sandboxes.stop_owner(work, event, "its application has ended")
        work.restarter.owner_lost_in_move(work, event, fact.reason, node_lost=False)

    def lose_owner(self, work: Work, fact: OwnerLost, event: ControlEvent) -> None:
        """Its node was lost: it starts elsewhere; a creation without another node is refused."""
        self._moves.end_adopted(work, event, fact.reason)
        self._sandboxes.leave_node(work, fact.reason)
        if not work.fresh:
            work.restarter.node_lost(work, event, fact.reason)
            return
        placement = self._sandboxes.choose_node(work)
        if placement.node is not None:
            self._sandboxes.start_again(work, event, placement)
            return
        detail = explain(placement)
        self._outbox.record("placement_refused", event, work, reason=fact.reason, detail=detail)
        self._sandboxes.refuse_creation(work, event, self._sandboxes.no_node(work, placement))

    def lose_owner_quiescing(self, work: Work, fact: OwnerLost, event: ControlEvent) -> None:
        """The owner was lost before its move copied anything."""
        self._moves.roll_back(work, event, fact.reason, resume=False)
        self.lose_owner(work, fact, event)

    def lose_owner_moving(self, work: Work, fact: OwnerLost, event: ControlEvent) -> None:
        """The owner was lost while the new instance starts."""
        work.restarter.owner_lost_in_move(work, event, fact.reason, node_lost=True)

    # -- Moves --

    def copy(self, work: Work, fact: Quiet, event: ControlEvent) -> None:
        """Start the new instance of a move, unless the quorum was lost meanwhile."""
        refusal = self._nodes.no_quorum
        if refusal is not None:
            self._moves.roll_back(work, event, refusal.what())
        else:
            self._moves.start_target(work, fact, event)

    def cancel_move(self, work: Work, fact: NotQuiet | TargetLost, event: ControlEvent) -> None:
        """Roll a move back; the owner serves again."""
        self._moves.roll_back(work, event, fact.reason)

    def begin_move(self, work: Work, fact: MoveWanted, event: ControlEvent) -> None:
        """Begin a planned move."""
        self._moves.begin(work, fact, event)

    def refuse_move(self, work: Work, fact: MoveWanted, event: ControlEvent) -> None:
        """Refuse to move a sandbox that does not run."""
        self._moves.refuse(work, event, MoveFailed(work.id, f"it is {work.status}"))

    # -- Starts and restarts --

    def start(self, work: Work, fact: NodeAvailable | BackoffOver, event: ControlEvent) -> None:
        """Start it again now, if its restarter can."""
        work.restarter.start_due(work, event)

    def reset_button(self, work: Work, fact: RestartWanted, event: ControlEvent) -> None:
        """Start a sandbox that is down, as somebody asked."""
        work.restarter.restart_requested(work, event, Waiter("restart", event.cause))

    def restart(self, work: Work, fact: RestartWanted, event: ControlEvent) -> None:
        """Restart the OS process of a running instance, as somebody asked."""
        work.waiters.append(Waiter("restart", event.cause))
        self._sandboxes.restart_host(work, event)

    def await_start(self, work: Work, fact: RestartWanted, event: ControlEvent) -> None:
        """Answer once it runs: a start that is under way, or a move, is the restart that somebody asked for."""
        work.waiters.append(Waiter("restart", event.cause))

    # -- Stops --

    def stop_for_group(self, work: Work, fact: GroupStops, event: ControlEvent) -> None:
        """Stop its instance; its group decides when it starts again."""
        node = str(work.record.node)
        self._outbox.record("sandbox_exited", event, work, reason=fact.reason, detail={"gave_up": False})
        self._sandboxes.stop_owner(work, event, fact.reason)
        self._sandboxes.leave_node(work, fact.reason, "held")
        work.prefer = node

    def stop_moving_for_group(self, work: Work, fact: GroupStops, event: ControlEvent) -> None:
        """Give a move up, then stop the owner."""
        self._moves.roll_back(work, event, fact.reason, resume=False)
        self.stop_for_group(work, fact, event)

    def destroy(self, work: Work, fact: DestroyWanted, event: ControlEvent) -> None:
        """Destroy it, with its checkpoints."""
        self._moves.end_adopted(work, event, fact.reason)
        errors = {"create": StartFailed(fact.reason, work.id), "restart": NoSandbox(work.id)}
        self._outbox.refuse(work, errors)
        self._sandboxes.destroy(work, event)

    def destroy_moving(self, work: Work, fact: DestroyWanted, event: ControlEvent) -> None:
        """Give a move up, then destroy it."""
        self._moves.roll_back(work, event, fact.reason, resume=False)
        self.destroy(work, fact, event)

    def forget_instance(self, work: Work, fact: InstanceGone, event: ControlEvent) -> None:
        """An instance is gone; one that reported its start after the order to stop is stopped once more."""
        node = work.stopping.pop(fact.epoch)
        self._registry.by_stop.remove(node, (work.id, fact.epoch))
        work.restarter.instance_gone(work)
        if fact.epoch in work.stop_again:
            work.stop_again.discard(fact.epoch)
            reason = "it started while it was being stopped"
            self._sandboxes.stop_instance(work, fact.epoch, node, event, reason)

    def finish_destroy(self, work: Work, fact: InstanceGone, event: ControlEvent) -> None:
        """An instance of a destroyed sandbox is gone: the last one ends the destruction."""
        self.forget_instance(work, fact, event)
        self._sandboxes.finish_destroy(work, event)


def _avoid(work: Work, event: ControlEvent, node: str, why: str) -> None:
    """Start elsewhere next time: each node is tried once before one is tried again."""
    if work.intensity.left(event.at) == work.intensity.max_restarts:
        work.avoid.clear()  # no restart counts any more: what was held against other nodes is long ago
    work.avoid[node] = why


def _restored(fact: Started | HostRestarted) -> dict[str, Any]:
    """Return the checkpoint that an instance began with, for an event's detail."""
    if fact.restored is None:
        return {"restored": None}
    return {"restored": list(fact.restored), "restored_at": fact.restored_at}


#: A method of `Life`, for a work, the fact and the event.
Change: TypeAlias = Callable[[Life, Work, Any, ControlEvent], None]

#: Every change that a fact can make: fact -> phases -> method. A fact in any other phase is a bug.
CHANGES: dict[type[Fact], dict[str, Change]] = {
    Started: {
        "starting": Life.serve,
        "moving": Life.finish_move,
    },
    NotStarted: {
        "starting": Life.fail_to_start,
        "moving": Life.fail_to_move,
    },
    HostRestarted: {
        "running rebooting quiescing moving": Life.note_host,
    },
    Ended: {
        "running rebooting": Life.end,
        "quiescing": Life.end_quiescing,
        "moving": Life.end_moving,
    },
    OwnerLost: {
        "starting running rebooting": Life.lose_owner,
        "quiescing": Life.lose_owner_quiescing,
        "moving": Life.lose_owner_moving,
    },
    TargetLost: {
        "quiescing moving": Life.cancel_move,
    },
    NotQuiet: {
        "quiescing": Life.cancel_move,
    },
    Quiet: {
        "quiescing": Life.copy,
    },
    MoveWanted: {
        "running": Life.begin_move,
        "starting rebooting quiescing moving waiting held lost stopped failed": Life.refuse_move,
    },
    NodeAvailable: {
        "lost failed": Life.start,
    },
    BackoffOver: {
        "waiting": Life.start,
    },
    RestartWanted: {
        "running": Life.restart,
        "stopped failed lost": Life.reset_button,
        "starting rebooting quiescing moving waiting held": Life.await_start,
    },
    GroupStops: {
        "starting running rebooting": Life.stop_for_group,
        "quiescing moving": Life.stop_moving_for_group,
        "waiting held lost stopped failed": Life.unchanged,
    },
    DestroyWanted: {
        "starting running rebooting waiting held lost stopped failed": Life.destroy,
        "quiescing moving": Life.destroy_moving,
        "destroying": Life.unchanged,
    },
    InstanceGone: {
        "starting running rebooting quiescing moving waiting held lost stopped failed": Life.forget_instance,
        "destroying": Life.finish_destroy,
    },
}
#: The same table by (phase, fact).
TABLE = {
    (phase, fact): change
    for fact, changes in CHANGES.items()
    for phases, change in changes.items()
    for phase in phases.split()
}
