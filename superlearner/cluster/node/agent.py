"""The node agent: runs sandboxes on a node. `superlearner.cluster.node.plugin` installs it in a Dask worker.

It owns the node's fork server and checkpoint store. It receives requests over channels and passes them to the
instances, and sends reports to the control plane, in order, over the worker's batched stream.
"""

from __future__ import annotations

import asyncio
import os
import pickle
import re
from collections.abc import Callable, Coroutine, Iterable, Mapping
from functools import partial
from typing import TYPE_CHECKING, Any

from superlearner import setting
from superlearner.cluster.dask_compat import servers
from superlearner.cluster.node.client_server import ClientServer
from superlearner.cluster.node.commands import ChannelNodeClient, Commands
from superlearner.cluster.node.confirmed_reports import ConfirmedReports
from superlearner.cluster.node.departure import Departure
from superlearner.cluster.node.locators import ClusterLocator
from superlearner.cluster.node.membership import Membership
from superlearner.cluster.node.message_router import MessageRouter
from superlearner.cluster.node.node import Node, failure_reason
from superlearner.cluster.node.peers import Peers
from superlearner.cluster.node.precautions import Precautions
from superlearner.cluster.node.replicator import Replicator
from superlearner.cluster.node.sandbox_actor import SandboxActor
from superlearner.cluster.wire.channel import CHANNEL_OP, NODE_OP, PEER_OP
from superlearner.cluster.wire.link_meter import LinkMeter
from superlearner.cluster.wire.processes import machine_id
from superlearner.cluster.wire.reports import pack_report
from superlearner.cluster.wire.tls import keep_errors_apart_in
from superlearner.cluster.wire.unix_socket import NearbyListener
from superlearner.core.control.instructions import StartInstance
from superlearner.core.durability.checkpoints import CheckpointStore, CheckpointVersion
from superlearner.core.durability.replies import Replication
from superlearner.core.health.links import Reading, slowest
from superlearner.core.node_reports import (
    EventsReport,
    InstanceStartedReport,
    NodeLeavingReport,
    NodeLeftReport,
    NodeReport,
    SandboxExposedReport,
    SettleReport,
    StartFailedReport,
)
from superlearner.core.scheduling.placement import spare_hosts
from superlearner.core.spec import SandboxSpec, validate_labels
from superlearner.sandbox.spawn.forkserver import ForkServer
from superlearner.sandbox.spawn.shared_lease import SharedLease
from superlearner.sandbox.spawn.spawnserver import new_server
from superlearner.sandbox.state_files import StateFolder

if TYPE_CHECKING:
    from distributed import Worker

    from superlearner.cluster.storage.bucket import Bucket

#: Timeout in seconds for requests to a peer, other than copying checkpoints:
#: `superlearner.core.durability.replies.replica_timeout` limits that.
PEER_TIMEOUT = 5.0
START_OP = "superlearner_start"
LEASE_OP = "superlearner_lease"
RENEWER_OP = "superlearner_renewer"
NODE_LOST_OP = "superlearner_gone"
NODE_REJOINED_OP = "superlearner_back"
SETTLED_OP = "superlearner_settled"
DISTANCES_OP = "superlearner_distances"
IDENTIFY_OP = "superlearner_identify"
MAX_NAME_LENGTH = 63


def node_name(worker_name: object) -> str:
    """Convert a Dask worker's name to a valid node name; invalid characters become ``-``.

    >>> node_name("alpha"), node_name(0), node_name("tcp://10.0.0.7:40001")
    ('alpha', '0', 'tcp-10-0-0-7-40001')
    """
    return re.sub(r"[^A-Za-z0-9_]+", "-", str(worker_name)).strip("-")[:MAX_NAME_LENGTH]


def spares_needed(node: Node) -> int:
    """Return how many spare hosts a node keeps for the sandboxes that may fail over to it."""
    most = setting.get("spares")
    held = node.checkpoints.sandboxes()
    if spare_hosts(len(held) - len(node.instances), most) == most:
        return most  # fast path: this runs whenever a sandbox stops
    running = {sandbox for sandbox, _ in node.instances}
    return spare_hosts(sum(sandbox not in running for sandbox in held), most)


def start_instances(node: Node, orders: list[tuple[str, int, str, bytes]]) -> None:
    """Create the instances that the control plane ordered."""
    for sandbox, epoch, cause, order in orders:
        try:
            SandboxActor(pickle.loads(order), node)
        except Exception as error:  # the control plane waits for the outcome
            reason = failure_reason(error)
            node.report(
                StartFailedReport(sandbox=sandbox, node=node.node, epoch=epoch, cause=cause, reason=reason)
            )


class NodeAgent(Node):
    """Implements `superlearner.sandbox.instance.services.NodeServices` on a Dask worker."""

    #: Whether clients of this machine can reach it by a Unix socket; a simulated node has none.
    has_sockets = True

    def __init__(
        self,
        interval: float = 2.0,
        lease: float | None = None,
        *,
        fenced: bool = True,
        state: str | Bucket | None = None,
    ) -> None:
        #: Seconds between telemetry samples.
        self.interval = interval
        #: Length of the node's lease in seconds. None: the node needs no lease.
        self.lease_length = lease
        #: Whether the node suspends its sandboxes when its lease expires. If not, a sandbox may have two owners.
        self.fenced = fenced
        #: The state directory or the bucket, shared by the scheduler and all nodes; None if there is none.
        self.state = state

    async def setup(self, worker: Worker) -> None:
        """Start the fork server, register the request handlers, and report that the node is ready."""
        self.worker = worker
        keep_errors_apart_in(worker)
        self.node, self.address = await self.identify()
        self.prepare()
        #: The node's own processes, besides its fork server and spare hosts.
        self.own_pids = [os.getpid()]
        self.checkpoints = CheckpointStore()
        # In the worker's directory, which is deleted with the cluster's even if all processes are killed.
        self.fork_server = self.make_fork_server(worker.local_directory)
        self.shared_lease = self.make_shared_lease()
        if self.fenced and self.lease_length is not None:
            self.fork_server.enforce(self.shared_lease)

        self._peers = Peers(ChannelNodeClient(servers.connection_args(worker)), PEER_TIMEOUT, self._spawn)
        self._reports = ConfirmedReports(self.report)
        self._membership = Membership(
            self,
            self.address,
            self.lease_length,
            self.shared_lease,
            fenced=self.fenced,
            announce=lambda: self.ready(self.address, self.labels, machine_id(), worker.nanny),
            extended=self.on_lease_extended,
            spawn=self._spawn,
        )
        self.lease = self._membership.lease
        self._replicator = Replicator(self, self.address, self.lease, self._peers, self._reports)
        self._precautions = Precautions(self, self._replicator)
        self._clients = ClientServer(self, self.lease)
        self._departure = Departure(self, self.lease, self._clients)

        try:
            self.states = self.make_state_folder(worker.local_directory)
            await self.open_storage()
            #: Labels of this node, matched by the ``node_selector`` of sandboxes.
            self.labels = self.read_labels()
            await self.fork_server.start()
        except Exception:
            self.shared_lease.close()
            raise

        self._link_meters = [LinkMeter(self._peers.client)]

        def locator(on_push: Callable[[Any], None]) -> ClusterLocator:
            arguments = servers.connection_args(worker)
            made = ClusterLocator(self.node, self.address, worker.scheduler.address, arguments, on_push)
            self._link_meters.append(made.meter)
            return made

        self.message_router = MessageRouter(
            self.find, lambda: self.lease.holds, locator, self.lease.defer, self.backlog, self.undelivered
        )
        rpc = {
            CHANNEL_OP: self._clients.serve,
            NODE_OP: Commands(self).serve,
            PEER_OP: self.message_router.serve,
        }
        servers.add_handlers(worker, rpc=rpc, stream={})
        self._nearby = NearbyListener(rpc[CHANNEL_OP], rpc[NODE_OP], self.endpoint)
        if self.has_sockets and self.fork_server.forks:
            await self._nearby.start()
        stream: dict[str, Callable[..., Any]] = {
            START_OP: partial(start_instances, self),
            LEASE_OP: self.on_lease,
            NODE_LOST_OP: self._peers.on_lost,
            NODE_REJOINED_OP: self._peers.on_rejoined,
            DISTANCES_OP: self._peers.on_distances,
            SETTLED_OP: self.on_confirmed,
        }
        servers.add_handlers(worker, rpc={}, stream=stream)

        self._membership.join()
        self._telemetry = asyncio.create_task(
            self.sample(self.own_pids, self.interval), name="superlearner-telemetry"
        )

    async def identify(self) -> tuple[str, str]:
        """Return the node's name, and the address by which the scheduler and the other nodes know it."""
        return node_name(self.worker.name), self.worker.address

    def make_shared_lease(self) -> SharedLease:
        """Return the lease as the node's other processes see it."""
        if self.fork_server.forks:
            return SharedLease.create(self.worker.local_directory)
        return SharedLease.create_in(self.worker.local_directory)

    def make_fork_server(self, directory: str) -> ForkServer:
        """Create the fork server, with temporary files under `directory`."""
        return new_server(directory, partial(spares_needed, self))

    def make_state_folder(self, directory: str) -> StateFolder | None:
        """Create the folder for large states under `directory`."""
        return StateFolder(directory)

    def read_labels(self) -> Mapping[str, str]:
        """Return the node's labels."""
        return validate_labels(setting.get("labels"), "superlearner.labels")

    async def open_storage(self) -> None:
        """Open persistent checkpoint storage; a simulated node has none."""

    def why_terminated(self) -> str | None:
        """Return the failure for which the worker is being closed; None if its shutdown is planned."""
        return None

    async def teardown(self, worker: Worker) -> None:
        """Save and stop every sandbox of this node, then the fork server."""
        failure = self.why_terminated()
        if failure is None:
            # First, since its nanny may kill it before it has left.
            self.report(NodeLeavingReport(node=self.node, address=self.address))
        self._precautions.end()
        await self.leave()
        self._telemetry.cancel()
        await asyncio.gather(self._telemetry, return_exceptions=True)
        await self._nearby.close()
        self.report_refusals()
        self.report(NodeLeftReport(node=self.node, address=self.address, failure=failure))
        await self.fork_server.close()
        self.shared_lease.close()
        await self._peers.client.close()
        if self.states is not None:
            await asyncio.to_thread(self.states.close)

    async def leave(self, *, retired: bool = False) -> list[dict[str, Any]]:
        """Save and stop every sandbox before shutdown; return the checkpoints that are stored nowhere else."""
        return await self._departure.leave(retired=retired)

    async def take_precautions(self, seconds: float, timeout: float) -> list[str]:
        """Save every sandbox without stopping it, see `Precautions.take`."""
        return await self._precautions.take(seconds, timeout)

    @property
    def last_losses(self) -> list[dict[str, Any]]:
        """The events about what `leave` has lost."""
        return self._departure.losses

    def begin(self, instance: SandboxActor, order: StartInstance) -> None:
        """Start an instance, and open the channels for its checkpoints in advance."""
        if self._departure.started:
            return  # it will start elsewhere once the control plane sees this node leave
        for _, address in order.peers:
            if address not in self._peers.lost:
                self._peers.client.prepare(address)
        self._precautions.watch(instance)
        super().begin(instance, order)

    async def expect(self, spec: SandboxSpec, peers: Iterable[str]) -> None:
        """Also pre-open the channels for its checkpoints."""
        opening = [self._peers.client.get(address) for address in peers if address not in self._peers.lost]
        await asyncio.gather(super().expect(spec, peers), *opening)

    def read_links(self) -> dict[str, Reading]:
        """Return the round trips of the channels for replicas and for messages between sandboxes."""
        return slowest(reading for meter in self._link_meters for reading in meter.read())

    def on_lease(self, verb: str, number: int) -> None:
        """Handle the control plane's reply to a lease request."""
        self._membership.on_lease(verb, number)

    def on_confirmed(self, number: int) -> None:
        """Handle the control plane's confirmation of a report."""
        self._reports.on_confirmed(number)

    def on_lease_extended(self) -> None:
        """Ping the hosts now, to spare them a separate wake-up."""
        if self.fenced:
            for instance in self.instances.values():
                instance.ping()

    # -- NodeServices ----------------------------------------------------------------------------

    def report(self, report: NodeReport) -> None:
        """Send a report to the control plane; reports of one node arrive in order."""
        if isinstance(report, EventsReport):
            self._departure.note(report.events)
        # Callers may be waiting for a start, and a reply must not overtake the report that it could be undone.
        # A node that is leaving may be killed at any moment.
        is_urgent = isinstance(report, InstanceStartedReport | SandboxExposedReport | NodeLeavingReport)
        servers.send_to_scheduler(self.worker, pack_report(report), now=is_urgent)

    async def settled(self, patience: float) -> bool:
        """Wait until the control plane has handled all reports so far; return False after `patience` seconds."""
        return await self._reports.send(patience, lambda number: SettleReport(number=number))

    def replicate(
        self,
        version: CheckpointVersion,
        peers: Iterable[tuple[str, str]],
        *,
        replies_wait: bool = False,
        written: bool = True,
    ) -> Coroutine[Any, Any, Replication]:
        """Store a checkpoint on `peers` and in the state directory, unless the lease has expired."""
        # Not a coroutine itself: every durable reply waits for this.
        return self._replicator.replicate(version, peers, replies_wait=replies_wait, written=written)

    async def fetch(self, sandbox: str, sources: Iterable[tuple[str, str]]) -> list[CheckpointVersion]:
        """Return a sandbox's checkpoints on this node, on `sources` and in the state directory, newest first."""
        return await self._with_stored(sandbox, await self._replicator.fetch(sandbox, sources))

    async def copy_contents(self, head: Mapping[str, Any], address: str) -> dict[str, Any]:
        """Return the fields of another node's version with their contents."""
        return await self._replicator.copy_contents(head, address)

    def find(self, sandbox: str, epoch: int) -> SandboxActor | None:
        """Return an instance, if the node's lease is valid."""
        return super().find(sandbox, epoch) if self.lease.holds else None
