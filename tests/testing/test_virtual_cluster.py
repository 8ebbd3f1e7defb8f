"""Features of `VirtualCluster` beyond the contract of all managers, which is tested in `tests/cluster`."""

import asyncio
import os
import subprocess
import sys
import threading
import time
from concurrent.futures import ThreadPoolExecutor

import pytest

import superlearner as sl
from superlearner.errors import ReloadFailed
from superlearner.otp import GenServer, Reply, child
from superlearner.testing import VirtualCluster
from superlearner.testing.virtual import browser
from superlearner.testing.virtual import cluster as hosted
from superlearner.views import dashboard, tree
from tests.support.browser_kit import MISSING, without


class Counter(GenServer):
    def init(self, start=0):
        return start

    def handle_call(self, request, sender, state):
        if request == "value":
            return Reply(state, state)
        sys.stdout.write(f"counted {request}\n")
        return Reply(state + 1, state + 1)


@pytest.fixture
def cluster():
    with VirtualCluster() as cluster:
        yield cluster


def now(cluster):
    return cluster._session.simulation.world.time.now


@pytest.mark.slow
def test_long_waits_take_no_real_time(cluster):
    began, before = time.monotonic(), now(cluster)
    assert not cluster.wait(threading.Event(), 600.0)
    assert now(cluster) - before == pytest.approx(600.0)
    assert time.monotonic() - began < 60.0


def test_runs_are_deterministic():
    def run(seed):
        with VirtualCluster(seed=seed) as cluster:
            began = cluster.events()[0].at
            shop = cluster.create_sandbox("shop", Counter)
            shop.call("Counter", "a visitor")
            cluster.chaos.kill_node(shop.info().node)
            shop.call("Counter", "value", timeout=30, idempotent=True)
            return [(event.kind, event.node, round(event.at - began, 4)) for event in cluster.events()]

    assert run(1) == run(1)
    assert run(1) != run(2)


def test_frozen_node_loses_sandbox_when_lease_expires(cluster):
    shop = cluster.create_sandbox("shop", Counter, node="alpha", checkpoint=sl.Checkpoint(durability="reply"))
    assert shop.call("Counter", "a visitor") == 1
    before = now(cluster)
    with cluster.chaos.pause_node("alpha"):
        assert shop.call("Counter", "another", timeout=30, request_id="one") == 2
        assert now(cluster) - before > 2.0, "not before the lease has expired"
        assert (shop.info().node != "alpha", shop.info().epoch) == (True, 2)
    cluster.wait(threading.Event(), 10.0)
    assert cluster.status().healthy_nodes == 3
    assert [event.node for event in cluster.events(kind="node_fenced")] == ["alpha"]


class Ticker(GenServer):
    def init(self):
        sl.otp.send_after(sl.otp.self_(), "tick", 0.5)
        return 0

    def handle_info(self, message, state):
        return sl.otp.NoReply(time.time())


@pytest.mark.parametrize(("sandboxes", "delay"), [(False, 0.5), (True, 1.0)])
def test_timers_in_a_sandbox_stall_only_if_it_freezes_with_its_node(cluster, sandboxes, delay):
    box = cluster.create_sandbox("box", Ticker, node="alpha")
    with cluster.chaos.pause_node("alpha", sandboxes=sandboxes) as pause:
        cluster.sleep(1)
    assert box.get_state("Ticker") - pause.at == pytest.approx(delay, abs=0.1)


def test_long_partitioned_node_is_lost_and_rejoins_once():
    with VirtualCluster() as cluster:
        with cluster.chaos.partition([["scheduler", "alpha", "gamma"], ["beta"]]):
            cluster.wait(threading.Event(), 30)
        cluster.wait(threading.Event(), 1)
        told = [event.kind for event in cluster.events() if event.node == "beta"]
        assert told.count("node_lost") == 1
        assert told.count("node_joined") == 2
        assert [event.reason for event in cluster.events(kind="alert_firing")] == [
            "Node beta has sent no heartbeat for half of its lease.",
            "Node beta is unreachable (it was silent for 3.1 s, longer than its lease).",
        ]


def test_a_minority_of_the_nodes_creates_nothing(cluster):
    with cluster.chaos.partition([["alpha", "beta"], ["gamma", "scheduler", "client"]]):
        cluster.wait(threading.Event(), 10.0)
        assert not cluster.status().quorum
        with pytest.raises(sl.NoQuorum):
            cluster.create_sandbox("shop", Counter)
    cluster.wait(threading.Event(), 10.0)
    assert cluster.create_sandbox("shop", Counter).call("Counter", "a visitor") == 1


@pytest.mark.slow_after(2)
@pytest.mark.parametrize("seed", range(20))
def test_first_call_after_node_death_reaches_new_node(seed):
    with VirtualCluster(seed=seed) as cluster:
        shop = cluster.create_sandbox("shop", Counter, node="alpha")
        assert shop.call("Counter", "a visitor") == 1
        cluster.chaos.kill_node("alpha")
        assert shop.call("Counter", "another", timeout=30) == 1


def test_acknowledged_state_wins_over_older_control_plane_replica():
    with VirtualCluster() as cluster:
        stored = sl.Checkpoint(copies=1, durability="reply")
        shop = cluster.create_sandbox("shop", Counter, node="alpha", checkpoint=stored)
        shop.call("Counter", "a visitor")
        (copy,) = set(shop.checkpoints().found[0].nodes) - {"alpha"}
        for other in ("till", "desk"):  # so that the shop starts on a node without a replica
            cluster.create_sandbox(other, Counter, node=copy)
        with cluster.chaos.drop("alpha", "beta", 1.0), cluster.chaos.drop("alpha", "gamma", 1.0):
            shop.call("Counter", "a visitor", timeout=60)  # no node can take a replica
        shop.call("Counter", "a visitor")
        cluster.chaos.pause_node("alpha")
        assert shop.call("Counter", "value", timeout=60, idempotent=True) == 3
        assert shop.info().node not in {"alpha", copy}


def test_a_drained_node_that_is_added_again_stays(cluster):
    cluster.drain("beta")
    cluster.add_node("beta")
    cluster.wait(threading.Event(), 5.0)
    assert [event.kind for event in cluster.events() if event.node == "beta"][-1] == "node_joined"


def test_lost_reply_gives_unknown_outcome(cluster):
    shop = cluster.create_sandbox("shop", Counter)
    shop.call("Counter", "value")
    with cluster.chaos.drop(shop.info().node, "client", 1.0, one_way=True), pytest.raises(sl.NoConnection):
        shop.call("Counter", "a visitor")
    assert shop.call("Counter", "value") == 1


def test_output_is_captured_per_sandbox(cluster, capsys):
    shop = cluster.create_sandbox("shop", Counter)
    shop.call("Counter", "a visitor")
    assert capsys.readouterr().out == ""
    assert shop.logs() == "counted a visitor\n"


class Pids(GenServer):
    def handle_call(self, request, sender, state):
        with ThreadPoolExecutor(1) as elsewhere:
            return Reply((os.getpid(), elsewhere.submit(os.getpid).result()), state)


def test_other_threads_keep_their_pid(cluster):
    """With a simulated pid, ipykernel's thread would drop printed output."""
    own, beside = cluster.create_sandbox("pids", Pids).call("Pids", "all")
    assert own != beside == os.getpid()


def test_cluster_reports_being_simulated(cluster):
    shop = cluster.create_sandbox("shop", Counter)
    assert (cluster.real, shop.real) == (False, False)
    assert "(simulated)" in tree(shop.tree(), real=shop.real).text()
    with dashboard(cluster) as board:
        assert board.text().startswith("(simulated)")


class Till:
    def __init__(self, total):
        self.total = total

    def add(self, price):
        self.total += price
        return self.total


def test_actor_works_as_on_real_cluster(cluster):
    till = cluster.actor(Till, 40, name="till")
    assert till.add(2).result(timeout=3) == 42
    assert till.total == 42


def test_actor_upgrade_is_atomic(cluster):
    class TillWithFee:
        fee = 1

        def add(self, price):
            self.total += price + self.fee
            return self.total

    class ReadOnly:
        def __setstate__(self, state):
            object().total = state["total"]

    till, sandbox = cluster.actor(Till, 40, name="till"), cluster.sandbox("till")
    for other in (Counter, child(Counter, id="Till", name="actor")):
        with pytest.raises(sl.InvalidSpec, match="Till is an actor"):
            sandbox.reload(other)
    with pytest.raises(ReloadFailed, match="object has no attribute 'total'"):
        sandbox.reload(ReadOnly)
    assert till.add(2).result() == 42
    sandbox.reload(TillWithFee)
    assert till.add(2).result() == 45
    assert sandbox.processes()[-1].behaviour == "TillWithFee"
    sandbox.restart()
    assert cluster.actor("till").add(0).result() == 46
    sandbox.roll_back()
    assert till.add(0).result() == 46


def test_calls_of_an_actor_overlap_where_the_program_awaits():
    class Till:
        def __init__(self):
            self.n = 0

        def sell(self):
            self.n += 1
            return self.n

    async def program():
        async with VirtualCluster(asynchronous=True) as cluster:
            till = await cluster.actor(Till, name="till")
            return await asyncio.gather(*(till.sell() for _ in range(3)))

    assert asyncio.run(program()) == [1, 2, 3]


def test_event_handler_must_not_block_on_cluster(cluster):
    caught = []

    def handler(_event):
        try:
            cluster.status()
        except sl.SuperlearnerError as error:
            caught.append(str(error))

    cluster.subscribe(handler, "sandbox_created")
    cluster.create_sandbox("shop", Counter)
    cluster.status()
    assert "handler given to subscribe()" in caught[0]


def test_the_scheduler_is_not_killed(cluster):
    with pytest.raises(sl.SuperlearnerError, match="simulated"):
        cluster.chaos.kill_scheduler()


@pytest.mark.slow
def test_live_cluster_follows_wall_clock(monkeypatch):
    wall = [1000.0]
    monkeypatch.setattr(hosted, "wall_clock", lambda: wall[0])
    with VirtualCluster(live=True) as cluster:
        shop = cluster.create_sandbox("shop", Counter)
        shop.call("Counter", "a visitor")
        wall[0] += 10.0  # a checkpoint is taken each second
        cluster.chaos.kill_sandbox("shop")
        assert shop.call("Counter", "value", idempotent=True) == 1
        ahead = now(cluster)
        wall[0] += 3600.0  # the machine was asleep
        cluster.status()
        assert now(cluster) - ahead < 100.0


@pytest.mark.slow
@pytest.mark.full
def test_live_cluster_runs_while_program_waits():
    async def notebook():
        with VirtualCluster(live=True) as cluster:
            shop = cluster.create_sandbox("shop", Counter)
            shop.call("Counter", "a visitor")
            stored = asyncio.Event()
            cluster.subscribe(lambda _event: stored.set(), "checkpoint_stored")
            async with asyncio.timeout(30):
                await stored.wait()

    asyncio.run(notebook())


def test_browser_has_one_shared_cluster():
    cluster = browser.connect()
    try:
        cluster.create_sandbox("shop", Counter)
        assert [info.id for info in browser.connect().sandboxes()] == ["shop"]
        with pytest.raises(sl.SuperlearnerError, match="only the simulated cluster"):
            browser.connect("tls://127.0.0.1:8786")
    finally:
        cluster.close()
    again = browser.connect()
    assert again.sandboxes() == []
    again.close()


IN_A_BROWSER = f"""
import sys, sysconfig
sysconfig.get_paths()  # has a file for each platform
sys.platform = "emscripten"
{without(*MISSING)}
import superlearner as sl
from superlearner.teaching.content.shop import Hall
from superlearner.views import watch
cluster = sl.connect()
shop = cluster.create_sandbox("shop", Hall)
panel = watch(shop)
print(shop.call("Hall", "buy"))
cluster.chaos.kill_node(shop.info().node)
print(shop.call("Hall", "buy", timeout=30))
print(panel.text())
panel.close()
"""


@pytest.mark.slow
def test_needs_no_module_that_browsers_lack():
    done = subprocess.run([sys.executable, "-c", IN_A_BROWSER], capture_output=True, text=True, check=False)
    assert done.stderr == ""
    assert "\nseat 1\nseat 1\n(simulated)" in done.stdout
