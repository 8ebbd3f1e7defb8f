"""An operator follows the advice of an error, of the dashboard or of `rebalance`."""

import asyncio
import time

import pytest

import superlearner as sl
from superlearner.errors import CallTimeout, NoQuorum
from superlearner.testing import VirtualCluster
from superlearner.views.stage.layout import stage
from tests.support.cluster.signal_kit import until


class Till:
    total = 0

    def sell(self):
        self.total += 1
        return self.total

    def work(self):
        end = time.monotonic() + 0.5
        while time.monotonic() < end:
            pass
        sl.call_later(0, self.work)


@pytest.mark.parametrize("kind", [VirtualCluster, pytest.param(sl.Cluster, marks=pytest.mark.slow)])
def test_removing_the_lost_nodes_restores_the_quorum(kind):
    with kind(nodes=3) as cluster:
        till = cluster.actor(Till, name="till", node="beta")
        till.sell().result(60)
        with cluster.chaos.partition([["alpha", "scheduler"], ["beta", "gamma"]]):
            until(lambda: cluster.sleep(0.5) or cluster.sandbox("till").info().status == "lost", 60)
            until(
                lambda: cluster.sleep(0.5) or [node.status for node in cluster.nodes()].count("down") == 2, 60
            )
            with pytest.raises(NoQuorum, match="remove_node"):
                cluster.sandbox("till").restart()
            (problem,) = (
                one for one in stage(cluster.snapshot())["problems"] if "till is waiting" in one["text"]
            )
            assert "remove those that will not return" in problem["advice"]

            cluster.remove_node("beta")
            cluster.remove_node("gamma")
            assert till.sell().result(60) == 2
        cluster.sleep(2)
        assert [node.name for node in cluster.nodes()] == ["alpha"]


def test_a_restart_that_cannot_skip_the_call_says_so_and_its_remedies_work():
    with VirtualCluster() as cluster:
        till = cluster.actor(Till, name="till", node="beta")
        till.sell().result()
        box = cluster.sandbox("till")
        cluster.chaos.cut("beta", "client", one_way=True)
        with pytest.raises(CallTimeout, match=r"node of till.*was not restarted") as raised:
            box.restart(skip_call=True)
        assert "timeout" not in str(raised.value)
        assert box.info().epoch == 1
        assert box.restart().status == "running"
        box.migrate()
        assert box.restart(skip_call=True).status == "running"


class Poller:
    is_started = False

    def __init__(self, *, only_once):
        self.only_once = only_once

    def __getstate__(self):
        return {"only_once": self.only_once, "is_started": True}

    async def __actor_start__(self):
        if not (self.only_once and self.is_started):
            self.task = asyncio.create_task(self.poll())

    async def poll(self):
        while True:
            await asyncio.sleep(10)
            await asyncio.gather(self.fetch(), self.fetch())

    async def fetch(self):
        await asyncio.sleep(5)

    def ping(self):
        pass


@pytest.mark.parametrize(("only_once", "lost"), [(False, []), (True, ["task poll"])])
def test_only_work_that_the_start_hook_does_not_bring_back_is_reported(only_once, lost):
    with VirtualCluster() as cluster:
        poller = cluster.actor(Poller, only_once=only_once, name="poller")
        cluster.sleep(12)
        poller.ping().result()
        cluster.migrate_sandbox("poller")
        cluster.sleep(2)
        assert [
            event.reason.partition("without its ")[2] for event in cluster.events(kind="state_lost")
        ] == lost


@pytest.mark.slow
@pytest.mark.full
@pytest.mark.timeout(240)
def test_rebalance_separates_two_busy_sandboxes():
    with sl.Cluster(nodes=2) as cluster:
        places = {"busy-1": "alpha", "busy-2": "alpha", "idle-1": "beta", "idle-2": "beta"}
        tills = {name: cluster.actor(Till, name=name, node=node) for name, node in places.items()}
        assert cluster.rebalance() == []
        for name in ("busy-1", "busy-2"):
            tills[name].work().result()
        until(lambda: cluster.sleep(1) or cluster.rebalance(), 120)
        cluster.sleep(30)  # until both have been measured as busy
        cluster.rebalance(dry_run=False)
        assert cluster.whereis("busy-1").node != cluster.whereis("busy-2").node
        for _ in range(5):
            assert cluster.rebalance() == []
            cluster.sleep(2)
