"""A node's membership in the cluster: it joins, renews its lease, and is fenced and rejoins if it was replaced."""

import math
from collections.abc import Callable

from superlearner._util.clocks import monotonic, unix_time
from superlearner.cluster.node.lease import Lease
from superlearner.cluster.node.node import Node
from superlearner.cluster.node.peers import Spawn
from superlearner.core.history import Event
from superlearner.core.node_reports import EventsReport, HeartbeatReport
from superlearner.core.scheduling.lease import MAX_SUSPENSION
from superlearner.sandbox.spawn.shared_lease import SharedLease


class Membership:
    """Holds a node's lease of `length` seconds (None: it never expires), which its processes read from `shared`.

    If `fenced`, the node's sandboxes are suspended when the lease expires. `announce` reports that the node can run
    sandboxes, and `extended` is called after each extension.
    """

    def __init__(
        self,
        node: Node,
        address: str,
        length: float | None,
        shared: SharedLease,
        *,
        fenced: bool,
        announce: Callable[[], None],
        extended: Callable[[], None],
        spawn: Spawn,
    ) -> None:
        self._node = node
        self._address = address
        self._fenced = fenced
        self._shared = shared
        self._announce = announce
        self._extended = extended
        self._spawn = spawn
        self.lease = Lease(
            length,
            self._ask_for_lease,
            self._on_extended,
            self._on_ran_out,
            shared=shared,
            grace=MAX_SUSPENSION if fenced else 0.0,
        )
        #: Suspensions that began before this time need no report.
        self._reported = 0.0

    def join(self) -> None:
        """Start the lease, then report that the node can run sandboxes."""
        self._shared.incarnation = self._node.incarnation
        self._reported = monotonic()
        self.lease.begin()
        self._announce()

    def _ask_for_lease(self, number: int) -> None:
        node = self._node
        node.report(
            HeartbeatReport(
                node=node.node, address=self._address, incarnation=node.incarnation, number=number
            )
        )

    def on_lease(self, verb: str, number: int) -> None:
        """Handle the control plane's response: ``granted`` with a request number, or ``rejoin`` with an incarnation."""
        if verb == "granted":
            self.lease.granted(number)
        elif number == self._node.incarnation:
            self._fence_and_rejoin("the scheduler had declared this node lost")

    def _on_extended(self) -> None:
        self._extended()
        began, ended = self._shared.suspension
        if began > self._reported and ended < math.inf:
            self._reported = ended
            if sandboxes := [id for id, _ in self._node.instances]:
                self._record("node_resumed", None, sandboxes=sandboxes, seconds=round(ended - began, 3))

    def _on_ran_out(self) -> None:
        if not self._fenced:
            self.lease.begin()  # the control plane decides at the next heartbeat
        elif self._node.has_instances:
            self._fence_and_rejoin(f"its lease has been expired for {MAX_SUSPENSION:g} s")

    def _fence_and_rejoin(self, why: str) -> None:
        """Kill all sandboxes, then join as a new incarnation."""
        began, ended = self._shared.suspension
        suspension = {"suspended_at": unix_time() - (monotonic() - began)} if ended == math.inf else {}
        self._node.incarnation += 1
        self.lease.end(now=True)
        self._spawn(self._fence_all(self._node.incarnation, why, suspension))

    async def _fence_all(self, incarnation: int, why: str, detail: dict[str, float]) -> None:
        fenced = await self._node.fence_instances()
        if self._node.incarnation == incarnation:
            self._record("node_fenced", why, sandboxes=fenced, **detail)
            self.join()

    def _record(self, kind: str, reason: str | None, **detail: object) -> None:
        event = Event(kind, at=unix_time(), node=self._node.node, reason=reason, detail=detail)
        self._node.report(EventsReport(events=[event.as_dict()]))
