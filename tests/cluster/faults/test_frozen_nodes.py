"""A frozen node is replaced when its lease expires and fenced when it wakes; a minority decides nothing."""

import time
from contextlib import contextmanager

import dask.config
import psutil
import pytest

import superlearner as sl
from superlearner._util.os_compat.signals import is_stopped, send_signal
from superlearner._util.signal_numbers import SIGCONT, SIGSTOP
from tests.support.cluster.apps import shop
from tests.support.cluster.cluster_kit import awaiting
from tests.support.pace import scaled

#: Long enough for a machine that is busy with other tests; the tests of `core` use shorter ones.
LEASE = 2.0


@pytest.fixture(scope="module")
def cluster():
    with dask.config.set({"superlearner.lease": LEASE}), sl.Cluster(nodes=3) as running:
        yield running


@contextmanager
def frozen(cluster, *names):
    """Freeze the worker processes of these nodes; they wake at the end of the block."""
    pids = [node.pid for node in cluster.nodes() if node.name in names]
    for pid in pids:
        send_signal(pid, SIGSTOP)
    try:
        yield
    finally:
        for pid in pids:
            send_signal(pid, SIGCONT)


def statuses(cluster):
    return {node.name: node.status for node in cluster.nodes()}


def test_a_frozen_node_is_replaced_and_fenced_when_it_wakes(cluster, fresh):
    sandbox = cluster.create_sandbox(fresh, shop(), node="alpha")
    assert [sandbox.call("counter", "increment") for _ in range(3)] == [1, 2, 3]
    sandbox.checkpoint()
    host = psutil.Process(sandbox.info().pid)
    with awaiting(cluster, "node_joined", node="alpha") as rejoined:
        with frozen(cluster, "alpha"):
            began = time.monotonic()
            assert sandbox.call("counter", "value", timeout=15, idempotent=True) == 3
            assert time.monotonic() - began > LEASE / 4, "the failover waited for its lease to expire"
            assert sandbox.info().node in {"beta", "gamma"}
            assert sandbox.info().epoch == 2
            assert is_stopped(host.pid), "suspended, while its worker could do nothing"
            assert statuses(cluster)["alpha"] == "down"
        rejoined()
    assert not host.is_running()
    assert statuses(cluster)["alpha"] == "up"
    kinds = [
        event.kind for event in cluster.events() if event.node == "alpha" and event.kind.startswith("node_")
    ]
    assert kinds[-4:] == ["node_suspected", "node_lost", "node_fenced", "node_joined"]
    assert cluster._session.ask("inventory")["alpha"]["instances"] == [], "the fenced one is forgotten"
    assert sandbox.call("counter", "increment") == 4
    with awaiting(cluster, "checkpoint_stored", sandbox=fresh) as stored:
        sandbox.checkpoint()
        assert "alpha" in stored().detail["nodes"], "it is reachable again at its old address"
    cluster.destroy_sandbox(fresh)


@pytest.mark.slow
@pytest.mark.full
def test_node_recovers_fully_after_long_partition(fresh):
    lease = scaled(0.5)  # nodes that wait for a CPU would lose shorter leases
    with dask.config.set({"superlearner.lease": lease}), sl.Cluster(nodes=3) as parted:
        sandbox = parted.create_sandbox(fresh, shop(), node="beta")
        sandbox.checkpoint()
        with awaiting(parted, "node_joined", node="alpha") as rejoined:
            with parted.chaos.partition([["alpha"], ["beta", "gamma"]]):
                time.sleep(3.6 * lease)  # it stays suspended, and rejoins once
            rejoined()
        assert {node.name: node.health for node in parted.nodes()}["alpha"] == "healthy"
        assert parted.status().healthy_nodes == 3
        sandbox.call("counter", "increment")
        assert "alpha" in sandbox.checkpoint()["nodes"], "the others know that it is back"
        assert sandbox.migrate("alpha").target == "alpha"
        assert parted.chaos.kill_node("alpha")


@pytest.mark.slow
@pytest.mark.full
def test_requests_to_lost_sandbox_time_out_without_quorum(fresh):
    settings = {"superlearner.lease": scaled(0.5), "superlearner.call-timeout": 0.5}
    with dask.config.set(settings), sl.Cluster(nodes=2) as parted:
        sandbox = parted.create_sandbox(fresh, shop())
        with awaiting(parted, "sandbox_lost", sandbox=fresh) as lost:
            parted.chaos.partition([["scheduler"], ["alpha"], ["beta"]])
            lost()
        for ask in (
            sandbox.checkpoint,
            lambda: sandbox.restore(1, 1),
            lambda: sandbox.reload(shop()),
            lambda: sandbox.cast("counter", 5),
            lambda: sandbox.send("counter", 5),
            lambda: sandbox.call("counter", "value"),
        ):
            with pytest.raises(sl.NoQuorum, match="no quorum") as refused:
                ask()
            assert refused.value.definite
        parted.chaos.heal()


@pytest.mark.slow
@pytest.mark.full
def test_node_that_wakes_within_lease_continues(cluster, fresh):
    sandbox = cluster.create_sandbox(fresh, shop(), node="beta")
    sandbox.call("counter", "increment")
    with awaiting(cluster, "node_recovered", node="beta") as recovered:
        with awaiting(cluster, "node_suspected", node="beta") as suspected, frozen(cluster, "beta"):
            suspected()
            assert statuses(cluster)["beta"] == "suspected"
        recovered()
    assert sandbox.call("counter", "value") == 1
    assert sandbox.info().epoch == 1
    cluster.destroy_sandbox(fresh)


@pytest.mark.slow
def test_decisions_pause_without_quorum_and_then_resume(cluster, fresh):
    staying = cluster.create_sandbox(f"{fresh}-a", shop(), node="gamma")
    leaving = cluster.create_sandbox(f"{fresh}-b", shop(), node="alpha")
    leaving.call("counter", "increment")
    leaving.checkpoint()
    with awaiting(cluster, "sandbox_restarted", sandbox=leaving.id) as restarted:
        with awaiting(cluster, "sandbox_lost") as lost, frozen(cluster, "alpha", "beta"):
            lost()
            assert cluster.status().quorum is False
            assert staying.call("counter", "increment") == 1, "a node with a valid lease keeps serving"
            with pytest.raises(sl.NoQuorum, match="no quorum"):
                cluster.create_sandbox(f"{fresh}-c", shop())
            with pytest.raises(sl.NoQuorum):
                cluster.migrate_sandbox(staying.id)
            with pytest.raises(sl.NoQuorum):
                leaving.call("counter", "value", timeout=1.0)
            assert leaving.info().status == "lost"
        restarted()
    assert leaving.call("counter", "value", timeout=15) == 1
    assert cluster.status().quorum is True
    for sandbox in (staying, leaving):
        cluster.destroy_sandbox(sandbox.id)


@pytest.mark.slow
@pytest.mark.full
def test_both_sides_continue_under_availability(fresh):
    settings = {"superlearner.lease": LEASE, "superlearner.partition": "availability"}
    with dask.config.set(settings), sl.Cluster(nodes=3) as cluster:
        sandbox = cluster.create_sandbox(fresh, shop(), node="alpha")
        host = psutil.Process(sandbox.info().pid)
        with awaiting(cluster, "node_joined", node="alpha") as rejoined:
            with frozen(cluster, "alpha", "beta"):
                assert sandbox.call("counter", "increment", timeout=15, idempotent=True) == 1
                assert sandbox.info().node == "gamma"
                assert host.is_running(), "the old instance is alive: this policy allows two owners"
            rejoined()
        host.wait(5)
