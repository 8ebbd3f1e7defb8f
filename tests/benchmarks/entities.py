"""What a large collection costs: its shards' memory, and the CPU time of a write.

A million first calls would take minutes, so the entities are constructed inside their shards. From there on they are
stored, and called, like any others.
"""

import random
import tempfile
from collections import deque
from collections.abc import Iterator
from contextlib import contextmanager

import cloudpickle
import psutil
from measuring import cpu_seconds, proportional

import superlearner as sl
from superlearner.core.durability.shards import DEFAULT_SHARDS, shard_of
from superlearner.sandbox.actors import shard

#: The entities that one call constructs.
CHUNK = 10_000
#: By the number of writes in flight: how many are measured in one round.
WRITES = {1: 1000, 100: 10_000}


class Cart:
    def __init__(self, key):
        self.key = key
        self.items = {"tea": 0}

    def add(self):
        self.items["tea"] += 1

    def construct(self, keys):
        shard.current_turn.get()._shard.entities.update((key, Cart(key)) for key in keys if key != self.key)


def key_of(number: int) -> str:
    return f"customer{number}@example.org"


@contextmanager
def _cluster() -> Iterator[sl.Cluster]:
    cloudpickle.register_pickle_by_value(__import__(__name__))
    with tempfile.TemporaryDirectory() as folder, sl.Cluster(nodes=3, state_dir=f"{folder}/state") as cluster:
        yield cluster


def _filled(cluster: sl.Cluster, size: int):
    carts = cluster.actors(Cart, name=f"carts{size}")
    by_shard = [[] for _ in range(DEFAULT_SHARDS)]
    for key in map(key_of, range(size)):
        by_shard[shard_of(key, DEFAULT_SHARDS)].append(key)
    for first in range(0, max(map(len, by_shard)), CHUNK):
        for call in [carts[keys[0]].construct(keys[first : first + CHUNK]) for keys in by_shard]:
            call.result()
    return carts


def _write(carts, size: int, width: int, count: int) -> float:
    """Return the CPU µs of all processes for each of `count` writes to random entities."""
    keys = [key_of(random.randrange(size)) for _ in range(count)]
    window = deque()
    before = cpu_seconds()
    for key in keys:
        window.append(carts[key].add())
        if len(window) == width:
            window.popleft().result()
    for call in window:
        call.result()
    return 1e6 * (cpu_seconds() - before) / count


def memory(size: int) -> Iterator[float]:
    """Yield the MB of the shards' processes, after some writes."""
    with _cluster() as cluster:
        carts = _filled(cluster, size)
        _write(carts, size, 100, 2000)
        used = proportional(psutil.Process(info.pid) for info in cluster.sandboxes())
        assert len(carts.keys()) == size
        yield used


def write_cost(*sizes: int) -> Iterator[dict[str, float]]:
    """Yield the cost by size and writes in flight, and that of one actor in place of each shard.

    The collections and the actors share a cluster, and take turns.
    """
    with _cluster() as cluster:
        targets = {str(size): (_filled(cluster, size), size) for size in sizes}
        actors = {key: cluster.actor(Cart, key) for key in map(key_of, range(DEFAULT_SHARDS))}
        targets["actors"] = (actors, DEFAULT_SHARDS)
        for carts, size in targets.values():
            _write(carts, size, 100, 1000)
        while True:
            yield {
                f"{name} {width}": _write(carts, size, width, count)
                for width, count in WRITES.items()
                for name, (carts, size) in targets.items()
            }
