"""`cluster.sleep` and `cluster.time`, and simulations that run beside other code."""

import asyncio
import os
import sys
import threading
from concurrent.futures import ThreadPoolExecutor
from datetime import timedelta

import pytest

import superlearner as sl
from superlearner import setting
from superlearner.testing import VirtualCluster
from superlearner.testing.virtual.runaway_handlers import busy_for

MANAGERS = [
    VirtualCluster,
    *(
        pytest.param(m, marks=pytest.mark.slow)
        for m in (sl.LocalSandboxManager, sl.DualSandboxManager, sl.Cluster)
    ),
]


@pytest.mark.full_after(2)
@pytest.mark.parametrize("manager", MANAGERS)
def test_sleep_advances_the_clusters_time(manager):
    with manager() as cluster:
        began = cluster.time()
        cluster.sleep(0.05)
        assert cluster.time() - began >= 0.049
    with pytest.raises(sl.ClusterClosed):
        cluster.sleep(1)


@pytest.mark.parametrize("manager", MANAGERS)
def test_sleep_is_awaitable_on_an_asynchronous_cluster(manager):
    async def main():
        cluster = manager(asynchronous=True)
        with pytest.raises(sl.ClusterClosed, match="await it first"):
            cluster.time()
        async with cluster:
            began = cluster.time()
            await cluster.sleep(0.05)
            return cluster.time() - began

    assert asyncio.run(main()) >= 0.049


@pytest.mark.parametrize("duration", [5, "5s", timedelta(seconds=5)])
def test_virtual_sleep_is_exact_even_beyond_the_limit_for_requests(duration, monkeypatch):
    with VirtualCluster(1) as cluster:
        monkeypatch.setattr("superlearner.testing.virtual.cluster._LONGEST", 1)
        began = cluster.time()
        cluster.sleep(duration)
        assert cluster.time() - began == pytest.approx(5, abs=1e-4)


@pytest.mark.parametrize("duration", [-1, float("nan"), float("inf"), None, "soon", True])
def test_sleep_rejects_invalid_durations(duration):
    with VirtualCluster(1) as cluster, pytest.raises(sl.InvalidSpec, match="no time has passed"):
        cluster.sleep(duration)


class Blocks(sl.GenServer):
    def init(self):
        return 0

    def handle_call(self, request, sender, state):
        entered, resume = sys.modules[__name__].GATES[request]
        entered.set()
        assert resume.wait(60)
        sys.stdout.write("from a sandbox")
        return sl.Reply((os.getpid(), setting.get("lease")), state)


GATES = {}


def test_overlapping_simulations_are_isolated_by_thread(capsys):
    def simulate(lease):
        with setting.overridden({"lease": lease}), VirtualCluster(1) as cluster:
            box = cluster.create_sandbox("box", Blocks)
            assert box.call("Blocks", lease) == (box.info().pid, lease)

    streams, own = (sys.stdout, sys.stderr, os.getpid), (os.getpid(), setting.get("lease"), 0)
    GATES.update({lease: (threading.Event(), threading.Event()) for lease in (7, 8)})
    with ThreadPoolExecutor() as pool:
        running = {}
        for lease, (entered, _) in GATES.items():
            running[lease] = pool.submit(simulate, lease)
            assert entered.wait(60)
        sys.stdout.write("from the cell")
        seen = os.getpid(), setting.get("lease"), busy_for()
        for lease, (_, resume) in GATES.items():  # the first to enter is the first to leave
            resume.set()
            running[lease].result()
    assert seen == own
    assert capsys.readouterr().out == "from the cell"
    assert (sys.stdout, sys.stderr, os.getpid) == streams
