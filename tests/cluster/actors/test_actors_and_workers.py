"""What an actor gets from its Dask worker and its OS process: a client, worker resources, environment variables."""

import os
import sys

import dask
import pytest
from distributed import as_completed

import superlearner as sl
from superlearner.errors import NoPlacement
from tests.support.cluster.cluster_kit import dask_by_hand, wait_for_nodes

pytestmark = [pytest.mark.slow, pytest.mark.full]


def submitter():
    """Return a class that is sent by value; importing this module would import Dask in the actor."""

    class Submitter:
        def has_dask(self):
            return "distributed" in sys.modules

        def compute(self):
            import distributed  # noqa: F401 - compute() now probes for a client

            return dask.delayed(os.getpid)().compute() == os.getpid()

        def submit(self, x):
            from distributed import get_client, wait

            future = get_client().submit(abs, x)
            wait(future)
            return future.result()

        async def submit_later(self, x):
            from dask.distributed import get_client

            return await get_client().submit(abs, x)

        def in_block(self, x):
            from distributed import worker_client

            with worker_client() as client:
                return client.submit(abs, x).result()

        def worker(self):
            from distributed import get_worker

            get_worker()

    return Submitter


def test_methods_get_a_client_with_the_keys_of_the_cluster(cluster):
    actor = cluster.actor(submitter())
    assert actor.has_dask().result() is False
    assert actor.compute().result() is True
    assert [actor.submit(-1).result(), actor.submit_later(-2).result(), actor.in_block(-3).result()] == [
        1,
        2,
        3,
    ]
    assert actor.submit(-4).result() == 4
    with pytest.raises(ValueError, match=r"Use get_client\(\)"):
        actor.worker().result()


def test_env_is_set_before_the_class_is_loaded_and_after_a_migration(cluster, fresh):
    class Lookup:
        def __reduce__(self):
            return os.getenv, ("ACTOR_MODE",)

    class Reader:
        def __init__(self, at_load):
            self.at_load = at_load

        def mode(self):
            return os.getenv("ACTOR_MODE")

    reader = cluster.actor(Reader, Lookup(), name=fresh, env={"ACTOR_MODE": "fast"})
    cluster.migrate_sandbox(fresh)
    assert (reader.at_load, reader.mode().result()) == ("fast", "fast")
    assert cluster.actor(Reader, None).mode().result() is None


def test_stop_hook_runs_after_concurrent_calls_are_cancelled(cluster, fresh, tmp_path):
    class Writer:
        def __init__(self, path):
            self.path, self.lines = path, []

        async def run(self):
            import asyncio

            try:
                await asyncio.Event().wait()
            finally:
                self.lines.append("cancelled")

        def __actor_stop__(self):
            self.path.write_text(" ".join([*self.lines, "stopped"]))

    writer = cluster.actor(Writer, tmp_path / "log", name=fresh, max_concurrency=2, durable=False)
    writer.run()
    assert writer.lines == []
    cluster.destroy_sandbox(fresh)
    assert (tmp_path / "log").read_text("utf-8") == "cancelled stopped"


def test_the_resources_and_addresses_of_dask_workers_place_an_actor(tmp_path):
    with (
        dask_by_hand(tmp_path, ["a", "b"], worker=["--resources", "GPU=1"]) as address,
        sl.connect(address) as cluster,
    ):
        wait_for_nodes(cluster, 2)
        first = cluster.actor(submitter(), workers=cluster.nodes()[1].address, resources={"GPU": 1})
        second = cluster.actor(submitter(), resources={"GPU": 1})
        assert [cluster.whereis(actor.key).node for actor in (first, second)] == ["b", "a"]
        with pytest.raises(NoPlacement, match="0 GPU free"):
            cluster.actor(submitter(), resources={"GPU": 1})
        assert first.submit(-1).result() == 1


def test_graphs_and_dasks_as_completed_use_an_actor(cluster):
    class Counter:
        n = 0

        def increment(self):
            self.n += 1
            return self.n

    counter = cluster.actor(Counter)
    with cluster.get_client() as client:
        calls = [dask.delayed(lambda actor: actor.increment().result())(counter) for _ in range(4)]
        assert sorted(client.gather(client.compute(calls))) == [1, 2, 3, 4]
        assert sorted(call.result() for call in as_completed([counter.increment() for _ in range(2)])) == [
            5,
            6,
        ]
