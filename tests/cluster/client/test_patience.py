"""Connecting and reconnecting are as patient as Dask."""

import asyncio
from unittest import mock

import dask
import pytest

import superlearner as sl
from superlearner.cluster.client.connection import patience
from superlearner.cluster.control import install
from superlearner.cluster.control.plane import PLUGIN_NAME, ControlPlane
from superlearner.cluster.dask_compat import servers
from superlearner.errors import ClusterSilent
from tests.support.cluster.host_kit import Counter, Tunnel, spec_cluster, wait_for
from tests.support.cluster.replica_kit import in_a_loop
from tests.support.pace import scaled

DASK_TIMEOUT = "distributed.comm.timeouts.connect"


def test_a_scheduler_gets_dasks_timeout_unless_ours_was_changed():
    with dask.config.set({DASK_TIMEOUT: "2 minutes"}):
        assert patience.scheduler_timeout() == 120
        with dask.config.set({"superlearner.connect-timeout": 2}):
            assert patience.scheduler_timeout() == 2


@pytest.mark.slow
@pytest.mark.full
@in_a_loop
async def test_connect_outlasts_the_old_leases_and_shows_progress(tmp_path, monkeypatch, caplog):
    monkeypatch.setattr(patience, "PROGRESS_INTERVAL", 0.5)
    with dask.config.set({"superlearner.lease": 15}):
        for day in (1, 2):
            async with (
                spec_cluster(tmp_path, {}) as there,
                sl.connect(there, state_dir=tmp_path / "state", asynchronous=True) as cluster,
            ):
                counter = await cluster.actor(Counter, name="counter", durable=True, get_if_exists=True)
                assert await counter.add() == day
    assert "more for the previous run's leases to expire" in caplog.text


@pytest.mark.slow
@in_a_loop
async def test_a_connect_that_timed_out_can_be_repeated(tmp_path, monkeypatch):
    monkeypatch.setattr(ControlPlane, "_restore_external", mock.AsyncMock())
    monkeypatch.setattr(install, "safe_expiry", lambda _: 0)
    async with spec_cluster(tmp_path) as there:
        with (
            dask.config.set({"superlearner.start-timeout": scaled(1.5)}),
            pytest.raises(ClusterSilent, match=r"was not ready.*connect again"),
        ):
            await sl.connect(there, state_dir=tmp_path / "state", asynchronous=True)
        there.scheduler.plugins[PLUGIN_NAME].restore()
        async with sl.connect(there, state_dir=tmp_path / "state", asynchronous=True) as cluster:
            assert await cluster.sandboxes() == []


@pytest.mark.slow
@pytest.mark.parametrize("when", [pytest.param("early", marks=pytest.mark.full), "after the workers joined"])
@in_a_loop
async def test_a_connect_whose_start_failed_can_be_repeated(tmp_path, monkeypatch, when):
    async def register_and_fail(comm, **plugin):
        await there.scheduler.register_worker_plugin(comm, **plugin)
        raise OSError("a worker has left")

    async with spec_cluster(tmp_path, {}) as there:
        with monkeypatch.context() as patch:
            if when == "early":
                patch.setattr(
                    servers, "listen_in_process", mock.AsyncMock(side_effect=OSError("no port is left"))
                )
            else:
                patch.setitem(there.scheduler.handlers, "register_worker_plugin", register_and_fail)
            with pytest.raises(sl.ClusterNotFound, match=r"left.*connect again"):
                await sl.connect(there, state_dir=tmp_path / "state", asynchronous=True)
        servers.forget_cached_handlers(there.scheduler)
        async with sl.connect(there, state_dir=tmp_path / "state", asynchronous=True) as cluster:
            counter = await cluster.actor(Counter, durable=True)
            assert await counter.add() == 1


@pytest.mark.full
@pytest.mark.parametrize("returns", [True, pytest.param(False, marks=pytest.mark.full)])
@in_a_loop
async def test_unnamed_actors_last_as_long_as_their_client_may_reconnect(tmp_path, returns):
    own = scaled(1.5)
    settings = {"superlearner.relay": "always", "superlearner.connect-timeout": own, DASK_TIMEOUT: 5 * own}
    async with spec_cluster(tmp_path, {}) as there, sl.connect(there, asynchronous=True) as other:
        with dask.config.set(settings):
            async with (
                Tunnel(there.scheduler.port).running() as tunnel,
                sl.connect(tunnel.address, asynchronous=True) as cluster,
            ):
                counter = await cluster.actor(Counter, durable=True)
                assert await counter.add() == 1
                tunnel.is_down = True
                tunnel.break_connections()
                if returns:
                    asyncio.get_running_loop().call_later(3 * own, setattr, tunnel, "is_down", False)
                    assert await counter.add() == 2
                else:
                    with pytest.raises(sl.ClusterClosed):
                        await cluster.nodes()
                    await wait_for(other.sandboxes, 0)
