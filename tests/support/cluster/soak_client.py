"""The client of `test_soak.py`: it calls durable actors continuously, and evaluates one expression per line."""

import contextlib
import ctypes
import itertools
import random
import sys
import threading
import time
import uuid

from distributed import Client

import superlearner as sl
from superlearner.errors import ClusterSilent
from tests.support.cluster.network_client import tell

NAMES = [f"ledger{n}" for n in range(6)]
CALLERS_PER_ACTOR = 2
GRAPH_TASKS = 60_000
#: Seconds after which a wait counts as a hang.
PATIENCE = 300


class Ledger:
    """Records calls in order. `incarnation` changes whenever the actor is restored."""

    def __init__(self):
        self.__setstate__({"entries": []})

    def __getstate__(self):
        return {"entries": self.entries}

    def __setstate__(self, state):
        self.entries, self.incarnation = state["entries"], uuid.uuid4().hex

    def append(self, token):
        self.entries.append(token)
        return len(self.entries) - 1

    def read(self, attribute):
        return getattr(self, attribute)


def hold_gil(seconds):
    """Sort a large list, then keep the GIL for a time that does not depend on the machine's speed."""
    sorted(random.random() for _ in range(2_000_000))
    ctypes.PyDLL(None).sleep(seconds)


def query(ask):
    """Repeat a query while the scheduler is too busy to respond."""
    deadline = time.monotonic() + PATIENCE
    while time.monotonic() < deadline:
        with contextlib.suppress(ClusterSilent):
            return ask()
    return ask()


class Soak:
    def __init__(self, cluster):
        self.cluster = cluster
        self.actors, self.callers = {}, []
        self.acknowledged = {name: [] for name in NAMES}
        self.errors = []
        self.tokens = itertools.count()
        self.stopping = threading.Event()

    def wait_for(self, nodes):
        """Wait until exactly these nodes are up."""
        deadline = time.monotonic() + PATIENCE
        while (up := {node.name for node in query(self.cluster.nodes) if node.status == "up"}) != set(nodes):
            assert time.monotonic() < deadline, up
            time.sleep(0.5)

    def start(self):
        self.actors = {name: self.cluster.actor(Ledger, name=name, durable=True) for name in NAMES}
        for name in NAMES * CALLERS_PER_ACTOR:
            self.callers.append(threading.Thread(target=self._call, args=(name,), daemon=True))
            self.callers[-1].start()

    def _call(self, name):
        while not self.stopping.wait(0.2):
            token = next(self.tokens)
            try:
                self.acknowledged[name].append((token, self.actors[name].append(token).result(PATIENCE)))
            except Exception as error:
                self.errors.append(f"{name}, call {token}: {error!r}")

    def _read(self, attribute):
        return {name: actor.read(attribute).result(PATIENCE) for name, actor in self.actors.items()}

    def instances(self):
        """Return each actor's node, epoch and incarnation, once all of them reply."""
        incarnations = self._read("incarnation")
        infos = {name: query(lambda name=name: self.cluster.sandbox(name).info()) for name in NAMES}
        return {name: (info.node, info.epoch, incarnations[name]) for name, info in infos.items()}

    def nodes_with(self, kind):
        return [event.node for event in query(lambda: self.cluster.events(kind=kind))]

    def _dask(self):
        return Client(self.cluster.scheduler_address, set_as_default=False, timeout=PATIENCE)

    def block_workers(self, seconds, nodes):
        with self._dask() as client:
            tasks = [client.submit(hold_gil, seconds, workers=[node], pure=False) for node in nodes]
            for task in tasks:
                task.result(PATIENCE)

    def large_graph(self):
        """Submit a large graph, and cancel it after it has run for a while."""
        prefix = uuid.uuid4().hex
        graph = {(prefix, n): (abs, -n) for n in range(GRAPH_TASKS)}
        graph[prefix] = (sum, list(graph))
        with self._dask() as client:
            total = client.get(graph, prefix, sync=False)
            client.submit(abs, -1, pure=False, priority=1).result(PATIENCE)  # the scheduler has the graph
            time.sleep(10)
            total.cancel()

    def finish(self):
        self.stopping.set()
        for caller in self.callers:
            caller.join()
        return {"acknowledged": self.acknowledged, "errors": self.errors, "entries": self._read("entries")}


def main(address):
    with sl.connect(address) as cluster:
        soak = Soak(cluster)
        tell([True, "ready"])
        for line in sys.stdin:
            tell([True, eval(f"soak.{line}", {"soak": soak})])


if __name__ == "__main__":
    main(sys.argv[1])
