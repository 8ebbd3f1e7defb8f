"""The durable workloads on superlearner: three nodes with a state directory, and the default replicas."""

import tempfile
from collections.abc import Iterator

import cloudpickle
from durable_workloads import KEYS, Product, Totals, rounds

import superlearner as sl


class Counter:
    def __init__(self, _key=None):
        self.n = 0

    def add(self):
        self.n += 1
        return self.n


class Account:
    def __init__(self, payee=None):
        self.payee = payee
        self.balance = 0

    def pay(self, amount):
        self.balance -= amount
        sl.call_later(0, self.payee.deposit, amount)

    def deposit(self, amount):
        self.balance += amount


class Superlearner(Product):
    """The keys are the entities of a collection, and a transfer is a stored call between two actors."""

    def __init__(self, cluster: sl.Cluster, fsync: bool) -> None:
        options = {} if fsync else {"checkpoint": sl.Checkpoint(fsync=False)}
        self._counter = cluster.actor(Counter, **options)
        # One shard, as Restate gets one partition: on a small machine, more only compete for the cores.
        self._counters = cluster.actors(Counter, name="counters", shards=1, **options)
        self._payee = cluster.actor(Account, **options)
        self._payer = cluster.actor(Account, self._payee, **options)

    def add(self):
        return self._counter.add()

    def add_to(self, key):
        return self._counters[key].add()

    def pay(self):
        return self._payer.pay(1)

    def deposits(self):
        return self._payee.balance

    def totals(self):
        by_key = [self._counters[key].n for key in range(KEYS)]
        return Totals(self._counter.n, by_key, self._payer.balance, self._payee.balance)


def durable(fsync: bool) -> Iterator[dict[str, float]]:
    cloudpickle.register_pickle_by_value(__import__(__name__))
    with tempfile.TemporaryDirectory() as folder, sl.Cluster(nodes=3, state_dir=f"{folder}/state") as cluster:
        yield from rounds(Superlearner(cluster, fsync))
