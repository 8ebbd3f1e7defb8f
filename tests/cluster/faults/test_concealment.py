"""A concealed fault acts in secret, and the end of its concealment restores the nodes."""

import asyncio
import os
import pickle
import signal
import subprocess
import sys
import time

import pytest

import superlearner as sl
from superlearner.errors import CallTimeout, InvalidSpec, Unsupported
from superlearner.examples.hall import Hall
from superlearner.testing import VirtualCluster
from superlearner.views.text.sentences import describe

NODES = {"alpha": {"printer": "yes"}, "beta": {}, "gamma": {"zone": "west"}}
RESTORED = {name: ("up", labels) for name, labels in NODES.items()}


@pytest.fixture
def cluster():
    with VirtualCluster(nodes=NODES, seed=1) as running:
        yield running


@pytest.fixture
def hall(cluster):
    return cluster.create_sandbox("hall", Hall, node="alpha", checkpoint=sl.Checkpoint(durability="reply"))


def nodes_of(cluster):
    return {node.name: (node.status, dict(node.labels)) for node in cluster.nodes()}


def is_silent(hall):
    try:
        hall.call("Hall", "buy", timeout=0.5)
    except CallTimeout:
        return True
    return False


FAULTS = {
    "cut": lambda chaos: chaos.cut("alpha", "client"),
    "delay": lambda chaos: chaos.delay("alpha", "client", 2.0),
    "partition": lambda chaos: chaos.partition([["alpha"], ["beta", "gamma"]]),
    "pause_node": lambda chaos: chaos.pause_node("alpha"),
    "pause_sandbox": lambda chaos: chaos.pause_sandbox("hall"),
    "block_node": lambda chaos: chaos.block_node("alpha", 600),
}


@pytest.mark.parametrize("kind", FAULTS)
def test_a_concealed_fault_acts_but_shows_nowhere_until_the_end(cluster, hall, kind):
    hidden = cluster.chaos.conceal()
    fault = FAULTS[kind](hidden)
    assert cluster.chaos.heal() == cluster.chaos.faults() == []
    assert is_silent(hall)
    cluster.sleep(15)

    shown = repr([cluster.snapshot(), cluster.events(), cluster.alerts(), cluster.health()])
    assert [word for word in ("conceal", "inject", fault.id) if word in shown] == []
    assert [one.id for one in hidden.faults()] == [fault.id]

    injected, reverted = hidden.end()
    assert (injected.kind, injected.at, injected.detail["fault"]) == ("fault_injected", fault.at, kind)
    assert reverted.kind == "fault_reverted"
    [revealed] = cluster.events(kind="fault_revealed")
    assert revealed.detail == {**injected.detail, "injected_at": injected.at, "reverted_at": reverted.at}
    assert nodes_of(cluster) == RESTORED
    assert hall.call("Hall", "buy", timeout=5).startswith("seat")


def test_concealed_kills_show_only_their_effects(cluster, hall):
    hidden = cluster.chaos.conceal()
    hidden.kill_sandbox("hall")
    hidden.kill_node("beta")
    kinds = {event.kind for event in cluster.events()}
    assert {"host_exited", "node_lost"} <= kinds
    assert "fault_injected" not in kinds
    assert "chaos" not in repr(cluster.events())

    assert [(event.sandbox, event.node) for event in hidden.end()] == [("hall", "alpha"), (None, "beta")]
    told = describe(cluster.events(kind="fault_revealed")[1]).text
    assert told.startswith("A concealed fault was injected ")
    assert told.endswith(" ago: SIGKILL to node beta.")


def test_ids_of_visible_faults_have_no_gaps(cluster):
    cluster.chaos.conceal().cut("alpha", "beta")
    assert cluster.chaos.cut("alpha", "beta").id == "cut-1"


@pytest.mark.parametrize("kind", ["cut", "pause_node", "pause_sandbox"])
def test_the_same_visible_fault_is_not_refused_and_cures_nothing(cluster, hall, kind):
    hidden = cluster.chaos.conceal()
    fault = FAULTS[kind](hidden)
    visible = FAULTS[kind](cluster.chaos)
    assert cluster.chaos.heal() == [visible.id]
    assert is_silent(hall)
    assert fault.revert()
    assert not is_silent(hall)


def test_a_second_concealment_is_refused_until_the_first_has_ended(cluster):
    assert cluster.chaos.concealment() is None
    first = cluster.chaos.conceal()
    first.cut("alpha", "beta")
    with pytest.raises(InvalidSpec, match=r"End it first: cluster\.chaos\.concealment\(\)\.end\(\)"):
        cluster.chaos.conceal()
    assert cluster.chaos.concealment() == first
    events = cluster.chaos.concealment().end()
    assert cluster.chaos.concealment() is None

    second = cluster.chaos.conceal()
    cluster.add_node("delta")
    assert first.end() == events != []
    with pytest.raises(InvalidSpec, match="This concealment has ended"):
        first.kill_node("alpha")
    assert cluster.chaos.concealment() == second != first
    assert nodes_of(cluster) == RESTORED | {"delta": ("up", {})}


def test_faults_that_cannot_be_concealed_are_refused(cluster, hall):
    hidden = cluster.chaos.conceal()
    with pytest.raises(Unsupported, match="A hold cannot be concealed"):
        hidden.hold("hall", 5)
    with pytest.raises(Unsupported, match="does not outlive the scheduler"):
        hidden.kill_scheduler()
    assert hidden.end() == []


def test_a_concealed_schedule_leaves_visible_faults_alone(cluster):
    hidden = cluster.chaos.conceal()
    visible = cluster.chaos.delay("alpha", "beta", 0.01)
    hidden.run([(0.1, "cut", ["beta", "gamma"])])
    assert [fault.id for fault in cluster.chaos.faults()] == [visible.id]
    assert [event.kind for event in hidden.end()] == ["fault_injected", "fault_reverted"]


def move_to_a_new_node(cluster):
    cluster.add_node("delta")
    cluster.migrate_sandbox("hall", "delta")
    cluster.drain("alpha")


def replace_with_other_labels(cluster):
    cluster.drain("alpha")
    cluster.add_node("alpha", labels={"printer": "no"})


def outvote_a_partition(cluster):
    cluster.chaos.partition([["alpha", "scheduler"], ["beta", "gamma"]])
    cluster.sleep(15)
    cluster.add_node("delta")
    cluster.add_node("epsilon")


def kill_behind_a_cut(cluster):
    cluster.chaos.cut("alpha", "*")
    cluster.chaos.kill_node("alpha")


def remove_a_frozen_node(cluster):
    cluster.chaos.pause_node("beta")
    cluster.sleep(15)
    cluster.remove_node("beta")


def freeze_a_new_node(cluster):
    cluster.add_node("delta")
    cluster.chaos.pause_node("delta")
    cluster.sleep(15)


def pin_a_sandbox_to_a_new_node(cluster):
    cluster.add_node("delta", labels={"gpu": "yes"})
    cluster.create_sandbox("pinned", Hall, node_selector={"gpu": "yes"})


DEEDS = [
    move_to_a_new_node,
    replace_with_other_labels,
    outvote_a_partition,
    kill_behind_a_cut,
    remove_a_frozen_node,
    freeze_a_new_node,
    pin_a_sandbox_to_a_new_node,
]


@pytest.mark.parametrize("deed", DEEDS)
def test_the_end_restores_exactly_the_nodes(cluster, hall, deed):
    hall.call("Hall", "buy")
    hidden = cluster.chaos.conceal()
    deed(cluster)
    hidden.end()
    assert nodes_of(cluster) == RESTORED
    assert cluster.chaos.faults() == []

    since = cluster.events()[-1].seq
    cluster.sleep(15)
    assert cluster.events(since, kind="node_lost") == []
    assert hall.call("Hall", "buy", timeout=5) == "seat 2"


def test_an_awaited_end_waits_for_a_node_that_is_being_added():
    async def night():
        async with VirtualCluster(nodes=NODES, asynchronous=True) as cluster:
            hidden = await cluster.chaos.conceal()
            async with hidden.cut("alpha", "beta"):
                assert await cluster.chaos.faults() == []
            _, first, second = await asyncio.gather(cluster.add_node("delta"), hidden.end(), hidden.end())
            assert first == second != []
            assert await cluster.chaos.concealment() is None
            return [node.name for node in await cluster.nodes()]

    assert asyncio.run(night()) == list(NODES)


def test_a_concealment_lasts_while_its_client_is_idle(cluster):
    hidden = cluster.chaos.conceal()
    cluster.sleep(30)
    cluster.skip("2 hours")
    assert cluster.chaos.concealment() == hidden


# -- On a real cluster ---------------------------------------------------------------------------------


@pytest.fixture(scope="module")
def real():
    with sl.Cluster(nodes=NODES) as running:
        yield running


def wait_until_ended(cluster):
    deadline = time.monotonic() + 90
    while cluster.chaos.concealment() is not None:
        assert time.monotonic() < deadline
        time.sleep(0.1)


OWNER = """
import pickle, sys
import superlearner as sl

address, security = pickle.load(sys.stdin.buffer)
hidden = sl.connect(address, security=security).chaos.conceal()
hidden.cut("client", "scheduler")  # it hides the end of an ordinary connection
print("concealed", flush=True)
sys.stdin.read()
"""


@pytest.mark.slow
def test_the_death_of_its_client_ends_a_concealment(real):
    since = real.events()[-1].seq
    with subprocess.Popen(
        [sys.executable, "-c", OWNER], stdin=subprocess.PIPE, stdout=subprocess.PIPE
    ) as owner:
        try:
            pickle.dump((real.address, real.security), owner.stdin)
            owner.stdin.flush()
            assert owner.stdout.readline().strip() == b"concealed"
            real.chaos.concealment().kill_node("gamma")
        finally:
            owner.kill()
    wait_until_ended(real)
    assert nodes_of(real) == RESTORED
    revealed = real.events(since, kind="fault_revealed")
    assert [(event.detail.get("fault"), event.node) for event in revealed] == [("cut", None), (None, "gamma")]


@pytest.mark.slow
def test_closing_an_awaited_client_ends_its_concealment(real):
    async def night():
        async with sl.connect(real.address, security=real.security, asynchronous=True) as other:
            hidden = await other.chaos.conceal()
            await hidden.delay("alpha", "beta", 0.05)
            assert await other.chaos.concealment() == hidden

    asyncio.run(night())
    wait_until_ended(real)
    assert real.events(kind="fault_revealed")[-1].detail["fault"] == "delay"


@pytest.mark.slow
@pytest.mark.full
def test_another_client_restores_real_nodes(real):
    hall = real.create_sandbox("hall", Hall, node="alpha", checkpoint=sl.Checkpoint(durability="reply"))
    hidden = real.chaos.conceal()
    hidden.pause_sandbox("hall")
    real.chaos.heal()
    assert is_silent(hall)
    assert "pause_sandbox" not in repr([real.snapshot(), real.events()])
    hidden.heal()

    move_to_a_new_node(real)
    real.chaos.cut("gamma", "*")
    os.kill(next(node.pid for node in real.nodes() if node.name == "beta"), signal.SIGSTOP)
    with sl.connect(real.address, security=real.security) as other:
        events = other.chaos.concealment().end()
    assert nodes_of(real) == RESTORED
    assert real.chaos.concealment() is None
    assert hidden.end() == events != []
    assert hall.call("Hall", "buy", timeout=30).startswith("seat")
    real.destroy_sandbox("hall")


@pytest.mark.slow
@pytest.mark.full
def test_the_end_restores_the_nodes_after_the_scheduler_was_killed(real):
    hidden = real.chaos.conceal()
    real.drain("gamma")
    real.chaos.kill_scheduler()
    assert real.chaos.concealment() is None
    assert hidden.end() == []
    assert nodes_of(real) == RESTORED
