"""Without a state directory, a durable reply survives the loss of its host. Loopback addresses stand for hosts."""

import asyncio
import ctypes

import dask
import pytest
from distributed import Client

import superlearner as sl
from superlearner.cluster.control import distances
from superlearner.cluster.control.plane import ControlPlane
from superlearner.cluster.node import replicator
from superlearner.cluster.wire.processes import machine_id
from superlearner.core.durability.replies import REQUIRED_TIMEOUT, Replication
from superlearner.core.durability.separation import OTHER_HOST, OTHER_JOB
from superlearner.core.scheduling.placement import Domain
from tests.support.cluster.cluster_kit import end, start_worker
from tests.support.cluster.host_kit import Counter, spec_cluster, wait_for
from tests.support.cluster.replica_kit import Node, in_a_loop, until, version
from tests.support.pace import scaled

FAR = ("gamma", "tcp://127.0.0.3:1")


@pytest.mark.parametrize(
    ("domain", "machine", "distance"),
    [
        (Domain("compute"), "another", OTHER_HOST),
        (Domain("login"), "a container", 0),
        (Domain("login", "job"), None, OTHER_JOB),
        (Domain("login-infiniband"), machine_id(), 0),
    ],
    ids=["elsewhere", "same address", "in a job", "same machine"],
)
def test_the_control_plane_is_elsewhere_only_if_address_and_machine_differ(domain, machine, distance):
    assert distances.distance_to_control_plane(domain, machine, "tcp://login:8786") == distance


@pytest.mark.parametrize(
    ("control_plane", "size_limit", "expected"),
    [
        (OTHER_HOST, 100, Replication(("beta",), on_control_plane=True)),
        (OTHER_HOST, 1, Replication(("beta",), confined=True)),
        (0, 100, Replication(("beta",), confined=True)),
    ],
)
@in_a_loop
async def test_a_lost_peers_host_counts_until_the_peer_is_replaced(
    tmp_path, monkeypatch, control_plane, size_limit, expected
):
    monkeypatch.setattr(replicator, "MAX_LEFT_SIZE", size_limit)
    async with Node(tmp_path) as alpha, Node(tmp_path, "beta") as beta:
        alpha.confirms = True
        alpha.peers.on_distances({}, control_plane)
        alpha.peers.on_lost(FAR[1])
        monkeypatch.setattr(replicator, "replica_timeout", lambda *_, **__: scaled(10))
        assert await alpha.replicate(version(1), [beta.peer, FAR], replies_wait=True) == expected
        assert await alpha.replicate(version(2), [beta.peer, FAR]) == Replication(("beta",)), "not durable"


@pytest.mark.slow
@pytest.mark.timeout(300)
@pytest.mark.parametrize(
    "copy_on",
    [
        "a busy host",
        pytest.param("a remote control plane", marks=pytest.mark.full),
        pytest.param("a control plane outside the job", marks=pytest.mark.full),
    ],
)
@in_a_loop
async def test_acknowledged_writes_survive_both_workers_of_a_host(tmp_path, monkeypatch, copy_on):
    if copy_on == "a remote control plane":
        monkeypatch.setattr(distances, "machine_id", lambda: "another machine")
    elif copy_on == "a control plane outside the job":
        monkeypatch.setattr(ControlPlane, "failure_domain", lambda *_: Domain("127.0.0.2", "job"))
    workers = []

    def block(marker, seconds):
        """Hold the GIL."""
        libc = ctypes.PyDLL(None)
        libc.mkdir(bytes(marker), 0o700)
        libc.sleep(seconds)

    def start(name, host):
        options = ["--no-nanny", "--dashboard-address", f"{host}:0"]
        workers.append(
            start_worker(tmp_path, there.scheduler_address, name, options, where=lambda _: (host, []))
        )

    with dask.config.set({"superlearner.lease": 60}):
        async with (
            spec_cluster(tmp_path) as there,
            Client(there, asynchronous=True, set_as_default=False) as client,
            sl.connect(there, asynchronous=True, state_dir=False) as cluster,
        ):
            try:
                start("a0", "127.0.0.2")
                start("a1", "127.0.0.2")
                if copy_on != "a control plane outside the job":
                    start("b0", "127.0.0.3")
                await wait_for(cluster.nodes, len(workers))
                counter = await cluster.actor(Counter, name="counter", durable=True, node="a0")
                assert await counter.add() == 1
                if len(workers) == 3:
                    _busy = client.submit(block, tmp_path / "busy", int(REQUIRED_TIMEOUT) + 1, workers=["b0"])
                    await until((tmp_path / "busy").exists)
                assert [await counter.add() for _ in range(5)] == [2, 3, 4, 5, 6]
                for worker in workers[:2]:
                    worker.kill()
                if len(workers) == 2:
                    start("next", "127.0.0.2")
                assert await counter.add() == 7
            finally:
                await asyncio.to_thread(end, workers)
