"""The dual manager: falling back to the local machine, and promoting a sandbox to the cluster."""

import asyncio
import subprocess
import sys
import threading
from collections.abc import Callable
from dataclasses import replace

import psutil
import pytest

import superlearner as sl
from superlearner.cluster.client.connection.transport import ClusterTransport
from superlearner.cluster.storage.state_dir import StateDirectory
from superlearner.errors import CheckpointFailed
from tests.support.cluster.apps import Counter, shop
from tests.support.cluster.cluster_kit import awaiting, run
from tests.support.cluster.contract_kit import listening

pytestmark = pytest.mark.slow


@pytest.fixture(scope="module")
def manager(cluster):
    with sl.DualSandboxManager(cluster) as opened:
        yield opened


def ids(manager) -> dict[str, str]:
    return {info.id: info.node for info in manager.sandboxes()}


class Asked:
    """Sits between a manager and its cluster, and handles each verb in `does` with the given function."""

    def __init__(self, monkeypatch, **does: Callable) -> None:
        real = ClusterTransport.ask

        async def ask(link, verb, **kwargs):
            if verb in does:
                return await does[verb](lambda: real(link, verb, **kwargs))
            return await real(link, verb, **kwargs)

        monkeypatch.setattr(ClusterTransport, "ask", ask)


class TestWithoutACluster:
    def test_local_fallback_is_explained_by_an_event(self, unused_port):
        with sl.DualSandboxManager(f"tcp://127.0.0.1:{unused_port}") as manager:
            sandbox = manager.create_sandbox("shop", shop())
            assert (sandbox.call("counter", "increment"), sandbox.info().node) == (1, "local")
            (why,) = manager.events(kind="sandbox_kept_local")
            assert (
                f"no cluster is responding: No Dask scheduler is responding at tcp://127.0.0.1:{unused_port}"
                in why.reason
            )
            with pytest.raises(sl.MoveFailed, match="no cluster is responding"):
                manager.promote("shop")
            assert sandbox.call("counter", "increment") == 2

    def test_cluster_without_quorum_falls_back_to_local(self, manager, fresh, monkeypatch):
        async def status(real):
            return replace(await real(), quorum=False)

        Asked(monkeypatch, status=status)
        assert manager.create_sandbox(fresh, shop()).info().node == "local"
        (why,) = manager.events(kind="sandbox_kept_local", sandbox=fresh)
        assert why.reason == "the cluster has no quorum"

    def test_quorum_refusal_falls_back_to_local(self, manager, fresh, monkeypatch):
        async def create(real):
            raise sl.NoQuorum(1, 3)

        Asked(monkeypatch, create=create)
        assert manager.create_sandbox(fresh, shop()).info().node == "local"


def test_invalid_cluster_is_rejected():
    with pytest.raises(sl.InvalidSpec, match="is not a valid cluster"):
        sl.DualSandboxManager(3)


def test_sandbox_locations_are_listed(manager, fresh):
    manager.create_sandbox(f"{fresh}-a", shop(), node="beta")
    manager.create_sandbox(f"{fresh}-b", shop(), node="local")
    assert ids(manager)[f"{fresh}-a"] == "beta"
    assert ids(manager)[f"{fresh}-b"] == "local"
    assert [node.name for node in manager.nodes()] == ["alpha", "beta", "gamma", "local"]
    for id in (f"{fresh}-a", f"{fresh}-b"):
        with pytest.raises(sl.SandboxExists):
            manager.create_sandbox(id, shop())
        with pytest.raises(sl.SandboxExists):
            manager.create_sandbox(id, shop(), node="local")


class TestPromotion:
    def test_promotion_moves_state_and_leaks_nothing(self, manager, cluster, fresh):
        sandbox = manager.create_sandbox(fresh, shop(), node="local")
        for _ in range(3):
            sandbox.call("counter", "increment")
        before = sandbox.info()
        moved = manager.promote(fresh, node="gamma")
        assert (moved.source, moved.target, moved.bytes > 0) == ("local", "gamma", True)
        assert list(moved.phases) == ["quiesce", "start"]
        assert sandbox.call("counter", "increment") == 4
        after = sandbox.info()
        assert (after.node, after.epoch) == ("gamma", moved.epoch)
        assert moved.epoch > before.epoch
        assert not psutil.pid_exists(before.pid)
        assert cluster.call(f"{fresh}/counter", "value") == 4
        assert ids(manager)[fresh] == "gamma"
        kinds = [event.kind for event in manager.story(fresh)]
        assert kinds.index("sandbox_moving") < kinds.index("sandbox_moved") < kinds.index("sandbox_destroyed")
        with pytest.raises(sl.MoveFailed, match="already running in the cluster"):
            manager.promote(fresh)
        sandbox.stop()
        assert manager.create_sandbox(fresh, shop(), node="local").call("counter", "value") == 0

    def test_promotion_replicates_before_it_returns(self, manager, cluster, fresh):
        sandbox = manager.create_sandbox(fresh, shop(), node="local", checkpoint=sl.Checkpoint(every=None))
        sandbox.call("counter", "increment")
        manager.promote(fresh, node="alpha")
        with awaiting(cluster, "node_joined", node="alpha") as joined:
            cluster.chaos.kill_node("alpha")
            assert sandbox.call("counter", "value", timeout=15) == 1
            joined()

    def test_promotion_loses_and_duplicates_no_call(self, manager, fresh):
        sandbox = manager.create_sandbox(fresh, shop(), node="local")
        answers: list[list[int]] = [[], [], []]
        ready, enough = threading.Barrier(4), threading.Event()

        def call(mine: list[int]) -> None:
            mine.append(sandbox.call("counter", "increment", timeout=30))
            ready.wait()
            while not enough.is_set():
                mine.append(sandbox.call("counter", "increment", timeout=30))

        callers = [threading.Thread(target=call, args=(mine,)) for mine in answers]
        for caller in callers:
            caller.start()
        ready.wait()
        manager.promote(fresh)
        last = sandbox.call("counter", "increment", timeout=30)
        enough.set()
        for caller in callers:
            caller.join()
        counted = [*(value for mine in answers for value in mine), last]
        assert sorted(counted) == list(range(1, len(counted) + 1))
        assert all(mine == sorted(mine) for mine in answers)

    def test_promotion_loses_and_reorders_no_message(self, cluster, fresh):
        async def work():
            async with sl.DualSandboxManager(cluster, asynchronous=True) as manager:
                sandbox = await manager.create_sandbox(fresh, listening(), node="local")
                promoted = asyncio.create_task(manager.promote(fresh))
                sent = 0
                while not promoted.done() or sent < 100:
                    await sandbox.send("listener", sent)
                    sent += 1
                    await asyncio.sleep(0)
                await promoted
                heard = await sandbox.call("listener", "all", timeout=30)
                assert heard == [("info", number) for number in range(sent)]
                await sandbox.stop()

        run(work())

    @pytest.mark.parametrize(
        ("node", "why"), [("nowhere", "no node 'nowhere'"), ("local", "no node 'local'")]
    )
    def test_refused_promotion_resumes_local_sandbox(self, manager, fresh, node, why):
        sandbox = manager.create_sandbox(fresh, shop(), node="local")
        sandbox.call("counter", "increment")
        with pytest.raises(sl.MoveFailed, match=why) as caught:
            manager.promote(fresh, node=node)
        assert caught.value.definite
        assert sandbox.call("counter", "increment") == 2
        assert ids(manager)[fresh] == "local"
        assert manager.promote(fresh).source == "local", "it may be tried again"

    def test_promotion_with_duplicate_id_changes_nothing(self, manager, cluster, fresh):
        mine = manager.create_sandbox(fresh, shop(), node="local")
        theirs = cluster.create_sandbox(fresh, shop())
        theirs.call("counter", "increment")
        with pytest.raises(sl.MoveFailed, match="already has a sandbox with that id"):
            manager.promote(fresh)
        assert mine.call("counter", "value") == 0
        assert theirs.call("counter", "value") == 1

    def test_promotion_of_missing_or_stopped_sandbox_fails(self, manager, fresh):
        with pytest.raises(sl.NoSandbox):
            manager.promote("nowhere")
        manager.create_sandbox(fresh, shop(), node="local", restart="temporary")
        with awaiting(manager, "sandbox_failed", sandbox=fresh) as failed:
            manager.chaos.kill_sandbox(fresh)
            failed()
        with pytest.raises(sl.MoveFailed, match="it is failed"):
            manager.promote(fresh)

    def test_promotion_with_lost_reply_keeps_only_local_sandbox(self, manager, cluster, fresh, monkeypatch):
        async def create(real):
            await real()
            raise sl.NoConnection("the control plane", "cut")

        sandbox = manager.create_sandbox(fresh, shop(), node="local")
        sandbox.call("counter", "increment")
        Asked(monkeypatch, create=create)
        with pytest.raises(sl.MoveFailed, match="cut") as caught:
            manager.promote(fresh)
        assert caught.value.definite
        monkeypatch.undo()
        assert fresh not in {info.id for info in cluster.sandboxes()}
        assert sandbox.call("counter", "increment") == 2

    @pytest.mark.parametrize("trouble", ["was not stored", "does not pickle"])
    def test_promotion_is_undone_if_the_cluster_cannot_store_the_state(
        self, manager, cluster, fresh, monkeypatch, trouble
    ):
        async def checkpoint(real):
            if trouble == "does not pickle":
                raise CheckpointFailed(fresh, "it does not pickle")
            return {**await real(), "trouble": "the disk is full"}

        sandbox = manager.create_sandbox(fresh, shop(), node="local")
        sandbox.call("counter", "increment")
        Asked(monkeypatch, checkpoint=checkpoint)
        with pytest.raises(sl.MoveFailed, match=trouble):
            manager.promote(fresh)
        assert fresh not in ids(cluster)
        assert sandbox.call("counter", "increment") == 2

    def test_uncertain_promotion_is_undone_when_cluster_returns(self, manager, cluster, fresh, monkeypatch):
        async def create(real):
            await real()
            raise sl.NoConnection("the control plane", "cut")

        async def gone(real):
            raise sl.ClusterClosed("The connection is closed.")

        sandbox = manager.create_sandbox(fresh, shop(), node="local")
        Asked(monkeypatch, create=create, destroy=gone)
        with pytest.raises(sl.MoveFailed, match="destroyed as soon as the cluster responds again") as caught:
            manager.promote(fresh)
        assert not caught.value.definite
        monkeypatch.undo()
        assert sandbox.call("counter", "increment") == 1
        assert fresh in {info.id for info in cluster.sandboxes()}
        sides = manager._session.transport._transports
        manager._session.run(sides._remote.close())
        manager.create_sandbox(f"{fresh}-next", Counter)  # looks for the cluster again
        assert fresh not in {info.id for info in cluster.sandboxes()}
        assert sandbox.call("counter", "increment") == 2

    def test_a_reconnect_spares_the_namesake_of_another_client(self, manager, cluster, fresh, monkeypatch):
        async def cut(real):
            raise sl.NoConnection("the control plane", "cut")

        sandbox = manager.create_sandbox(fresh, shop(), node="local")
        Asked(monkeypatch, create=cut, spec=cut)
        with pytest.raises(sl.MoveFailed, match="destroyed as soon as the cluster responds again"):
            manager.promote(fresh)
        monkeypatch.undo()
        namesake = cluster.create_sandbox(fresh, shop())
        manager._session.run(manager._session.transport._transports._remote.close())
        manager.create_sandbox(f"{fresh}-next", Counter)  # looks for the cluster again
        assert namesake.call("counter", "increment") == sandbox.call("counter", "increment") == 1

    def test_promotion_does_not_start_if_it_cannot_be_recorded(self, cluster, fresh, tmp_path, monkeypatch):
        with sl.DualSandboxManager(cluster, state_dir=tmp_path) as manager:
            sandbox = manager.create_sandbox(fresh, shop(), node="local")

            def full(self, sandbox, doubt):
                if doubt:
                    raise OSError(28, "No space left on device")

            monkeypatch.setattr(StateDirectory, "mark_move", full)
            with pytest.raises(sl.MoveFailed, match="No space left"):
                manager.promote(fresh)
            assert fresh not in {info.id for info in cluster.sandboxes()}
            assert sandbox.call("counter", "increment") == 1

    def test_cancelled_promotion_resumes_local_sandbox(self, cluster, fresh, monkeypatch):
        async def work():
            async with sl.DualSandboxManager(cluster, asynchronous=True) as manager:
                sandbox = await manager.create_sandbox(fresh, shop(), node="local")
                asked = asyncio.Event()

                async def create(real):
                    asked.set()
                    await asyncio.Event().wait()

                Asked(monkeypatch, create=create)
                promotion = asyncio.create_task(manager.promote(fresh))
                await asked.wait()
                waiting = asyncio.create_task(sandbox.call("counter", "increment"))
                promotion.cancel()
                with pytest.raises(asyncio.CancelledError):
                    await promotion
                assert await waiting == 1

        run(work())

    def test_call_waiting_for_promotion_times_out(self, cluster, fresh, monkeypatch):
        async def work():
            async with sl.DualSandboxManager(cluster, asynchronous=True) as manager:
                sandbox = await manager.create_sandbox(fresh, shop(), node="local")
                asked, go_on = asyncio.Event(), asyncio.Event()

                async def create(real):
                    asked.set()
                    await go_on.wait()
                    return await real()

                Asked(monkeypatch, create=create)
                promotion = asyncio.create_task(manager.promote(fresh))
                await asked.wait()
                with pytest.raises(sl.CallTimeout, match=r"within 0\.05 s"):
                    await sandbox.call("counter", "increment", timeout=0.05)
                go_on.set()
                await promotion
                assert await sandbox.call("counter", "value") == 0
                await sandbox.stop()

        run(work())


CRASHES = """
import sys, os
import superlearner as sl
from superlearner.cluster.client.connection.transport import ClusterTransport
from distributed import Security
from superlearner.errors import CheckpointFailed
from tests.support.cluster.apps import shop
real = ClusterTransport.ask
async def ask(link, verb, **kwargs):
    if verb == "create":
        if {arrives}:
            await real(link, verb, **kwargs)
        os._exit(0)
    return await real(link, verb, **kwargs)
ClusterTransport.ask = ask
security = Security(**{security!r})
manager = sl.DualSandboxManager({address!r}, security=security, state_dir={path!r})
manager.create_sandbox({id!r}, shop(), node="local").call("counter", "increment")
manager.promote({id!r})
"""


@pytest.mark.parametrize("arrives", [True, False])
def test_crash_during_promotion_leaves_one_sandbox(cluster, fresh, tmp_path, arrives):
    keys = ("tls_ca_file", "tls_client_key", "tls_client_cert")
    security = {"require_encryption": True} | {name: getattr(cluster.security, name) for name in keys}
    code = CRASHES.format(
        address=cluster.address,
        security=security,
        path=str(tmp_path),
        id=fresh,
        arrives=arrives,
    )
    subprocess.run([sys.executable, "-c", code], check=True, timeout=60)
    with sl.LocalSandboxManager(tmp_path) as alone:
        (told,) = alone.events(kind="sandbox_not_restored")
        assert "only the cluster knows" in told.reason
        assert alone.sandboxes() == []
        with pytest.raises(sl.SandboxExists):
            alone.create_sandbox(fresh, shop())
    with sl.DualSandboxManager(cluster, state_dir=tmp_path) as manager:
        assert manager.call(f"{fresh}/counter", "value", timeout=15) == 1
        assert len([info for info in manager.sandboxes() if info.id == fresh]) == 1
        assert (manager.sandbox(fresh).info().node == "local") is not arrives
    assert (tmp_path / "sandboxes" / fresh).exists() is not arrives


def test_cluster_loss_affects_only_remote_sandboxes():
    with sl.Cluster(nodes=1) as own, sl.DualSandboxManager(own) as manager:
        away = manager.create_sandbox("away", shop())
        here = manager.create_sandbox("here", shop(), node="local")
        own.close()
        with pytest.raises(sl.SuperlearnerError) as caught:
            away.call("counter", "value")
        assert caught.value.code in {"cluster_not_found", "no_connection"}
        with pytest.raises(sl.ClusterNotFound, match="is not responding"):
            away.call("counter", "value")
        assert here.call("counter", "increment") == 1
        assert ids(manager) == {"here": "local"}
        assert manager.status().nodes == ("local",)
        assert manager.create_sandbox("next", shop()).info().node == "local"
        with pytest.raises(sl.MoveFailed, match="no cluster is responding"):
            manager.promote("here")
