"""Adjusts Dask's scaling to the sandboxes.

Workers that host sandboxes are kept when Dask asks which workers are surplus, which is how adaptive scaling finds its
target. When it asks for a given number, as after an explicit ``scale(n)``, they are offered last, and their sandboxes
migrate when they are retired.

Dask counts workers, but cancels a whole batch job to close one of its workers, even one that has yet to start. So
jobs are kept and requested whole. Without a sandbox that runs or waits, Dask scales as it would on its own.
"""

import asyncio
import math
from collections import Counter
from collections.abc import Callable, Container, Iterable, Iterator
from contextlib import contextmanager
from typing import Any
from weakref import WeakKeyDictionary

import dask
from dask.utils import parse_timedelta
from distributed import Scheduler

from superlearner._util.clocks import monotonic
from superlearner.cluster.dask_compat import servers
from superlearner.cluster.dask_compat.jobs import Job, Jobs
from superlearner.core.control.machine import ControlState
from superlearner.core.control.records import NodeRecord, SandboxRecord
from superlearner.core.history import Event
from superlearner.core.scheduling.demand import Allocation, Demand, settled_workers, workers_needed
from superlearner.core.spec import SandboxSpec

#: Seconds by which Dask goes first in replacing an exited job, which it does if the job had a single worker.
_DASK_HEAD_START = 0.5
#: Seconds between two runs of `Scaling.poll`.
_POLL_INTERVAL = 0.5
_QUEUED = "queued or about to start"
_STARTING = "starting"


def _count_jobs(statuses: Iterable[str]) -> str:
    counts = Counter(statuses)
    return " and ".join(f"{n} {'job is' if n == 1 else 'jobs are'} {what}" for what, n in counts.items())


class Scaling:
    """Wraps ``Scheduler.workers_to_close`` and ``adaptive_target``, since the plugin hook lacks the requested size.

    `cancelled` has the addresses of the workers whose jobs are being cancelled. While a sandbox waits,
    `on_queue_change` is called when jobs are submitted or dropped, which raises no event.
    """

    def __init__(
        self,
        scheduler: Scheduler,
        state: ControlState,
        jobs: Jobs,
        cancelled: Container[str],
        on_queue_change: Callable[[], None],
    ) -> None:
        self._scheduler = scheduler
        self._state = state
        self._jobs = jobs
        self._cancelled = cancelled
        self._on_queue_change = on_queue_change
        self._last_queued = ""
        self._demand = Demand()
        #: The sandboxes whose creation waits for a place, by request.
        self._creations: dict[object, SandboxSpec] = {}
        #: By address: when each worker connected, and its job if it has one.
        self._connected_at: dict[str, float] = {}
        self._handles: dict[str, object] = {}
        #: When each job last lost a worker.
        self._shrunk_at: WeakKeyDictionary[object, float] = WeakKeyDictionary()
        #: Workers with sandboxes that may be closed, during one call of `_workers_to_close`.
        self._offered: set[str] = set()
        self._timer: asyncio.TimerHandle | None = None
        for address in scheduler.workers:
            self.add_worker(address)
        self._original = servers.replace_method(scheduler, "workers_to_close", self._workers_to_close)
        # Dask Gateway calls the method, and a cluster object sends the request.
        self._dask_target = servers.replace_method(scheduler, "adaptive_target", self._adaptive_target)
        servers.replace_handler(scheduler, "adaptive_target", self._serve_adaptive_target)

    def close(self) -> None:
        """Restore Dask's own methods."""
        servers.replace_method(self._scheduler, "workers_to_close", self._original)
        servers.replace_method(self._scheduler, "adaptive_target", self._dask_target)
        self._jobs.restore()
        if self._timer is not None:
            self._timer.cancel()

    def poll(self) -> None:
        """Until `close`, keep a scheduler whose sandboxes wait for a worker from timing out, as waiting tasks do."""
        self._timer = asyncio.get_running_loop().call_later(_POLL_INTERVAL, self.poll)
        if not self._is_needed():
            self._jobs.restore()  # adaptive scaling may have stopped asking
        elif self._creations or not self._state.nodes:
            servers.postpone_idle_timeout(self._scheduler)
        queued = self.queued(failed=()) if self._jobs.is_queue and self._waiting() else ""
        if queued != self._last_queued:
            self._last_queued = queued
            self._on_queue_change()

    def add_worker(self, address: str) -> str:
        """Record a worker; return the name of its job, or "" if it has none."""
        if address in self._scheduler.workers:
            self._connected_at.setdefault(address, monotonic())
        if (job := self._jobs.of(address)) is None:
            return ""
        self._handles[address] = job.handle
        return str(job.name)

    def remove_worker(self, address: str) -> None:
        """Record that a worker is gone."""
        self._connected_at.pop(address, None)
        if (handle := self._handles.pop(address, None)) is not None:
            self._shrunk_at[handle] = monotonic()

    def note(self, event: Event) -> None:
        """Learn from an event what new workers offer."""
        if event.kind in {"sandbox_started", "sandbox_restarted"}:
            self._demand.forget(str(event.sandbox))
        elif event.kind == "node_joined":
            node = self._nodes().get(str(event.node))
            if node is not None and self._jobs.is_typical(node.address):
                self._demand.joined(node.load, self._waiting())

    # -- Waiting for a place --

    @contextmanager
    def creating(self, spec: SandboxSpec) -> Iterator[None]:
        """Count a sandbox that does not exist yet as waiting."""
        request = object()
        self._creations[request] = spec
        self._demand.forget(spec.id)
        try:
            yield
        finally:
            del self._creations[request]

    def must_wait(self, spec: SandboxSpec) -> bool:
        """Return whether a new sandbox has no place now, but can expect one."""
        state = self._state
        if not state.members:
            return True
        if spec.id in state.sandboxes:
            return False
        nodes = self._nodes()
        may_grow = self._may_grow()
        is_shrinking = len(nodes) < len(state.nodes)  # at most until their leases expire
        if state.no_quorum is not None:
            return is_shrinking
        if not (may_grow or is_shrinking):
            return False
        if (chosen := state.explain(spec).node) is not None:
            return chosen not in nodes
        return may_grow and spec.node == "auto" and self._demand.may_fit(spec)

    def _may_grow(self) -> bool:
        if not (maximum := self._jobs.maximum):
            return False
        return settled_workers(self._allocations(self._jobs.all(), self._jobs.size)) < maximum

    def expected(self, failed: Container[str]) -> str:
        """Describe the jobs without a node, given the addresses of the workers that have `failed` to become one."""
        is_submitted = any(job.handle is not None for job in self._jobs.all())
        if self._jobs.is_queue and not is_submitted and not self._jobs.maximum:
            return "no job is submitted, so call scale() or adapt()"
        statuses = self._statuses(failed)
        text = _count_jobs(statuses)
        if "gone" in statuses and not self._jobs.maximum:
            text += "; call adapt(), which replaces such jobs"
        return text

    def queued(self, failed: Container[str]) -> str:
        """Describe only those of the `expected` jobs that will provide a node."""
        return _count_jobs(status for status in self._statuses(failed) if status in (_QUEUED, _STARTING))

    def _statuses(self, failed: Container[str]) -> list[str]:
        """Return the status of each submitted job that has no node."""

        def status(job: Job) -> str:
            if not job.workers:
                return "gone" if job.handle in self._shrunk_at else _QUEUED
            if not any(map(self._stays, job.workers)):
                return "being cancelled"
            if all(address in failed for address in job.workers):
                return "unable to run sandboxes (see alerts())"
            return _STARTING

        nodes = {node.address for node in self._state.nodes.values()}
        submitted = (job for job in self._jobs.all() if job.handle is not None)
        return [status(job) for job in submitted if nodes.isdisjoint(job.workers)]

    def _stays(self, address: str | None) -> bool:
        return address in self._scheduler.workers and address not in self._cancelled

    def _nodes(self) -> dict[str, NodeRecord]:
        """Return the nodes by name, without those whose workers are gone or about to go."""
        return {name: node for name, node in self._state.nodes.items() if self._stays(node.address)}

    def _active(self) -> Iterator[SandboxRecord]:
        return (one for one in self._state.sandboxes.values() if one.status not in {"failed", "stopped"})

    def _is_needed(self) -> bool:
        """Return whether any sandbox runs or waits."""
        return bool(self._creations) or any(self._active())

    def _waiting(self) -> list[SandboxSpec]:
        # A program that declares an existing sandbox waits for a node, even if that sandbox is down.
        specs = {spec.id: spec for spec in self._creations.values()}
        specs |= {record.id: record.spec for record in self._active() if not self._stays(record.address)}
        return list(specs.values())

    # -- Which workers to close --

    def candidates(self, workers: Iterable[Any]) -> list[Any]:
        """Return those of Dask's workers that may be closed."""
        kept = set(self._kept()) - self._offered
        return [worker for worker in workers if worker.address not in kept]

    def _kept(self) -> list[str]:
        """Return the addresses of the workers whose jobs host sandboxes, job by job, the least loaded first."""
        job_of = {address: str(job.name) for job in self._jobs.all() for address in job.workers}
        jobs = {at: job_of.get(at, at) for at in self._scheduler.workers}
        load = Counter(jobs[one.address] for one in self._state.sandboxes.values() if one.address in jobs)
        return sorted((at for at in jobs if load[jobs[at]]), key=lambda at: (load[jobs[at]], jobs[at]))

    def _workers_to_close(
        self, memory_ratio: float | None = None, n: int | None = None, *args: Any, **options: Any
    ) -> Any:
        chosen = self._original(memory_ratio, n, *args, **options)
        workers = self._scheduler.workers
        target = options.get("target")
        if n is not None:
            wanted = n
        elif target is not None:
            wanted = len(workers) - target
        else:
            wanted = 0
        if len(chosen) >= wanted:
            return chosen
        self._offered = set(self._kept()[: wanted - len(chosen)])
        try:
            return max(chosen, self._original(memory_ratio, n, *args, **options), key=len)
        finally:
            self._offered = set()

    # -- How many workers to have --

    async def _serve_adaptive_target(self, target_duration: float | None = None) -> int:
        if self._is_needed():
            await self._cancel_exited_jobs()
            self._jobs.adapt_by_whole_jobs()
        else:
            self._jobs.restore()
        return self._adaptive_target(target_duration)

    def _adaptive_target(self, target_duration: float | None = None) -> int:
        target: int = self._dask_target(target_duration)
        if not self._is_needed():
            return target
        jobs = self._jobs.all()
        # Extra arguments can make a job start more workers than its cluster counts.
        size = max([self._jobs.size, *(len(job.workers) for job in jobs)])
        if (new := self._new_nodes()) is not None:
            target = max(target, workers_needed(self._allocations(jobs, size), new))
        kept = set(self._kept())
        if any(not job.has_arrived for job in jobs if kept.intersection(job.workers)):
            # Any scaling down would begin with the workers that are still missing.
            target = max(target, len(jobs) * size)
        return math.ceil(target / size) * self._jobs.size

    def _new_nodes(self) -> int | None:
        if not (waiting := self._waiting()):
            return None
        placed = [(record.node, record.spec) for record in self._active() if record.node is not None]
        return self._demand.new_nodes(waiting, (node.load for node in self._nodes().values()), placed)

    def _allocations(self, jobs: list[Job], size: int) -> list[Allocation]:
        now = monotonic()
        nodes = {node.address for node in self._nodes().values()}

        def allocation(workers: int, addresses: tuple[str, ...], handle: object = None) -> Allocation:
            changes = [self._connected_at.setdefault(address, now) for address in addresses]
            if handle in self._shrunk_at:
                changes.append(self._shrunk_at[handle])
            return Allocation(workers, len(nodes.intersection(addresses)), now - max(changes, default=now))

        if self._jobs.is_queue:  # Dask compares the target with its jobs, whatever other workers there are
            return [allocation(size, job.workers, job.handle) for job in jobs]
        return [allocation(1, (address,)) for address in self._scheduler.workers]

    async def _cancel_exited_jobs(self) -> None:
        """Drop the jobs whose workers are all gone. Dask would wait for them forever, and submit no others."""
        timeout = parse_timedelta(dask.config.get("distributed.deploy.lost-worker-timeout"))
        exited = [job for job in self._jobs.all() if not job.workers and job.handle in self._shrunk_at]
        if overdue := [
            job for job in exited if monotonic() - self._shrunk_at[job.handle] > timeout + _DASK_HEAD_START
        ]:
            await self._jobs.cancel(overdue)
