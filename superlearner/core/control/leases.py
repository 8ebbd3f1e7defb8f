"""Leases: a node serves while heartbeats renew its lease; on expiry it fences itself and is replaced.

A node asks for its lease again and again; each answer extends it. The node counts from when it *asked*, the
machine from when it heard. So the machine's count always ends last, however long a message was under way and
whatever the two clocks show; only the rates of the clocks have to agree, to within 1 %.

======================  =============================================================================
silent for              what happens
======================  =============================================================================
half of the lease       it is suspected: it gets no new sandboxes
a little more than it   it has stopped all its sandboxes by itself: they start elsewhere
longer, then it speaks  it is told to join anew, without sandboxes
======================  =============================================================================

(Gray and Cheriton, "Leases: an efficient fault-tolerant mechanism for distributed file cache consistency",
SOSP 1989.)
"""

from __future__ import annotations

from dataclasses import replace

from superlearner.core.control.events import NodeHeard, TimerFired
from superlearner.core.control.instructions import GrantLease, Rejoin
from superlearner.core.control.nodes import Nodes
from superlearner.core.control.outbox import Outbox
from superlearner.core.control.records import ControlPolicy, NodeRecord
from superlearner.core.info import LeaseInfo
from superlearner.core.scheduling.lease import MARGIN, surely_over

#: The most seconds for which a control plane that was held up reads the messages that came meanwhile.
STALL = 0.5


class Leases:
    """The leases of the living nodes, and the timers that watch them."""

    def __init__(self, policy: ControlPolicy, nodes: Nodes, outbox: Outbox) -> None:
        self._policy = policy
        self._nodes = nodes
        self._outbox = outbox
        #: Token of a timer -> the node to check, and when.
        self._checks: dict[str, tuple[str, float]] = {}

    def info(self, name: str) -> LeaseInfo | None:
        """Return how a node's lease stands; None where it has none."""
        record, lease = self._nodes.records.get(name), self._policy.lease
        if record is None or lease is None:
            return None
        return LeaseInfo(record.heard_at, record.heard_at + surely_over(lease), record.suspected)

    def watch(self, node: NodeRecord) -> None:
        """Begin to check a node that has just joined."""
        if self._policy.lease is not None:
            self._check_later(node.name, node.heard_at, self._policy.lease / 2)

    def unwatch(self, name: str) -> None:
        """Check a node no more: it is lost."""
        for token in [token for token, (node, _due) in self._checks.items() if node == name]:
            del self._checks[token]

    def renew(self, event: NodeHeard) -> bool:
        """Extend a node's lease, or tell it that it was given up; return whether it had been suspected."""
        node = self._nodes.records.get(event.node)
        if node is None or (node.address, node.incarnation) != (event.address, event.incarnation):
            self._outbox.add(Rejoin(event.node, event.address, event.incarnation))
            return False
        if node.suspected:
            silent = event.at - node.heard_at
            self._outbox.record("node_recovered", event, node=node.name, detail={"silent": round(silent, 3)})
        self._nodes.put(replace(node, heard_at=event.at, load=replace(node.load, suspected=False)))
        self._outbox.add(GrantLease(node.name, node.address, event.number))
        return node.suspected

    def check(self, event: TimerFired) -> tuple[NodeRecord, float] | None:
        """Suspect a node that is silent; return it, with the seconds of its silence, once its lease is over."""
        name, due = self._checks.pop(event.token, (None, 0.0))
        if name is None:
            return None
        if event.at - due > MARGIN:
            # The control plane itself was held up: messages from the node may lie unread, and are read first.
            self._check_later(name, event.at, min(event.at - due, STALL))
            return None
        node, lease = self._nodes.records[name], self._policy.lease
        assert lease is not None
        silent = event.at - node.heard_at
        over = surely_over(lease)
        if silent >= over:
            return node, silent
        if silent >= lease / 2 and not node.suspected:
            self._nodes.put(replace(node, load=replace(node.load, suspected=True)))
            self._outbox.record("node_suspected", event, node=name, detail={"silent": round(silent, 3)})
        self._check_later(name, event.at, (over if silent >= lease / 2 else lease / 2) - silent)
        return None

    def _check_later(self, name: str, at: float, delay: float) -> None:
        token = self._outbox.set_timer(f"lease of {name}", delay)
        self._checks[token] = (name, at + delay)
