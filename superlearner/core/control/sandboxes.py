"""Actions on one sandbox: start it on a node, stop it, leave it down, destroy it.

Each changes the phase in the registry and adds instructions for the nodes; ``transitions`` decides when.
"""

from dataclasses import dataclass, replace
from typing import Any, Literal

from superlearner.core.control.events import ControlEvent, RegistryRestored
from superlearner.core.control.instruction_buffer import InstructionBuffer
from superlearner.core.control.instructions import (
    DESTROYED,
    Addresses,
    DropCheckpoints,
    RestartInstance,
    SaveSandbox,
    StartInstance,
    StopInstance,
    WindDownInstance,
)
from superlearner.core.control.nodes import ROWS, Nodes
from superlearner.core.control.records import OWNED, NodeRecord, Phase, SandboxEntry, SandboxRecord
from superlearner.core.control.registry import Registry
from superlearner.core.control.replicas import Replicas
from superlearner.core.control.restarter import Restarter
from superlearner.core.control.saved_registry import SavedSandbox
from superlearner.core.durability.checkpoints import ANY_VERSION
from superlearner.core.info import PlacementRow
from superlearner.core.reason_codes import SandboxDownCode
from superlearner.core.scheduling.placement import Placement
from superlearner.core.spec import SandboxSpec
from superlearner.core.supervision.restart import ASKED, RESTART, Intensity
from superlearner.errors import NoPlacement, SuperlearnerError, is_state_lost, sandbox_failure

#: The pid serial numbers that are reserved for each instance.
SERIALS = 1_000_000


@dataclass(eq=False, repr=False)
class Sandboxes:
    """The actions that the transitions are made of."""

    _registry: Registry
    _nodes: Nodes
    _replicas: Replicas
    _output: InstructionBuffer

    # -- Start --

    def choose_node(self, entry: SandboxEntry) -> Placement:
        """Choose the preferred node, else the one that the spec names, else any.

        Without a quorum none is chosen: an unreachable node may still be running the sandbox.
        """
        spec = entry.record.spec
        if self._nodes.no_quorum is not None:
            return Placement(None, ())
        for wanted in (entry.prefer, spec.node):
            if wanted in self._nodes.records and wanted not in entry.avoid:
                placement = self._nodes.place(spec, wanted)
                if placement.node is not None:
                    return placement
        placement = self._nodes.place(spec, avoid=entry.avoid)
        if placement.node is None and entry.avoid:
            # A node where it failed is better than none; its intensity limits the attempts.
            entry.avoid.clear()
            placement = self._nodes.place(spec)
        return placement

    def no_node(self, entry: SandboxEntry, placement: Placement) -> SuperlearnerError:
        """Return the error for a sandbox that `choose_node` found no node for."""
        return self._nodes.no_quorum or NoPlacement(entry.id, placement.refusals)

    def start(self, entry: SandboxEntry, event: ControlEvent, placement: Placement) -> None:
        """Start the next instance on the chosen node, with the next epoch."""
        node = self._nodes.records[str(placement.node)]
        sources = self._replicas.sources(entry, node.name)
        entry.highest_epoch += 1
        entry.prefer = None
        self._registry.own(entry, node.name, event.at)
        place = {"node": node.name, "address": node.address, "pid": None}
        self._registry.set(entry, "starting", epoch=entry.highest_epoch, reason=None, **place)
        self._replicas.set_peers(entry, self._replicas.choose_peers(entry, node.name))
        entry.peers_sent = self._nodes.addresses(entry.peers)
        newest = self._replicas.newest(entry)
        expects = None if newest is None else (newest.epoch, newest.seq)
        self.order_start(
            entry, node, entry.highest_epoch, event, sources=sources, peers=entry.peers_sent, expects=expects
        )

    def restart(self, entry: SandboxEntry, event: ControlEvent, placement: Placement) -> None:
        """Restart a sandbox, and log why."""
        why = {"reason": entry.record.reason, "reason_code": entry.record.reason_code}
        self.start(entry, event, placement)
        detail = explain(placement, entry.record.spec)
        self._output.record("sandbox_restarting", event, entry, detail=detail, **why)

    def order_start(
        self,
        entry: SandboxEntry,
        node: NodeRecord,
        epoch: int,
        event: ControlEvent,
        *,
        sources: Addresses,
        peers: Addresses,
        expects: tuple[int, int] | None,
        tentative: bool = False,
    ) -> None:
        """Order a node to start an instance of a sandbox."""
        spec = entry.record.spec
        chosen = entry.chosen if entry.seed is None else entry.seed.version
        self._output.add(
            StartInstance(
                # A group handles every exit of a member's OS process, so the instance must not restart it.
                spec if spec.group is None else replace(spec, max_restarts=0),
                node.name,
                node.address,
                epoch,
                sources,
                peers,
                first_serial=(epoch - 1) * SERIALS + 1,
                cause=event.cause,
                seed=entry.seed,
                tentative=tentative,
                incarnation=node.incarnation,
                above=entry.above,
                expects=expects,
                floor=entry.floor,
                exact=expects if tentative else chosen,
            )
        )

    def restart_host(self, entry: SandboxEntry, event: ControlEvent) -> None:
        """Order an instance to restart its OS process in place."""
        self._registry.set(entry, "rebooting")
        self._output.record("sandbox_restarting", event, entry, reason=ASKED)
        record = entry.record
        node = str(record.node)
        address = str(record.address)
        self._output.add(RestartInstance(entry.id, node, address, record.epoch, RESTART, event.cause))

    # -- Stop --

    def wind_down(self, entry: SandboxEntry, event: ControlEvent) -> None:
        """Order the owner to finish its work; it stays the owner until `stop_owner`."""
        record = entry.record
        self._output.add(
            WindDownInstance(entry.id, str(record.node), str(record.address), record.epoch, event.cause)
        )

    def stop_instance(
        self,
        entry: SandboxEntry,
        epoch: int,
        node: str,
        event: ControlEvent,
        reason: str,
        *,
        keep: bool = False,
    ) -> None:
        """Order an instance to stop, unless its node is lost; `SandboxEntry.stopping` tracks it until it is gone."""
        record = self._nodes.records.get(node)
        if record is not None and epoch not in entry.stopping:
            entry.stopping[epoch] = node
            self._registry.by_stop.add(node, (entry.id, epoch))
            self._output.add(StopInstance(entry.id, node, record.address, epoch, reason, event.cause, keep))

    def stop_owner(
        self, entry: SandboxEntry, event: ControlEvent, reason: str, *, keep: bool = False
    ) -> None:
        """Order the instance that owns the sandbox to stop."""
        self.stop_instance(entry, entry.record.epoch, str(entry.record.node), event, reason, keep=keep)

    def leave_node(
        self,
        entry: SandboxEntry,
        reason: Any,
        phase: Phase = "waiting",
        *,
        code: SandboxDownCode | None = None,
    ) -> None:
        """Remove a sandbox from its node: its owner has exited, was lost, or was ordered to stop."""
        self._registry.disown(entry)
        entry.early.clear()
        self._registry.set(entry, phase, node=None, address=None, pid=None, reason=reason, reason_code=code)

    # -- Down --

    @property
    def why_waiting(self) -> str:
        """Why a sandbox without a place has none."""
        why, _ = self._obstacle()
        return why

    def _obstacle(self) -> tuple[str, SandboxDownCode | None]:
        if not self._nodes.records:
            return "no worker is connected", None
        refusal = self._nodes.no_quorum
        return ("no node can take it", None) if refusal is None else (refusal.what(), "no_quorum")

    def lose(self, entry: SandboxEntry, event: ControlEvent, placement: Placement) -> str:
        """Leave a sandbox lost until a node can take it; return why none can."""
        why, code = self._obstacle()
        self._registry.set(entry, "lost", reason=why, reason_code=code)
        self._output.record(
            "sandbox_lost", event, entry, reason=why, reason_code=code, detail=explain(placement)
        )
        return why

    def wait(self, entry: SandboxEntry, event: ControlEvent, delay: float, intensity: Intensity) -> None:
        """Leave a sandbox waiting for its backoff."""
        self._registry.set(entry, "waiting")
        entry.timer = self._output.set_timer(entry.id, delay)
        self._registry.timers[entry.timer] = entry.id
        detail = {"delay": delay, "left": intensity.left(event.at)}
        self._output.record("restart_scheduled", event, entry, reason=entry.record.reason, detail=detail)

    def leave_down(self, entry: SandboxEntry, event: ControlEvent, reason: Any, *, failed: bool) -> None:
        """Leave a sandbox stopped or failed until a client restarts or destroys it."""
        status: Literal["stopped", "failed"] = "failed" if failed else "stopped"
        self._registry.set(entry, status, node=None, address=None, pid=None, reason=reason)
        detail = {"restart": entry.record.spec.restart}
        kind = "sandbox_failed" if failed else "sandbox_stopped"
        self._output.record(kind, event, entry, reason=reason, detail=detail)
        error = sandbox_failure(entry.id, reason)
        self._output.refuse(entry, {"create": error, "restart": error})
        self._output.add(SaveSandbox(SavedSandbox(entry.record.spec, entry.highest_epoch, status, reason)))

    def restore(
        self, saved: SavedSandbox, event: ControlEvent, restarter: Restarter, phase: Phase = "waiting"
    ) -> SandboxEntry:
        """Add a sandbox of an earlier run of the control plane: down as it was, or ready to start."""
        spec = saved.spec
        before = max(self._registry.last_epoch(spec.id), saved.epoch)
        reason = "it was there before"
        record = SandboxRecord(
            spec.id, spec, "restarting", None, None, before, created_at=event.at, reason=reason
        )
        entry = SandboxEntry(record, phase, self.new_intensity(), before, restarter, fresh=False)
        if is_state_lost(saved.reason):
            entry.floor = (before + 1, 0)  # above every checkpoint that is left: none of them was enough
        elif isinstance(event, RegistryRestored) and spec.id in event.checkpointed:
            entry.floor = ANY_VERSION
        self._registry.add(entry)
        if saved.down is not None:
            self.leave_down(entry, event, saved.reason, failed=saved.down == "failed")
        return entry

    def discard_state(self, entry: SandboxEntry, event: ControlEvent) -> None:
        """Make the next instance of a sandbox that is down ignore all checkpoints so far."""
        entry.above = entry.highest_epoch
        entry.floor = None
        self._replicas.forget(entry)
        self._registry.set(entry, checkpoint=None, reason="it was reset")
        self._output.record("sandbox_reset", event, entry)

    def new_intensity(self) -> Intensity:
        """Return a full restart budget."""
        policy = self._registry.policy
        return Intensity(policy.max_restarts, policy.max_seconds)

    # -- Destroy --

    def refuse_creation(self, entry: SandboxEntry, event: ControlEvent, error: SuperlearnerError) -> None:
        """Reject a creation, and destroy what exists of the sandbox."""
        self._output.refuse(entry, {"create": error, "restart": error})
        self.destroy(entry, event)

    def destroy(self, entry: SandboxEntry, event: ControlEvent) -> None:
        """Stop the owner; `finish_destroy` follows when all instances are gone."""
        entry.restarter.destroyed(entry, event)
        if entry.phase in OWNED:
            self.stop_owner(entry, event, DESTROYED)
            self.leave_node(entry, "destroyed", "destroying")
        else:
            self._registry.set(entry, "destroying", reason="destroyed")
        self.finish_destroy(entry, event)

    def finish_destroy(self, entry: SandboxEntry, event: ControlEvent) -> None:
        """Forget a destroyed sandbox and drop its checkpoints, unless an instance is still being stopped."""
        if entry.stopping:
            return
        addresses = tuple(record.address for record in self._nodes.records.values())
        self._output.add(DropCheckpoints(entry.id, addresses, entry.highest_epoch))
        self._output.record("sandbox_destroyed", event, entry)
        self._replicas.forget(entry)
        self._registry.remove(entry)
        self._output.reply(entry)


def explain(placement: Placement, spec: SandboxSpec | None = None) -> dict[str, Any]:
    """Return a placement as plain values, for an event's detail, with a note if a named node was not taken."""
    detail: dict[str, Any] = {"placement": list(map(_plain_row, placement.rows[:ROWS]))}
    if spec is not None and spec.node not in ("auto", placement.node):
        detail["note"] = f"its own node {spec.node!r} cannot take it now, so it runs on {placement.node!r}"
    return detail


def _plain_row(row: PlacementRow) -> dict[str, Any]:
    plain = {"node": row.node, "total": round(row.total, 4), "reason": row.reason}
    return plain | {"reason_code": row.reason_code} if row.reason_code else plain
