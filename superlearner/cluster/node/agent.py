"""The node agent: runs sandboxes on a node. `superlearner.cluster.node.plugin` installs it in a Dask worker.

It owns the node's fork server and checkpoint store. It receives requests over channels and passes them to the
instances, and sends reports to the control plane, in order, over the worker's batched stream.
"""

from __future__ import annotations

import asyncio
import os
import pickle
import re
import sys
from collections.abc import Iterable, Mapping
from contextlib import suppress
from dataclasses import replace
from functools import partial
from typing import TYPE_CHECKING, Any

from superlearner import setting
from superlearner._util.clocks import unix_time
from superlearner.cluster.node.commands import NODE_OP, ChannelNodeClient, Commands
from superlearner.cluster.node.lease import Lease
from superlearner.cluster.node.locators import ClusterLocator
from superlearner.cluster.node.message_receiver import FENCED
from superlearner.cluster.node.message_router import MessageRouter
from superlearner.cluster.node.node import Node, failure_reason, refusals
from superlearner.cluster.node.sandbox_actor import SandboxActor
from superlearner.cluster.node.state_copies import copy_blocks, state_of
from superlearner.cluster.storage.file_format import damaged
from superlearner.cluster.wire.channel import CHANNEL_OP, PEER_OP, ServedChannel, ServedChannels
from superlearner.cluster.wire.dask_streams import send_on
from superlearner.cluster.wire.processes import machine_id
from superlearner.cluster.wire.tls import keep_errors_apart_in
from superlearner.cluster.wire.unix_socket import NearbyListener
from superlearner.core.control.instructions import StartInstance
from superlearner.core.durability.checkpoints import CheckpointStore, CheckpointVersion
from superlearner.core.durability.replies import Copies, SilentPeers, patience
from superlearner.core.history import Event
from superlearner.core.scheduling.placement import spare_hosts
from superlearner.core.spec import SandboxSpec, validate_labels
from superlearner.sandbox.spawn.forkserver import ForkServer
from superlearner.sandbox.state_files import StateFile, StateFolder

if TYPE_CHECKING:
    from distributed import Worker
    from distributed.comm import Comm

#: Timeout in seconds for requests to a peer, other than copying checkpoints:
#: `superlearner.core.durability.replies.patience` limits that.
PEER_TIMEOUT = 5.0
#: Seconds that the last checkpoint of a sandbox may take: a nanny kills a worker that takes more than four to close.
_LAST_SAVE = 3.0
#: The same for a worker that is retired, which nobody kills.
_LAST_SAVE_OF_RETIRED = 8.0
#: Bytes of a last checkpoint up to which the control plane gets a copy.
_MOST_LEFT = 512 * 2**20
REPORT_OP = "superlearner_report"
START_OP = "superlearner_start"
LEASE_OP = "superlearner_lease"
NODE_LOST_OP = "superlearner_gone"
NODE_REJOINED_OP = "superlearner_back"
SETTLED_OP = "superlearner_settled"


def node_name(worker_name: object) -> str:
    """Convert a Dask worker's name to a valid node name; invalid characters become ``-``.

    >>> node_name("alpha"), node_name(0), node_name("tcp://10.0.0.7:40001")
    ('alpha', '0', 'tcp-10-0-0-7-40001')
    """
    return re.sub(r"[^A-Za-z0-9_]+", "-", str(worker_name)).strip("-")[:63]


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
        state: str | None = None,
    ) -> None:
        #: Seconds between telemetry samples.
        self.interval = interval
        #: Length of the node's lease in seconds. None: the node needs no lease.
        self.lease_length = lease
        #: Whether the node stops its sandboxes when its lease expires. If not, a sandbox may have two owners.
        self.fenced = fenced
        #: The state directory, shared by the scheduler and all nodes; None if there is none.
        self.state = state

    async def setup(self, worker: Worker) -> None:
        """Start the fork server, register the request handlers, and report that the node is ready."""
        self.worker = worker
        keep_errors_apart_in(worker)
        self.node = node_name(worker.name)
        self.prepare()
        self.checkpoints = CheckpointStore()
        # In the worker's folder, which is deleted with the cluster's even if all processes are killed at once.
        self.fork_server = self.make_fork_server(worker.local_directory)
        self.states = self.make_state_folder(worker.local_directory)
        self._peers = ChannelNodeClient(worker.connection_args)
        self._leaving: asyncio.Task[list[dict[str, Any]]] | None = None
        self._retired = False
        #: Addresses of lost nodes that have not rejoined.
        self._lost: set[str] = set()
        self._silent = SilentPeers()
        self._clients = ServedChannels()
        self.lease = Lease(
            self.lease_length, self._ask_for_lease, self._extend_host_leases, self._on_lease_expired
        )
        try:
            await self.open_storage()
            #: Labels of this node, matched by the ``node_selector`` of sandboxes.
            self.labels = self.read_labels()
            await self.fork_server.start()
        except Exception as error:
            # Dask logs the error and continues without the plugin, so it must be reported.
            self.report("node_failed", node=self.node, reason=f"{type(error).__name__}: {error}")
            raise
        way = partial(ClusterLocator, worker.address, worker.scheduler.address, worker.connection_args)
        self.message_router = MessageRouter(self.find, lambda: self.lease.holds, way)
        worker.handlers.update(
            {CHANNEL_OP: self._serve, NODE_OP: Commands(self).serve, PEER_OP: self.message_router.serve}
        )
        self._nearby = NearbyListener(self._serve, self.endpoint)
        if self.has_sockets:
            await self._nearby.start()
        worker.stream_handlers[START_OP] = self._on_start
        worker.stream_handlers[LEASE_OP] = self.on_lease
        worker.stream_handlers[NODE_LOST_OP] = self._on_node_lost
        worker.stream_handlers[NODE_REJOINED_OP] = self._on_node_rejoined
        worker.stream_handlers[SETTLED_OP] = self._on_settled
        self._report_confirmations: dict[int, asyncio.Future[None]] = {}
        self._last_confirmation = 0
        self._join()
        self._telemetry = asyncio.create_task(
            self.sample((os.getpid(),), self.interval), name="superlearner-telemetry"
        )

    def make_fork_server(self, directory: str) -> ForkServer:
        """Return what starts the OS processes of sandboxes; their temporary files are below `directory`."""
        return ForkServer(directory, self._spares)

    def make_state_folder(self, directory: str) -> StateFolder | None:
        """Return the folder for large states, which is below `directory`."""
        return StateFolder(directory)

    def read_labels(self) -> Mapping[str, str]:
        """Return the node's labels."""
        return validate_labels(setting.get("labels"), "superlearner.labels")

    async def open_storage(self) -> None:
        """Prepare the places where checkpoints outlive this process; a simulated node has none."""

    def _spares(self) -> int:
        most, held = setting.get("spares"), self.checkpoints.sandboxes()
        if spare_hosts(len(held) - len(self.instances), most) == most:
            return most  # at least so many run elsewhere; this is asked for whenever a sandbox ends
        running = {sandbox for sandbox, _ in self.instances}
        return spare_hosts(sum(sandbox not in running for sandbox in held), most)

    def _join(self) -> None:
        """Start the lease, then report that the node can run sandboxes."""
        self._acknowledged = False
        self.lease.begin()
        self.ready(self.worker.address, self.labels, machine_id(), self.worker.nanny)

    async def teardown(self, worker: Worker) -> None:
        """Save and stop every sandbox of this node, then the fork server."""
        # First, since its nanny may kill it before it has left.
        self.report("node_leaving", node=self.node, address=worker.address)
        await self.leave()
        self._telemetry.cancel()
        await asyncio.gather(self._telemetry, return_exceptions=True)
        await self._nearby.close()
        await self.message_router.close()
        self.report("node_left", node=self.node, address=worker.address)
        await self.fork_server.close()
        await self._peers.close()
        if self.states is not None:
            await asyncio.to_thread(self.states.close)

    async def leave(self, *, retired: bool = False) -> list[dict[str, Any]]:
        """Save and stop every sandbox, as this node is about to end; return their last checkpoints.

        The other nodes may be ending, too. So these go to the state directory, or else to the control plane: they are
        reported at once, as there may be little time; it asks for them when the worker is retired, since Dask then
        takes no reports of it.
        """
        self._retired |= retired
        if self._leaving is None:
            self._leaving = asyncio.create_task(self._leave(), name="superlearner-leave")
        return await asyncio.shield(self._leaving)

    async def _leave(self) -> list[dict[str, Any]]:
        left = await asyncio.gather(*map(self._save_last, list(self.instances.values())))
        self.lease.end()
        await self.end_instances()
        # Then everybody who still asks this node has its refusal, and asks again elsewhere.
        await asyncio.gather(self._clients.leave(), self.message_router.leave())
        if self.writer is not None:
            await self.writer.close()
        return [version for version in left if version is not None]

    async def _save_last(self, instance: SandboxActor) -> dict[str, Any] | None:
        # The state directory takes any; it is written below, where it also gets what was saved before.
        saving = asyncio.create_task(instance.leave(_MOST_LEFT if self.writer is None else sys.maxsize))
        try:
            await asyncio.wait((saving,), timeout=_LAST_SAVE)
            version = await self._keep_last(instance)
            if not saving.done() and self._retired:
                await asyncio.wait((saving,), timeout=_LAST_SAVE_OF_RETIRED - _LAST_SAVE)
                version = await self._keep_last(instance)
        finally:
            saving.cancel()
            await asyncio.gather(saving, return_exceptions=True)
        return version

    async def _keep_last(self, instance: SandboxActor) -> dict[str, Any] | None:
        """Write the newest checkpoint of an instance to the state directory, or else report and return it."""
        id = instance.spec.id
        newest = next(iter(self.checkpoints.newest(id)), None)
        if newest is None or newest.epoch != instance.epoch:
            return None
        if self.writer is not None and self.writer.files.newest(id) == newest.version:
            return None
        written = (await self._write_to_state_dir(newest, instance.spec.checkpoint)).in_directory
        if written or newest.size > _MOST_LEFT:
            return None
        version = newest.plain()
        self.report("checkpoint_left", version=version)
        return version

    def _on_start(self, orders: list[tuple[str, int, str, bytes]]) -> None:
        """Create the instances that the control plane ordered."""
        for sandbox, epoch, cause, order in orders:
            try:
                SandboxActor(pickle.loads(order), self)
            except Exception as error:  # the control plane waits for the outcome
                who = {"sandbox": sandbox, "node": self.node, "epoch": epoch, "cause": cause}
                self.report("instance_start_failed", **who, reason=failure_reason(error))

    def begin(self, instance: SandboxActor, order: StartInstance) -> None:
        """Start an instance, and open the channels for its checkpoints in advance."""
        if self._leaving is not None:
            return  # it will start elsewhere: the control plane is about to learn that this node has ended
        for _, address in order.peers:
            if address not in self._lost:
                self._peers.prepare(address)
        super().begin(instance, order)

    async def expect(self, spec: SandboxSpec, peers: Iterable[str]) -> None:
        """Open the channels for its checkpoints, too."""
        opening = [self._peers.open(address) for address in peers if address not in self._lost]
        await asyncio.gather(super().expect(spec, peers), *opening)

    # -- The lease -----------------------------------------------------------------------------------

    @property
    def lease_until(self) -> float | None:
        """End of the hosts' leases on the monotonic clock; None: unlimited."""
        return None if self.lease_length is None or not self.fenced else self.lease.until

    def _ask_for_lease(self, number: int) -> None:
        who = {"node": self.node, "address": self.worker.address, "incarnation": self.incarnation}
        self.report("node_heard", **who, number=number)

    def on_lease(self, verb: str, number: int) -> None:
        """Handle the control plane's answer: ``granted`` with a request number, or ``rejoin`` with an incarnation."""
        if verb == "granted":
            self._acknowledged = True
            self.lease.granted(number)
        elif number == self.incarnation:
            self._fence_and_rejoin("the control plane had given this node up")

    def _on_node_lost(self, address: str) -> None:
        """Close the channel to a lost node, and send it nothing more.

        Otherwise a frozen node could delay a start. Orders sent before its loss may still name it.
        """
        self._lost.add(address)
        self._peers.abandon(address)

    def _on_node_rejoined(self, address: str) -> None:
        """Allow requests to a node that has rejoined at the same address."""
        self._lost.discard(address)

    async def _ask_peer(self, address: str, command: str, *args: Any) -> Any:
        """Send a command to another node; raise OSError or TimeoutError if it does not answer."""
        if address in self._lost:
            raise ConnectionError(f"the node at {address} is gone")
        async with asyncio.timeout(PEER_TIMEOUT):
            return await self._peers.ask(address, command, *args)

    def _extend_host_leases(self) -> None:
        if self.fenced:
            for instance in self.instances.values():
                instance.renew()

    def _on_lease_expired(self) -> None:
        if self.fenced and (self._acknowledged or self.instances or self._starts):
            self._fence_and_rejoin("the lease ran out")
        else:
            # Keep requesting; the control plane decides once it hears from the node again. A node that is cut off for
            # long has joined anew already, and that is still on its way: it would count as lost each time.
            self.lease.begin()

    def _fence_and_rejoin(self, why: str) -> None:
        """Stop all sandboxes at once, then join as a new incarnation."""
        self.incarnation += 1
        self.lease.end()
        self.lease.until = 0.0
        self._spawn(self._fence_all(self.incarnation, why))

    async def _fence_all(self, incarnation: int, why: str) -> None:
        for start in self._starts:
            start.cancel()
        fenced = [instance.spec.id for instance in self.instances.values()]
        await asyncio.gather(*(instance.fence() for instance in list(self.instances.values())))
        if self.incarnation == incarnation:
            event = Event(
                "node_fenced", at=unix_time(), node=self.node, reason=why, detail={"sandboxes": fenced}
            )
            self.report("events", events=[event.as_dict()])
            self._join()

    # -- NodeServices ----------------------------------------------------------------------------

    def report(self, kind: str, **fields: Any) -> None:
        """Send a report to the control plane; reports of one node arrive in order."""
        # Serialised here: Dask would otherwise measure every object in the report.
        self.worker.batched_send({"op": REPORT_OP, "kind": kind, "fields": pickle.dumps(fields)})
        send_on(self.worker.batched_stream, now=kind == "instance_started")  # callers may wait for it

    async def settled(self, patience: float) -> bool:
        """Wait until the control plane has handled all reports so far; return False after `patience` seconds."""
        return await self._confirmed(patience, "settle")

    async def _confirmed(self, patience: float, kind: str, **fields: Any) -> bool:
        """Send a report, and wait until the control plane confirms it; return False after `patience` seconds."""
        self._last_confirmation += 1
        number = self._last_confirmation
        taken = self._report_confirmations[number] = self._loop.create_future()
        self.report(kind, number=number, **fields)
        await asyncio.wait((taken,), timeout=patience)
        del self._report_confirmations[number]
        return taken.done()

    def _on_settled(self, number: int) -> None:
        taken = self._report_confirmations.get(number)
        if taken is not None and not taken.done():
            taken.set_result(None)

    async def replicate(
        self,
        version: CheckpointVersion,
        peers: Iterable[tuple[str, str]],
        *,
        answers_wait: bool = False,
        written: bool = True,
    ) -> Copies:
        """Store a checkpoint on `peers`, and in parallel in the state directory; return where it was stored.

        Unless it is to be `written`, the state directory gets it only if no peer takes it.
        """
        if not self.lease.holds:
            return Copies(trouble="the lease of its node has run out", stale=True)
        policy = self.policy_of(version)
        keep, written = version.kept(policy.keep), written or policy.fsync
        # A peer reads a large state from here in blocks.
        command, body = (
            ("copy", pickle.dumps((version.head(), keep, self.worker.address)))
            if version.large
            else ("store", pickle.dumps((version.plain(), keep), pickle.HIGHEST_PROTOCOL))
        )
        reachable = tuple(peer for peer in peers if peer[1] not in self._lost)
        if version.large:
            self.copying[version.sandbox, *version.version] = version
        limit = patience(version.size, needed=True)
        asked = [
            (node, address, self._peers.start_request(address, command, body, limit=limit))
            for node, address in self._silent.choose(reachable, needed=self.writer is None or not written)
        ]
        try:
            await asyncio.sleep(0)  # lets the requests be sent, so that peers work while the file is written
            later = not written and self.writer is not None
            copies = Copies(in_directory=False) if later else await self._write_to_state_dir(version, policy)
            if late := [answer for _, _, answer in asked if not answer.done()]:
                await asyncio.wait(late, timeout=patience(version.size, needed=not answers_wait))
            for node, address, answer in sorted(asked, key=lambda one: not one[2].done()):
                if not answer.done() and not copies.none:
                    self._mark_silent(address)
                    continue
                # Its error is not raised here: that would refer to this frame, and so to the state's file, until a
                # garbage collection.
                await asyncio.wait((answer,))
                error = answer.exception()
                if isinstance(error, TimeoutError):
                    self._mark_silent(address)
                    continue
                if isinstance(error, OSError):
                    continue
                try:
                    refused = self._peers.result(answer.result())
                except OSError:
                    continue
                copies = copies.answered(node, stored=not refused)
            if copies.none and not copies.stale and later:
                copies = await self._write_to_state_dir(version, policy)
            elif copies.none and not copies.stale and self.writer is None and version.size <= _MOST_LEFT:
                left = await self._leave_copy(version, limit)
                copies = replace(
                    copies, left=left, trouble="" if left else "the control plane does not answer"
                )
        finally:
            for _, _, answer in asked:
                answer.cancel()
            self.copying.pop((version.sandbox, *version.version), None)
        return copies

    async def _leave_copy(self, version: CheckpointVersion, limit: float) -> bool:
        """Have the control plane keep a checkpoint that no other node has; return whether it says that it does.

        A report that was only sent is lost with this process.
        """
        if version.large:
            head = {"version": version.head(), "address": self.worker.address}
            return await self._confirmed(limit, "large_checkpoint_left", **head)
        return await self._confirmed(limit, "checkpoint_left", version=version.plain())

    def _mark_silent(self, address: str) -> None:
        """Send no checkpoints to a peer until it responds."""
        if self._silent.add(address):
            self._spawn(self._wait_for_peer(address))

    async def _wait_for_peer(self, address: str) -> None:
        """Wait until a silent peer responds or the connection to it closes."""
        try:
            with suppress(OSError):  # the next request reconnects, or reports that the node is gone
                await self._peers.ask(address, "running")
        finally:
            self._silent.heard(address)

    async def fetch(self, sandbox: str, sources: Iterable[tuple[str, str]]) -> list[CheckpointVersion]:
        """Return the checkpoints of a sandbox on this node and on `sources`, newest first, without duplicates."""
        # Another place may have what is damaged or missing here.
        found = {version.version: version for version in self.checkpoints.newest(sandbox)}
        known = frozenset(key for key, version in found.items() if version.good)

        async def ask(address: str) -> list[dict[str, Any]]:
            try:
                return list(await self._ask_peer(address, "fetch", sandbox, known))
            except (OSError, TimeoutError):
                return []

        addresses = [address for _, address in sources if address != self.worker.address]
        answers = await asyncio.gather(*map(ask, addresses))
        for address, answer in zip(addresses, answers, strict=True):
            for plain in answer:
                key = plain["epoch"], plain["seq"]
                if key in found and found[key].good:
                    continue
                try:
                    if not isinstance(plain["payload"], bytes):
                        plain["payload"] = await self.copy_state(plain, address)
                    found[key] = CheckpointVersion(**plain)
                except (OSError, TimeoutError):
                    found[key] = damaged(sandbox, key)  # an older one must not pass for the newest
        return await self._with_stored(sandbox, found.values())

    async def copy_state(self, head: Mapping[str, Any], address: str) -> StateFile:
        """Copy a large state from another node; `head` is from `CheckpointVersion.head`.

        Nodes of one machine share the file. From others come the blocks that differ from the newest version here.

        Raises
        ------
        OSError, TimeoutError
            The node does not answer, or does not have it any more; or the copy is damaged, or cannot be written.
        """
        if self.states is None:
            raise OSError("this node keeps no states as files")
        if (shared := self.states.link(head["payload"], head["size"], head["checksum"])) is not None:
            return shared
        sandbox = head["sandbox"]
        held = next((version for version in self.checkpoints.newest(sandbox) if version.large), None)
        known = None if held is None else (*held.version, held.checksum)
        before = None if held is None else state_of([held], held.version)

        async def read(offset: int) -> bytes:
            which = sandbox, (head["epoch"], head["seq"])
            block: bytes | None = await self._ask_peer(address, "read", *which, offset, known)
            if block is not None:
                return block
            assert before is not None
            return await asyncio.to_thread(before.read, offset)

        with self.states.new() as writer:
            await copy_blocks(head["size"], read, writer)
            return writer.finish(head["size"], head["checksum"])

    def find(self, sandbox: str, epoch: int) -> SandboxActor | None:
        """Return an instance, if the node's lease is valid."""
        return super().find(sandbox, epoch) if self.lease.holds else None

    # -- Requests of clients --------------------------------------------------------------------------

    async def _serve(self, comm: Comm) -> None:
        channel = ServedChannel(comm)

        def answer(reply: list[Any]) -> None:
            # The lease expired after the request was handled, so the caller learns that the outcome is unknown.
            if self.lease.holds:
                channel.answer(*reply)
            else:
                for id in reply[0] if type(reply[0]) is list else reply[:1]:
                    channel.answer(id, 2, FENCED)

        def handle(message: tuple[Any, ...]) -> None:
            if self.lease.holds:
                self.take(message, answer, channel.spawn)
            else:
                for refused in refusals(message):
                    channel.answer(*refused)

        await self._clients.serve(channel, handle)
