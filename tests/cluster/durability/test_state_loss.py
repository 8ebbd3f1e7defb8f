"""On real clusters, state either survives or its loss is reported."""

import fcntl
import os
import time
from pathlib import Path

import psutil
import pytest
from distributed import Client

import superlearner as sl
from superlearner.errors import CheckpointFailed, DrainFailed
from tests.support.cluster.cluster_kit import (
    awaiting,
    dask_by_hand,
    destroy_all,
    end,
    start_worker,
    wait_for_nodes,
)

pytestmark = pytest.mark.slow


class Counter:
    n = 0

    def add(self):
        self.n += 1
        return self.n

    def hold_a_generator(self):
        self.rows = (n for n in ())


class Ledger(Counter):
    """Holds an exclusive lock on its file, as DuckDB does."""

    def __init__(self, folder):
        self.__setstate__((f"{folder}/ledger-{os.getpid()}", 0))

    def __getstate__(self):
        return self.path, self.n

    def __setstate__(self, saved):
        self.path, self.n = saved
        fcntl.lockf(os.open(self.path, os.O_CREAT | os.O_WRONLY), fcntl.LOCK_EX | fcntl.LOCK_NB)


class Wrapper(Counter):
    """Can be pickled, but unpickling recurses forever."""

    def __init__(self, _folder):
        self.inner = []

    def __getattr__(self, name):
        return getattr(self.inner, name)


class Fragile(Counter):
    """Loads only up to a count of 1."""

    def __setstate__(self, saved):
        if saved["n"] > 1:
            raise ValueError("too large to load")
        vars(self).update(saved)


def add(actor, times=1):
    return [actor.add().result(60) for _ in range(times)][-1]


@pytest.fixture
def name(cluster, fresh):
    yield fresh
    destroy_all(cluster)


@pytest.mark.parametrize("cls", [Ledger, Wrapper])
def test_migration_and_drain_roll_back_if_the_state_does_not_load(cluster, name, tmp_path, cls):
    actor = cluster.actor(cls, tmp_path, name=name, node="alpha", durable=False)
    add(actor, 10)
    with pytest.raises(sl.MoveFailed, match="rolled back"):
        cluster.migrate_sandbox(name)
    with pytest.raises(DrainFailed):
        cluster.drain("alpha")
    assert (add(actor), cluster.sandbox(name).info().node) == (11, "alpha")


def test_promotion_rolls_back_if_the_state_does_not_load(cluster, name, tmp_path):
    with sl.DualSandboxManager(cluster) as manager:
        actor = manager.actor(Ledger, tmp_path, name=name, node="local", durable=False)
        add(actor, 10)
        with pytest.raises(sl.MoveFailed, match="BlockingIOError"):
            manager.promote(name)
        assert add(actor) == 11
        assert cluster.sandboxes() == []


def test_interval_sandbox_falls_back_with_an_alert(cluster, name):
    actor = cluster.actor(Fragile, name=name, checkpoint=sl.Checkpoint(every=None))
    for _ in range(2):
        add(actor)
        cluster.sandbox(name).checkpoint()
    with awaiting(cluster, "alert_firing", sandbox=name) as alerted:
        cluster.chaos.kill_sandbox(name)
        alerted()
    assert actor.n == 1
    assert "too large to load" in cluster.events(kind="state_lost", sandbox=name)[0].reason


def test_durable_sandbox_falls_back_only_on_request(cluster, name):
    actor, sandbox = cluster.actor(Fragile, name=name, durable=True), cluster.sandbox(name)
    add(actor)
    loadable = sandbox.checkpoint()
    add(actor)
    cluster.chaos.kill_sandbox(name)
    with pytest.raises(sl.SandboxFailed, match="too large to load"):
        add(actor)
    with pytest.raises(CheckpointFailed, match="no intact checkpoint 99"):
        sandbox.restore(1, 99)
    sandbox.restore(loadable["epoch"], loadable["seq"])
    cluster.chaos.kill_sandbox(name)
    assert actor.n == 1


def test_unpicklable_attribute_does_not_erase_acknowledged_state(cluster, name):
    actor = cluster.actor(Counter, name=name, durable=True)
    add(actor, 3)
    for _ in range(5):
        with pytest.raises(sl.errors.NotSerializable, match="rows"):
            actor.hold_a_generator().result(60)
    cluster.chaos.kill_sandbox(name)
    assert add(actor) == 4


def test_promoted_state_survives_an_immediate_scheduler_crash(cluster, name):
    with sl.DualSandboxManager(cluster) as manager:
        add(manager.actor(Counter, name=name, node="local", durable=True), 3)
        manager.promote(name)
        restart_scheduler(cluster)
    assert add(cluster.actor(name)) == 4


def restart_scheduler(cluster):
    with awaiting(cluster, "reconnected", 60) as reconnected:
        cluster.chaos.kill_scheduler()
        reconnected()


@pytest.mark.full
def test_lost_state_and_its_reset_outlive_the_scheduler(cluster, name):
    actor = cluster.actor(Counter, name=name, durable=True)
    add(actor, 3)
    info = cluster._session.connection_info
    with Client(info.address, security=info.security) as client:
        state_dir = client.run_on_scheduler(
            lambda dask_scheduler: dask_scheduler.plugins["superlearner"].state_path
        )
    for file in Path(state_dir).rglob(f"{name}/*.checkpoint"):
        file.unlink()
    for _ in range(2):
        restart_scheduler(cluster)
        with pytest.raises(sl.StateLost):
            add(actor)
    cluster.ops.reset_sandbox(name, confirm=True)
    restart_scheduler(cluster)
    assert add(actor) == 1


def test_durable_actor_fails_until_reset_when_all_replicas_are_gone(tmp_path):
    with (
        dask_by_hand(tmp_path, ["a", "b"], worker=["--no-nanny"]) as address,
        sl.connect(address, state_dir=False) as cluster,
    ):
        with awaiting(cluster, "node_joined", 60) as joined:
            while len(cluster.nodes()) < 2:
                joined()
        actor = cluster.actor(Counter, name="counter", durable=True)
        add(actor, 20)
        workers = [psutil.Process(node.pid) for node in cluster.nodes()]
        for worker in workers:
            worker.suspend()  # so that neither takes over from the other
        with awaiting(cluster, "sandbox_lost", 60) as lost:
            for worker in workers:
                worker.kill()
            lost()
        replacement = start_worker(tmp_path, address, "c", ["--no-nanny"])
        try:
            with pytest.raises(sl.StateLost):
                cluster.sandbox("counter").checkpoint()  # waits for the new worker
            with pytest.raises(sl.StateLost):
                cluster.restart_sandbox("counter")
            with pytest.raises(sl.StateLost, match="state_dir"):
                add(actor)
            assert cluster.sandbox("counter").reset().status == "running"
            assert add(actor) == 1
        finally:
            end([replacement])


@pytest.mark.full
def test_durable_actor_survives_workers_out_of_memory(tmp_path):
    def hungry(_number):
        data = b"x" * 300 * 2**20
        time.sleep(60)
        return len(data)

    with (
        dask_by_hand(tmp_path, ["a", "b"], worker=["--memory-limit", "300MB"]) as address,
        sl.connect(address, state_dir=False) as cluster,
        Client(address) as client,
    ):
        wait_for_nodes(cluster, 2)
        actor = cluster.actor(Counter, name="counter", durable=True)
        add(actor, 20)
        with (
            awaiting(cluster, "node_lost", 60, node="a") as a,
            awaiting(cluster, "node_lost", 60, node="b") as b,
        ):
            futures = client.map(hungry, range(2))
            a(), b()
        client.cancel(futures)
        assert add(actor) == 21
