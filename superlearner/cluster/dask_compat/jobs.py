"""The batch jobs of a ``SpecCluster``, such as those of dask-jobqueue.

The scheduler knows only workers, but such a cluster runs the scheduler in its own process, where it can be found.
"""

import math
import re
import weakref
from collections.abc import Callable, Iterable, Mapping
from contextlib import ExitStack
from functools import cached_property
from typing import Any, NamedTuple

from distributed import Nanny, Scheduler, SpecCluster, Worker

from superlearner._util.private_names import lost_guarantees, warn_once
from superlearner.cluster.dask_compat.features import JOBQUEUE, JOBS


class Job(NamedTuple):
    """A job that is planned, queued or running; or one that has exited, which the cluster may not notice."""

    name: Any
    #: Whether all the worker names that Dask expects of it are connected.
    has_arrived: bool
    #: The addresses of its connected workers.
    workers: tuple[str, ...]
    #: Distinguishes jobs that reuse a name; None until it is submitted.
    handle: object


class Jobs:
    """The cluster object that owns `scheduler`, if any. It has no jobs if it runs workers or nannies itself.

    A worker is recognised by its name, or else by its job id; `job_ids` returns those by address.
    """

    def __init__(self, scheduler: Scheduler, job_ids: Callable[[], Mapping[str, str | None]]) -> None:
        clusters = list(SpecCluster._instances) if JOBS.available else []  # noqa: SLF001
        found = next((one for one in clusters if getattr(one, "scheduler", None) is scheduler), None)
        self._scheduler = scheduler
        self._job_ids = job_ids
        self._cluster: Any = (lambda: None) if found is None else weakref.ref(found)
        self._adjustments = ExitStack()
        if any(base.__module__.startswith("dask_jobqueue.") for base in type(found).__mro__):
            warn_once(lost_guarantees([JOBQUEUE]))

    @property
    def is_queue(self) -> bool:
        """Whether scaling up submits jobs."""
        cluster = self._cluster()
        return cluster is not None and _is_job((cluster.new_spec or {}).get("cls"))

    @cached_property
    def size(self) -> int:
        """The number of workers of a new job."""
        cluster = self._cluster()
        if cluster is not None and "group" in (cluster.new_spec or {}):
            return len(cluster.new_spec["group"])
        # dask-jobqueue declares a group only for the argument ``processes``, not for its default or its setting.
        return int(getattr(getattr(cluster, "_dummy_job", None), "worker_processes", 1))

    def all(self) -> list[Job]:
        """Return the jobs, including those that are being cancelled."""
        if (cluster := self._cluster()) is None:
            return []
        specs = dict(cluster.worker_spec)  # ``scale`` changes it in the caller's thread
        classes = {name: spec["cls"] for name, spec in specs.items()}
        classes |= {name: type(handle) for name, handle in cluster.workers.items()}
        groups = {name: specs.get(name, cluster.new_spec or {}).get("group", ()) for name in classes}
        groups = {name: group for name, group in groups.items() if _is_job(classes[name])}

        workers = self._workers(groups, cluster.workers)
        present = {str(worker.name) for worker in self._scheduler.workers.values()}
        jobs = []
        for name, group in groups.items():
            has_arrived = all(f"{name}{suffix}" in present for suffix in group or [""])
            jobs.append(Job(name, has_arrived, tuple(workers[name]), cluster.workers.get(name)))
        return jobs

    def _workers(
        self, groups: Mapping[Any, Iterable[str]], handles: Mapping[Any, Any]
    ) -> dict[Any, list[str]]:
        """Return the addresses of each job's workers, given the suffixes that it has declared for their names."""
        by_name = {f"{job}{suffix}": job for job, group in groups.items() for suffix in ("", *group)}
        by_id = {id: job for job, handle in handles.items() if (id := getattr(handle, "job_id", None))}
        ids = self._job_ids()
        found: dict[Any, list[str]] = {job: [] for job in groups}
        for address, worker in self._scheduler.workers.items():
            name = str(worker.name)
            if name not in by_name:
                name = re.sub(r"-\d+$", "", name)  # ``dask worker`` numbers its workers if it starts several
            if (job := by_name.get(name, by_id.get(ids.get(address)))) in found:
                found[job].append(address)
        return found

    def of(self, address: str) -> Job | None:
        """Return the job of a worker."""
        return next((job for job in self.all() if address in job.workers), None)

    def is_typical(self, address: str) -> bool:
        """Return whether scaling up may start a worker like this one: the cluster has no other spec for it."""
        if (cluster := self._cluster()) is None:
            return True
        name = (self.of(address) or self._scheduler.workers[address]).name
        return bool(cluster.worker_spec.get(name, cluster.new_spec) == cluster.new_spec)

    # -- Cancelling --

    @property
    def is_closing(self) -> bool:
        """Whether the cluster is closing, and its scheduler with it."""
        cluster = self._cluster()
        return cluster is not None and cluster.status.name == "closing" and cluster.shutdown_scheduler

    def cancelled_after(self, retirement: Mapping[str, Any]) -> list[Job]:
        """Return the jobs that the cluster cancels once a ``retire_workers`` request with these arguments returns.

        A client may send the same request, after which nothing is cancelled.
        """
        if (cluster := self._cluster()) is None:
            return []
        if retirement.get("workers") and cluster._lock.locked():  # noqa: SLF001
            # ``scale`` and ``close`` pass the names of jobs as addresses, so Dask itself retires nothing.
            return [job for job in self.all() if job.name in retirement["workers"]]
        adaptive = self._adaptive
        if adaptive is None or not adaptive._adapting or not adaptive.log:  # noqa: SLF001
            return []
        _, recommendation = adaptive.log[-1]
        names = set(retirement.get("names") or ()) & set(recommendation.get("workers", ())) & cluster.plan
        workers = self._scheduler.workers
        return [job for job in self.all() if any(workers[address].name in names for address in job.workers)]

    def killed_after(self, retirement: Mapping[str, Any]) -> int:
        """Return how many workers a cluster object that is out of reach kills after this ``retire_workers`` request.

        It passes its own names for them as addresses, so which workers it means is unknown.
        """
        if self._cluster() is not None:
            return 0
        given = retirement.get("workers") or ()
        return sum("://" not in str(name) for name in given)

    async def cancel(self, jobs: list[Job]) -> None:
        """Cancel jobs, and remove them from the cluster's plan."""
        await self._cluster().scale_down([job.name for job in jobs])

    # -- Adaptive scaling --

    @property
    def _adaptive(self) -> Any:
        adaptive = getattr(self._cluster(), "_adaptive", None)
        return None if adaptive is None or adaptive.state == "stopped" else adaptive

    @property
    def maximum(self) -> float:
        """The most workers that adaptive scaling starts; 0 unless it is known to be on."""
        adaptive = self._adaptive
        return 0 if adaptive is None else float(adaptive.maximum)

    def adapt_by_whole_jobs(self) -> None:
        """Make adaptive scaling count the workers of each job, and round its limits up to whole jobs, until `restore`.

        Without a group, Dask takes every job for one worker that has not arrived, and cancels any of them. With a limit
        that divides a job, it submits and cancels that job in turn.
        """
        self.restore()
        cluster = self._cluster()
        if cluster is None or self.size == 1:
            return
        if "group" not in cluster.new_spec:  # all jobs share this dictionary
            cluster.new_spec["group"] = [f"-{number}" for number in range(self.size)]
            self._adjustments.callback(cluster.new_spec.pop, "group")
        if self._adaptive is not None:
            self._round_up(self._adaptive, "minimum")
            self._round_up(self._adaptive, "maximum")

    def _round_up(self, adaptive: object, limit: str) -> None:
        given = getattr(adaptive, limit)
        if math.isinf(given):
            return
        rounded = math.ceil(given / self.size) * self.size
        setattr(adaptive, limit, rounded)

        @self._adjustments.callback
        def undo() -> None:
            if getattr(adaptive, limit) == rounded:  # otherwise its owner has changed it since
                setattr(adaptive, limit, given)

    def restore(self) -> None:
        """Undo `adapt_by_whole_jobs`."""
        self._adjustments.close()


def _is_job(cls: object) -> bool:
    return isinstance(cls, type) and not issubclass(cls, Worker | Nanny)
