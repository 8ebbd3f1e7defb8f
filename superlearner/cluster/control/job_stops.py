"""Saves the sandboxes of a batch job before its cluster cancels it, and reports those of a job that ends otherwise.

Cancelling kills all processes of a job within milliseconds. But ``close``, ``scale`` and ``adapt`` first wait for a
``retire_workers`` request, so this wraps its handler. `worker_kills` covers clusters whose scheduler runs elsewhere.

A worker or a scheduler that closes, as on Ctrl-C, may also be killed before the sandboxes are saved. So these count as
unsaved from that moment until their nodes have left.
"""

import asyncio
import logging
import threading
from collections.abc import Collection, Iterable
from contextlib import suppress
from typing import Any, Protocol
from weakref import WeakSet

from distributed import Scheduler

from superlearner.cluster.control.protocols import EventSink
from superlearner.cluster.control.registry_files import RegistryFiles
from superlearner.cluster.control.worker_kills import KillableCluster, WorkerKills
from superlearner.cluster.dask_compat import servers
from superlearner.cluster.dask_compat.jobs import Job, Jobs
from superlearner.core.control.saved_registry import SavedSandbox
from superlearner.core.health.close_losses import losses_at_close
from superlearner.core.health.final_checkpoints import UNSAVED, FinalCheckpoints
from superlearner.core.history import Event
from superlearner.core.spec import SandboxSpec

logger = logging.getLogger(__name__)
#: Seconds after which jobs are cancelled, even if their sandboxes are not saved.
SAVE_TIMEOUT = 15.0
#: The same while the program exits: Dask then gives up closing a cluster after 10 s, and would leave its jobs behind.
SAVE_TIMEOUT_AT_EXIT = 7.0
#: Seconds between two checks whether the nodes of a closing scheduler have left or disconnected.
_LEAVE_POLL = 0.02


def _is_plain(spec: SandboxSpec) -> bool:
    return spec.checkpoint.durability != "reply"


class StoppableCluster(KillableCluster, EventSink, Protocol):
    """What `JobStops` needs of the control plane."""

    scheduler: Scheduler

    def stop(self) -> None:
        """Mark the cluster as stopping."""

    async def stop_nodes(self, nodes: Collection[str]) -> None:
        """Save and stop the sandboxes of these nodes together."""


class JobStops:
    """Stops the nodes of jobs that are about to be cancelled, and tracks which sandboxes lack a final checkpoint."""

    def __init__(self, plane: StoppableCluster, jobs: Jobs, files: RegistryFiles | None) -> None:
        self._plane = plane
        self._jobs = jobs
        self._files = files
        self._unsaved = FinalCheckpoints()
        self.kills = WorkerKills(plane, self._unsaved, self._store)
        #: The addresses of the connected workers whose jobs are being cancelled.
        self.cancelled: set[str] = set()
        self._cancelled_jobs: WeakSet[object] = WeakSet()
        #: Held while a closing scheduler waits for the final checkpoints.
        self._closing = asyncio.Lock()
        self._dask_retire = servers.replace_handler(plane.scheduler, "retire_workers", self._retire_workers)

    def close(self) -> None:
        """Restore Dask's own handler."""
        servers.replace_handler(self._plane.scheduler, "retire_workers", self._dask_retire)
        self.kills.close()

    def add_worker(self, address: str) -> None:
        """Record a worker, which may belong to a job that is about to be cancelled."""
        if (job := self._jobs.of(address)) is not None and job.handle in self._cancelled_jobs:
            self.cancelled.add(address)

    async def _retire_workers(self, **options: Any) -> Any:
        try:
            if jobs := self._jobs.cancelled_after(options):
                await self._stop(jobs)
            elif workers := self._jobs.killed_after(options):
                await self.kills.prepare(workers, SAVE_TIMEOUT)
        except Exception:  # a job that is not cancelled would keep using its allocation
            logger.exception("superlearner: jobs are cancelled although their sandboxes could not be saved")
        async with (
            self._closing
        ):  # Ctrl-C also makes the program close its cluster, which kills on this response
            pass
        return await self._dask_retire(**options)

    async def _stop(self, jobs: list[Job]) -> None:
        plane = self._plane
        closing = self._jobs.is_closing
        names = {str(job.name) for job in jobs}
        # Idle nodes too, or sandboxes would fail over to them.
        nodes = [node.name for node in plane.state.nodes.values() if closing or node.domain.job in names]
        self._cancelled_jobs.update(job.handle for job in jobs if job.handle is not None)
        self.cancelled.update(address for job in jobs for address in job.workers)
        for node in nodes:
            plane.alert_monitor.planned.expect(node)
        if not plane.state.sandboxes:
            return

        if closing:
            plane.stop()
        running = [record.id for record in plane.state.sandboxes.values() if record.node is not None]
        before = plane.log.last_seq
        timeout = SAVE_TIMEOUT if threading.main_thread().is_alive() else SAVE_TIMEOUT_AT_EXIT
        with suppress(TimeoutError):
            async with asyncio.timeout(timeout):
                await plane.stop_nodes(nodes)
        if closing and self._files is not None:  # the clients have left, but this is their program
            unsaved = [id for id in running if id in self._unsaved]
            for warning in losses_at_close(plane.log.since(before), unsaved).values():
                logger.warning("superlearner: %s", warning)

    # -- Final checkpoints --

    async def save_before_close(self) -> None:
        """Save and stop the sandboxes while the scheduler can still confirm that for its successor."""
        plane = self._plane

        def connected() -> list[str]:
            return [
                name for name, node in plane.state.nodes.items() if node.address in plane.scheduler.workers
            ]

        if (
            self.kills.are_expected
        ):  # their workers may be dead, and the precautions report every later change
            return
        async with self._closing:
            for node in connected():
                self.leaving(node)
            if not any(map(self._unsaved.awaits, connected())):
                return
            # The workers may have got the same signal, and exit before they respond.
            stopping = asyncio.create_task(plane.stop_nodes(connected()))
            while not stopping.done() and any(map(self._unsaved.awaits, connected())):
                await asyncio.wait((stopping,), timeout=_LEAVE_POLL)
            stopping.cancel()
            await asyncio.gather(stopping, return_exceptions=True)

    def leaving(self, node: str) -> None:
        """Record that the sandboxes of a node are unsaved until it has `left`."""
        records = self._plane.state.sandboxes.values()
        exposed = [record.id for record in records if record.node == node and _is_plain(record.spec)]
        for id in exposed:
            self._unsaved.expose(id, node)
        self._store(exposed)

    def restore(self, sandboxes: Collection[SavedSandbox], *, was_killed: bool) -> None:
        """Record which sandboxes an earlier run has left unsaved, and that waiting for a worker is no failure.

        If its scheduler `was_killed`, it could confirm no final checkpoint.
        """
        monitor = self._plane.alert_monitor
        if sandboxes and (self._jobs.is_queue or not self._plane.state.nodes):
            monitor.evaluate()  # resolves the earlier run's alerts, which would otherwise fire without a wait
            monitor.planned.sandboxes.update(saved.spec.id for saved in sandboxes)
        unsaved = [
            saved.spec.id
            for saved in sandboxes
            if saved.reason == UNSAVED or (was_killed and saved.down is None and _is_plain(saved.spec))
        ]
        self._unsaved.restore(unsaved)
        self._store(unsaved)

    def left(self, node: str) -> None:
        """Record that a node has stopped its sandboxes; the events about their losses must come first."""
        self._store(self._unsaved.left(node))

    def note(self, event: Event) -> None:
        """Process an event, and record the loss that follows from it."""
        record = self._plane.state.sandboxes.get(event.sandbox or "")
        node = self._plane.state.nodes.get(event.node or "")
        in_job = node is not None and bool(node.domain.job)
        exposed = (in_job or self._closing.locked()) and record is not None and _is_plain(record.spec)
        if (loss := self._unsaved.note(event, exposed=exposed)) is not None:
            self._plane.record(loss)
        if event.sandbox is not None:
            self._store([event.sandbox])

    def _store(self, sandboxes: Iterable[str]) -> None:
        if self._files is not None:
            for id in sandboxes:
                self._files.set_reason(id, UNSAVED if id in self._unsaved else None)
