"""Externally managed clusters: actors keep their state while workers are scaled, retired, restarted and killed."""

import asyncio
import os
import threading
import time
from contextlib import suppress

import pytest
from distributed import Client, Event

import superlearner as sl
from superlearner._util.os_compat.signals import send_signal
from superlearner._util.signal_numbers import SIGKILL
from tests.support.cluster.cluster_kit import awaiting, dask_by_hand, wait_for_nodes
from tests.support.cluster.power_cut import wait_for_reason, wait_until
from tests.support.pace import scaled


class Counter:
    def __init__(self, size=0):
        self.n, self.ballast = 0, os.urandom(size)

    def increment(self):
        self.n += 1
        return self.n


def retire(cluster, client, name):
    """Have Dask retire a worker, and wait until it is no longer a member."""
    with awaiting(cluster, "node_forgotten", node=name) as forgotten:
        assert len(client.retire_workers(names=[name])) == 1
        forgotten()


@pytest.mark.full
def test_actor_and_quorum_survive_planned_worker_exits(tmp_path):
    with (
        dask_by_hand(tmp_path, ["a", "b", "c"]) as address,
        Client(address, set_as_default=False) as client,
        sl.connect(client, state_dir=False) as cluster,
    ):
        wait_for_nodes(cluster, 3)
        counter = cluster.actor(Counter, name="counter", durable=False)
        for number in (1, 2):
            # Nothing has been saved since: its checkpoints are a second apart.
            assert counter.increment().result() == number
            retire(cluster, client, cluster.whereis("counter").node)
            status = cluster.status()
            assert (status.total_nodes, status.reachable_nodes, status.quorum) == (
                3 - number,
                3 - number,
                True,
            )
        assert counter.increment().result() == 3

        with awaiting(cluster, "node_joined") as joined:
            client.restart()
            joined()
        assert counter.increment().result() == 4

        # A state outlives the only worker, once it has been saved.
        cluster.sandbox("counter").checkpoint()
        (node,) = cluster.nodes()
        wait_for_nodes(cluster, 1)
        with awaiting(cluster, "node_joined") as joined:
            send_signal(node.pid, SIGKILL)
            joined()
        assert counter.increment().result() == 5


class SlowToSave(Counter):
    """Takes longer to save than a lease lasts, once, while its file exists."""

    def __init__(self, file):
        super().__init__()
        self.file = file

    def __getstate__(self):
        with suppress(FileNotFoundError):
            self.file.unlink()
            time.sleep(3.5)
        return self.__dict__


class SlowCounter(Counter):
    def increment_slowly(self, begun):
        begun.touch()
        time.sleep(3.5)  # longer than a lease
        return self.increment()


@pytest.mark.full
def test_a_worker_at_the_end_of_its_lifetime_finishes_a_durable_call_after_its_peer_has_left(tmp_path):
    """The reply needs a lease, and a confirmation that the replica is gone, after Dask has removed the worker."""

    def end_lifetime(dask_worker):
        dask_worker.loop.add_callback(dask_worker.close_gracefully)

    with (
        dask_by_hand(tmp_path, ["a", "b"]) as address,
        Client(address, set_as_default=False) as client,
        sl.connect(client, state_dir=tmp_path / "state") as cluster,
    ):
        wait_for_nodes(cluster, 2)
        workers = {node.name: node.address for node in cluster.nodes()}
        counter = cluster.actor(SlowCounter, name="counter", durable=True, node="a")
        assert counter.increment().result() == 1
        begun = tmp_path / "begun"
        with awaiting(cluster, "node_lost", node="a") as has_left:
            call = counter.increment_slowly(begun)
            wait_until(begun.exists)
            for name in ("b", "a"):
                client.run(end_lifetime, workers=[workers[name]])
            has_left()
        assert [event.reason for event in cluster.events() if event.kind == "checkpoint_failed"] == []
        assert call.result(scaled(10)) == 2


@pytest.mark.slow
def test_a_retired_worker_keeps_its_lease_until_all_is_saved(tmp_path):
    with (
        dask_by_hand(tmp_path, ["a", "b"]) as address,
        Client(address, set_as_default=False) as client,
        sl.connect(client, state_dir=False) as cluster,
    ):
        wait_for_nodes(cluster, 2)
        file = tmp_path / "slow"
        counter = cluster.actor(SlowToSave, file, name="counter", checkpoint=sl.Checkpoint(every=None))
        assert counter.increment().result() == 1
        file.touch()
        retire(cluster, client, cluster.whereis("counter").node)
        assert not file.exists()
        assert counter.increment().result() == 2


@pytest.mark.slow
def test_large_acknowledged_state_survives_the_only_worker(tmp_path):
    with dask_by_hand(tmp_path, ["a"]) as address, sl.connect(address, state_dir=False) as cluster:
        wait_for_nodes(cluster, 1)
        table = cluster.actor(Counter, 30 * 2**20, name="table", durable=True)
        for number in (1, 2, 3, 4):
            assert table.increment().result() == 2 * number - 1
            assert table.increment().result() == 2 * number
            (node,) = cluster.nodes()
            with awaiting(cluster, "node_joined") as joined:
                send_signal(node.pid, SIGKILL)
                joined()


@pytest.mark.slow
@pytest.mark.full
def test_replaced_unnamed_workers_leave_the_quorum(tmp_path):
    with dask_by_hand(tmp_path, [None, None]) as address, sl.connect(address, state_dir=False) as cluster:
        wait_for_nodes(cluster, 2)
        for _ in range(2):
            victim = cluster.nodes()[0]
            with awaiting(cluster, "node_joined") as joined:
                send_signal(victim.pid, SIGKILL)
                joined()
            status = cluster.status()
            assert (status.total_nodes, status.reachable_nodes, status.quorum) == (2, 2, True)
            assert victim.name not in status.nodes
            wait_for_nodes(cluster, 2)


@pytest.mark.slow
@pytest.mark.full
def test_a_worker_that_is_busy_when_a_sandbox_starts_can_be_retired(tmp_path):
    async def holds_actor(dask_scheduler):
        # There is no event for it.
        while not any(worker.actors for worker in dask_scheduler.workers.values()):  # noqa: ASYNC110
            await asyncio.sleep(0.01)

    with (
        dask_by_hand(tmp_path, ["a", "b"]) as address,
        Client(address, set_as_default=False) as client,
        sl.connect(client, state_dir=False) as cluster,
    ):
        wait_for_nodes(cluster, 2)
        done = Event("done", client=client)
        task = client.submit(lambda: Event("done").wait(), workers=["a"], allow_other_workers=True)
        counter = cluster.actor(Counter, name="counter", node="a")
        assert counter.increment().result() == 1
        client.run_on_scheduler(holds_actor)  # the task keeps the worker from taking it
        retire(cluster, client, "a")
        assert counter.increment().result() == 2
        done.set()
        assert task.result()


class Stream:
    """Calls an actor's counter sequentially until it is stopped."""

    def __init__(self, counter):
        self.answers, self.answered = [], threading.Event()
        self._stop = threading.Event()
        self._thread = threading.Thread(target=self._count, args=(counter,))
        self._thread.start()

    def _count(self, counter):
        while not self._stop.is_set():
            with suppress(sl.NoConnection, sl.ProcessDied):  # it was in flight, so its outcome is unknown
                self.answers.append(counter.increment().result())
                self.answered.set()

    def goes_on(self):
        """Wait for the next reply."""
        self.answered.clear()
        assert self.answered.wait(scaled(30))

    def end(self):
        self._stop.set()
        self._thread.join()
        return self.answers


@pytest.mark.slow
def test_busy_worker_restarts_lose_no_acknowledged_call(tmp_path):
    with (
        dask_by_hand(tmp_path, ["a", "b", "c"]) as address,
        Client(address, set_as_default=False) as client,
        sl.connect(client, state_dir=False) as cluster,
    ):
        wait_for_nodes(cluster, 3)
        streams = [Stream(cluster.actor(Counter, size, name=f"c{size}")) for size in (0, 10 * 2**20)]
        try:
            for stream in streams:
                stream.goes_on()
            tasks = client.map(lambda n: sum(range(n)), range(10**6, 10**6 + 100))
            client.restart()
            assert {task.status for task in tasks} == {"cancelled"}
            for stream in streams:
                stream.goes_on()
        finally:
            answers = [stream.end() for stream in streams]
        for seen in answers:
            assert seen == sorted(set(seen)), "a count was returned twice"


@pytest.mark.slow
@pytest.mark.full
def test_actor_without_worker_shows_saved_state_and_requests_one(tmp_path):
    async def asks_for_worker(dask_scheduler):
        # There is no event for it. An adaptive cluster polls the same metric.
        while dask_scheduler.adaptive_target() == 0:  # noqa: ASYNC110
            await asyncio.sleep(0.01)

    with (
        dask_by_hand(tmp_path, ["a"]) as address,
        Client(address, set_as_default=False) as client,
        sl.connect(client, state_dir=False) as cluster,
    ):
        counter = cluster.actor(Counter, name="counter")
        counter.increment().result()
        retire(cluster, client, "a")
        call = counter.increment()
        wait_for_reason(
            lambda: call.result(0.1), r"within 0\.1 s: no worker is connected; it was not cancelled"
        )
        info = cluster.sandbox("counter").info()
        assert (info.node, info.reason) == (None, "no worker is connected")
        assert info.checkpoint is not None
        client.run_on_scheduler(asks_for_worker)
        client.restart()  # cancels all tasks
        client.run_on_scheduler(asks_for_worker)
