"""The control plane of a cluster: a Dask scheduler plugin that drives the control machine."""

import asyncio
import logging
import pickle
import uuid
from collections import deque
from collections.abc import Collection, Hashable, Iterable
from contextlib import AsyncExitStack, suppress
from dataclasses import replace
from functools import partial
from itertools import compress
from pathlib import Path
from typing import Any

from distributed import Client, Scheduler
from distributed.comm import Comm
from distributed.diagnostics.plugin import SchedulerPlugin

from superlearner import setting
from superlearner._util.protocol_version import PROTOCOL_VERSION
from superlearner.cluster.control import prometheus
from superlearner.cluster.control.dask_workers import DaskWorkers
from superlearner.cluster.control.driver import ControlDriver
from superlearner.cluster.control.faults import FaultControl
from superlearner.cluster.control.job_stops import JobStops
from superlearner.cluster.control.node_names import NodeNames
from superlearner.cluster.control.protocols import NodeLauncher
from superlearner.cluster.control.scaling import Scaling
from superlearner.cluster.control.scheduler_log import SchedulerLog
from superlearner.cluster.control.task_runs import TaskRuns
from superlearner.cluster.control.worker_restarts import WorkerRestarts, wind_down
from superlearner.cluster.dask_compat import features, servers
from superlearner.cluster.dask_compat import tasks as dask_tasks
from superlearner.cluster.dask_compat.jobs import Jobs
from superlearner.cluster.dask_compat.plugin_loader import UNUSABLE_OP, Guarded
from superlearner.cluster.dask_compat.spans import own_span
from superlearner.cluster.node.agent import IDENTIFY_OP, LEASE_OP, RENEWER_OP, SETTLED_OP, START_OP
from superlearner.cluster.node.commands import ChannelNodeClient
from superlearner.cluster.node.plugin import NodePlugin, find_instance
from superlearner.cluster.storage.bucket import Bucket
from superlearner.cluster.storage.bucket_registry import BucketRegistry
from superlearner.cluster.storage.state_dir import StateDirectory
from superlearner.cluster.wire.addresses import EXEMPT, can_break, host_of
from superlearner.cluster.wire.channel import CONTROL_OP, INSTALLED_TOPIC, NODE_PLUGIN
from superlearner.cluster.wire.link_faults import LOCAL_ENDPOINT
from superlearner.cluster.wire.process_exits import ProcessWatcher
from superlearner.cluster.wire.relay import RELAY_OP, Relay
from superlearner.cluster.wire.reports import REPORT_OP, unpack_report
from superlearner.cluster.wire.tls import keep_errors_apart_in
from superlearner.core.control.events import WorkerRemoved
from superlearner.core.control.instructions import StartInstance
from superlearner.core.control.records import ControlPolicy
from superlearner.core.durability.checkpoints import CheckpointVersion
from superlearner.core.health.close_losses import LOSS_KINDS
from superlearner.core.history import Event
from superlearner.core.link_faults import SCHEDULER
from superlearner.core.node_reports import (
    EventsReport,
    NodeFailedReport,
    NodeLeavingReport,
    NodeLeftReport,
    NodeReadyReport,
    NodeReport,
    SandboxExposedReport,
)
from superlearner.core.reason_codes import NodeLossCode
from superlearner.core.scheduling.crowding import Crowding
from superlearner.core.scheduling.lease import safe_expiry
from superlearner.core.scheduling.placement import Domain
from superlearner.core.spec import SandboxSpec
from superlearner.errors import InvalidSpec, Unsupported
from superlearner.sandbox.actors.held_actors import CREATOR
from superlearner.sandbox.actors.server import UNNAMED_ACTOR

logger = logging.getLogger(__name__)
PLUGIN_NAME = "superlearner"
#: Control plane starts in progress in this process, by a preload.
starting: set[asyncio.Task[None]] = set()
#: By scheduler: what its preload is waiting for, while another process holds the state.
waiting: dict[Scheduler, str] = {}
#: Seconds that a retired worker has to save and stop its sandboxes.
_LEAVE_TIMEOUT = 10.0
#: How many events about losses are remembered to recognise a repetition.
_RECENT_LOSSES = 1000
#: Seconds that workers have to join before the sandboxes of an earlier run are placed.
_JOIN_TIMEOUT = 10.0
#: Delay in seconds between the start of an instance and the creation of its Dask actor, and the maximum while other
#: instances are starting.
_ACTOR_DELAY = 0.5
_MAX_ACTOR_DELAY = 5.0
#: Key prefix of these actors. The epoch comes next: Dask names a task's group after the words before the first number,
#: and keeps metrics for each such name forever.
_ACTOR_KEY = "superlearner-"


def store_term(lease: float) -> float:
    """Return the seconds for which a scheduler owns an object store without renewing its ownership."""
    return float(max(setting.get("store-lease"), 3 * lease))


class ControlPlane(ControlDriver, SchedulerPlugin):
    """The control plane of a cluster, as a plugin of its scheduler.

    Without a `journal` path, events are kept in memory only. `launcher` is None if superlearner did not start the
    cluster. `state` is a directory or bucket shared with the nodes; without it, sandboxes are lost with the scheduler.
    With `takes_over`, this scheduler replaces a killed one and continues its event log.
    """

    name = PLUGIN_NAME
    idempotent = True
    has_disks = True
    #: Whether the state directory is deleted with the cluster.
    is_scratch = False

    def __init__(
        self,
        journal: str | None = None,
        launcher: NodeLauncher | None = None,
        state: str | Bucket | None = None,
        *,
        takes_over: bool = False,
    ) -> None:
        super().__init__(StateDirectory(state) if isinstance(state, str) else None)
        #: The state directory or the bucket, if there is one.
        self.state_path = state if self._directory is None else str(self._directory.path)
        self._journal_path = journal
        self._takes_over = takes_over
        if launcher is None and isinstance(state, str):  # no daemon keeps this cluster's journal
            self._journal_path = str(Path(state) / "journal.sqlite")
            self._takes_over = True
            self.must_save = True
        self.launcher = launcher
        self.is_external = launcher is None
        self.node_names = NodeNames()
        #: The event loop's time at which the workers of an earlier run can no longer be serving.
        self.old_leases_expire = 0.0
        self._has_lock = False

    async def start(self, scheduler: Scheduler) -> None:
        """Register with the scheduler: handle requests and reports, and install a node agent on each worker."""
        features.require("scheduler")
        # Dask never closes a plugin whose start has failed, and the next one needs its lock and its handlers.
        async with AsyncExitStack() as undo:
            await self._install(scheduler, undo)
            undo.pop_all()

    async def _install(self, scheduler: Scheduler, undo: AsyncExitStack) -> None:
        undo.push_async_callback(self.close_directory)
        self.scheduler = scheduler
        self.address = scheduler.address
        keep_errors_apart_in(scheduler)
        dask_tasks.install_on_scheduler(scheduler)
        await self.lock_state()
        self.scratch_dir = scheduler.local_directory
        lease = setting.get("lease")
        partition = setting.get("partition")
        self.begin(ControlPolicy(lease=lease, partition=partition, object_store=self._store is not None))
        undo.callback(self._recorder.close)
        undo.push_async_callback(self.alert_monitor.close)
        if (store := self._store) is not None:
            self.grants.grant_until = lambda: store.owned_until
            store.on_failure = self._on_store_failure
        #: Futures of the Dask actors, with their workers' addresses. Dask keeps an actor as long as its future
        #: exists.
        self._futures: dict[tuple[str, int], tuple[Any, str]] = {}
        #: Start orders to be sent, by address.
        self._pending_orders: dict[str, list[StartInstance]] = {}
        #: Instances without a Dask actor yet, with their nodes' addresses.
        self._without_actor: dict[tuple[str, int], str] = {}
        self._actor_timer: asyncio.TimerHandle | None = None
        self._process_watcher = ProcessWatcher()
        #: Addresses of retired workers that are saving their sandboxes.
        self._leaving: set[str] = set()
        self._recent_losses: deque[dict[str, Any]] = deque(maxlen=_RECENT_LOSSES)
        #: Set once clients may send requests: sandboxes of an earlier run are known by then.
        self._ready = asyncio.Event()
        self.requests.cluster_id = (
            uuid.uuid4().hex if self._directory is None else self._directory.cluster_id()
        )
        self._task_runs = TaskRuns(scheduler, self.requests.push_reports)
        self.requests.watch_task = self._task_runs.watch
        self._scheduler_log = SchedulerLog()
        self._crowding = Crowding()
        jobs = Jobs(scheduler, self._job_ids)
        self._job_stops = JobStops(self, jobs, self._files)
        self._scaling = Scaling(
            scheduler, self.state, jobs, self._job_stops.cancelled, self.alert_monitor.evaluate_soon
        )
        undo.callback(self._scaling.close)
        if self.is_external:
            self._scaling.poll()
        connection_args = servers.connection_args(scheduler)
        servers.add_handlers(
            scheduler,
            rpc={
                CONTROL_OP: self._serve,
                IDENTIFY_OP: self._identify,
                RENEWER_OP: self.grants.serve,
                RELAY_OP: Relay(scheduler.workers, connection_args).serve,
            },
            stream={REPORT_OP: self._on_serialized_report, UNUSABLE_OP: self._on_unusable},
        )
        scheduler.log_event(INSTALLED_TOPIC, "installed")
        undo.callback(self._stop_serving)
        self.nodes = ChannelNodeClient(connection_args)
        self._restarts = WorkerRestarts(scheduler, self.nodes, self._hosts, self._spawn)
        undo.callback(self._restarts.close)
        undo.callback(self._job_stops.close)
        self.faults = FaultControl(self, ChannelNodeClient({**connection_args, **EXEMPT}))
        if can_break(self.address):  # otherwise this may be a client's own process
            LOCAL_ENDPOINT.name = SCHEDULER
        # Dask destroys actors with the client that created them, so this client lives as long as the scheduler.
        address = await servers.listen_in_process(scheduler)  # without TLS, as nothing leaves this process
        self.client = await Client(address, asynchronous=True, set_as_default=False)
        self.held_tasks.workers = DaskWorkers(scheduler, self.client)
        totals = prometheus.Totals(
            self.durations, self.alert_monitor.losses, self.alert_monitor.overloads, self.deliveries.statuses
        )
        self._unpublish = prometheus.publish(self.snapshots.now, totals)
        self.record(*self._first_events())
        interval = setting.get("telemetry.interval")
        agent = NodePlugin(interval, lease, fenced=partition == "quorum", state=self.state_path)
        agent.cluster_id = self.requests.cluster_id
        agent.is_external = self.is_external
        agent.is_scratch = self.is_scratch
        undo.pop_all()  # from here on, it is complete enough for an ordinary stop
        undo.push_async_callback(self._abandon_start)
        await self.client.register_plugin(Guarded(agent, NODE_PLUGIN, PROTOCOL_VERSION))
        if self._directory is None:
            self._ready.set()
        elif self.launcher is None:
            self._spawn(self._restore_external())

    async def _abandon_start(self) -> None:
        self._stop_serving()
        with suppress(Exception):  # on the worker that made the start fail
            await self.client.unregister_worker_plugin(NODE_PLUGIN)
        self._ignore_reports()
        await self.before_close()

    def _stop_serving(self) -> None:
        self.stop()
        servers.remove_handlers(self.scheduler, CONTROL_OP, RELAY_OP, IDENTIFY_OP)
        self.scheduler.log_event(INSTALLED_TOPIC, "uninstalled")

    def _ignore_reports(self) -> None:
        """Drop late reports."""
        ignored = dict.fromkeys((REPORT_OP, UNUSABLE_OP), lambda **_: None)
        servers.add_handlers(self.scheduler, rpc={}, stream=ignored)

    def _identify(self, name: Hashable) -> tuple[str, str]:
        """Return the node name and the address of the worker with this name."""
        # A disconnected node keeps its name: a namesake would pass for its restart while its lease is still valid.
        self.node_names.retain({*self._worker_names(), *self.known_nodes})
        addresses = {worker.name: worker.address for worker in self.scheduler.workers.values()}
        return self.node_names.of(name), addresses[name]

    @property
    def is_ready(self) -> bool:
        """Whether clients may send requests."""
        return self._ready.is_set()

    async def wait_ready(self) -> None:
        """Wait until clients may send requests."""
        await self._ready.wait()

    async def lock_state(self) -> None:
        """Take the state directory or the bucket, unless that is done; raise `InUse` if another process has it."""
        if self._has_lock:
            return
        if isinstance(self.state_path, Bucket):
            await self._take_over_store(self.state_path)
        elif self._directory is not None:
            self._directory.lock()
        self._has_lock = True

    async def _take_over_store(self, bucket: Bucket) -> None:
        """Take ownership of an object store, once the previous owner's leases have certainly expired."""
        lease = setting.get("lease")
        if lease is None or setting.get("partition") != "quorum":
            raise InvalidSpec(
                f"State in {bucket} needs leases that stop sandboxes; no sandbox was started. On the scheduler, set "
                "superlearner.lease to a number and superlearner.partition to quorum."
            )
        store = BucketRegistry(bucket, term=store_term(lease))
        locking = asyncio.create_task(asyncio.to_thread(store.lock))
        starting.add(locking)  # other clients wait, rather than install a rival
        locking.add_done_callback(starting.discard)
        await locking
        self.use_directory(store)

    def _on_store_failure(self) -> None:
        """Publish that the store has failed or recovered; called in the store's thread."""

        def evaluate() -> None:
            if not self._stopping and self._store is not None:
                self.snapshots.set_store_expired(expired=self._store.expired)
                self.alert_monitor.evaluate()

        if not self._stopping:
            self._loop.call_soon_threadsafe(evaluate)

    def _first_events(self) -> list[Event]:
        """Return a run's initial events, preceded by ``run_ended`` if the previous run ended uncleanly."""
        began = Event("cluster_started", at=self.now(), detail={"address": self.scheduler.address})
        before = self._recorder.crashed_after
        if before is None:
            return [began]
        reason = "the cluster exited without a clean shutdown"
        last_heard = max(before.at, self._recorder.last_sample_at)
        return [Event("run_ended", at=began.at, reason=reason, detail={"last_heard": last_heard}), began]

    async def _restore_external(self) -> None:
        """Restore the sandboxes of an externally managed cluster."""
        assert self._directory is not None
        lease = self.state.policy.lease
        if lease is not None and self._directory.ids():
            # The previous scheduler's workers may keep serving until their leases expire.
            self.old_leases_expire = asyncio.get_running_loop().time() + safe_expiry(lease)
            await asyncio.sleep(safe_expiry(lease))
        await self.wait_for_agents(_JOIN_TIMEOUT)  # else all would start on the first node
        self.restore()

    async def wait_for_place(self, spec: SandboxSpec) -> None:
        """Wait while a new sandbox has no place but can expect one, as Dask's tasks wait for a worker."""
        with self._scaling.creating(spec):
            while self.launcher is None and self._scaling.must_wait(spec):
                if self.failed and self._worker_names() <= self.failed.keys():
                    name, reason = next(iter(self.failed.items()))
                    raise Unsupported(
                        f"No worker can run sandboxes, so nothing was started. Worker {name}: {reason}"
                    )
                await self.wait_change()

    def expected_jobs(self) -> str:
        """Describe the batch jobs that have yet to provide a node."""
        return self._scaling.expected(self._failed_addresses())

    def queued_jobs(self) -> str:
        """Describe the batch jobs that are queued or starting."""
        return self._scaling.queued(self._failed_addresses())

    def _job_ids(self) -> dict[str, str | None]:
        return {known.address: known.ready.job_id for known in self.known_nodes.values()}

    def _failed_addresses(self) -> set[str]:
        workers = self.scheduler.workers.values()
        return {worker.address for worker in workers if self.node_names.of(worker.name) in self.failed}

    def _hosts(self) -> Iterable[str | None]:
        return (record.address for record in self.state.sandboxes.values())

    def _worker_names(self) -> set[str]:
        return {self.node_names.of(worker.name) for worker in self.scheduler.workers.values()}

    @property
    def expects_agents(self) -> bool:
        """Whether a present worker has neither joined as a node nor failed to."""
        joined = {known.address for known in self.known_nodes.values()}
        return any(
            worker.address not in joined and self.node_names.of(worker.name) not in self.failed
            for worker in self.scheduler.workers.values()
        )

    async def wait_for_agents(self, timeout: float) -> None:
        """Wait until all present workers have joined as nodes, or failed to; at most `timeout` seconds."""
        with suppress(TimeoutError):
            async with asyncio.timeout(timeout):
                while self.expects_agents:
                    await self.wait_change()

    def restore(self, *, clients_are_gone: bool = False) -> None:
        """Restore the sandboxes of an earlier run, once the nodes have joined, and accept client requests.

        If that run's `clients_are_gone`, their unnamed actors are deleted instead.
        """
        if self._directory is not None:
            kept = []
            for saved in self._directory.load_sandboxes():
                labels = saved.spec.labels
                if clients_are_gone and UNNAMED_ACTOR in labels and CREATOR not in labels:
                    self._directory.forget(saved.spec.id, None)
                else:
                    kept.append(saved)
            was_killed = self.is_external and self._recorder.crashed_after is not None
            self._job_stops.restore(kept, was_killed=was_killed)
            self._crowding.waited(saved.spec.id for saved in kept)
            self.restore_sandboxes(kept, self._directory.load_groups())
            self.report_unreadable(self._directory)
            records = self.state.sandboxes.values()
            self.unnamed_actors.expire(one.id for one in records if UNNAMED_ACTOR in one.spec.labels)
        self._ready.set()

    def stop(self) -> None:
        """Mark the cluster as stopping: nodes that exit from now on do not count as lost."""
        self._stopping = True

    async def before_close(self) -> None:
        """Stop the control plane while the scheduler can still communicate."""
        self.stop()
        if self.is_external and self.keeps_state:  # a local cluster's daemon has saved them already
            await self._job_stops.save_before_close()
        self.snapshots.end()
        self.record(Event("cluster_stopped", at=self.now(), detail={"address": self.scheduler.address}))
        self._unpublish()
        self._scaling.close()
        self._job_stops.close()
        self._restarts.close()
        self._process_watcher.close()
        if self._actor_timer is not None:
            self._actor_timer.cancel()
        await self.end()
        await self.client.close()
        self._recorder.close()
        await self.close_directory()

    async def uninstall(self) -> None:
        """Save and stop all sandboxes, and remove the plugins; the scheduler and the workers keep running."""
        if self.launcher is not None:
            raise Unsupported(
                "superlearner started this cluster, so it cannot be uninstalled; nothing was changed. Stop the "
                "cluster instead."
            )
        if self._directory is None and self.state.sandboxes:
            raise Unsupported(
                f"Without a state_dir, uninstalling would delete these sandboxes: {', '.join(self.state.sandboxes)}. "
                "Nothing was changed. Destroy them first."
            )
        self._stop_serving()
        await self.save_all()
        try:
            await self.client.unregister_worker_plugin(NODE_PLUGIN)
        finally:
            self._ignore_reports()
            await self.client.unregister_scheduler_plugin(PLUGIN_NAME)
            await self.before_close()

    async def give_way_to(self, successor: ControlPlane) -> bool:
        """Uninstall this control plane, unless it has sandboxes or groups; its clients reconnect to the successor."""
        if self._is_empty:
            await successor.lock_state()  # first, so that an unusable directory changes nothing
        if not self._is_empty:  # checked again: clients were served meanwhile
            await successor.close_directory()
            return False
        self._ready.clear()
        self.requests.disconnect_clients()  # before the event ``cluster_stopped``, which would close them for good
        await self.uninstall()
        return True

    @property
    def _is_empty(self) -> bool:
        return not (self.state.sandboxes or self.snapshots.now().groups())

    def _node_at(self, address: str) -> str | None:
        return next((name for name, known in self.known_nodes.items() if known.address == address), None)

    # -- Dask's hooks ----------------------------------------------------------------------------

    def transition(self, key: Hashable, *_args: Any, **_kwargs: Any) -> None:
        """Tell the recordings if this ends a run of one of their tasks."""
        self._task_runs.on_transition(key)

    def add_worker(self, scheduler: Scheduler, worker: str) -> None:
        """Record a worker's job, even if the worker never becomes a node."""
        self._scaling.add_worker(worker)
        self._job_stops.add_worker(worker)

    def remove_worker(self, scheduler: Scheduler, worker: str, *, stimulus_id: str = "", **_: Any) -> None:
        """Handle a closed worker connection, which does not prove that the worker has exited.

        The kernel reports the exit of a local worker; for a remote one, lease expiry decides, if there is a lease.
        """
        self._scaling.remove_worker(worker)
        self._job_stops.cancelled.discard(worker)
        if self.failed and self.launcher is None:
            self.failed = {name: self.failed[name] for name in self.failed.keys() & self._worker_names()}
        node = self._node_at(worker)
        if node is None:
            return
        known = self.known_nodes[node]
        self._job_stops.kills.disconnected(node)
        if not self._stopping:
            stays = self.launcher is not None
            self.handle(WorkerRemoved(node, worker, stays, cause=self.new_cause("removed"), at=self.now()))
        if self._process_watcher.is_ending(known.pid):
            self._node_ended(node, worker, "its process has ended")
        elif servers.is_retirement(stimulus_id) and not self._stopping:
            self._spawn(self._fail_over_retired(node, worker))
        elif not known.is_watched and self.state.policy.lease is None:
            self._node_ended(node, worker, "its connection was closed")

    def _node_ended(self, node: str, address: str, reason: str, code: NodeLossCode | None = None) -> None:
        """Also recognise an expected kill, which the kernel may report before Dask does."""
        if self._node_at(address) == node:
            self._job_stops.kills.disconnected(node)
        super()._node_ended(node, address, reason, code)

    def _node_retired(self, node: str, address: str) -> None:
        self._node_ended(node, address, "it was retired", "retired")

    async def _fail_over_retired(self, node: str, address: str) -> None:
        """Have a retired worker save and stop its sandboxes, and start them elsewhere."""
        if await self._ask_to_leave(node, address):
            self._node_retired(node, address)

    def _on_events(self, report: EventsReport) -> None:
        """Record each loss once: a retired worker repeats them in its reply, as Dask may have closed its stream."""
        new = [
            event
            for event in report.events
            if event["kind"] not in LOSS_KINDS or event not in self._recent_losses
        ]
        self._recent_losses.extend(event for event in new if event["kind"] in LOSS_KINDS)
        super()._on_events(replace(report, events=new))

    async def _ask_to_leave(self, node: str, address: str) -> bool:
        """Ask a worker to save and stop its sandboxes, and record their losses; return whether it did.

        On failure, it does so when it is closed or its lease expires.
        """
        self._leaving.add(address)
        try:
            async with asyncio.timeout(_LEAVE_TIMEOUT):
                left, losses = await self.nodes.ask(address, "leave")
        except OSError, TimeoutError:
            return False
        finally:
            self._leaving.discard(address)
        for version in left:
            self.hold_checkpoint(CheckpointVersion(**version))
        self._on_events(EventsReport(events=list(losses)))
        self._job_stops.left(node)
        return True

    async def save_all(self) -> None:
        """Save and stop all sandboxes before cluster shutdown, since nannies allow too little time for it."""
        await self.stop_nodes(list(self.state.nodes))

    async def stop_nodes(self, nodes: Collection[str]) -> None:
        """Save and stop the sandboxes of these nodes together; unless the cluster is stopping, they start elsewhere."""
        records = sorted((self.state.nodes[name] for name in nodes), key=lambda node: node.load.sandboxes)
        # On all nodes first, since a sandbox may need one on another node to finish its work.
        await wind_down(self.nodes, [node.address for node in records])
        left = await asyncio.gather(*(self._ask_to_leave(node.name, node.address) for node in records))
        # Only now, and the idle nodes first: sandboxes would fail over to those that are about to follow.
        for node in compress(records, left):
            self._node_retired(node.name, node.address)

    def restart(self, scheduler: Scheduler) -> None:
        """Mark all nodes' exits as planned before ``client.restart()`` closes them."""
        for name in self.state.nodes:
            self.alert_monitor.planned.expect(name)

    def log_event(self, topic: str, msg: Any) -> None:
        """Detect worker timeouts and retirements in Dask's own events."""
        for address, ttl in servers.timed_out_workers(msg).items():
            if (node := self._node_at(address)) is not None:
                reason = (
                    f"Dask is restarting its worker after {ttl:g} s without a heartbeat "
                    "(distributed.scheduler.worker-ttl)"
                )
                self.record(Event("node_timed_out", at=self.now(), node=node, reason=reason))
        if servers.begins_retirement(msg) and topic in self.scheduler.workers:
            self._let_retire(topic)

    def _let_retire(self, address: str) -> None:
        """Release a retiring worker's Dask actors, since Dask refuses to retire a worker that holds any.

        Dask logs the status change before it checks for actors. The node saves its sandboxes on close; they fail over.
        """
        if (node := self._node_at(address)) is not None:
            self.alert_monitor.planned.expect(node)
        servers.release_actors(self.scheduler, address, _ACTOR_KEY, self.client.id)
        self._release_all(address)

    def valid_workers_downscaling(self, scheduler: Scheduler, workers: Iterable[Any]) -> list[Any]:
        """Exclude workers with sandboxes from downscaling, unless there are too few others."""
        return self._scaling.candidates(workers)

    def _on_unusable(self, reason: str, worker: str) -> None:
        if (state := self.scheduler.workers.get(worker)) is not None:
            self.on_report(NodeFailedReport(node=self.node_names.of(state.name), reason=reason), worker)

    def _publish(self, event: Event) -> None:
        super()._publish(event)
        if event.kind.startswith("node_"):
            self._scheduler_log.note(event, self.state.no_quorum)

    def record(self, *events: Event) -> None:
        """Also keep track of what scaling and the ends of jobs depend on."""
        super().record(*events)
        for event in events:
            self._scaling.note(event)
            self._job_stops.note(event)
            if event.kind == "sandbox_lost":
                self._crowding.waited([str(event.sandbox)])
            elif event.kind == "node_joined" and self.is_external:
                self._suggest_rebalance(str(event.node))

    def _suggest_rebalance(self, joined: str) -> None:
        movable = {one.id: one.node for one in self.state.sandboxes.values() if one.spec.node == "auto"}
        if (hint := self._crowding.hint(joined, movable)) is not None:
            logger.warning("superlearner: %s", hint)

    def on_report(self, report: NodeReport, worker: str) -> None:
        """Also keep the workers of cancelled jobs from joining, and note which nodes have saved their sandboxes."""
        if isinstance(report, NodeReadyReport) and worker in self._job_stops.cancelled:
            return
        if isinstance(report, NodeLeftReport) and (node := self._node_at(report.address)) is not None:
            self._job_stops.left(node)
        if (
            isinstance(report, NodeLeavingReport)
            and self.is_external
            and (node := self._node_at(report.address))
        ):
            self._job_stops.leaving(node)
        super().on_report(report, worker)

    def on_exposed(self, report: SandboxExposedReport) -> None:
        """Note that a sandbox would lose changes in an expected kill of the workers."""
        self._job_stops.kills.expose(report.sandbox, report.node)

    def _on_serialized_report(self, report: bytes, worker: str) -> None:
        self.on_report(unpack_report(report), worker)

    async def _serve(self, comm: Comm) -> None:
        await self._ready.wait()
        await self.requests.serve(comm)

    # -- Effects through Dask ---------------------------------------------------------------------

    async def send_start(self, i: StartInstance) -> None:
        """Order the node to create the instance, which starts in the background and reports the outcome.

        The order is sent directly to the node, and the Dask actor is created later. Dask's overhead per task would
        take a third of the recovery time after the loss of a node.
        """
        self._pending_orders.setdefault(i.address, []).append(i)
        await asyncio.sleep(0)  # collects the starts that were decided together into one message
        if starts := self._pending_orders.pop(i.address, []):
            orders = [(s.spec.id, s.epoch, s.cause, pickle.dumps(s)) for s in starts]
            self.send_to_node(i.address, START_OP, orders=orders)
            self._without_actor |= {(s.spec.id, s.epoch): i.address for s in starts}
            if self._actor_timer is None:
                self._schedule_actors(until=self._loop.time() + _MAX_ACTOR_DELAY)

    def _schedule_actors(self, until: float) -> None:
        self._actor_timer = self._loop.call_later(_ACTOR_DELAY, self._create_actors, until)

    def _create_actors(self, until: float) -> None:
        """Create Dask actors for the instances, so that Dask considers their workers in use."""
        self._actor_timer = None
        if self.state.starting and self._loop.time() < until:
            self._schedule_actors(until)
            return
        unheld = self._without_actor
        self._without_actor = {}
        for address in set(unheld.values()):
            who = [key for key, where in unheld.items() if where == address]
            with own_span(self.scheduler):
                futures = self.client.map(
                    find_instance,
                    *zip(*who, strict=True),
                    actor=True,
                    key=[f"{_ACTOR_KEY}{epoch}-{sandbox}" for sandbox, epoch in who],
                    workers=[address],
                    allow_other_workers=False,
                    pure=False,
                )
            self._futures |= {key: (future, address) for key, future in zip(who, futures, strict=True)}

    def release(self, sandbox: str, epoch: int) -> None:
        """Release the Dask actor of an instance."""
        self._without_actor.pop((sandbox, epoch), None)
        future, _ = self._futures.pop((sandbox, epoch), (None, ""))
        if future is not None:
            future.release()

    def _release_all(self, address: str) -> None:
        held = {key: where for key, (_, where) in self._futures.items()}
        for key, where in (held | self._without_actor).items():
            if where == address:
                self.release(*key)

    def inventory(self) -> dict[str, Any]:
        """Return everything held here for sandboxes; all values are empty once all are destroyed."""
        actors = sorted(
            f"{sandbox} (epoch {epoch})" for sandbox, epoch in (*self._futures, *self._without_actor)
        )
        return {**super().inventory(), "actors": actors}

    def failure_domain(self, address: str) -> Domain:
        """Return the host and the job of a worker."""
        return Domain(host_of(address), self._scaling.add_worker(address))

    def watch(self, ready: NodeReadyReport) -> bool:
        """Watch a worker's process, if it runs on this machine."""
        node = ready.node
        address = ready.address
        ended = partial(self._node_ended, node, address, "its process has ended")
        # If a cut link hides the node from the scheduler, the kernel's report is delayed until the link is healed.
        return self._process_watcher.watch(
            ready.pid, ready.machine, partial(self.faults.ended, node, address, ended)
        )

    def send_to_node(self, to: str, op: str, **fields: Any) -> None:
        """Send a message without a response to a worker."""
        sent = servers.send_to_worker(self.scheduler, to, {"op": op, **fields})
        if sent or to not in self._leaving:
            return
        # Dask has removed a retired worker, which needs its lease to save, and confirmations for its last replies.
        if op == LEASE_OP:
            self._spawn(self._tell_retired(to, "lease", fields["verb"], fields["number"]))
        elif op == SETTLED_OP:
            self._spawn(self._tell_retired(to, "confirmed", fields["number"]))

    async def _tell_retired(self, address: str, command: str, *args: Any) -> None:
        with suppress(OSError):  # it has exited
            await self.nodes.ask(address, command, *args)

    def abandon(self, address: str) -> None:
        """Cancel all effects on a lost node immediately; through Dask some would wait for 30 s."""
        super().abandon(address)
        self._pending_orders.pop(address, None)
        self._release_all(address)

    def publish(self, topic: str, message: Any) -> None:
        """Log an event under a Dask topic."""
        self.scheduler.log_event(topic, message)

    async def retire(self, node: str, address: str) -> None:
        """Stop the worker of a drained node."""
        if self.launcher is not None:
            await self.launcher.remove(node)
        else:
            await self.scheduler.retire_workers(workers=[address], close_workers=True, remove=True)
