"""The Dask worker plugin that makes a worker a node."""

import asyncio
import itertools
import logging
import os
import pickle
import uuid
from collections.abc import Callable, Mapping
from contextlib import suppress
from functools import partial

import dask
import psutil
from distributed import Client, Worker, get_worker
from distributed.diagnostics.plugin import WorkerPlugin

from superlearner.cluster.dask_compat import features, servers
from superlearner.cluster.dask_compat import tasks as dask_tasks
from superlearner.cluster.dask_compat.helpers import CPU_COUNT, MEMORY_LIMIT
from superlearner.cluster.dask_compat.plugin_loader import UNUSABLE_OP
from superlearner.cluster.dask_compat.remote import ask_scheduler
from superlearner.cluster.node.agent import IDENTIFY_OP, NodeAgent, node_name
from superlearner.cluster.node.checkpoint_writer import CheckpointWriter
from superlearner.cluster.node.renewer import Renewer
from superlearner.cluster.node.sandbox_actor import SandboxActor
from superlearner.cluster.node.termination import close_on_signals
from superlearner.cluster.node.worker_log import WorkerLog
from superlearner.cluster.storage import probe
from superlearner.cluster.storage.bucket import Bucket
from superlearner.cluster.storage.bucket_checkpoints import BucketCheckpoints
from superlearner.cluster.storage.checkpoint_files import CheckpointFiles
from superlearner.cluster.storage.connection_file import as_client
from superlearner.cluster.storage.local_replicas import LocalReplicas
from superlearner.cluster.storage.nanny_folder import hand_over, replica_folder
from superlearner.cluster.wire.addresses import plain_address
from superlearner.cluster.wire.channel import NODE_PLUGIN
from superlearner.cluster.wire.relay import CLUSTER_ID_OP
from superlearner.cluster.wire.tls import make_unused_defaults
from superlearner.core.scheduling.node_loads import RESOURCE_LABEL
from superlearner.core.supervision.restart import Backoff
from superlearner.errors import Unsupported

logger = logging.getLogger(__name__)
_STORE_BACKOFF = Backoff(first=1.0, longest=15.0)


class NodePlugin(NodeAgent, WorkerPlugin):
    """The node agent of a Dask worker; it is created in the scheduler, and sent to each worker."""

    name = NODE_PLUGIN
    idempotent = True
    cpus = CPU_COUNT
    #: Whether superlearner did not start the worker, and so chose neither its name nor its address.
    is_external = False
    #: Whether the state directory is deleted with the cluster.
    is_scratch = False

    def __init__(
        self, interval: float, lease: float | None, *, fenced: bool, state: str | Bucket | None
    ) -> None:
        super().__init__(interval, lease, fenced=fenced, state=state)
        #: Distinguishes runs of the control plane, which may reuse sandbox ids.
        self._run_id = uuid.uuid4().hex
        self._fingerprint = probe.fingerprint(state) if isinstance(state, str) else None
        self._started = False
        #: If the worker joined while the object store was unusable: the wait for the store, then the start.
        self._waiting: asyncio.Task[None] | None = None
        self._starting: asyncio.Task[None] | None = None

    async def setup(self, worker: Worker) -> None:
        """Start the agent. If the object store is unusable, start it later, and let the worker run tasks meanwhile."""
        _check_dask(worker)
        dask_tasks.install_on_worker()
        if isinstance(self.state, Bucket) and (why := await asyncio.to_thread(self.state.why_unusable)):
            reason = (
                f"On this worker, the store {self.state} {why}. The worker joins once it can use the store."
            )
            _report_failure(worker, reason)
            self._waiting = asyncio.create_task(self._wait_for_store(worker, self.state))
        else:
            await self._start_agent(worker)

    async def _wait_for_store(self, worker: Worker, bucket: Bucket) -> None:
        for attempt in itertools.count(2):
            await asyncio.sleep(_STORE_BACKOFF.wait(attempt))
            if await asyncio.to_thread(bucket.why_unusable) is None:
                break
        self._starting = asyncio.create_task(self._start_agent(worker))  # not cancelled halfway by `teardown`

    async def _start_agent(self, worker: Worker) -> None:
        try:
            await self._set_up_agent(worker)
        except Exception as error:
            # If it were raised, Dask would only log it on a late worker, and fail the whole installation otherwise.
            logger.exception("superlearner: this worker runs Dask tasks, but no sandboxes")
            _report_failure(worker, f"{type(error).__name__}: {error}")

    async def _set_up_agent(self, worker: Worker) -> None:
        self.memory_limit = min(MEMORY_LIMIT, servers.memory_limit(worker) or MEMORY_LIMIT)
        self.is_limited = bool(servers.memory_limit(worker)) or psutil.virtual_memory().total > MEMORY_LIMIT
        self.dask_client = _client_opener(worker)
        if servers.connection_args(worker).get("ssl_context"):
            # Before the node joins. Otherwise its first incoming connection blocks the event loop while the lease
            # is running and the renewer is still starting.
            make_unused_defaults()
        await super().setup(worker)
        servers.add_handlers(worker, rpc={CLUSTER_ID_OP: self._cluster_and_socket}, stream={})
        self._started = True
        self._restore_signals = close_on_signals(worker)
        self._renewer = Renewer(self)
        self._keep_renewer_running()

    async def identify(self) -> tuple[str, str]:
        """Ask the scheduler, which resolves a worker's contact address, and knows which names are taken."""
        if not self.is_external:
            return await super().identify()
        name, address = await ask_scheduler(self.worker, IDENTIFY_OP, name=self.worker.name)
        if self.endpoint.name == node_name(self.worker.name):  # set by the preload
            self.endpoint.name = name
        return name, address

    def _cluster_and_socket(self) -> tuple[str | None, tuple[str, bytes] | None]:
        return self.cluster_id, self._nearby.address

    def on_lease_extended(self) -> None:
        """Also restart the renewer, if it was killed."""
        super().on_lease_extended()
        self._keep_renewer_running()

    def _keep_renewer_running(self) -> None:
        self._renewer.ensure_running()
        self.own_pids[:] = [os.getpid(), *self._renewer.pids]

    def why_terminated(self) -> str | None:
        """Apply the nanny's own rule for memory, since its signal looks like that of a planned shutdown."""
        limit = servers.memory_limit(self.worker)
        fraction = dask.config.get("distributed.worker.memory.terminate")
        if self.worker.nanny and limit and fraction and psutil.Process().memory_info().rss > fraction * limit:
            return "its worker exceeded its memory limit"
        return None

    async def teardown(self, worker: Worker) -> None:
        """Stop the agent, unless it failed to start."""
        if self._waiting is not None:
            self._waiting.cancel()
            await asyncio.gather(*filter(None, (self._waiting, self._starting)), return_exceptions=True)
        if self._started:
            try:
                await super().teardown(worker)
            finally:
                self._restore_signals()
                self._renewer.close()

    def output_log(self, sandbox: str) -> Callable[[bytes], None]:
        """Return a function that writes a host's output to the worker's log, and to the clients that follow it."""
        log = WorkerLog(sandbox)

        def write(data: bytes) -> None:
            self.output_feed.write(sandbox, data)
            log.write(data)

        return write

    def read_labels(self) -> Mapping[str, str]:
        """Return the node's labels, including one for each of the worker's resources."""
        offered = {
            RESOURCE_LABEL + name: repr(float(amount))
            for name, amount in servers.resources(self.worker).items()
        }
        return {**offered, **super().read_labels()}

    async def open_storage(self) -> None:
        """Verify that the state directory is the scheduler's; without one, keep replicas in the nanny's folder."""
        worker = self.worker
        if isinstance(self.state, Bucket):
            self.writer = CheckpointWriter(self, BucketCheckpoints(self.state, self.states), self.interval)
        elif self.state is not None:
            if why := await probe.why_not_shared(self.state, self._fingerprint, worker):
                raise Unsupported(f"The state directory {self.state} {why} on this worker. {probe.ADVICE}")
            if probe.has_other_user(self.state):
                raise Unsupported(
                    f"The state in {self.state} is private to the scheduler's user. Run this worker as that user."
                )
            files = CheckpointFiles(self.state, self.states)
            self.writer = CheckpointWriter(self, files, self.interval, scratch=self.is_scratch)
        elif worker.nanny is not None and self.states is not None:
            try:
                folder = replica_folder(worker, self._run_id)
                self.checkpoints = await asyncio.to_thread(LocalReplicas, folder, self.states)
                self._spawn(hand_over(worker, folder))
            except OSError as error:
                logger.warning("superlearner: replicas will not outlive this worker: %s", error)


def _client_opener(worker: Worker) -> bytes | None:
    """Return the pickled function with which a host opens a Dask client, with the worker's keys."""
    address = plain_address(worker.scheduler.address)
    keys = as_client(worker.security)
    try:
        return pickle.dumps(partial(Client, address, security=keys))
    except TypeError, AttributeError, pickle.PicklingError:  # its keys include a ready-made TLS context
        return None


def _check_dask(worker: Worker) -> None:
    """Raise `Unsupported` if this worker's Dask cannot run a node; report it, since Dask only logs the error."""
    try:
        features.require("worker")
    except Unsupported as error:
        with suppress(AttributeError):  # the stream may be what is missing
            _report_failure(worker, f"Unsupported: {error}")
        raise


def _report_failure(worker: Worker, reason: str) -> None:
    servers.send_to_scheduler(worker, {"op": UNUSABLE_OP, "reason": reason})


async def find_instance(sandbox: str, epoch: int) -> SandboxActor | None:
    """Return an instance on this worker; None if it has stopped. Async so that Dask runs it on the event loop."""
    agent: NodeAgent = get_worker().plugins[NODE_PLUGIN]
    return agent.instances.get((sandbox, epoch))
