"""The same ordinary classes as actors on superlearner, Dask and Ray, called from a plain script.

The peers save nothing, so superlearner's actors are not durable. Each peer has its fastest settings: Dask calls
workers directly and without TLS, and Ray's results are read-only.
``python tests/benchmarks/actor_calls.py`` compares a read-only call of a durable actor with a plain call.
"""

import asyncio
import logging
import statistics
import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from typing import Any, NamedTuple
from unittest import mock

import cloudpickle
import numpy as np
from isolation import require_loopback_only


class Plain:
    def __init__(self):
        self.n = 0

    def add(self):
        self.n += 1
        return self.n

    def echo(self, value):
        return value


class Waiting:
    async def wait(self):
        await asyncio.sleep(0.05)


class Library(NamedTuple):
    """How to create an actor, to start a call, and to wait for a list of calls."""

    create: Callable[[type], Any]
    call: Callable[..., Any] = lambda actor, method, *args: getattr(actor, method)(*args)
    gather: Callable[[list[Any]], list[Any]] = lambda futures: [future.result() for future in futures]


@contextmanager
def _superlearner(tls: bool) -> Iterator[Library]:
    import superlearner as sl
    from superlearner.cluster.wire import channel

    # A client on another host does not find the node's Unix socket.
    nearby = mock.AsyncMock(return_value=None) if tls else channel.connect_nearby
    with mock.patch.object(channel, "connect_nearby", nearby), sl.Cluster(nodes=3) as cluster:
        yield Library(
            lambda cls: cluster.actor(cls, durable=False, max_concurrency=100 if cls is Waiting else 1)
        )


@contextmanager
def _dask(tls: bool) -> Iterator[Library]:
    require_loopback_only()
    from distributed import Client, LocalCluster, Security

    with (
        LocalCluster(
            host="127.0.0.1",
            n_workers=3,
            threads_per_worker=1,
            dashboard_address=None,
            silence_logs=logging.CRITICAL,
            **({"security": Security.temporary(), "protocol": "tls"} if tls else {}),
        ) as cluster,
        Client(cluster, direct_to_workers=True) as client,
    ):
        yield Library(lambda cls: client.submit(cls, actor=True).result())


@contextmanager
def _ray(_tls: bool) -> Iterator[Library]:
    from peers_ray import _cluster, ray

    ray.cloudpickle.register_pickle_by_value(__import__(__name__))
    with _cluster():
        yield Library(
            lambda cls: ray.remote(num_cpus=0)(cls).remote(),
            lambda actor, method, *args: getattr(actor, method).remote(*args),
            ray.get,
        )


def _milliseconds(work: Callable[[], Any], times: int) -> float:
    work()
    seen = []
    for _ in range(times):
        began = time.perf_counter()
        work()
        seen.append(1e3 * (time.perf_counter() - began))
    return statistics.median(seen)


def read_only(rounds: int = 21) -> dict[str, float]:
    """Return the median milliseconds of a durable actor's read-only call and of a plain call, and their ratio."""
    import superlearner as sl

    class Catalogue(Plain):
        def __init__(self):
            super().__init__()
            self.rows = dict.fromkeys(range(200_000))

        @sl.read_only
        def get(self):
            return self.n

    cloudpickle.register_pickle_by_value(__import__(__name__))
    with sl.Cluster(nodes=3) as cluster:
        durable, plain = cluster.actor(Catalogue, durable=True), cluster.actor(Plain, durable=False)
        turns = [
            (
                _milliseconds(lambda: durable.get().result(), 200),
                _milliseconds(lambda: plain.add().result(), 200),
            )
            for _ in range(rounds)
        ]
    read, call = map(statistics.median, zip(*turns, strict=True))
    return {"read_only": read, "plain": call, "ratio": statistics.median(a / b for a, b in turns)}


def table(name: str, tls: bool = False) -> Iterator[dict[str, float]]:
    """Yield the median milliseconds of each kind of work; with `tls`, as between two hosts."""
    cloudpickle.register_pickle_by_value(__import__(__name__))
    with {"superlearner": _superlearner, "dask": _dask, "ray": _ray}[name](tls) as (create, call, gather):
        plain, waiting = create(Plain), create(Waiting)

        def echo(megabytes: int, times: int) -> float:
            array = np.random.default_rng(0).random(megabytes * 2**17)

            def work() -> None:
                (result,) = gather([call(plain, "echo", array)])
                # Read every page, so that a lazily mapped result is not free.
                assert np.array_equal(result[::512], array[::512])

            return _milliseconds(work, times)

        while True:
            yield {
                "call": _milliseconds(lambda: gather([call(plain, "add")]), 1000),
                "500_in_flight": _milliseconds(lambda: gather([call(plain, "add") for _ in range(500)]), 5),
                "echo_1_mb": echo(1, 50),
                "echo_32_mb": echo(32, 9),
                "echo_200_mb": echo(200, 5),
                "40_waits": _milliseconds(lambda: gather([call(waiting, "wait") for _ in range(40)]), 5),
            }


if __name__ == "__main__":
    print(read_only())
