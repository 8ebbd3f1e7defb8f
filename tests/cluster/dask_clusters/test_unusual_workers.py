"""Every worker runs actors, or says why not."""

import errno
import fcntl
import os
import socket

import dask
import pytest
from distributed import Client

import superlearner as sl
from superlearner.cluster.control.node_names import NodeNames
from superlearner.cluster.node.plugin import NodePlugin
from superlearner.cluster.storage.nanny_folder import ReplicaFolder
from superlearner.core.spec import validate_id
from superlearner.errors import Unsupported
from tests.support.cluster.host_kit import Counter, spec_cluster, wait_for
from tests.support.cluster.replica_kit import disk_full, in_a_loop

#: As the Kubernetes operator names workers.
LONG = "nightly-demand-forecast-production-eu-west-2027a-default-worker-"


@pytest.fixture
def without_flock(monkeypatch):
    def unsupported(*_):
        raise OSError(errno.ENOSYS, os.strerror(errno.ENOSYS))

    monkeypatch.setattr(fcntl, "flock", unsupported)
    with dask.config.set({"distributed.worker.use-file-locking": False}):
        yield


def test_names_are_distinct_and_change_only_where_they_would_collide():
    released = {LONG + "a": LONG[:63], "gpu.1": "gpu-1", 0: "0"}
    workers = [*released, LONG + "b", "gpu-1", "0", "東", "西"]
    names = NodeNames()
    given = {worker: validate_id(names.of(worker)) for worker in workers}
    assert len(set(given.values())) == len(workers)
    assert released.items() <= given.items()
    names.retain({given[LONG + "b"]})
    assert names.of(LONG + "b") == given[LONG + "b"]
    assert names.of(LONG + "c") == LONG[:63]


def test_a_nanny_adopts_and_deletes_its_replicas_without_flock(tmp_path, without_flock):
    (tmp_path / "replicas").mkdir()
    ReplicaFolder(str(tmp_path / "replicas")).teardown(None)
    assert not list(tmp_path.iterdir())


@pytest.mark.slow
@in_a_loop
async def test_workers_with_long_names_a_contact_address_and_no_flock_run_actors(tmp_path, without_flock):
    with socket.create_server(("127.0.0.1", 0)) as free:
        port = free.getsockname()[1]
    behind_nat = {"name": LONG + "a", "port": port, "contact_address": f"tcp://localhost:{port}"}
    async with (
        spec_cluster(tmp_path, behind_nat) as there,
        sl.connect(there, asynchronous=True, state_dir=False) as cluster,
    ):
        counter = await cluster.actor(Counter, name="counter", durable=True)
        assert await counter.add() == 1
        there.new_spec["options"]["name"] = LONG + "b"
        there.scale(2)
        await there
        nodes = await wait_for(cluster.nodes, 2)
        assert {node.address for node in nodes} == set(there.scheduler.workers)
        await cluster.migrate_sandbox("counter")
        assert await counter.add() == 2


@pytest.mark.slow
@pytest.mark.parametrize("is_late", [False, True])
@in_a_loop
async def test_a_worker_whose_agent_cannot_start_says_why_and_runs_tasks(tmp_path, monkeypatch, is_late):
    monkeypatch.setattr(NodePlugin, "make_state_folder", disk_full)
    async with (
        spec_cluster(tmp_path, *([] if is_late else [{}])) as there,
        Client(there, asynchronous=True, set_as_default=False) as client,
        sl.connect(there, asynchronous=True) as cluster,
    ):
        there.scale(1)
        await there
        with pytest.raises(Unsupported, match=r"Worker 0: .*No space left"):
            await cluster.actor(Counter)
        [alert] = await wait_for(cluster.alerts, 1)
        assert "No space left" in alert.summary
        assert await client.submit(abs, -1) == 1
