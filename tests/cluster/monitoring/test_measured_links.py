"""A bad link shows in the measurements, without the list of injected faults; a busy or idle cluster stays quiet."""

import time

import pytest

import superlearner as sl
from superlearner.cluster.wire.channel import Channel
from superlearner.testing import VirtualCluster
from superlearner.views.controls.details import node_details
from superlearner.views.stage.layout import stage, text


class Prices:
    def quote(self, seconds):
        time.sleep(seconds)


class Hall:
    def __init__(self, prices):
        self.prices = prices
        self.sold = 0

    async def buy(self, seconds=0):
        self.sold += 1
        await self.prices.quote(seconds)


def shop(cluster):
    return cluster.actor(Hall, cluster.actor(Prices, name="prices", node="beta"), name="hall", node="alpha")


def bad_links(cluster):
    links = {link for node in cluster.nodes() for link in node.links if link.status != "healthy"}
    return {(*sorted((link.source, link.target)), link.status) for link in links}


def sell(cluster, hall, seconds, *args):
    """Send an order each second; return the bad links that were seen."""
    seen = set()
    for _ in range(seconds):
        hall.buy(*args)
        cluster.sleep(1)
        seen |= bad_links(cluster)
    return seen


@pytest.fixture
def simulated():
    with VirtualCluster() as cluster:
        yield cluster


def test_a_slow_link_shows_on_the_stage_in_the_health_and_in_the_operations(simulated):
    hall = shop(simulated)
    fault = simulated.chaos.conceal().delay("alpha", "beta", 0.5)

    assert sell(simulated, hall, 16) == {("alpha", "beta", "slow")}

    snapshot = simulated.snapshot()
    assert "alpha ↔ beta: slow round trip of 1.0 s" in text(stage(snapshot))
    assert "alpha" not in stage(snapshot)["glance"]["text"]
    assert ("Link with alpha", "slow round trip of 1.0 s") in node_details(snapshot, "beta", real=False)[
        "facts"
    ]
    assert "slow" in {link.status for link in simulated.ops.get_node("beta").node.links}
    assert simulated.ops.cluster_health().advice[0].startswith("The link between alpha and beta is slow")
    assert simulated.alerts() == []

    simulated.sleep(16)
    assert bad_links(simulated) == {("alpha", "beta", "slow")}, "the evidence outlasts the traffic"
    fault.revert()
    simulated.sleep(2.1)
    assert (bad_links(simulated), simulated.health().score) == (set(), 100)


@pytest.mark.parametrize(
    ("source", "target", "is_connected"),
    [("alpha", "client", True), ("beta", "alpha", True), ("beta", "alpha", False)],
)
def test_a_one_way_cut_is_unreachable_until_it_ends(simulated, source, target, is_connected):
    hidden = simulated.chaos.conceal()
    if not is_connected:
        fault = hidden.cut(source, target, one_way=True)
    hall = shop(simulated)
    if is_connected:
        hall.buy().result()
        fault = hidden.cut(source, target, one_way=True)

    assert sell(simulated, hall, 14) == {(*sorted((source, target)), "unreachable")}

    fault.revert()
    simulated.sleep(4.1)
    assert bad_links(simulated) == set()


def test_the_advice_for_a_client_that_gets_no_reply_works(simulated):
    hall = shop(simulated)
    simulated.chaos.conceal().cut("alpha", "client", one_way=True)
    sell(simulated, hall, 12)
    assert simulated.health().advice[0].endswith("or drain the node.")

    simulated.drain("alpha")

    assert hall.buy().result(timeout=30) is None
    assert bad_links(simulated) == set()


def test_a_visible_fault_is_drawn_once_and_leaves_no_trace(simulated):
    hall = shop(simulated)
    with simulated.chaos.delay("alpha", "beta", 0.5):
        assert sell(simulated, hall, 16)
        assert [link["text"] for link in stage(simulated.snapshot())["links"]] == ["0.5 s late"]

    assert (bad_links(simulated), simulated.health().score) == (set(), 100)


@pytest.mark.slow
def test_slow_methods_and_blocked_event_loops_are_not_bad_links(simulated):
    hall = shop(simulated)
    seen = sell(simulated, hall, 10, 3)
    for node, seconds in [("beta", 12), ("alpha", 12), *[("beta", 1.9)] * 6]:
        simulated.chaos.block_node(node, seconds)
        seen |= sell(simulated, hall, round(seconds))

    assert seen | sell(simulated, hall, 10) == set()
    assert simulated.nodes()[0].links


def test_an_idle_cluster_sends_no_probes(simulated, monkeypatch):
    sell(simulated, shop(simulated), 4)
    simulated.sleep(8)
    probed = []
    monkeypatch.setattr(Channel, "probe", lambda channel, _: probed.append(channel))

    simulated.sleep(12)

    assert probed == []
    assert [node.links for node in simulated.nodes()] == [()] * 3


@pytest.mark.slow
def test_real_nodes_and_clients_measure_their_links():
    with sl.Cluster() as cluster:
        hall = shop(cluster)
        hall.buy().result()
        hidden = cluster.chaos.conceal()
        hidden.delay("alpha", "beta", 1.0)
        hidden.cut("alpha", "client", one_way=True)

        # An overloaded machine postpones the verdict.
        deadline = time.monotonic() + 120
        while bad_links(cluster) != {("alpha", "beta", "slow"), ("alpha", "client", "unreachable")}:
            assert time.monotonic() < deadline, cluster.nodes()[0].links
            sell(cluster, hall, 1)

        hidden.end()
        while bad_links(cluster):
            assert time.monotonic() < deadline
            cluster.sleep(0.2)
