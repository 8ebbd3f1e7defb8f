"""Nodes that join, send heartbeats or are lost, and the effect on their sandboxes."""

from dataclasses import dataclass, replace

from superlearner.core.control.events import (
    ControlEvent,
    HeartbeatReceived,
    NodeForgotten,
    NodeJoined,
    NodeLost,
    NodeSampled,
    TimerFired,
    WorkerRemoved,
)
from superlearner.core.control.facts import InstanceGone, OwnerLost, TargetLost
from superlearner.core.control.instruction_buffer import InstructionBuffer
from superlearner.core.control.instructions import AbandonNode, ForgetNode
from superlearner.core.control.leases import Leases
from superlearner.core.control.nodes import Nodes
from superlearner.core.control.records import NodeRecord
from superlearner.core.control.registry import Registry
from superlearner.core.control.replicas import Replicas
from superlearner.core.control.transitions import Lifecycle
from superlearner.core.reason_codes import GRACEFUL, NodeLossCode
from superlearner.core.scheduling.node_loads import NodeLoad


@dataclass(eq=False, repr=False)
class NodeEvents:
    """The handlers of events about nodes."""

    _registry: Registry
    _nodes: Nodes
    _replicas: Replicas
    _leases: Leases
    _lifecycle: Lifecycle
    _output: InstructionBuffer

    def joined(self, event: NodeJoined) -> None:
        """Add a node. If it is known with another process or incarnation, that one is lost."""
        if self._nodes.has_exited(event.node, event.began):
            return
        known = self._nodes.records.get(event.node)
        if known is not None:
            same = (known.address, known.began) == (event.address, event.began)
            if same and known.incarnation == event.incarnation:
                load = replace(known.load, memory_limit=event.memory, cpus=event.cpus, labels=event.labels)
                self._nodes.put(replace(known, load=load, labels=event.labels))
                return
            if not same:
                self._nodes.process_exited(known)
            why = "it had stopped everything, past its lease" if same else "it was restarted"
            self._lose(known, event, why, "lease_expired" if same else None)
        load = NodeLoad(event.node, memory_limit=event.memory, cpus=event.cpus, labels=event.labels)
        node = NodeRecord(
            event.node,
            event.address,
            load,
            event.labels,
            incarnation=event.incarnation,
            heard_at=event.at,
            began=event.began,
            domain=event.domain,
        )
        spread = self._nodes.spread
        self._nodes.members[event.node] = None
        self._nodes.put(node)
        self._leases.watch(node)
        self._output.record("node_joined", event, node=event.node, detail={"address": event.address})
        self._lifecycle.start_lost(event)
        self._lifecycle.search_replicas(event)
        self._replicas.node_joined(wider=self._nodes.spread > spread)

    def lost(self, event: NodeLost) -> None:
        """Fail over the sandboxes of a lost node; an event about a former address is stale."""
        node = self._nodes.records.get(event.node)
        if node is not None and node.address == event.address:
            self._nodes.process_exited(node)
            self._lose(node, event, str(event.reason), event.reason_code)

    def _lose(self, node: NodeRecord, event: ControlEvent, why: str, code: NodeLossCode | None) -> None:
        name = node.name
        entries = self._registry.entries
        self._nodes.remove(name)
        self._leases.unwatch(name)
        self._output.add(AbandonNode(name, node.address))
        reason = f"node {name!r} has left" if code in GRACEFUL else f"node {name!r} was lost: {why}"
        hosted = self._registry.by_node.at(name)
        detail = {"address": node.address, "sandboxes": len(hosted)}
        self._output.record("node_lost", event, node=name, reason=why, reason_code=code, detail=detail)
        self._replicas.holder_lost(name)
        for sandbox in self._registry.by_target.at(name):
            self._lifecycle.apply(entries[sandbox], TargetLost(reason), event)
        for sandbox in hosted:
            self._lifecycle.apply(entries[sandbox], OwnerLost(reason), event)
        for sandbox, epoch in self._registry.by_stop.at(name):
            self._lifecycle.apply(entries[sandbox], InstanceGone(epoch), event)
        self._replicas.peer_lost(name)

    def removed(self, event: WorkerRemoved) -> None:
        """Stop counting a removed worker for the quorum once its lease has expired, unless membership is fixed.

        Leases and epochs keep sandboxes safe without it. Otherwise replaced hosts would use up the majority.
        """
        node = self._nodes.records.get(event.node)
        if node is not None:
            if node.address == event.address:
                self._nodes.put(replace(node, removed=event))
        elif event.node in self._nodes.members and not event.stays:
            self._output.add(ForgetNode(event.node))

    def forgotten(self, event: NodeForgotten) -> None:
        """Stop counting a lost node for the quorum."""
        if event.node in self._nodes.members and event.node not in self._nodes.records:
            self._nodes.forget(event.node)
            self._output.record("node_forgotten", event, node=event.node)
            self._lifecycle.start_lost(event)

    def heartbeat_received(self, event: HeartbeatReceived) -> None:
        """Extend a node's lease."""
        if self._leases.renew(event):
            self._lifecycle.start_lost(event)  # the node may be the one that was missing for the quorum

    def lease_timer(self, event: TimerFired) -> None:
        """Check whether a node's lease has expired."""
        silent = self._leases.check(event)
        if silent is not None:
            node, seconds = silent
            self._lose(
                node, event, f"it was silent for {seconds:.1f} s, longer than its lease", "lease_expired"
            )
            if node.removed is not None:
                self.removed(node.removed)

    def sampled(self, event: NodeSampled) -> None:
        """Record a node's metrics."""
        node = self._nodes.records.get(event.node)
        if node is not None:
            load = node.load.measured(event.memory_used, event.memory_total, event.cpu, event.network)
            self._nodes.put(replace(node, load=load, sampled_at=event.at))
