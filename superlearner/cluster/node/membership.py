"""A node's membership in the cluster: it joins, renews its lease, and is fenced and rejoins when that expires."""

from __future__ import annotations

from collections.abc import Callable

from superlearner._util.clocks import unix_time
from superlearner.cluster.node.lease import Lease
from superlearner.cluster.node.node import Node
from superlearner.cluster.node.peers import Spawn
from superlearner.core.history import Event


class Membership:
    """Holds the lease of a node.

    Parameters
    ----------
    node, address
        The node and its address.
    length
        Length of the lease in seconds; None: it never expires.
    fenced
        Whether the node stops its sandboxes when the lease expires.
    announce
        Reports that the node can run sandboxes.
    spawn
        Runs a coroutine in the background.
    """

    def __init__(
        self,
        node: Node,
        address: str,
        length: float | None,
        *,
        fenced: bool,
        announce: Callable[[], None],
        spawn: Spawn,
    ) -> None:
        self._node, self._address, self._fenced = node, address, fenced
        self._announce, self._spawn = announce, spawn
        self.lease = Lease(length, self._ask_for_lease, self._extend_host_leases, self._on_lease_expired)
        #: Whether the control plane has granted this incarnation a lease.
        self._acknowledged = False

    def join(self) -> None:
        """Start the lease, then report that the node can run sandboxes."""
        self._acknowledged = False
        self.lease.begin()
        self._announce()

    @property
    def hosts_until(self) -> float | None:
        """End of the hosts' leases on the monotonic clock; None: unlimited."""
        return None if self.lease.length is None or not self._fenced else self.lease.until

    def _ask_for_lease(self, number: int) -> None:
        who = {"node": self._node.node, "address": self._address, "incarnation": self._node.incarnation}
        self._node.report("node_heard", **who, number=number)

    def on_lease(self, verb: str, number: int) -> None:
        """Handle the control plane's answer: ``granted`` with a request number, or ``rejoin`` with an incarnation."""
        if verb == "granted":
            self._acknowledged = True
            self.lease.granted(number)
        elif number == self._node.incarnation:
            self._fence_and_rejoin("the control plane had declared this node lost")

    def _extend_host_leases(self) -> None:
        if self._fenced:
            for instance in self._node.instances.values():
                instance.renew()

    def _on_lease_expired(self) -> None:
        if self._fenced and (self._acknowledged or self._node.has_instances):
            self._fence_and_rejoin("the lease ran out")
        else:
            # Keep requesting; the control plane decides once it hears from the node again. A node that is cut off for
            # long has joined anew already, and that is still on its way: it would count as lost each time.
            self.lease.begin()

    def _fence_and_rejoin(self, why: str) -> None:
        """Stop all sandboxes at once, then join as a new incarnation."""
        self._node.incarnation += 1
        self.lease.end()
        self.lease.until = 0.0
        self._spawn(self._fence_all(self._node.incarnation, why))

    async def _fence_all(self, incarnation: int, why: str) -> None:
        fenced = await self._node.fence_instances()
        if self._node.incarnation == incarnation:
            event = Event(
                "node_fenced", at=unix_time(), node=self._node.node, reason=why, detail={"sandboxes": fenced}
            )
            self._node.report("events", events=[event.as_dict()])
            self.join()
