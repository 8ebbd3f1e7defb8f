"""Dask's own commands as containers run them: on uvloop, and stopped with SIGTERM."""

import asyncio
import os
import signal

import psutil
import pytest
import uvloop
from distributed import Client

import superlearner as sl
from tests.support.cluster.cluster_kit import dask_by_hand, end, start_worker

pytestmark = pytest.mark.slow
UVLOOP = {"DASK_DISTRIBUTED__ADMIN__EVENT_LOOP": "uvloop"}


class Counter:
    def __init__(self):
        self.n = 0

    def add(self, data=b""):
        self.n += 1
        return self.n, data


@pytest.mark.full
def test_client_scheduler_and_worker_run_on_uvloop(tmp_path):
    async def loop_module():
        return type(asyncio.get_running_loop()).__module__

    async def call(address):
        async with sl.connect(address, asynchronous=True) as cluster:
            counter, data = await cluster.actor(Counter), os.urandom(2**20)
            assert [await counter.add(), await counter.add(data)] == [(1, b""), (2, data)]

    with dask_by_hand(tmp_path, ["alpha"], env=UVLOOP) as address:
        with asyncio.Runner(loop_factory=uvloop.new_event_loop) as runner:
            runner.run(call(address))
        with Client(address, set_as_default=False) as client:
            assert {client.run_on_scheduler(loop_module), *client.run(loop_module).values()} == {"uvloop"}


def test_sigterm_saves_sandboxes_whichever_process_of_the_worker_gets_it(tmp_path):
    def own_group(_name):
        return "127.0.0.1", ["setsid"]

    def add_and_signal(send):
        counts.extend(counter.add().result(60)[0] for _ in range(3))
        process = psutil.Process(cluster.sandbox("counter").info().pid).parent().parent()
        send(process.pid)
        process.wait(30)

    def signal_while_the_folder_is_unreadable(pid):
        folder.rename(aside)
        folder.symlink_to(folder)  # unlike permissions, a loop also stops root
        os.kill(pid, signal.SIGTERM)

    counts, workers = [], []
    folder, aside = tmp_path / "state/sandboxes/counter", tmp_path / "aside"
    with dask_by_hand(tmp_path, []) as address, sl.connect(address, state_dir=tmp_path / "state") as cluster:
        try:
            workers.append(start_worker(tmp_path, address, "alpha", where=own_group))
            counter = cluster.actor(Counter, name="counter", checkpoint=sl.Checkpoint(every=600))
            add_and_signal(lambda pid: os.kill(pid, signal.SIGTERM))  # its nanny restarts it
            add_and_signal(lambda _: os.killpg(workers[0].pid, signal.SIGTERM))  # as ``tini -g`` does
            workers.append(start_worker(tmp_path, address, "beta", ["--no-nanny"]))
            add_and_signal(lambda pid: os.kill(pid, signal.SIGTERM))
            workers.append(start_worker(tmp_path, address, "gamma", ["--no-nanny"]))
            add_and_signal(signal_while_the_folder_is_unreadable)  # the scheduler gets the checkpoint
            folder.unlink()
            aside.rename(folder)
            workers.append(start_worker(tmp_path, address, "delta"))
            assert [*counts, counter.add().result(60)[0]] == [*range(1, 14)]
        finally:
            end(workers)
