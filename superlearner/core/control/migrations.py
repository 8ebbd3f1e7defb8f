"""Migrations: quiesce the owner, start a new instance on the target, make it the owner, stop the old one.

Until the new instance serves, the old one stays the owner, so every failure rolls back to it. When the owner
is lost while the new instance starts, the new one is adopted: it starts from the owner's last checkpoint.
"""

from __future__ import annotations

from dataclasses import dataclass, replace
from typing import Any

from superlearner.core.control.events import ControlEvent, InstanceStopped
from superlearner.core.control.facts import MoveWanted, Quiet, Started
from superlearner.core.control.instructions import Answer, QuiesceInstance, Refuse, ResumeInstance
from superlearner.core.control.nodes import Nodes
from superlearner.core.control.outbox import Outbox
from superlearner.core.control.records import Move, Phase, Work
from superlearner.core.control.registry import Registry
from superlearner.core.control.replicas import Copies
from superlearner.core.control.sandboxes import Sandboxes, explain
from superlearner.core.info import Migration, MoveInfo
from superlearner.core.scheduling.placement import Placement
from superlearner.errors import MoveFailed, NoPlacement, SuperlearnerError, in_words


@dataclass(eq=False, repr=False)
class Moves:
    """The steps of a move, and its roll-back."""

    _registry: Registry
    _nodes: Nodes
    _copies: Copies
    _sandboxes: Sandboxes
    _outbox: Outbox

    def begin(self, work: Work, fact: MoveWanted, event: ControlEvent) -> None:
        """Choose a target and quiesce the owner, or refuse while nothing has changed."""
        error: SuperlearnerError
        here = str(work.record.node)
        placement = Placement(None, ())
        if fact.node == here:
            error = MoveFailed(work.id, f"it runs on {here!r} already")
        elif fact.node != "auto" and fact.node not in self._nodes.records:
            error = self._nodes.unknown(fact.node)
        else:
            placement = self.place(work, fact.node)
            error = NoPlacement(work.id, placement.refusals)
        if placement.node is None:
            self.refuse(work, event, error)
            return
        work.move = Move(event.cause, here, placement.node, event.at)
        self._registry.by_target.add(placement.node, work.id)
        self._nodes.reserve(placement.node, work.record.spec)
        self._registry.set(work, "quiescing")
        detail = {"target": placement.node, **explain(placement)}
        self._outbox.record("sandbox_moving", event, work, detail=detail)
        record = work.record
        (target,) = self._nodes.addresses((placement.node,))
        self._outbox.add(
            QuiesceInstance(work.id, here, str(record.address), record.epoch, event.cause, target=target)
        )

    def place(self, work: Work, node: str) -> Placement:
        """Choose the target of a move to `node`, or to any other node: ``auto``."""
        wanted = None if node == "auto" else node
        return self._nodes.place(work.record.spec, wanted, {str(work.record.node): "it runs there now"})

    def refuse(self, work: Work, event: ControlEvent, error: SuperlearnerError) -> None:
        """Refuse a move; a drain reads why."""
        work.setback = in_words(error)
        self._outbox.add(Refuse(event.cause, error))

    def start_target(self, work: Work, fact: Quiet, event: ControlEvent) -> None:
        """Start the new instance, as the old one takes no more requests."""
        move = _move_of(work)
        target = self._nodes.records[move.target]
        work.highest += 1
        move.epoch, move.quiesced_at, move.size = work.highest, event.at, fact.size
        move.peers = self._copies.choose_peers(work, target.name)
        self._registry.set(work, "moving")
        detail = {"target": move.target, "bytes": move.size}
        self._outbox.record("sandbox_copying", event, work, detail=detail)
        # The old instance has just stored its last checkpoint on its own node, even if that was not reported yet.
        own = self._nodes.addresses((move.source,))
        sources = own + tuple(pair for pair in self._copies.sources(work, None) if pair not in own)
        peers = self._nodes.addresses(move.peers)
        self._sandboxes.order_start(
            work, target, move.epoch, event, sources=sources, peers=peers, expects=fact.version, on_trial=True
        )

    def finish(self, work: Work, fact: Started, event: ControlEvent) -> None:
        """Make the new instance the owner, as it serves, and stop the old one."""
        move = _move_of(work)
        old_epoch, old_pid = work.record.epoch, work.record.pid
        migration = _migration(work, move, event.at)
        self._take_over(work, "running", pid=fact.pid, moved=migration)
        detail = migration.as_detail() | {"old_pid": old_pid}
        self._outbox.record("sandbox_moved", event, work, detail=detail)
        self._copies.set_peers(work, self._copies.choose_peers(work, move.target, move.peers))
        self._copies.send_peers(work)
        work.moved_from = (old_epoch, event.at)
        self._sandboxes.stop_instance(work, old_epoch, move.source, event, f"moved to {move.target}")
        work.move = None
        self._outbox.add(Answer(move.cause, migration))

    def old_instance_stopped(self, work: Work, event: InstanceStopped) -> None:
        """Record how many requests the old instance had buffered: they have been sent on to the new one."""
        moved, left = work.record.moved, work.moved_from
        if left is None or left[0] != event.epoch:
            return
        work.moved_from = None
        if moved is None or moved.epoch != work.record.epoch:
            return  # it has been started again since, so the record is not about this instance any more
        phases = {**moved.phases, "resume": event.at - left[1]}
        moved = replace(moved, phases=phases, buffered=event.buffered)
        self._registry.set(work, moved=moved)
        self._outbox.record("move_completed", event, work, detail=moved.as_detail())

    # -- When something is lost on the way --

    def roll_back(self, work: Work, event: ControlEvent, reason: Any, *, resume: bool = True) -> None:
        """Give the move up. `resume`: the old instance lives and is to serve again."""
        move = _move_of(work)
        work.setback = in_words(reason)
        if move.epoch:
            self._sandboxes.stop_instance(work, move.epoch, move.target, event, "the move was rolled back")
        self._registry.by_target.remove(move.target, work.id)
        self._nodes.release(move.target, work.record.spec, move.asked_at)
        work.move = None
        work.early.clear()
        self._registry.set(work, "running")
        record = work.record
        detail = {"target": move.target}
        self._outbox.record("move_rolled_back", event, work, reason=reason, detail=detail)
        if resume:
            node, address = str(record.node), str(record.address)
            self._outbox.add(ResumeInstance(work.id, node, address, record.epoch, event.cause))
        self._outbox.add(Refuse(move.cause, MoveFailed(work.id, reason, resume)))
        if resume and work.waiters:
            self._sandboxes.restart_host(work, event)  # somebody asked for a restart during the move

    def adopt(self, work: Work, event: ControlEvent, reason: Any) -> None:
        """Make the new instance the owner before it serves, as the old one is gone: a restart on the target."""
        move = _move_of(work)
        self._take_over(work, "starting", pid=None, reason=reason)
        self._copies.set_peers(work, self._copies.choose_peers(work, move.target, move.peers))
        detail = {"note": f"its instance on {move.source!r} was lost during the move, which goes on"}
        self._outbox.record("sandbox_restarting", event, work, reason=reason, detail=detail)

    def end_adopted(self, work: Work, event: ControlEvent, failure: str | None) -> None:
        """Answer the request for a move whose new instance was adopted, if there is one; None: it serves."""
        move = work.move
        if move is not None:
            work.move = None
            if failure is None:
                migration = _migration(work, move, event.at)
                self._registry.set(work, moved=migration)
                self._outbox.add(Answer(move.cause, migration))
            else:
                self._outbox.add(Refuse(move.cause, MoveFailed(work.id, failure, stays=False)))

    def _take_over(self, work: Work, phase: Phase, **changes: Any) -> None:
        """Make the target the owner's node, with the epoch that was started there."""
        move = _move_of(work)
        self._registry.disown(work)
        self._registry.by_target.remove(move.target, work.id)
        self._registry.by_node.add(move.target, work.id)
        work.placed_at = move.asked_at
        address = self._nodes.records[move.target].address
        self._registry.set(work, phase, node=move.target, address=address, epoch=move.epoch, **changes)
        work.peers_sent = None  # the new instance stores checkpoints once it is sent its peers


def move_info(work: Work) -> MoveInfo | None:
    """Return how far a sandbox's planned move is; None when there is none."""
    move = work.move
    if move is None:
        return None
    if not move.epoch:
        return MoveInfo(move.source, move.target, "quiesce", move.asked_at)
    return MoveInfo(move.source, move.target, "start", move.quiesced_at, move.size)


def _move_of(work: Work) -> Move:
    assert work.move is not None
    return work.move


def _migration(work: Work, move: Move, at: float) -> Migration:
    phases = {"quiesce": move.quiesced_at - move.asked_at, "start": at - move.quiesced_at}
    return Migration(
        work.id, move.source, move.target, move.epoch, phases, bytes=move.size, pause=at - move.asked_at
    )
