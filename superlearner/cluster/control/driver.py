"""Drives the control machine, in a scheduler's process or in a local manager's.

Reports and requests become events. `ControlDriver.handle` passes each to the machine, and one ``match`` turns the
machine's instructions into effects. The outcome of an effect is the next event. All decisions are the machine's.
"""

import asyncio
from collections import defaultdict, deque
from collections.abc import Coroutine, Iterable, Mapping
from collections.abc import Set as AbstractSet
from contextlib import suppress
from dataclasses import replace
from functools import partial
from pathlib import Path
from typing import Any, assert_never

from superlearner import setting
from superlearner.cluster.control.actor_collector import ActorCollector
from superlearner.cluster.control.alert_monitor import AlertMonitor
from superlearner.cluster.control.application_versions import ApplicationVersions
from superlearner.cluster.control.concealment import Concealments
from superlearner.cluster.control.deliveries import Deliveries
from superlearner.cluster.control.distances import announce_distances, distance_to_control_plane
from superlearner.cluster.control.effects import Effects
from superlearner.cluster.control.faults import FaultControl
from superlearner.cluster.control.held_states import hold_copy, hold_here
from superlearner.cluster.control.held_tasks import HeldTasks
from superlearner.cluster.control.known_node import KnownNode
from superlearner.cluster.control.lease_grants import LeaseGrants
from superlearner.cluster.control.protocols import NodeLauncher
from superlearner.cluster.control.recorder import Recorder
from superlearner.cluster.control.reports import control_event, node_joined
from superlearner.cluster.control.requests import Requests
from superlearner.cluster.control.snapshot_publisher import SnapshotPublisher
from superlearner.cluster.control.unnamed_actors import UnnamedActors
from superlearner.cluster.node.agent import LEASE_OP, NODE_LOST_OP, NODE_REJOINED_OP, SETTLED_OP
from superlearner.cluster.storage.interfaces import Registry
from superlearner.cluster.wire.link_faults import LOCAL_ENDPOINT, Endpoint
from superlearner.core.attribution import Attribution
from superlearner.core.control.events import (
    ApplicationReplaced,
    ControlEvent,
    CreateRequested,
    InstanceStarted,
    NodeForgotten,
    NodeJoined,
    NodeLost,
    RespecifyRequested,
)
from superlearner.core.control.instructions import (
    AbandonNode,
    DropCheckpoints,
    ForgetGroup,
    ForgetNode,
    GrantLease,
    Instruction,
    QuiesceInstance,
    RecordEvent,
    Refuse,
    Rejoin,
    Reply,
    RestartInstance,
    ResumeInstance,
    SaveGroup,
    SaveSandbox,
    SetPeers,
    SetTimer,
    StartInstance,
    StopInstance,
    WindDownInstance,
)
from superlearner.core.control.leases import LEASE_TIMER
from superlearner.core.control.records import ControlPolicy, SandboxRecord
from superlearner.core.durability.checkpoints import CheckpointVersion
from superlearner.core.durability.separation import OTHER_HOST
from superlearner.core.durability.shards import COLLECTION
from superlearner.core.durability.unused_sandboxes import UnusedSandboxes
from superlearner.core.health.latency import CallDurations
from superlearner.core.health.links import LinkHealth, Reading
from superlearner.core.health.thresholds import Thresholds
from superlearner.core.history import Event, EventLog, is_routine
from superlearner.core.holds import Holds, step_event
from superlearner.core.message_reports import split_reports
from superlearner.core.node_reports import (
    ApplicationReplacedReport,
    CheckpointLeftReport,
    CheckpointStoredReport,
    EventsReport,
    HeartbeatReport,
    InstanceExitedReport,
    InstanceRestartedReport,
    InstanceStartedReport,
    LargeCheckpointLeftReport,
    NodeFailedReport,
    NodeLeavingReport,
    NodeLeftReport,
    NodeReadyReport,
    NodeReport,
    OutboxReport,
    SampleReport,
    SandboxExposedReport,
    SettleReport,
    StartFailedReport,
    ValuesRestoredReport,
    ValuesStoredReport,
)
from superlearner.core.plain_data import from_plain
from superlearner.core.reason_codes import NodeLossCode
from superlearner.core.scheduling.lease import RenewerHeartbeat
from superlearner.core.scheduling.placement import Domain
from superlearner.core.snapshot.rows import MEASURED, EventWithRows, Rows
from superlearner.core.snapshot.saved_values import Saved
from superlearner.core.snapshot.trees import TreeRows
from superlearner.core.spec import SandboxSpec
from superlearner.errors import StartFailed, UnknownNode, Unsupported, no_such_node
from superlearner.sandbox.actors.server import UNNAMED_ACTOR


class ControlDriver(Effects):
    """Drives the control machine: handles requests and reports, and executes the machine's instructions.

    Subclasses define how instances are created and where events are published.
    """

    faults: FaultControl
    #: The address at which clients reach it.
    address: str
    launcher: NodeLauncher | None = None
    #: Its endpoint for link faults.
    endpoint: Endpoint = LOCAL_ENDPOINT
    #: Prefix of its alert ids.
    prefix = ""
    #: Whether ``fsync=True`` needs a state directory; a simulation ignores the option.
    has_disks = False
    #: Whether it runs on a Dask cluster that superlearner did not start.
    is_external = False
    #: Whether a client has connected with ``state_dir=False``.
    allows_temporary = False
    #: Where it creates temporary files; None: in the system's temporary directory.
    scratch_dir: str | None = None

    def __init__(self, directory: Registry | None = None) -> None:
        super().__init__(directory)
        #: Path of the event journal; None: events are kept in memory only.
        self._journal_path: str | None = None
        #: Whether the journal holds this cluster's own earlier events.
        self._takes_over = False

    def begin(self, policy: ControlPolicy) -> None:
        """Initialise the state of one run; call it on the event loop that will be used."""
        super().begin(policy)
        #: The newest samples of each node, oldest first.
        self.samples: dict[str, deque[dict[str, Any]]] = {}
        #: Of all calls in this run.
        self.durations = CallDurations()
        #: By name; lost nodes stay until they are removed.
        self.known_nodes: dict[str, KnownNode] = {}
        #: The nodes that failed to start, with the reason.
        self.failed: dict[str, str] = {}
        self.versions = ApplicationVersions()
        self.attribution = Attribution()
        self._links = LinkHealth(float(setting.get("telemetry.interval")))
        self.holds = Holds()
        self.concealments = Concealments(self)
        self.grants = LeaseGrants(policy.lease, self.send_to_node, self.on_report)
        self.requests: Requests = Requests(self)
        self.deliveries = Deliveries(self)
        self.held_tasks = HeldTasks(self)
        self.actor_collector = ActorCollector(self, self._spawn)
        self.unnamed_actors = UnnamedActors(self.actor_collector.expire, self._spawn)
        self.thresholds = Thresholds(
            **{name.replace("-", "_"): value for name, value in setting.get("health").items()}
        )
        #: Maintains the snapshot that clients see.
        self.snapshots = SnapshotPublisher(self, self.thresholds, external=self.is_external)
        self._unused = UnusedSandboxes()
        self._recorder = Recorder(
            self._journal_path,
            setting.get("events.limit"),
            self._publish,
            recall=self._takes_over,
            changes=self.snapshots,
        )
        self.alert_monitor = AlertMonitor(self, self.prefix)
        self.deliveries.check_alerts = self.held_tasks.check_alerts = self.alert_monitor.evaluate_soon
        self._changed = asyncio.Event()
        #: By sandbox: futures waiting for its record to change, with the record they saw.
        self._record_waiters: defaultdict[str, dict[asyncio.Future[None], SandboxRecord]] = defaultdict(dict)
        #: Addresses announced to the other nodes as lost, until they rejoin.
        self._lost_addresses: set[str] = set()
        self._stopping = False
        self._ended = False

    async def end(self) -> None:
        """Cancel all running effects and start no new ones."""
        self._ended = True
        self.save_unwritten()
        self.held_tasks.close()
        await self.alert_monitor.close()
        for timer in self._timers.values():
            timer.cancel()
        for task in list(self._tasks):
            task.cancel()
        await asyncio.gather(*self._tasks, return_exceptions=True)
        await self.faults.close()
        await self.nodes.close()

    async def close_directory(self) -> None:
        """Sync and unlock the state directory."""
        if self._directory is not None:
            try:
                await asyncio.to_thread(self._directory.close)
            except RuntimeError:  # the interpreter is exiting
                self._directory.close()

    def report_unreadable(self, directory: Registry) -> None:
        """Also record which sandboxes may have lost replies in a power failure, even if no file is damaged."""
        super().report_unreadable(directory)
        reason = "the machine went down, so changes that were not yet synced to disk may be missing"
        detail = {"advice": "Omit fsync=False where replies must survive a power cut."}
        for record in list(self.state.sandboxes.values()) if directory.rebooted else ():
            if record.spec.checkpoint.durability == "reply" and record.spec.checkpoint.fsync is False:
                self.record(
                    Event("state_lost", at=self.now(), sandbox=record.id, reason=reason, detail=detail)
                )

    def watch(self, ready: NodeReadyReport) -> bool:
        """Watch a node's process through the kernel; return False if that is not possible."""
        return False

    def failure_domain(self, address: str) -> Domain:
        """Return the failure domain of the node at an address."""
        return Domain()

    def on_exposed(self, report: SandboxExposedReport) -> None:
        """Note that a sandbox would lose changes in an expected kill of the workers; only Dask clusters expect any."""

    def send_to_node(self, to: str, op: str, **fields: Any) -> None:
        """Send a message without a response to a node."""

    def publish(self, topic: str, message: Any) -> None:
        """Publish a message outside of superlearner, such as under a Dask topic."""

    async def retire(self, node: str, address: str) -> None:
        """Stop the worker of a drained node."""
        raise NotImplementedError

    async def wait_for_place(self, spec: SandboxSpec) -> None:
        """Wait while a new sandbox has no place, but can expect one on a node that is started externally."""

    def expected_jobs(self) -> str:
        """Describe the batch jobs that have yet to provide a node; "" if there are none."""
        return ""

    def queued_jobs(self) -> str:
        """Describe those of them that are queued or starting; "" if there are none."""
        return ""

    # -- Reports of the nodes --------------------------------------------------------------------

    def on_report(self, report: NodeReport, worker: str) -> None:
        """Handle a report of a node agent, most as an event of the control machine.

        A late report of an earlier process of the node is ignored.
        """
        now = self.now()
        cause = self.new_cause(report.kind)
        match report:
            case NodeReadyReport():
                self._on_ready(report, cause, now)
            case NodeLeavingReport(node=node, address=address):
                if self._is_up(node) and self.known_nodes[node].address == address:
                    self.alert_monitor.planned.expect(node)
            case NodeLeftReport(node=node, address=address, failure=failure):
                self._node_ended(node, address, failure or "it has left", None if failure else "left")
            case NodeFailedReport(node=node, reason=reason):
                self.failed[node] = reason
                self.record(Event("node_failed", at=now, node=node, reason=reason, cause=cause))
                self._notify_waiters()
            case (
                HeartbeatReport()
                | RenewerHeartbeat()
                | InstanceStartedReport()
                | InstanceRestartedReport()
                | InstanceExitedReport()
                | ApplicationReplacedReport()
            ):
                self.handle(control_event(report, cause, now))
            case StartFailedReport():
                self._start_failed(
                    report.sandbox, report.node, report.epoch, report.reason, report.cause, report.reason_code
                )
            case CheckpointStoredReport():
                self.handle(control_event(report, cause, now))
                if report.is_durable:
                    self.release_checkpoint(report.sandbox, (report.epoch, report.seq))
            case CheckpointLeftReport(version=version, number=number):
                self.hold_checkpoint(CheckpointVersion(**version))
                if number is not None:
                    self.send_to_node(worker, SETTLED_OP, number=number)
            case LargeCheckpointLeftReport(head=head, address=address, number=number):
                self._hold_large(worker, head, address, number)
            case SandboxExposedReport():
                self.on_exposed(report)
            case SettleReport(number=number):
                self.send_to_node(worker, SETTLED_OP, number=number)
            case EventsReport():
                self._on_events(report)
            case OutboxReport():
                self.deliveries.on_report(report)
            case SampleReport():
                self._on_sample(report, cause, now)
            case ValuesStoredReport():
                self._on_values(report.sandbox, report.epoch, report.saved, report.nodes)
            case ValuesRestoredReport():
                self._on_values(report.sandbox, report.epoch, report.saved, None)
            case _:
                assert_never(report)

    def _on_ready(self, ready: NodeReadyReport, cause: str, now: float) -> None:
        if not self.grants.allowed:
            return  # joining begins a lease; the node's heartbeats lead to another join
        node = ready.node
        if self.state.has_exited(node, ready.began):
            self.handle(control_event(ready, cause, now))
            return
        self._drop_orphans(ready.address, ready.replicas)
        self._end_predecessors(ready)
        self.failed.pop(node, None)
        self._links.forget(node)
        known = self.known_nodes[node] = KnownNode(ready, joined_at=now, is_watched=self.watch(ready))
        self.samples.setdefault(node, deque(maxlen=setting.get("telemetry.samples")))
        self._announce_rejoined(ready.address)
        self.nodes.prepare(ready.address)
        self.snapshots.note_node(node)
        domain = self.failure_domain(ready.address)
        if self.is_external and not self.keeps_state:  # first, so that it precedes any start there
            known.distance = distance_to_control_plane(domain, ready.machine, self.address)
            announce_distances(known, domain, self.state.nodes.values(), self.send_to_node)
        self.handle(node_joined(ready, domain, cause, now))

    def _drop_orphans(self, address: str, replicas: Mapping[str, int]) -> None:
        """Have a joining node delete the replicas, given with their epochs, of sandboxes destroyed in its absence."""

        async def drop(sandbox: str) -> None:
            with suppress(OSError):  # it is gone again
                await self.nodes.ask(address, "drop", sandbox, replicas[sandbox])

        for sandbox in replicas:
            if sandbox not in self.state.sandboxes:
                self._spawn(drop(sandbox), address)

    def _hold_large(self, worker: str, head: dict[str, Any], address: str, number: int) -> None:
        """Store a checkpoint that has a large state or segments, and acknowledge it."""
        # Another host's file may be visible on a network file system, but would not outlast its deletion there.
        is_remote = any(
            known.address == address and known.distance == OTHER_HOST for known in self.known_nodes.values()
        )
        if is_remote or "manifest" in head or (here := hold_here(head)) is None:
            self._spawn(self._copy_large(worker, head, address, number), address)
        else:  # synchronously: the node and its files may be about to vanish
            self.hold_checkpoint(here)
            self.send_to_node(worker, SETTLED_OP, number=number)

    async def _copy_large(self, worker: str, head: dict[str, Any], address: str, number: int) -> None:
        def read(offset: int) -> Coroutine[Any, Any, Any]:
            return self.nodes.ask(
                address, "read", head["sandbox"], (head["epoch"], head["seq"]), offset, None
            )

        segment = partial(self.nodes.ask, address, "segment", head["sandbox"])
        with suppress(OSError):  # the next checkpoint may succeed
            before = self._held_checkpoints.get(head["sandbox"])
            self.hold_checkpoint(await hold_copy(head, read, segment, before, self.scratch_dir))
            self.send_to_node(worker, SETTLED_OP, number=number)

    def _end_predecessors(self, joined: NodeReadyReport) -> None:
        """Remove the unnamed workers that this one replaces under the same nanny."""
        for name, known in list(self.known_nodes.items()):
            if joined.nanny is not None and known.ready.nanny == joined.nanny and name != joined.node:
                self._node_ended(name, known.address, "its nanny has started another worker")
                self.forget(name)

    def _announce_rejoined(self, address: str) -> None:
        """Announce that a lost node has rejoined, before any node is asked to contact it.

        Lost nodes are notified too, since the announcement of the loss may still be in flight to them.
        """
        if address in self._lost_addresses:
            self._lost_addresses.discard(address)
            for known in self.known_nodes.values():
                self.send_to_node(known.address, NODE_REJOINED_OP, address=address)

    def _announce_lost(self, node: str, address: str) -> None:
        """Mark a node as down and inform the other nodes; skip the mark if it has rejoined at another address."""
        if node in self.known_nodes and self.known_nodes[node].address == address:
            self.known_nodes[node].is_up = False
        self._lost_addresses.add(address)
        for other in self.state.nodes.values():
            self.send_to_node(other.address, NODE_LOST_OP, address=address)

    def _on_events(self, report: EventsReport) -> None:
        """Record the events of a sandbox or a node, with what they changed in the sandbox's process tree."""
        plain, messages = split_reports(report.events)
        events = [Event.from_dict(fields) for fields in plain]
        for event in events:
            self._note_health(event)
        if (sandbox := report.sandbox) is not None and report.tree is not None:
            rows = from_plain(TreeRows, report.tree)
            self._unused.note_tree(sandbox, rows)
            record = self.state.sandboxes.get(sandbox)
            if record is not None and report.epoch is not None and report.epoch < record.epoch:
                pass  # delayed by a partition: it must not replace the tree of the instance that has taken over
            elif record is not None and report.epoch is not None and report.epoch > record.epoch:
                self.snapshots.note_target_tree(sandbox, report.epoch, rows)
            elif all(map(is_routine, events)):  # there is no event to carry the rows
                self._push_rows(self.snapshots.change_tree(sandbox, rows), messages)
                messages = []
            else:
                self.snapshots.note_tree(sandbox, rows)
        if messages:
            self._push_rows(Rows(self.now()), messages)
        if events:
            self.record(*events)

    def _on_values(self, sandbox: str, epoch: int, saved: Saved, nodes: tuple[str, ...] | None) -> None:
        """Push the values of a checkpoint that `nodes` hold, or else that was restored, unless they are stale."""
        if (record := self.state.sandboxes.get(sandbox)) is None:
            return
        # The source of a migration completes its replicas after it has handed over.
        moved = record.moved
        from_source = moved and nodes and (moved.source, moved.epoch) == (nodes[0], record.epoch)
        if epoch >= record.epoch or from_source:
            self._push_rows(self.snapshots.note_values(sandbox, saved, nodes))

    def _note_health(self, event: Event) -> None:
        """Update the newest sample's responsiveness from a later event."""
        samples = self.samples.get(event.node or "")
        if event.kind in {"sandbox_unresponsive", "sandbox_responsive"} and samples:
            metrics = samples[-1]["sandboxes"].get(event.sandbox)
            if metrics is not None:
                metrics["responsive"] = event.kind == "sandbox_responsive"

    def _on_sample(self, report: SampleReport, cause: str, now: float) -> None:
        node = report.node
        sample = report.metrics
        self.durations.merge(report.durations)
        for outbox in report.outboxes:
            self.deliveries.on_report(outbox)
        if node not in self.samples:
            return  # its `NodeReadyReport` has not arrived: this control plane is newer than the node
        self.alert_monitor.note_waits(node, report.waits)
        self.samples[node].append(sample)
        self.handle(control_event(report, cause, now))
        self._recorder.measure(node, sample)
        self.publish("cluster_metrics", sample)
        self.alert_monitor.on_sample()
        self._links.note_sample(node, sample["delay"], now)
        self.note_links(node, report.links)
        self._push_rows(self.snapshots.measure(node, sample, self._links.judge(node, now)))

    def note_links(self, source: str, readings: Mapping[str, Reading]) -> None:
        """Record what a node or a client has measured on its links, by the address of the other end."""
        if readings:
            nodes = self.state.nodes.values()
            named = {node.name: readings[node.address] for node in nodes if node.address in readings}
            self._links.note_readings(source, named, self.snapshots.faults, self.now())

    def inventory(self) -> dict[str, Any]:
        """Return everything held here for sandboxes; all values are empty once all are destroyed."""
        return {
            "sandboxes": sorted(self.state.sandboxes),
            "timers": sorted(token for token in self._timers if not token.startswith(LEASE_TIMER)),
            "requests": sorted(self._waiting),
            "orders": sorted(f"{sandbox}: {what}" for sandbox, what in self._orders),
            "files": [] if self._directory is None else self._directory.ids(),
        }

    # -- Events and instructions -------------------------------------------------------------------

    async def ask(self, event: ControlEvent) -> Any:
        """Handle a request; return the value of its `Reply`, or raise the error of its refusal."""
        if isinstance(event, CreateRequested | RespecifyRequested) and event.spec.checkpoint.fsync:
            self._require_directory(event.spec.id)
        future: asyncio.Future[Any] = self._loop.create_future()
        self._waiting[event.cause] = future
        try:
            self.handle(event)
            answer = await future
        finally:
            self._waiting.pop(event.cause, None)
        await self.registry_saved()
        return answer

    def _require_directory(self, sandbox: str) -> None:
        if self.has_disks and self._directory is None:
            raise Unsupported(
                f"Sandbox {sandbox!r} cannot have fsync=True, which needs a state directory; nothing was changed. "
                "Pass state_dir to the cluster or manager, or omit fsync."
            )

    def refuse_temporary(self, spec: SandboxSpec) -> None:
        """Raise `Unsupported` if a named, durable sandbox would end with the scheduler, and no client allows that."""
        is_meant_to_last = spec.checkpoint.durability == "reply" and UNNAMED_ACTOR not in spec.labels
        if is_meant_to_last and self.is_external and not (self.keeps_state or self.allows_temporary):
            raise Unsupported(
                f"{spec.labels.get(COLLECTION, spec.id)!r} cannot be durable: this Dask cluster has no state "
                "directory, so its state would be lost with the scheduler; nothing was changed. Call connect() again "
                "with state_dir= a directory that the scheduler and the workers share, or with state_dir=False to "
                "accept that loss."
            )

    async def wait_change(self) -> None:
        """Wait until the next event has been handled."""
        await self._changed.wait()

    async def wait_record_change(self, record: SandboxRecord) -> None:
        """Wait until a sandbox's record differs from `record`."""
        future = self._loop.create_future()
        self._record_waiters[record.id][future] = record
        try:
            await future
        finally:
            del self._record_waiters[record.id][future]
            if not self._record_waiters[record.id]:
                del self._record_waiters[record.id]

    async def wait_recovered(self, node: str) -> None:
        """Wait until the loss of a node's worker is detected and no sandbox is starting."""
        while self._is_up(node) or self.state.starting:
            await self.wait_change()

    def _is_up(self, node: str) -> bool:
        return node in self.known_nodes and self.known_nodes[node].is_up

    def not_up(self, node: str) -> UnknownNode:
        """Return the error for a node that is down or unknown."""
        up = (name for name, known in self.known_nodes.items() if known.is_up)
        return no_such_node(node, up, known=node in self.known_nodes)

    async def wait_for_nodes(self, names: Iterable[str]) -> None:
        """Wait until all named nodes have joined; raise `StartFailed` if one failed to start."""
        wanted = set(names)
        while not wanted <= set(self.state.nodes):
            for name in wanted & set(self.failed):
                raise StartFailed(self.failed[name], f"node {name}")
            await self.wait_change()

    @property
    def state_dir(self) -> Path | None:
        """The persistent directory with the journal or the checkpoints, if any."""
        if self._journal_path is not None:
            return Path(self._journal_path).parent
        return None if self._directory is None or self._store is not None else Path(self._directory.path)

    @property
    def registry(self) -> Registry | None:
        """The state directory or the object store."""
        return self._directory

    @property
    def keeps_state(self) -> bool:
        """Whether there is a state directory or an object store."""
        return self.state_dir is not None or self._store is not None

    @property
    def is_ready(self) -> bool:
        """Whether it knows the sandboxes of an earlier run."""
        return True

    @property
    def journal_failure(self) -> str | None:
        """Why the journal cannot be written; None while it can."""
        return self._recorder.failure

    @property
    def log(self) -> EventLog:
        """The events in memory."""
        return self._recorder.log

    def record(self, *events: Event) -> None:
        """Append simultaneous events to the log and the journal, publish them, and check them for alerts."""
        events = tuple(self.attribution.annotate(self._unused.annotate(event)) for event in events)
        self._recorder.record(*events)
        if not self._stopping:
            for event in events:
                self.alert_monitor.note(event)
                self.actor_collector.note(event)
                self.deliveries.note(event)
                self.held_tasks.note(event)
                if event.kind in ("sandbox_started", "sandbox_restarted", "sandbox_destroyed"):
                    self._reopened.discard(event.sandbox)
                if event.kind == "sandbox_destroyed" and self.snapshots.faults:
                    self.faults.destroyed(str(event.sandbox))

    def _publish(self, event: Event) -> None:
        self.publish("sandboxes" if event.sandbox else "cluster_health", event.as_dict())
        self.requests.push_event(event)

    def _push_rows(self, rows: Rows, messages: list[dict[str, Any]] | None = None) -> None:
        """Push unlogged data: rows without an event, and the message reports of a traced sandbox."""
        detail = {"messages": messages} if messages else {}
        self.requests.push_event(EventWithRows(MEASURED, at=rows.at, rows=rows, detail=detail))

    def handle(self, event: ControlEvent) -> None:
        """Pass an event to the machine and execute its instructions, in order."""
        if self._ended:
            return
        held = self.holds.hold_report(event) if isinstance(event, InstanceStarted) else None
        self._execute(held or self._decide(event), event)

    def release_step(self, sandbox: str, *, is_last: bool = False) -> None:
        """Deliver the held message of a sandbox; if it `is_last`, hold no further ones."""
        message = self.holds.release(sandbox)
        if is_last:
            self.holds.end(sandbox)
        if message is None or self._ended:
            return
        now = self.now()
        self.snapshots.note_sandboxes([sandbox])
        delivered = (
            self._decide(replace(message, at=now)) if isinstance(message, InstanceStarted) else [message]
        )
        # Together, so that no snapshot shows a report as neither held nor handled.
        self._execute([step_event("step_released", sandbox, message, now), *delivered])

    def _decide(self, event: ControlEvent) -> list[Instruction]:
        """Return the machine's instructions for an event, apart from those that are held."""
        if isinstance(event, ApplicationReplaced):
            self.versions.replaced(self.state.sandboxes, event)
        instructions = self.state.handle(event)
        if isinstance(event, ApplicationReplaced):
            self._save_application(event)
        return self.holds.hold_orders(event, instructions)

    def _execute(self, instructions: list[Instruction], event: ControlEvent | None = None) -> None:
        before: list[asyncio.Task[None]] = []
        changed = self.state.changed_sandboxes  # before `record` takes them
        events: list[Event] = []
        self.snapshots.note_sandboxes(self.holds.sandboxes)
        for instruction in instructions:
            match instruction:
                case RecordEvent(logged):
                    events.append(logged)
                    if logged.kind == "node_lost" and logged.node in self.known_nodes:
                        self.known_nodes[logged.node].reason = logged.reason
                        self.known_nodes[logged.node].reason_code = logged.reason_code
                case StartInstance():
                    self._spawn(self._start(instruction), instruction.address)
                case WindDownInstance():
                    self._spawn(self._wind_down(instruction), instruction.address)
                case StopInstance():
                    self._spawn(self._stop(instruction), instruction.address)
                case RestartInstance():
                    self._spawn(self._restart(instruction), instruction.address)
                case QuiesceInstance(target=(_, target)):
                    self._spawn(self._quiesce(instruction), instruction.address)
                    self._spawn(self.expect(target, instruction.sandbox), target)
                case ResumeInstance():
                    before.append(self._spawn(self._send_order(instruction, "resume"), instruction.address))
                case SetPeers():
                    work = self._send_order(instruction, "set_peers", instruction.peers)
                    before.append(self._spawn(work, instruction.address))
                case DropCheckpoints():
                    before.append(self._spawn(self._drop(instruction)))
                case GrantLease():
                    self.grants.grant(instruction)
                case Rejoin():
                    number = instruction.incarnation
                    self.send_to_node(instruction.address, LEASE_OP, verb="rejoin", number=number)
                case AbandonNode(node, address):
                    self.abandon(address)
                    if not (isinstance(event, NodeJoined) and event.address == address):
                        self._announce_lost(node, address)
                case ForgetNode(node):
                    self._loop.call_soon(self.forget, node)  # after its loss has been recorded
                case SaveSandbox(saved):
                    self._save_sandbox(saved)
                case SaveGroup(saved):
                    self._save_group(saved)
                case ForgetGroup(group) if self._files is not None:
                    self._files.forget_group(group)
                case SetTimer(token, delay):
                    self._set_timer(token, delay)
                case Reply(cause, value):
                    self._spawn(self._respond(cause, before, value=value))
                case Refuse(cause, error):
                    self._spawn(self._respond(cause, before, error=error))
        if events:
            self.record(*events)
        self._notify_waiters(changed)

    def _notify_waiters(self, sandboxes: AbstractSet[str] = frozenset()) -> None:
        changed = self._changed
        self._changed = asyncio.Event()
        changed.set()
        for id in sandboxes & self._record_waiters.keys():
            for future, record in self._record_waiters[id].items():
                if self.state.sandboxes.get(id) is not record and not future.done():
                    future.set_result(None)

    def _node_ended(self, node: str, address: str, reason: str, code: NodeLossCode | None = None) -> None:
        """Handle the confirmed exit of a node and everything on it.

        An externally managed node is also forgotten: it may never be replaced, and a replacement joins as a new node.
        """
        if self._stopping or node not in self.known_nodes or self.known_nodes[node].address != address:
            return
        if self._is_up(node):
            cause = self.new_cause("node-lost")
            self.handle(NodeLost(node, address, reason, code, cause=cause, at=self.now()))
        if self.launcher is None:
            self.forget(node)

    def forget(self, node: str) -> None:
        """Remove a node permanently."""
        if not self._is_up(node):
            self.known_nodes.pop(node, None)
            self.samples.pop(node, None)
            self._links.forget(node)
            self.snapshots.note_node(node)
            self.handle(NodeForgotten(node, cause=self.new_cause("forget"), at=self.now()))
