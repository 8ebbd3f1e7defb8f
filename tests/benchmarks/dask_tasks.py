"""Throughput of ordinary Dask tasks on one cluster, alternately with 30 idle actors and without superlearner."""

import time
from collections.abc import Iterator

from distributed import Client, LocalCluster

import superlearner as sl

ACTORS, TASKS = 30, 3000
#: Seconds for the cluster to settle after the plugins are installed or removed.
REST = 5.0


class Idle:
    def ping(self):
        return True


def tasks_per_second(client: Client) -> float:
    began = time.perf_counter()
    futures = client.map(abs, range(TASKS), pure=False)
    assert client.gather(futures) == list(range(TASKS))
    client.cancel(futures)  # releasing the tasks is part of their cost
    return TASKS / (time.perf_counter() - began)


def with_actors(client: Client) -> float:
    with sl.connect(client) as cluster:
        names = [f"idle{n}" for n in range(ACTORS)]
        assert all(cluster.actor(Idle, name=name, durable=False).ping().result() for name in names)
        time.sleep(REST)
        rate = (tasks_per_second(client) + tasks_per_second(client)) / 2
        for name in names:
            cluster.destroy_sandbox(name)
        cluster.uninstall()
    time.sleep(REST)
    return rate


def throughput() -> Iterator[dict[str, float]]:
    """Yield tasks per second. The baseline is measured before and after, so that drift cancels out."""
    with (
        LocalCluster(
            n_workers=3, threads_per_worker=1, host="127.0.0.1", dashboard_address="127.0.0.1:0"
        ) as dask,
        Client(dask) as client,
    ):
        tasks_per_second(client)  # warm up
        while True:
            before, beside = tasks_per_second(client), with_actors(client)
            yield {"with": beside, "without": (before + tasks_per_second(client)) / 2}
