"""Connecting to a cluster with Dask's objects and options, from a script, a notebook or a task."""

import asyncio
import inspect
import subprocess
import sys
import time

import dask
import pytest
from distributed import Client, LocalCluster

import superlearner as sl
from superlearner import errors, setting
from superlearner.cluster.wire.channel import INSTALLED_TOPIC
from tests.support.cluster.apps import Counter
from tests.support.cluster.cluster_kit import awaiting, dask_by_hand, run, start_worker


def test_dasks_client_takes_a_cluster(cluster):
    with Client(cluster, set_as_default=False) as client:
        assert client.submit(sum, [1, 2]).result() == 3
    with cluster.get_client() as client:
        assert client.submit(sum, [1, 2]).result() == 3
    assert cluster.scheduler_address == cluster.address


def test_a_task_finds_its_own_cluster(cluster, fresh):
    def task(target):
        return sl.connect().call(target, "increment")

    async def async_task(target):
        async with sl.connect(asynchronous=True) as there:
            return await there.call(target, "increment")

    cluster.create_sandbox(fresh, Counter)
    with cluster.get_client() as client:
        assert [client.submit(task, f"{fresh}/Counter", pure=False).result() for _ in range(2)] == [1, 2]
        assert client.submit(async_task, f"{fresh}/Counter").result() == 3


def test_an_actor_starts_no_other_cluster(cluster):
    class Connects:
        def connect(self):
            sl.connect()

    with pytest.raises(errors.ClusterNotFound, match=r"cannot start one.*Pass cluster\.scheduler_address"):
        cluster.actor(Connects).connect().result()


def test_a_closed_client_leaves_no_timer_that_could_log_a_timeout(cluster):
    with cluster.get_client() as client:
        assert client.submit(abs, -1).result() == 1
    assert client.scheduler_comm.stopped.is_set()


def test_an_asynchronous_client_used_synchronously_is_refused_immediately(cluster):
    async def mistake():
        async with Client(cluster.address, security=cluster.security, asynchronous=True) as client:
            with pytest.raises(sl.InvalidSpec, match="await connect"):
                sl.connect(client)

    run(mistake())


@pytest.mark.slow
def test_concurrent_first_connections_start_one_control_plane(tmp_path):
    async def connect_twice(address):
        connections = await asyncio.gather(*(sl.connect(address, asynchronous=True) for _ in range(2)))
        for connection in connections:
            await connection.close()

    with dask_by_hand(tmp_path, ["alpha"]) as address, Client(address, set_as_default=False) as client:
        client.wait_for_workers(1)
        run(connect_twice(address))
        assert len(client.get_events(INSTALLED_TOPIC)) == 1


@pytest.mark.slow
@pytest.mark.full
def test_local_cluster_honours_dashboard_link_but_not_scheduler_timeouts(
    monkeypatch,
):
    monkeypatch.setenv("DASK_DISTRIBUTED__SCHEDULER__IDLE_TIMEOUT", "1s")
    monkeypatch.setenv("DASK_DISTRIBUTED__SCHEDULER__WORKER_TTL", "1s")

    def ends(dask_scheduler):
        return dask_scheduler.idle_timeout, dask_scheduler.worker_ttl

    with (
        dask.config.set({"distributed.dashboard.link": "/user/ann/proxy/{port}/status"}),
        sl.Cluster(n_workers=1, dashboard=True) as cluster,
    ):
        assert cluster.dashboard_link == cluster.dashboard
        assert cluster.dashboard_link.startswith("/user/ann/proxy/")
        with cluster.get_client() as client:
            assert client.run_on_scheduler(ends) == (None, 300)
        cluster.scale(2)
        assert len(cluster.nodes()) == 2
        cluster.scale(1)
        assert len(cluster.nodes()) == 1


@pytest.mark.slow
@pytest.mark.full
def test_a_local_cluster_follows_the_tasks_and_keeps_nodes_with_sandboxes():
    with sl.Cluster(n_workers=1) as cluster, cluster.get_client() as client:
        cluster.create_sandbox("shop", Counter)
        with awaiting(cluster, "node_joined") as joined:
            cluster.adapt(maximum=2, interval="100ms")
            tasks = client.map(time.sleep, [0.5] * 40, pure=False)
            joined()
        with awaiting(cluster, "node_drained") as drained:
            client.cancel(tasks)
            drained()
        assert cluster.call("shop/Counter", "increment") == 1


def test_conflicting_node_count_options_are_rejected():
    with pytest.raises(sl.InvalidSpec, match="are aliases; nothing was started"):
        sl.Cluster(nodes=2, n_workers=3)


@pytest.mark.slow
@pytest.mark.full
def test_the_first_sandbox_waits_for_the_first_worker(tmp_path):
    with dask_by_hand(tmp_path, []) as address, sl.connect(address) as cluster:
        with pytest.raises(errors.Unsupported, match="Use the tool that started them"):
            cluster.adapt()
        worker = start_worker(tmp_path, address, "late")
        try:
            assert cluster.create_sandbox("shop", Counter).call("Counter", "increment") == 1
        finally:
            worker.terminate()
            worker.wait(20)


def test_settings_take_dasks_durations_and_a_wrong_one_is_named():
    with dask.config.set({"superlearner.lease": "500 ms"}):
        assert setting.get("lease") == 0.5
    with (
        dask.config.set({"superlearner.lease": "soon"}),
        pytest.raises(sl.InvalidSpec, match=r"superlearner\.lease is 'soon'"),
    ):
        setting.get("lease")


def test_options_appear_in_signatures():
    assert "resources=Resources()" in str(inspect.signature(sl.Cluster.create_sandbox))
    assert "restart='permanent'" in str(inspect.signature(sl.child))
    assert "max_restarts=3" in str(inspect.signature(sl.supervisor))


def test_dask_cluster_is_accepted_unless_misconfigured():
    async def use():
        async with LocalCluster(
            n_workers=1, processes=False, dashboard_address="127.0.0.1:0", asynchronous=True
        ) as there:
            with (
                dask.config.set({"superlearner.lease": "10 ms"}),
                pytest.raises(sl.InvalidSpec, match=r"nothing was started\. superlearner\.lease is 0\.01"),
            ):
                await sl.connect(there, asynchronous=True)
            async with sl.connect(there, asynchronous=True) as cluster:
                sandbox = await cluster.create_sandbox("shop", Counter)
                assert await sandbox.call("Counter", "increment") == 1
                with pytest.raises(
                    sl.InvalidSpec, match="interval='often' is not a valid duration; nothing was changed"
                ):
                    cluster.adapt(interval="often")
                with pytest.raises(sl.InvalidSpec, match="n='two' must be a non-negative integer"):
                    cluster.scale("two")
                adaptive = cluster.adapt(minimum=1, maximum=1, interval=".5s")
                adaptive.stop()
                assert adaptive.interval == 0.5

    run(use())


_UNCLOSED = """
import time

import superlearner as sl

if __name__ == "__main__":
    with sl.Cluster(nodes=1) as cluster:
        client = cluster.get_client()
        print(client.submit(sum, [1, 2]).result())
    while client.status != "closed":  # nothing signals it
        time.sleep(0.01)
"""


@pytest.mark.slow
@pytest.mark.full
def test_unclosed_client_exits_quietly_with_its_cluster(tmp_path):
    script = tmp_path / "unclosed.py"
    script.write_text(_UNCLOSED)
    ended = subprocess.run([sys.executable, script], capture_output=True, text=True, check=True, timeout=60)
    assert (ended.stdout, ended.stderr) == ("3\n", "")
