"""The base of all nodes: runs the instances of sandboxes, in a Dask worker or in a local manager's process."""

from __future__ import annotations

import asyncio
import os
from collections import Counter
from collections.abc import Awaitable, Callable, Coroutine, Iterable, Mapping
from dataclasses import replace
from typing import TYPE_CHECKING, Any

from superlearner._util.clocks import monotonic, on_grid, unix_time
from superlearner._util.os_compat.signals import send_signal
from superlearner.cluster.node.batch_job import job_id
from superlearner.cluster.node.checkpoint_writer import CheckpointWriter
from superlearner.cluster.node.loop_delay import LoopDelay
from superlearner.cluster.node.message_router import MessageRouter
from superlearner.cluster.node.output_feed import OutputFeed
from superlearner.cluster.storage.bucket_checkpoints import BucketCheckpoints
from superlearner.cluster.storage.checkpoint_files import CheckpointFiles
from superlearner.cluster.wire.link_faults import LOCAL_ENDPOINT, Endpoint
from superlearner.core.control.instructions import StartInstance
from superlearner.core.durability.checkpoints import CheckpointVersion, TornCheckpoint
from superlearner.core.health.latency import CallDurations
from superlearner.core.health.links import Reading
from superlearner.core.history import Event
from superlearner.core.instance.decisions import Interrupted, StartTimedOut
from superlearner.core.node_reports import (
    EventsReport,
    InstanceStartedReport,
    NodeReadyReport,
    SampleReport,
    StartFailedReport,
)
from superlearner.core.spec import Checkpoint, SandboxSpec
from superlearner.errors import StaleEpoch, StartFailed
from superlearner.sandbox.instance.backlog import Backlog
from superlearner.sandbox.instance.host_connection import load_frame
from superlearner.sandbox.instance.host_gate import Cohort
from superlearner.sandbox.instance.lifecycle import Instance
from superlearner.sandbox.instance.services import NodeServices, OutgoingMessages, ResponseCallback
from superlearner.sandbox.payloads import payload
from superlearner.sandbox.protocol.statuses import ERROR, OK, REFUSED, stale_epoch

if TYPE_CHECKING:
    from superlearner.cluster.node.sandbox_actor import SandboxActor

#: Requests handled by the instance itself, not its host process.
INSTANCE_QUERIES = frozenset(
    {
        "flush_reports",
        "info",
        "inspect",
        "is_in_stored_call",
        "logs",
        "output_after",
        "pause_stored_calls",
        "pin_checkpoints",
        "skip_call",
        "take_values",
        "trace",
    }
)
#: Same signature as `superlearner.cluster.node.telemetry.NodeMeter.sample`.
Measure = Callable[[Iterable[int], Mapping[str, int]], Awaitable[dict[str, Any]]]


class Node(NodeServices):
    """Starts the instances of one node, passes requests to them, and measures them.

    Subclasses implement `report` and the rest of `superlearner.sandbox.instance.services.NodeServices`.
    """

    #: Incremented each time the node rejoins after its lease expired.
    incarnation = 1
    #: In bytes, including any container limit that Dask detects.
    memory_limit: int
    #: Whether that is a limit of its worker or its container, rather than the machine's memory.
    is_limited = False
    cpus: int
    #: Its OS process; None: this one.
    pid: int | None = None
    #: Its endpoint for link faults.
    endpoint: Endpoint = LOCAL_ENDPOINT
    #: Writes checkpoints to the state directory; None if there is none.
    writer: CheckpointWriter | None = None
    message_router: MessageRouter

    def prepare(self) -> None:
        """Initialise the node's state; call it on the event loop that the node will use."""
        self._began = monotonic()
        self.backlog = Backlog(self.memory_limit if self.is_limited else None)
        #: By sandbox: the casts and sends of clients that have found it migrating or gone, since the last report.
        self.undelivered: Counter[str] = Counter()
        self.durations = CallDurations()
        self.output_feed = OutputFeed()
        #: By sandbox and epoch: an old instance may still be stopping when the next one starts.
        self.instances: dict[tuple[str, int], SandboxActor] = {}
        #: Large checkpoints that other nodes are copying, pinned here because newer ones may evict them.
        self.copying: dict[tuple[str, int, int], CheckpointVersion] = {}
        self._starts: set[asyncio.Task[None]] = set()
        self._tasks: set[asyncio.Task[None]] = set()
        self._loop = asyncio.get_running_loop()

    def ready(
        self,
        address: str,
        labels: Mapping[str, str],
        machine: str | None = None,
        nanny: str | None = None,
    ) -> None:
        """Report that the node can run sandboxes; `nanny` is its nanny's address."""
        report = NodeReadyReport(
            node=self.node,
            address=address,
            pid=self.pid or os.getpid(),
            memory=self.memory_limit,
            cpus=self.cpus,
            labels=labels,
            incarnation=self.incarnation,
            began=self._began,
            machine=machine,
            nanny=nanny,
            job_id=job_id(),
            replicas={id: self.checkpoints.epoch(id) for id in self.checkpoints.sandboxes()},
        )
        self.report(report)

    def on_lease(self, verb: str, number: int) -> None:
        """Handle the control plane's response to a lease request."""
        raise NotImplementedError

    def on_confirmed(self, number: int) -> None:
        """Handle the control plane's confirmation of a report."""
        raise NotImplementedError

    def signal(self, number: int) -> None:
        """Send a signal to this node's own process."""
        send_signal(os.getpid(), number)

    def inventory(self) -> dict[str, Any]:
        """Return everything that the node holds of sandboxes; all values are empty once all are destroyed."""
        return {
            "instances": sorted(f"{sandbox} (epoch {epoch})" for sandbox, epoch in self.instances),
            "starts": sorted(task.get_name() for task in self._starts),
            "tasks": sorted(t.get_name() for t in asyncio.all_tasks() if t.get_name().startswith("sandbox ")),
            "checkpoints": sorted(self.checkpoints.sandboxes()),
            "hosts": sorted(map(str, self.fork_server.hosts)),
        }

    async def copy_contents(self, head: Mapping[str, Any], address: str) -> dict[str, Any]:
        """Return the fields of another node's version with their contents; `head` is from `CheckpointVersion.head`."""
        raise NotImplementedError

    @property
    def has_instances(self) -> bool:
        """Whether any instance is running or starting."""
        return bool(self.instances or self._starts)

    async def fence_instances(self) -> list[str]:
        """Kill every sandbox of this node immediately; return their ids."""
        for start in self._starts:
            start.cancel()
        instances = list(self.instances.values())
        await asyncio.gather(*(instance.fence() for instance in instances))
        return [instance.spec.id for instance in instances]

    def stop_together(self) -> None:
        """Have the sandboxes of this node serve each other while they stop."""
        cohort = Cohort(instance.has_reached for instance in self.instances.values())
        for instance in self.instances.values():
            instance.cohort = cohort

    async def wind_down(self, *, tentative: bool = False) -> None:
        """Have every sandbox finish its work, but still serve those of other stopping nodes; `leave` follows."""
        self.stop_together()
        await asyncio.gather(*(one.wind_down(tentative=tentative) for one in self.instances.values()))

    async def cancel_wind_down(self) -> None:
        """Have the sandboxes serve again after a tentative `wind_down`, unless they are being stopped."""
        await asyncio.gather(*(one.cancel_wind_down() for one in self.instances.values()))

    async def take_precautions(self, seconds: float, timeout: float) -> list[str]:
        """Save every sandbox without stopping it, as the node may be killed; return those that were saved."""
        raise NotImplementedError

    async def end_instances(self, *, keep: bool = False) -> None:
        """Stop every sandbox of this node; with `keep`, after a final checkpoint."""
        for task in self._tasks:
            task.cancel()
        await asyncio.gather(*self._tasks, return_exceptions=True)
        stops = [instance.stop("the node is closing", keep) for instance in list(self.instances.values())]
        # One failure must not prevent stopping the others and the fork server.
        await asyncio.gather(*stops, return_exceptions=True)

    @property
    def last_losses(self) -> list[dict[str, Any]]:
        """The events about what `leave` has lost, if their reports may not have arrived."""
        return []

    async def leave(self, *, retired: bool = False) -> list[dict[str, Any]]:
        """Stop every sandbox before shutdown; return the last checkpoints that are stored nowhere else.

        A `retired` worker exits on its own instead of being killed after a few seconds.
        """
        await self.end_instances()
        return []

    # -- The state directory --------------------------------------------------------------------------

    def policy_of(self, version: CheckpointVersion) -> Checkpoint:
        """Return the policy of the instance that took a checkpoint; the default if it has stopped."""
        instance = self.instances.get((version.sandbox, version.epoch))
        return Checkpoint() if instance is None else instance.spec.checkpoint

    def own_checkpoints(self, sandbox: str) -> list[CheckpointVersion]:
        """Return the checkpoints on this node, newest first; none if the state directory has a newer one.

        That happens if this node was partitioned from the sandbox's node before that node was lost.
        """
        held = self.checkpoints.newest(sandbox)
        stored = None if self.writer is None else self.writer.files.newest(sandbox)
        outdated = stored is not None and held and held[0].version < stored
        return [] if outdated else held

    async def _with_stored(
        self, sandbox: str, versions: Iterable[CheckpointVersion]
    ) -> list[CheckpointVersion]:
        """Merge these versions with the state directory's, newest first, preferring intact replicas."""
        found = {version.version: version for version in versions}
        if self.writer is not None:
            intact = {key for key, version in found.items() if version.intact}
            try:
                stored = await self.writer.read(sandbox, intact)
            except OSError as error:  # do not mistake an older checkpoint for the newest
                reason = f"its checkpoints could not be read from {self.writer.files.path}: {error}"
                raise Interrupted(reason, sandbox) from None
            source = "object store" if self.writer.files.remote else "state directory"
            for version in stored:  # a torn one must not hide other damage, which counts as a loss
                if version.version not in found or not isinstance(version, TornCheckpoint):
                    found[version.version] = replace(version, source=source)
        return sorted(found.values(), reverse=True)

    # -- Messages between sandboxes -------------------------------------------------------------------

    def find(self, sandbox: str, epoch: int) -> SandboxActor | None:
        """Return an instance of this node."""
        return self.instances.get((sandbox, epoch))

    def outgoing(
        self, sandbox: str, answer: ResponseCallback, wait: Callable[[bool], None]
    ) -> OutgoingMessages:
        """Return the outbound message queue for one host."""
        return self.message_router.outgoing(sandbox, answer, wait)

    async def ask_about_tasks(self, sandbox: str, pid: int, verb: str, **fields: Any) -> Any:
        """Send a request about the tasks of steps to the control plane."""
        return await self.message_router.ask(verb, sandbox=sandbox, claim=(self.node, pid), **fields)

    # -- Instances -----------------------------------------------------------------------------------

    async def expect(self, spec: SandboxSpec, peers: Iterable[str]) -> None:
        """Preload the application of a sandbox that will migrate here; `peers` will hold its replicas."""
        await self.fork_server.prepare(load_frame(spec))

    def begin(self, instance: SandboxActor, order: StartInstance) -> None:
        """Start an instance and report the outcome."""
        if order.incarnation != self.incarnation:
            # Stale order: the control plane knows of the new incarnation and may have started the sandbox elsewhere.
            return
        task = self._spawn(self._start(instance, order))
        self._starts.add(task)
        task.add_done_callback(self._starts.discard)

    def _spawn(self, work: Coroutine[Any, Any, None]) -> asyncio.Task[None]:
        task = self._loop.create_task(work)
        self._tasks.add(task)
        task.add_done_callback(self._tasks.discard)
        return task

    async def _start(self, instance: SandboxActor, order: StartInstance) -> None:
        files = None if self.writer is None else self.writer.files
        if order.stored and isinstance(files, BucketCheckpoints):
            files.assign(instance.spec.id, *order.stored, running={id for id, _ in self.instances})
        elif isinstance(files, CheckpointFiles):
            files.forget_ended(self.instances)
        try:
            started = await instance.start()
        except Exception as error:
            has_timed_out = isinstance(error, StartTimedOut)
            self.report(
                StartFailedReport.of(
                    order, failure_reason(error), "start_timed_out" if has_timed_out else None
                )
            )
        else:
            self.report(InstanceStartedReport.of(order, started))

    # -- Requests of clients --------------------------------------------------------------------------

    def take(
        self,
        message: tuple[Any, ...],
        answer: ResponseCallback,
        spawn: Callable[[Coroutine[Any, Any, None]], object],
    ) -> None:
        """Pass a request ``(verb, id, sandbox, epoch, target, body, timeout)`` to its instance.

        `answer` receives ``[id, status, payload]``. `spawn` runs slow requests in tasks that a disconnect cancels.
        """
        verb, id, sandbox, epoch, target, body, timeout = message
        instance = self.instances.get((sandbox, epoch))
        if instance is None:
            for refused in refusals(message):
                answer(refused)
        elif verb == "instance" and target in INSTANCE_QUERIES:
            if target == "trace":  # not in a task, since it must precede the next call; it has no response
                instance.trace()
            else:
                spawn(self._on_instance(id, answer, instance, target, body))
        else:
            instance.request([verb, id, epoch, target, body, timeout], answer)

    async def _on_instance(
        self, id: int, answer: ResponseCallback, instance: Instance, method: str, body: bytes
    ) -> None:
        try:
            args, kwargs = payload.loads(body)
            value = await getattr(instance, method)(*args, **kwargs)
        except Exception as error:
            answer([id, ERROR, payload.dumps_error(error)])
        else:
            answer([id, OK, payload.dumps(value, "the reply")])

    # -- Telemetry -------------------------------------------------------------------------------------

    async def sample(self, own: Iterable[int], interval: float) -> None:
        """Report a sample now and every `interval` seconds.

        The nodes of one machine measure at the same times, so that their readers wake once for all of them.

        `own`: pids of the node itself, besides its fork server and spare hosts.
        """
        measure = self.meter()
        delay = LoopDelay()
        try:
            while True:
                self.report(await self._measure(measure, own, delay))
                self.report_refusals()
                now = self._loop.time()
                await asyncio.sleep(on_grid(now + interval / 2, interval) - now)
        finally:
            delay.close()

    def report_refusals(self) -> None:
        """Report the requests that have found a queue full, or their sandbox gone, since the last such report."""
        for sandbox, counts in self.backlog.take_refusals().items():
            self.record("sandbox_overloaded", sandbox, counts)
        for sandbox, count in self.undelivered.items():
            self.record("messages_dropped", sandbox, {"dropped": count})
        self.undelivered.clear()

    def record(self, kind: str, sandbox: str, detail: Mapping[str, Any], reason: str | None = None) -> None:
        """Report an event about a sandbox to the control plane."""
        event = Event(kind, at=unix_time(), sandbox=sandbox, node=self.node, reason=reason, detail=detail)
        self.report(EventsReport(events=[event.as_dict()]))

    def read_links(self) -> dict[str, Reading]:
        """Return the round trips to the other nodes with which it has had traffic, by address."""
        return {}

    def meter(self) -> Measure:
        """Return a function that samples this node's processes."""
        from superlearner.cluster.node.telemetry import NodeMeter

        meter = NodeMeter(self.memory_limit)
        # In a thread: summing a process's pages takes the kernel 1 ms, which would delay responses.
        return lambda own, hosts: asyncio.to_thread(meter.sample, own, hosts)

    async def _measure(self, measure: Measure, own: Iterable[int], delay: LoopDelay) -> SampleReport:
        hosts = {id: instance for (id, _), instance in self.instances.items() if instance.pid}
        server = self.fork_server
        of_node = list(own)
        if server.pid:
            of_node.append(server.pid)
        of_node += server.spares
        pids = {id: instance.pid or 0 for id, instance in hosts.items()}
        sample = await measure(of_node, pids)

        waits = {}
        outboxes = []
        for id, metrics in sample["sandboxes"].items():
            host = hosts[id]
            metrics |= {"responsive": host.responsive, **host.counts(), **host.traffic()}
            if (waiting := host.waits) is not None:
                waits[id] = waiting
            if (outbox := host.outbox_report()) is not None:
                outboxes.append(outbox)
        counts = [metrics["processes"] for metrics in sample["sandboxes"].values()]
        sample["processes"] = sum(count for count in counts if count is not None)
        return SampleReport(
            node=self.node,
            metrics={"node": self.node, "delay": delay.read(), **sample},
            durations=self.durations.take(),
            waits=waits,
            outboxes=tuple(outboxes),
            links=self.read_links(),
        )


def failure_reason(error: Exception) -> Any:
    """Return why a start failed, preferring the application's own reason."""
    return error.reason if isinstance(error, StartFailed) else f"{type(error).__name__}: {error}"


def refusals(message: tuple[Any, ...]) -> list[list[Any]]:
    """Return the refusals of a message for an instance that is not on this node; it was not handled."""
    verb, id, sandbox, epoch, *_ = message
    why = stale_epoch(str(StaleEpoch(sandbox, epoch)))
    ids = id if verb == "calls" else (id,)  # a batch has several
    return [[one, REFUSED, why] for one in ids]
