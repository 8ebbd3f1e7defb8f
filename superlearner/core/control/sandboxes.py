"""What the machine can do with one sandbox: start it on a node, stop it, leave it down, destroy it.

Each method changes the phase in the registry and adds the orders to the nodes. When that is allowed, and who
decides it, is in ``life``. Orders to start an instance come from `Sandboxes.order_start` alone.
"""

from __future__ import annotations

from dataclasses import dataclass, replace
from typing import Any, Literal

from superlearner.core.control.events import ControlEvent, RunRemembered
from superlearner.core.control.instructions import (
    Addresses,
    DropCheckpoints,
    KeepSandbox,
    RestartInstance,
    StartInstance,
    StopInstance,
)
from superlearner.core.control.nodes import ROWS, Nodes
from superlearner.core.control.outbox import Outbox
from superlearner.core.control.records import OWNED, NodeRecord, Phase, SandboxRecord, Work
from superlearner.core.control.registry import Registry
from superlearner.core.control.replicas import Copies
from superlearner.core.control.restarter import Restarter
from superlearner.core.control.saved_registry import KeptSandbox
from superlearner.core.durability.checkpoints import ANY_VERSION
from superlearner.core.scheduling.placement import Placement
from superlearner.core.spec import SandboxSpec
from superlearner.core.supervision.restart import ASKED, RESTART, Intensity
from superlearner.errors import NoPlacement, SuperlearnerError, is_state_lost, sandbox_failure

#: Serial numbers of pids that one instance may use up.
SERIALS = 1_000_000


@dataclass(eq=False, repr=False)
class Sandboxes:
    """The steps of which the life of a sandbox is made."""

    _registry: Registry
    _nodes: Nodes
    _copies: Copies
    _outbox: Outbox

    # -- Start --

    def choose_node(self, work: Work) -> Placement:
        """Choose the preferred node, else the one its spec names, else any: to run somewhere comes first.

        Without a quorum no node is chosen: one that is not heard of may still run the sandbox.
        """
        spec = work.record.spec
        if self._nodes.no_quorum is not None:
            return Placement(None, ())
        for wanted in (work.prefer, spec.node):
            if wanted in self._nodes.records and wanted not in work.avoid:
                placement = self._nodes.place(spec, wanted)
                if placement.node is not None:
                    return placement
        placement = self._nodes.place(spec, avoid=work.avoid)
        if placement.node is None and work.avoid:
            # A node where it failed is better than none; its intensity bounds the tries.
            work.avoid.clear()
            placement = self._nodes.place(spec)
        return placement

    def no_node(self, work: Work, placement: Placement) -> SuperlearnerError:
        """Return the error for a sandbox that `choose_node` found no node for."""
        return self._nodes.no_quorum or NoPlacement(work.id, placement.refusals)

    def start(self, work: Work, event: ControlEvent, placement: Placement) -> None:
        """Start the next instance on the chosen node, with the next epoch."""
        node = self._nodes.records[str(placement.node)]
        sources = self._copies.sources(work, node.name)
        work.highest += 1
        work.prefer = None
        self._registry.own(work, node.name, event.at)
        place = {"node": node.name, "address": node.address, "pid": None}
        self._registry.set(work, "starting", epoch=work.highest, reason=None, **place)
        self._copies.set_peers(work, self._copies.choose_peers(work, node.name))
        work.peers_sent = self._nodes.addresses(work.peers)
        newest = self._copies.newest(work)
        expects = None if newest is None else (newest.epoch, newest.seq)
        self.order_start(
            work, node, work.highest, event, sources=sources, peers=work.peers_sent, expects=expects
        )

    def start_again(self, work: Work, event: ControlEvent, placement: Placement) -> None:
        """Start a sandbox that was there before, and record why."""
        reason = work.record.reason
        self.start(work, event, placement)
        detail = explain(placement, work.record.spec)
        self._outbox.record("sandbox_restarting", event, work, reason=reason, detail=detail)

    def order_start(
        self,
        work: Work,
        node: NodeRecord,
        epoch: int,
        event: ControlEvent,
        *,
        sources: Addresses,
        peers: Addresses,
        expects: tuple[int, int] | None,
        on_trial: bool = False,
    ) -> None:
        """Order a node to start an instance of a sandbox."""
        spec = work.record.spec
        chosen = work.chosen if work.seed is None else work.seed.version
        self._outbox.add(
            StartInstance(
                # The group of a sandbox decides about each end of its OS process, so the instance restarts none.
                spec if spec.group is None else replace(spec, max_restarts=0),
                node.name,
                node.address,
                epoch,
                sources,
                peers,
                first_serial=(epoch - 1) * SERIALS + 1,
                cause=event.cause,
                seed=work.seed,
                on_trial=on_trial,
                incarnation=node.incarnation,
                above=work.above,
                expects=expects,
                floor=work.floor,
                exact=expects if on_trial else chosen,
            )
        )

    def restart_host(self, work: Work, event: ControlEvent) -> None:
        """Order an instance to start its OS process again, in place."""
        self._registry.set(work, "rebooting")
        self._outbox.record("sandbox_restarting", event, work, reason=ASKED)
        record = work.record
        node, address = str(record.node), str(record.address)
        self._outbox.add(RestartInstance(work.id, node, address, record.epoch, RESTART, event.cause))

    # -- Stop --

    def stop_instance(self, work: Work, epoch: int, node: str, event: ControlEvent, reason: str) -> None:
        """Order an instance to stop, unless its node is lost; `Work.stopping` has it until nothing is left."""
        record = self._nodes.records.get(node)
        if record is not None and epoch not in work.stopping:
            work.stopping[epoch] = node
            self._registry.by_stop.add(node, (work.id, epoch))
            self._outbox.add(StopInstance(work.id, node, record.address, epoch, reason, event.cause))

    def stop_owner(self, work: Work, event: ControlEvent, reason: str) -> None:
        """Order the instance that owns the sandbox to stop."""
        self.stop_instance(work, work.record.epoch, str(work.record.node), event, reason)

    def leave_node(self, work: Work, reason: Any, phase: Phase = "waiting") -> None:
        """Take a sandbox off its node: its owner has ended, was lost, or was told to stop."""
        self._registry.disown(work)
        work.early.clear()
        self._registry.set(work, phase, node=None, address=None, pid=None, reason=reason)

    # -- Down --

    def lose(self, work: Work, event: ControlEvent, placement: Placement) -> str:
        """Leave a sandbox lost until a node can take it; return why none can."""
        if not self._nodes.records:
            why = "no worker is connected"
        elif (refusal := self._nodes.no_quorum) is not None:
            why = refusal.what()
        else:
            why = "no node can take it"
        self._registry.set(work, "lost", reason=why)
        self._outbox.record("sandbox_lost", event, work, reason=why, detail=explain(placement))
        return why

    def wait(self, work: Work, event: ControlEvent, delay: float, intensity: Intensity) -> None:
        """Leave a sandbox waiting for its back-off."""
        self._registry.set(work, "waiting")
        work.timer = self._outbox.set_timer(work.id, delay)
        self._registry.timers[work.timer] = work.id
        detail = {"delay": delay, "left": intensity.left(event.at)}
        self._outbox.record("restart_scheduled", event, work, reason=work.record.reason, detail=detail)

    def leave_down(self, work: Work, event: ControlEvent, reason: Any, *, failed: bool) -> None:
        """Leave a sandbox stopped or failed until somebody restarts or destroys it."""
        status: Literal["stopped", "failed"] = "failed" if failed else "stopped"
        self._registry.set(work, status, node=None, address=None, pid=None, reason=reason)
        detail = {"restart": work.record.spec.restart}
        kind = "sandbox_failed" if failed else "sandbox_stopped"
        self._outbox.record(kind, event, work, reason=reason, detail=detail)
        error = sandbox_failure(work.id, reason)
        self._outbox.refuse(work, {"create": error, "restart": error})
        self._outbox.add(KeepSandbox(KeptSandbox(work.record.spec, work.highest, status, reason)))

    def recall(
        self, kept: KeptSandbox, event: ControlEvent, restarter: Restarter, phase: Phase = "waiting"
    ) -> Work:
        """Enter a sandbox of an earlier run of the control plane: down as it was, or about to be started."""
        spec = kept.spec
        before = max(self._registry.last_epoch(spec.id), kept.epoch)
        reason = "it was there before"
        record = SandboxRecord(
            spec.id, spec, "restarting", None, None, before, created_at=event.at, reason=reason
        )
        work = Work(record, phase, self.new_intensity(), before, restarter, fresh=False)
        if is_state_lost(kept.reason):
            work.floor = (before + 1, 0)  # above every checkpoint that is left: none of them was enough
        elif isinstance(event, RunRemembered) and spec.id in event.checkpointed:
            work.floor = ANY_VERSION
        self._registry.enter(work)
        if kept.down is not None:
            self.leave_down(work, event, kept.reason, failed=kept.down == "failed")
        return work

    def discard_state(self, work: Work, event: ControlEvent) -> None:
        """Make the next instance of a sandbox that is down ignore all checkpoints so far."""
        work.above, work.floor = work.highest, None
        self._copies.forget(work)
        self._registry.set(work, checkpoint=None, reason="it was reset")
        self._outbox.record("sandbox_reset", event, work)

    def new_intensity(self) -> Intensity:
        """Return the whole restart budget of a sandbox."""
        policy = self._registry.policy
        return Intensity(policy.max_restarts, policy.max_seconds)

    # -- Destroy --

    def refuse_creation(self, work: Work, event: ControlEvent, error: SuperlearnerError) -> None:
        """Refuse a creation, and destroy what there is of it."""
        self._outbox.refuse(work, {"create": error, "restart": error})
        self.destroy(work, event)

    def destroy(self, work: Work, event: ControlEvent) -> None:
        """Stop the owner; `finish_destroy` follows when nothing is left of any instance."""
        work.restarter.left(work, event)
        if work.phase in OWNED:
            self.stop_owner(work, event, "destroyed")
            self.leave_node(work, "destroyed", "destroying")
        else:
            self._registry.set(work, "destroying", reason="destroyed")
        self.finish_destroy(work, event)

    def finish_destroy(self, work: Work, event: ControlEvent) -> None:
        """Forget a destroyed sandbox and drop its checkpoints, unless an instance is still being stopped."""
        if work.stopping:
            return
        addresses = tuple(record.address for record in self._nodes.records.values())
        self._outbox.add(DropCheckpoints(work.id, addresses, work.highest))
        self._outbox.record("sandbox_destroyed", event, work)
        self._copies.forget(work)
        self._registry.leave(work)
        self._outbox.answer(work)


def explain(placement: Placement, spec: SandboxSpec | None = None) -> dict[str, Any]:
    """Return a placement as plain values, for an event's detail, with a note if a named node was not taken."""
    rows = [{"node": row.node, "total": round(row.total, 4), "reason": row.reason} for row in placement.rows]
    detail: dict[str, Any] = {"placement": rows[:ROWS]}
    if spec is not None and spec.node not in ("auto", placement.node):
        detail["note"] = f"its own node {spec.node!r} cannot take it now, so it runs on {placement.node!r}"
    return detail
