"""Adjusts Dask's scaling to the sandboxes.

Workers that host sandboxes are kept when Dask asks which workers are surplus, which is how adaptive scaling finds its
target. When it asks for a given number, as after an explicit ``scale(n)``, they are offered last, and their sandboxes
migrate when they are retired.

Dask counts workers, but cancels a whole batch job to close one of its workers, even one that has yet to start. So
jobs are kept and requested whole.
"""

from __future__ import annotations

import math
from collections import Counter
from collections.abc import Callable, Iterable
from typing import Any
from weakref import WeakKeyDictionary

import dask
from dask.utils import parse_timedelta
from distributed import Scheduler

from superlearner._util.clocks import monotonic
from superlearner.cluster.dask_compat import servers
from superlearner.cluster.dask_compat.jobs import Jobs


class Scaling:
    """Wraps ``Scheduler.workers_to_close`` and ``adaptive_target``, since the plugin hook lacks the requested size.

    `hosts` returns the worker address of each sandbox, and `waiting` whether a sandbox waits for the first worker.
    """

    def __init__(
        self, scheduler: Scheduler, hosts: Callable[[], Iterable[str | None]], waiting: Callable[[], bool]
    ) -> None:
        self._scheduler = scheduler
        self._hosts = hosts
        self._waiting = waiting
        self._jobs = Jobs(scheduler)
        #: The job of each worker that has one, by address.
        self._handles: dict[str, object] = {}
        #: When each job last lost a worker.
        self._shrunk_at: WeakKeyDictionary[object, float] = WeakKeyDictionary()
        #: Workers with sandboxes that may be closed, during one call of `_workers_to_close`.
        self._offered: set[str] = set()
        self._original = servers.replace_workers_to_close(scheduler, self._workers_to_close)
        self._dask_target = servers.replace_handler(scheduler, "adaptive_target", self._adaptive_target)

    def close(self) -> None:
        """Restore Dask's own methods."""
        servers.replace_workers_to_close(self._scheduler, self._original)
        servers.replace_handler(self._scheduler, "adaptive_target", self._dask_target)

    def add_worker(self, address: str) -> str:
        """Record a worker; return the name of its job, or "" if it shares none with other workers."""
        worker = self._scheduler.workers.get(address)
        if worker is None or (job := self._jobs.of(worker.name)) is None:
            return ""
        self._handles[address] = job.handle
        return str(job.name)

    def remove_worker(self, address: str) -> None:
        """Record that a worker is gone."""
        if (handle := self._handles.pop(address, None)) is not None:
            self._shrunk_at[handle] = monotonic()

    def candidates(self, workers: Iterable[Any]) -> list[Any]:
        """Return those of Dask's workers that may be closed."""
        kept = set(self._kept()) - self._offered
        return [worker for worker in workers if worker.address not in kept]

    def _kept(self) -> list[str]:
        """Return the addresses of the workers whose jobs host sandboxes, job by job, the least loaded first."""
        job_of = {name: str(job.name) for job in self._jobs.all() for name in job.workers}
        jobs = {at: job_of.get(str(worker.name), at) for at, worker in self._scheduler.workers.items()}
        load = Counter(jobs[address] for address in self._hosts() if address in jobs)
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

    async def _adaptive_target(self, target_duration: float | None = None) -> int:
        if (size := self._jobs.size) == 1:
            return int(self._dask_target(target_duration))
        await self._cancel_exited_jobs()
        target = self._dask_target(target_duration)
        workers = self._scheduler.workers
        jobs = self._jobs.all()
        present = {str(worker.name) for worker in workers.values()}
        kept = {str(workers[address].name) for address in self._kept()}
        if any(job.workers - present for job in jobs if self._waiting() or job.workers & kept):
            # Any scaling down would begin with the workers that are still missing.
            target = max(target, sum(len(job.workers) for job in jobs))
        return int(math.ceil(target / size) * size)

    async def _cancel_exited_jobs(self) -> None:
        """Drop the jobs whose workers are all gone. Dask would wait for them forever, and submit no others."""
        timeout = parse_timedelta(dask.config.get("distributed.deploy.lost-worker-timeout"))
        jobs = {job.handle: job for job in self._jobs.all()}
        for handle, at in list(self._shrunk_at.items()):
            if monotonic() - at > timeout and self._shrunk_at.pop(handle, None):
                present = {str(worker.name) for worker in self._scheduler.workers.values()}
                if handle in jobs and not jobs[handle].workers & present:
                    await self._jobs.cancel(jobs[handle])
