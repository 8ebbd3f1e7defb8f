"""Leases: a node serves while heartbeats renew its lease; on expiry it suspends its sandboxes, and may be replaced.

The node counts its lease from when it *sent* a heartbeat, the control plane from when that arrived. So the lease always
expires on the node first, whatever the delay and the offset of the clocks; only their rates must agree, within 1 %.

======================  =============================================================================
silent for              what happens
======================  =============================================================================
half of the lease       it is suspected: it gets no new sandboxes
just over the lease     it has suspended all its sandboxes: they start elsewhere
longer, then resumes    it is ordered to kill them, and to rejoin
======================  =============================================================================

Time during which the control plane itself was blocked does not count as silence. While a worker is blocked, its
renewer sends the heartbeats, until Dask removes the worker.

(Gray and Cheriton, "Leases: an efficient fault-tolerant mechanism for distributed file cache consistency",
SOSP 1989.)
"""

from dataclasses import replace
from typing import NamedTuple

from superlearner.core.control.events import HeartbeatReceived, TimerFired
from superlearner.core.control.instruction_buffer import InstructionBuffer
from superlearner.core.control.instructions import GrantLease, Rejoin
from superlearner.core.control.nodes import Nodes
from superlearner.core.control.records import ControlPolicy, NodeRecord
from superlearner.core.info import LeaseInfo
from superlearner.core.scheduling.lease import MARGIN, safe_expiry

#: The maximum seconds that a stalled control plane gets to read the heartbeats that have queued up.
STALL = 0.5
#: How the token of a lease's timer begins.
LEASE_TIMER = "lease of "


class _Check(NamedTuple):
    node: str
    since: float
    due: float
    #: Whether it was postponed so that waiting messages are read first.
    postponed: bool


class Leases:
    """The leases of the live nodes, and the timers that check them."""

    def __init__(self, policy: ControlPolicy, nodes: Nodes, output: InstructionBuffer) -> None:
        self._policy = policy
        self._nodes = nodes
        self._output = output
        #: The checks, by the tokens of their timers.
        self._checks: dict[str, _Check] = {}
        #: Node -> seconds since its last heartbeat during which the control plane was blocked.
        self._excused: dict[str, float] = {}

    def info(self, name: str) -> LeaseInfo | None:
        """Return a node's lease, if it has one."""
        record = self._nodes.records.get(name)
        lease = self._policy.lease
        if record is None or lease is None:
            return None
        ends_at = record.heard_at + self._excused.get(name, 0.0) + safe_expiry(lease)
        return LeaseInfo(record.heard_at, ends_at, record.suspected)

    def watch(self, node: NodeRecord) -> None:
        """Start checking a node that has just joined."""
        if self._policy.lease is not None:
            self._check_later(node.name, node.heard_at, self._policy.lease / 2)

    def unwatch(self, name: str) -> None:
        """Stop checking a lost node."""
        self._excused.pop(name, None)
        for token in [token for token, check in self._checks.items() if check.node == name]:
            del self._checks[token]

    def renew(self, event: HeartbeatReceived) -> bool:
        """Extend a node's lease, or order a lost one to rejoin; return whether it had been suspected."""
        node = self._nodes.records.get(event.node)
        if node is None or (node.address, node.incarnation) != (event.address, event.incarnation):
            if not event.renewer:  # its request may have overtaken the join of this incarnation
                self._output.add(Rejoin(event.node, event.address, event.incarnation))
            return False
        if event.renewer and node.removed is not None:
            return False
        self._excused.pop(node.name, None)
        load = node.load
        if node.suspected:
            load = replace(load, suspected=False)
            silent = event.at - node.heard_at
            self._output.record("node_recovered", event, node=node.name, detail={"silent": round(silent, 3)})
        self._nodes.put(replace(node, heard_at=event.at, load=load))
        self._output.add(GrantLease(node.name, node.address, event.number, event.renewer))
        return node.suspected

    def check(self, event: TimerFired) -> tuple[NodeRecord, float] | None:
        """Suspect a silent node; once its lease has expired, return it with the seconds of silence."""
        check = self._checks.pop(event.token, None)
        if check is None:
            return None
        name = check.node
        late = event.at - check.due
        node = self._nodes.records[name]
        lease = self._policy.lease
        assert lease is not None
        if late > MARGIN:
            # A long block may have begun at any time since the last check.
            blocked_since = check.since if late > STALL else check.due
            self._excused[name] = self._excused.get(name, 0.0) + event.at - max(blocked_since, node.heard_at)
            # Heartbeats may be waiting unread. A loop that always lags a little must still detect failures.
            if late > STALL or not check.postponed:
                self._check_later(name, event.at, min(late, STALL), postponed=True)
                return None
        silent = event.at - node.heard_at
        counted = silent - self._excused.get(name, 0.0)
        over = safe_expiry(lease)
        if counted >= over:
            return node, silent
        if counted >= lease / 2 and not node.suspected:
            self._nodes.put(replace(node, load=replace(node.load, suspected=True)))
            self._output.record("node_suspected", event, node=name, detail={"silent": round(silent, 3)})
        self._check_later(name, event.at, (over if counted >= lease / 2 else lease / 2) - counted)
        return None

    def _check_later(self, name: str, at: float, delay: float, *, postponed: bool = False) -> None:
        token = self._output.set_timer(f"{LEASE_TIMER}{name}", delay)
        self._checks[token] = _Check(name, at, at + delay, postponed)
