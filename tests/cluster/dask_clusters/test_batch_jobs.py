"""Closing and scaling a cluster that runs its workers in jobs, as dask-jobqueue does. `test_slurm` has the real one."""

import asyncio
import math
import os
import subprocess
import sys
import time
from concurrent.futures import Future, ThreadPoolExecutor
from contextlib import contextmanager, suppress
from pathlib import Path
from types import SimpleNamespace
from unittest import mock

import dask
import psutil
import pytest
from distributed import Client, Scheduler, SpecCluster, Worker
from distributed.deploy.spec import ProcessInterface
from distributed.utils import get_ip
from tornado.ioloop import IOLoop

import superlearner as sl
from superlearner.cluster.control import job_stops
from superlearner.cluster.node.plugin import NodePlugin
from superlearner.cluster.storage.checkpoint_files import CheckpointFiles
from superlearner.core.scheduling import demand
from superlearner.errors import NoPlacement
from tests.support.cluster.cluster_kit import wait_for_nodes
from tests.support.cluster.power_cut import wait_until
from tests.support.pace import scaled
from tests.support.released.stored import kill_tree

pytestmark = pytest.mark.slow

LOOPBACK = {"host": "127.0.0.1", "dashboard_address": "127.0.0.1:0", "dashboard": False}
GPU = {"resources": {"GPU": 1}}
RESUMED = "Sandbox counter resumed from an earlier checkpoint"


def counter_on(cluster, name="counter", **options):
    """Declare an actor that takes no periodic checkpoint."""

    class Counter:
        n = 0

        def add(self):
            self.n += 1
            return self.n

    options.setdefault("checkpoint", sl.Checkpoint(every=3600, copies=1))
    return cluster.actor(Counter, name=name, get_if_exists=True, **options)


def add(counter):
    return counter.add().result(scaled(60))


class Job(ProcessInterface):
    """Stays in the queue until the test starts its workers."""

    def __init__(self, scheduler, name, folder):
        super().__init__()
        self.options = {"scheduler_ip": scheduler, "nthreads": 1, "local_directory": folder, **LOOPBACK}
        self.name, self.workers = name, []

    async def start_worker(self, **options):
        self.workers.append(await Worker(name=f"{self.name}-{len(self.workers)}", **self.options, **options))

    async def exit(self):
        await asyncio.gather(*(worker.close() for worker in self.workers))

    async def close(self):
        await self.exit()
        await super().close()


class ProcessJob(ProcessInterface):
    """Starts immediately. Cancelling it kills all its processes."""

    def __init__(self, scheduler, name, folder):
        super().__init__()
        command = [sys.executable, "-m", "distributed.cli.dask_worker", scheduler, "--name", str(name)]
        command += ["--no-nanny", "--nthreads", "1", "--local-directory", str(folder)]
        command += ["--host", "127.0.0.1", "--no-dashboard", "--dashboard-address", "127.0.0.1:0"]
        self.process = subprocess.Popen(command)

    async def close(self):
        if self.process.poll() is None:
            root = psutil.Process(self.process.pid)
            for process in (root, *root.children(recursive=True)):
                with suppress(psutil.NoSuchProcess):
                    process.kill()
            self.process.wait()
        await super().close()


class Queue(SpecCluster):
    """Has two workers in each job, but by default declares no group."""

    _dummy_job = SimpleNamespace(worker_processes=2)

    def scale(self, n=0):
        return super().scale(math.ceil(n / 2))

    def jobs_after_adapting(self, maximum=4):
        adaptive = self.adapt(interval=0, wait_count=1, minimum=0, maximum=maximum)
        for _ in range(3):
            self.sync(adaptive.adapt)
            self.sync(self._correct_state)
        return list(self.workers.values())

    def run(self, job, **options):
        while len(job.workers) < 2:
            self.sync(job.start_worker, **options)


@pytest.fixture(autouse=True)
def no_route_lookup(monkeypatch):
    """Dask would find its own address by the route to a public one."""
    monkeypatch.setattr(get_ip, "__defaults__", ("127.0.0.1", 80))


@pytest.fixture
def loop():
    """An event loop in a thread; one that Dask starts would outlive the cluster."""
    started, stop = Future(), Future()

    async def run():
        started.set_result(IOLoop.current())
        await asyncio.wrap_future(stop)

    with ThreadPoolExecutor(1) as thread:
        thread.submit(asyncio.run, run())
        yield started.result()
        stop.set_result(None)


@pytest.fixture
def queue(request, tmp_path, loop):
    job = {"cls": Job, "options": {"folder": tmp_path}, **getattr(request, "param", {})}
    with (
        dask.config.set({"distributed.deploy.lost-worker-timeout": "100ms"}),
        Queue(scheduler={"cls": Scheduler, "options": LOOPBACK}, worker=job, loop=loop) as running,
    ):
        yield running


@pytest.fixture
def background():
    with ThreadPoolExecutor(1) as thread:
        yield thread.submit


@pytest.fixture
def run_program(tmp_path, loop):
    """Give a context manager for a queue with one `ProcessJob`, and a connection to it."""

    @contextmanager
    def run(state_dir=tmp_path / "state"):
        job = {"cls": ProcessJob, "options": {"folder": tmp_path}}
        with (
            SpecCluster({0: job}, {"cls": Scheduler, "options": LOOPBACK}, job, loop=loop) as jobs,
            sl.connect(jobs, state_dir=state_dir) as cluster,
        ):
            yield jobs, cluster

    return run


# -- Saving -----------------------------------------------------------------------------------------------


def test_closing_saves_and_the_next_run_reports_a_killed_job(run_program, caplog):
    with run_program() as (_, cluster):
        assert add(counter_on(cluster)) == 1
    with run_program() as (jobs, cluster):
        assert add(counter_on(cluster)) == 2
        assert "checkpoint" not in caplog.text
        jobs.sync(jobs.workers[0].close)
    with run_program() as (_, cluster):
        wait_until(lambda: "lost_state" in [alert.rule for alert in cluster.alerts()])
        assert add(counter_on(cluster)) in (2, 3)  # a restored state is soon saved again
        assert caplog.text.count(RESUMED) == 1


@pytest.mark.full
@pytest.mark.parametrize("adapts", [False, True])
def test_state_survives_zero_jobs_without_a_state_directory(run_program, caplog, adapts):
    with run_program(state_dir=False) as (jobs, cluster):
        counters = [counter_on(cluster), counter_on(cluster, "durable", durable=True)]
        assert list(map(add, counters)) == [1, 1]
        if adapts:
            jobs.sync(jobs.adapt(interval=0, wait_count=1, maximum=0).adapt)
        else:
            jobs.scale(0)
        wait_until(lambda: not jobs.workers)
        assert cluster.sandbox("counter").info().reason.endswith("call scale() or adapt()")
        jobs.worker_spec["next"] = jobs.new_spec  # Dask closes a slow job that has a lost worker's name
        jobs.scale(1)
        assert list(map(add, counters)) == [2, 2]
        assert RESUMED not in caplog.text


@pytest.mark.full
def test_a_frozen_job_is_cancelled_at_the_deadline_with_a_warning(run_program, caplog, monkeypatch):
    monkeypatch.setattr(job_stops, "SAVE_TIMEOUT", 0.5)
    with run_program() as (jobs, cluster):
        add(counter_on(cluster))
        process = jobs.workers[0].process
        psutil.Process(process.pid).suspend()
    assert process.poll() is not None
    assert "sandbox 'counter' was not saved when it was closed" in caplog.text


LEAVES_A_FROZEN_JOB = """
import sys
from pathlib import Path

import psutil
from distributed import Scheduler, SpecCluster
from distributed.utils import get_ip

import superlearner as sl
from superlearner.cluster.control import job_stops
from tests.cluster.dask_clusters.test_batch_jobs import LOOPBACK, ProcessJob, add, counter_on

get_ip.__defaults__ = ("127.0.0.1", 80)
job_stops.SAVE_TIMEOUT = 3600
job_stops.SAVE_TIMEOUT_AT_EXIT = 0.5
folder = Path(sys.argv[1])
job = {"cls": ProcessJob, "options": {"folder": folder}}
jobs = SpecCluster({0: job}, {"cls": Scheduler, "options": LOOPBACK}, job)
add(counter_on(sl.connect(jobs, state_dir=folder / "state")))
pid = jobs.workers[0].process.pid
(folder / "pid").write_text(str(pid))
psutil.Process(pid).suspend()
"""


def test_a_program_that_exits_cancels_a_frozen_job_before_dask_gives_up(tmp_path):
    command = [sys.executable, "-c", LEAVES_A_FROZEN_JOB, tmp_path]
    # The lease outlasts the test, so only the deadline can end the wait for the job.
    environment = os.environ | {
        "PYTHONPATH": str(Path(__file__).parents[3]),
        "DASK_SUPERLEARNER__LEASE": "600",
    }
    subprocess.run(command, env=environment, timeout=scaled(120), check=True)
    pid = int((tmp_path / "pid").read_text())
    if is_left := psutil.pid_exists(pid):
        kill_tree(pid)
    assert not is_left


@pytest.mark.full
@pytest.mark.parametrize("fault", ["full disk", "expired lease"])
def test_a_job_that_leaves_without_saving_is_reported(queue, tmp_path, caplog, monkeypatch, fault):
    async def expire(job):
        for worker in job.workers:
            worker.plugins[NodePlugin.name].lease.end(now=True)

    with sl.connect(queue, state_dir=tmp_path / "state") as cluster:
        queue.scale(2)
        queue.sync(queue._correct_state)
        queue.run(queue.workers[0])
        add(counter_on(cluster))
    if fault == "full disk":
        monkeypatch.setattr(CheckpointFiles, "put", mock.Mock(side_effect=OSError("No space left")))
    else:
        queue.sync(expire, queue.workers[0])
    queue.close()
    assert "sandbox 'counter' was not saved when it was closed" in caplog.text


# -- Demand -----------------------------------------------------------------------------------------------


@pytest.mark.full
@pytest.mark.parametrize(
    "queue",
    [{}, pytest.param({"group": ["-0", "-1"]}, marks=pytest.mark.full)],
    ids=["default", "processes"],
    indirect=True,
)
def test_jobs_are_kept_and_requested_whole_and_replicas_prefer_another_job(queue, tmp_path):
    with sl.connect(queue, state_dir=tmp_path / "state") as cluster:
        queue.scale(2)
        queue.sync(queue._correct_state)
        (first,) = queue.workers.values()
        queue.sync(first.start_worker)
        counter = counter_on(cluster, durable=True)
        assert queue.jobs_after_adapting() == [first]  # its second worker has yet to start
        queue.run(first)
        queue.scale(4)
        queue.sync(queue._correct_state)
        (second,) = set(queue.workers.values()) - {first}
        queue.run(second)
        wait_for_nodes(cluster, 4)

        def jobs_with_replicas():
            add(counter)
            return {node[0] for node in cluster.sandbox("counter").info().checkpoint.nodes}

        wait_until(lambda: jobs_with_replicas() == {"0", "1"})
        assert queue.jobs_after_adapting() == queue.jobs_after_adapting(maximum=1) == [first]

        count = add(counter)
        queue.sync(first.exit)  # as at its time limit
        wait_until(lambda: queue.jobs_after_adapting() not in ([first], []))
        (third,) = queue.workers.values()
        assert queue.jobs_after_adapting() == [third]  # for as long as it is queued
        reason = "no worker is connected; 1 job is queued or about to start"
        wait_until(lambda: cluster.sandbox("counter").info().reason == reason)
        waiting = ("warning", "Sandbox counter is waiting for a worker: 1 job is queued or about to start.")
        wait_until(lambda: waiting in [(alert.severity, alert.summary) for alert in cluster.alerts()])
        queue.run(third)
        assert add(counter) == count + 1

        cluster.destroy_sandbox("counter")
        wait_until(lambda: queue.jobs_after_adapting() == [])


@pytest.mark.full
def test_a_job_is_kept_for_a_bounded_time_while_its_workers_start(background, queue, monkeypatch):
    async def never_join(self, worker):
        pass

    with sl.connect(queue, state_dir=False) as cluster:
        creation = background(counter_on, cluster)
        wait_until(queue.jobs_after_adapting)
        (slow,) = queue.workers.values()
        began = queue.scheduler.idle_since = time.time()
        wait_until(lambda: queue.scheduler.idle_since != began)  # so an idle timeout does not expire
        with monkeypatch.context() as patch:
            patch.setattr(NodePlugin, "setup", never_join)
            queue.run(slow)
            assert queue.jobs_after_adapting() == [slow]
            patch.setattr(demand, "START_TIMEOUT", 0.01)
            wait_until(lambda: queue.jobs_after_adapting() not in ([slow], []))
        queue.run(*queue.workers.values())
        assert add(creation.result(scaled(60))) == 1


@pytest.mark.full
def test_gpu_actors_get_the_jobs_that_they_need_and_no_more(background, queue):
    def next_job(*known):
        wait_until(lambda: set(queue.jobs_after_adapting(maximum=20)) - set(known))
        (job,) = set(queue.workers.values()) - set(known)
        return job

    with sl.connect(queue, state_dir=False) as cluster:
        creation = background(lambda: [counter_on(cluster, name, **GPU) for name in "abc"])
        queue.run(first := next_job(), **GPU)
        queue.run(second := next_job(first), **GPU)
        *_, counter = creation.result(scaled(60))
        assert add(counter) == 1
        with pytest.raises(NoPlacement):
            counter_on(cluster, "too-large", resources={"GPU": 2})

        queue.sync(second.exit)
        queue.run(third := next_job(first, second), **GPU)
        assert add(counter) == 2

        queue.sync(third.exit)
        queue.run(next_job(first, third))  # new jobs have no GPU any more
        wait_until(lambda: queue.jobs_after_adapting(maximum=20) == [first])
        assert queue.jobs_after_adapting(maximum=20) == [first]
        assert cluster.sandbox("c").info().reason == "no node can take it"


@pytest.mark.full
def test_dask_is_unchanged_without_running_sandboxes_and_after_uninstall(queue, tmp_path):
    handlers = dict(queue.scheduler.handlers)
    with (
        Client(queue, set_as_default=False) as client,
        sl.connect(queue, state_dir=tmp_path / "state") as cluster,
    ):
        task = client.submit(int)
        wait_until(queue.jobs_after_adapting)
        assert (queue.plan, queue.scheduler.adaptive_target()) == ({0}, 1)
        queue.run(*queue.workers.values())
        task.cancel()

        counter_on(cluster, "temporary", restart="temporary")
        cluster.chaos.kill_sandbox("temporary")
        wait_until(lambda: queue.scheduler.adaptive_target() == 0)

        counter = counter_on(cluster)
        assert not client.retire_workers([0])  # a job's name is no address, and a client cancels no job
        assert add(counter) == 1
        queue.jobs_after_adapting(maximum=3)
        assert queue.plan == {"0-0", "0-1"}
        cluster.uninstall()
        assert (queue.plan, queue._adaptive.maximum) == ({0}, 3)
        assert handlers.items() <= queue.scheduler.handlers.items()
