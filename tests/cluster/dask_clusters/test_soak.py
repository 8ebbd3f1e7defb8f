"""A soak test of a busy, changing Dask cluster with default settings, across network namespaces.

A client that reaches only the scheduler calls durable actors while tasks hold the GIL, large graphs block the
scheduler, hosts are replaced and the scheduler is killed. It needs root, and takes ten minutes by default::

    SUPERLEARNER_SOAK_SECONDS=600 pytest -m network -n0 -s tests/cluster/dask_clusters/test_soak.py

Every step runs at least once. The logs of the scheduler and the workers are in the test's temporary directory.
"""

import collections
import contextlib
import itertools
import os
import subprocess
import time

import pytest

from tests.support.cluster.cluster_kit import DASK
from tests.support.cluster.network_kit import Network, Remote, why_not

SECONDS = float(os.environ.get("SUPERLEARNER_SOAK_SECONDS", "600"))
#: More hosts than a run can use up: a replacement is one of at least three steps, which take over 30 s together.
HOSTS = [f"host{n}" for n in range(min(8 + int(SECONDS / 20), 250))]

pytestmark = [pytest.mark.network, pytest.mark.timeout(SECONDS + 900)]


class Deployment:
    """A scheduler, three workers and a client, each in its own namespace. The steps return the nodes that they kill."""

    def __init__(self, network, folder):
        self.network, self.folder = network, folder
        self.address = f"tcp://{network.address('scheduler')}:8786"
        self.unused = iter(HOSTS)
        self.nodes = []
        self.processes = {}
        self.client = None
        self.killed = set()

    def start(self):
        for host in HOSTS:
            self.network.cut("client", host)
        self._start_scheduler()
        for host in itertools.islice(self.unused, 3):
            self._start_worker(host)
        while "Scheduler at" not in (self.folder / "scheduler.log").read_text("utf-8"):
            assert self.processes["scheduler"].poll() is None
            time.sleep(0.2)
        self.client = Remote(self.network, "client", self.address, {}, "soak_client.py")
        self.client(f"wait_for({self.nodes})")
        self.client("start()")

    def close(self):
        for name in list(self.processes):
            self._kill(name)
        self.network.kill("client")
        if self.client:
            self.client.close()

    def _run(self, name, *arguments, **env):
        host = self.network.address(name)
        options = ["--host", host, "--no-dashboard", "--dashboard-address", f"{host}:0"]
        with (self.folder / f"{name}.log").open("a") as log:
            self.processes[name] = subprocess.Popen(
                [*self.network.within(name), *DASK, *arguments, *options],
                stdout=log,
                stderr=log,
                cwd=self.folder,
                env=os.environ | env,
            )

    def _start_scheduler(self):
        options = ["--port", "8786", "--preload", "superlearner.cluster.preload"]
        self._run("scheduler", "scheduler", *options, DASK_SUPERLEARNER__STATE_DIR=str(self.folder / "state"))

    def _start_worker(self, host):
        options = ["--name", host, "--nthreads", "1", "--local-directory", str(self.folder / host)]
        self._run(host, "worker", self.address, *options)
        self.nodes.append(host)

    def _kill(self, name):
        self.network.kill(name)
        self.processes.pop(name).wait()

    def block_all_workers(self):
        self.client(f"block_workers(30, {self.nodes})")
        return []

    def submit_large_graph(self):
        self.client("large_graph()")
        return []

    def replace_host(self):
        """Cut off the host with the most actors and replace it, while another worker is blocked."""
        hosted = collections.Counter(node for node, *_ in self.client("instances()").values())
        victim = max(self.nodes, key=hosted.__getitem__)
        self.nodes.remove(victim)
        self.killed.add(victim)
        self.client.begin(f"block_workers(8, {self.nodes[:1]})")
        time.sleep(3)
        self.network.silence(victim)
        self._start_worker(next(self.unused))
        self.client.end()
        self._kill(victim)  # only now: the scheduler would see the exit of a process on its own machine
        return [victim]

    def restart_scheduler(self):
        """Kill the scheduler. Its workers exit, and are started again as a process manager would."""
        self._kill("scheduler")
        self._start_scheduler()
        nodes, self.nodes = self.nodes, []
        for host in nodes:
            self.processes[host].wait(120)
            self._start_worker(host)
        return nodes


@pytest.fixture
def deployment(tmp_path):
    if (reason := why_not()) is not None:
        pytest.skip(reason)
    with contextlib.closing(Network()) as network:
        network.open(["scheduler", "client", *HOSTS])
        with contextlib.closing(Deployment(network, tmp_path)) as deployment:
            deployment.start()
            yield deployment


def test_soak_loses_no_call_and_restarts_only_on_faults(deployment):
    client = deployment.client
    steps = [
        deployment.replace_host,
        deployment.restart_scheduler,
        deployment.submit_large_graph,
        deployment.replace_host,
        deployment.block_all_workers,
        deployment.replace_host,
    ]
    counts, began = collections.Counter(), time.monotonic()
    before = client("instances()")
    for number, step in enumerate(itertools.cycle(steps)):
        if number >= len(steps) and time.monotonic() - began >= SECONDS:
            break
        killed = step()
        client(f"wait_for({deployment.nodes})")
        after = client("instances()")
        restarted = {name for name in before if after[name] != before[name]}
        print(f"{time.monotonic() - began:4.0f} s: {step.__name__} restarted {len(restarted)} actors")  # noqa: T201
        assert restarted == {name for name, (node, *_) in before.items() if node in killed}, (before, after)
        assert set(client("nodes_with('node_lost')")) <= deployment.killed
        counts.update({step.__name__: 1, "actor restarts": len(restarted)})
        before = after

    result = client("finish()")
    calls = sum(map(len, result["acknowledged"].values()))
    print(f"{calls} acknowledged calls, {len(result['errors'])} errors, {dict(counts)}")  # noqa: T201
    for name, entries in result["entries"].items():
        assert len(set(entries)) == len(entries), f"{name} applied a call twice"
        positions = {token: position for position, token in enumerate(entries)}
        assert result["acknowledged"][name], f"{name} acknowledged nothing"
        lost = [token for token, position in result["acknowledged"][name] if positions.get(token) != position]
        assert not lost, f"{name} lost or reordered acknowledged calls"
    assert not result["errors"]
