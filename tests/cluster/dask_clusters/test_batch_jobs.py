"""Adaptive scaling of a cluster whose jobs have two workers each, as dask-jobqueue's do. See also `test_slurm`."""

import asyncio
import math
from concurrent.futures import Future, ThreadPoolExecutor

import dask
import pytest
from distributed import Adaptive, Scheduler, SpecCluster, Worker
from distributed.deploy.spec import ProcessInterface
from tornado.ioloop import IOLoop

import superlearner as sl
from tests.support.cluster.cluster_kit import wait_for_nodes
from tests.support.cluster.power_cut import wait_until
from tests.support.pace import scaled

pytestmark = pytest.mark.slow

LOOPBACK = {"host": "127.0.0.1", "dashboard_address": "127.0.0.1:0", "dashboard": False}


class Job(ProcessInterface):
    """Stays in the queue until the test starts its workers."""

    def __init__(self, scheduler, name, folder):
        super().__init__()
        self.options = {"scheduler_ip": scheduler, "nthreads": 1, "local_directory": folder, **LOOPBACK}
        self.name, self.workers = name, []

    async def start_worker(self):
        self.workers.append(await Worker(name=f"{self.name}-{len(self.workers)}", **self.options))

    async def exit(self):
        await asyncio.gather(*(worker.close() for worker in self.workers))

    async def close(self):
        await self.exit()
        await super().close()


class Queue(SpecCluster):
    def scale(self, n=0):
        return super().scale(math.ceil(n / 2))

    def jobs_after_adapting(self):
        adaptive = Adaptive(self, interval=0, wait_count=1, minimum=0, maximum=4)
        for _ in range(3):
            self.sync(adaptive.adapt)
            self.sync(self._correct_state)
        return list(self.workers.values())

    def run(self, job):
        while len(job.workers) < 2:
            self.sync(job.start_worker)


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
def queue(tmp_path, loop):
    job = {"cls": Job, "options": {"folder": tmp_path}, "group": ["-0", "-1"]}
    with (
        dask.config.set({"distributed.deploy.lost-worker-timeout": "100ms"}),
        Queue(scheduler={"cls": Scheduler, "options": LOOPBACK}, worker=job, loop=loop) as running,
    ):
        yield running


def test_jobs_are_kept_and_requested_whole_and_replicas_prefer_another_job(queue, tmp_path):
    class Counter:
        n = 0

        def add(self):
            self.n += 1
            return self.n

    with sl.connect(queue, state_dir=tmp_path / "state") as cluster:
        queue.scale(2)
        queue.sync(queue._correct_state)
        (first,) = queue.workers.values()
        queue.sync(first.start_worker)
        counter = cluster.actor(Counter, name="counter", durable=True, checkpoint=sl.Checkpoint(copies=1))
        assert queue.jobs_after_adapting() == [first]  # its second worker has yet to start
        queue.run(first)
        queue.scale(4)
        queue.sync(queue._correct_state)
        (second,) = set(queue.workers.values()) - {first}
        queue.run(second)
        wait_for_nodes(cluster, 4)

        def jobs_with_replicas():
            counter.add().result(scaled(30))
            return {node[0] for node in cluster.sandbox("counter").info().checkpoint.nodes}

        wait_until(lambda: jobs_with_replicas() == {"0", "1"})
        assert queue.jobs_after_adapting() == [first]

        count = counter.add().result(scaled(30))
        queue.sync(first.exit)  # as at its time limit
        wait_until(lambda: queue.jobs_after_adapting() not in ([first], []))
        (third,) = queue.workers.values()
        assert queue.jobs_after_adapting() == [third]  # for as long as it is queued
        queue.run(third)
        assert counter.add().result(scaled(30)) == count + 1

        cluster.destroy_sandbox("counter")
        wait_until(lambda: queue.jobs_after_adapting() == [])
