"""Blocked workers and schedulers, suspension, and limited grants, with the real nodes in virtual time."""

import pytest

import superlearner as sl
from superlearner.core.scheduling.lease import MAX_SUSPENSION
from superlearner.otp import GenServer, NoReply, Reply
from superlearner.testing import VirtualCluster


class Counter(GenServer):
    def init(self):
        return 0

    def handle_call(self, request, sender, state):
        return Reply(state + 1, state + 1)

    def handle_cast(self, request, state):
        return NoReply(state + 1)


@pytest.fixture
def cluster():
    with VirtualCluster(3) as running:
        yield running


@pytest.fixture
def box(cluster):
    box = cluster.create_sandbox("box", Counter, node="alpha", on_unresponsive="restart")
    assert box.call("Counter", None) == 1
    return box


def kinds(cluster):
    return [event.kind for event in cluster.events() if event.kind.startswith("node_")][3:]


@pytest.mark.slow_after(1)
@pytest.mark.parametrize(("fault", "events"), [("block_node", []), ("block_scheduler", ["node_resumed"])])
def test_nothing_is_restarted_or_lost_during_thirty_blocked_seconds(cluster, box, fault, events):
    began = cluster.time()
    targets = ["alpha"] if fault == "block_node" else []
    getattr(cluster.chaos, fault)(*targets, seconds=30)
    cluster.sleep(10)
    box.cast("Counter", None)
    assert box.call("Counter", None, timeout=60) == 3
    assert cluster.time() - began == pytest.approx(30, abs=0.1)
    cluster.sleep(3)
    assert (box.info().epoch, box.info().restarts) == (1, 0)
    assert kinds(cluster) == events
    assert cluster.alerts("firing") == []


def test_a_blocked_node_that_is_cut_off_fails_over_within_a_lease(cluster, box):
    cluster.chaos.block_node("alpha", 30)
    cluster.sleep(10)
    cluster.chaos.cut("alpha", "scheduler")
    cut_at = cluster.events(kind="fault_injected")[-1].at
    cluster.sleep(3.3)
    assert cluster.events(kind="sandbox_restarted")[0].at - cut_at < 3.3


def test_cut_off_node_kills_its_sandboxes_after_the_grace_period(cluster, box):
    with cluster.chaos.cut("alpha", "scheduler"):
        cluster.sleep(MAX_SUSPENSION + 10)
    cluster.sleep(2)
    assert "expired for 300 s" in cluster.events(kind="node_fenced")[0].reason
    assert [node.status for node in cluster.nodes()] == ["up"] * 3


def test_no_lease_extends_past_the_limit_of_the_control_plane(cluster, box):
    simulation = cluster._session.simulation
    limit = simulation.world.time.now + 6
    simulation.plane.grants.grant_until = lambda: limit
    cluster.sleep(6)
    assert [host.process.frozen for host in simulation.world.hosts] == [True]
    cluster.sleep(20)
    limit += 100
    assert box.call("Counter", None) == 2
    assert "node_lost" not in kinds(cluster)


def test_blocking_needs_a_known_node_and_a_duration(cluster):
    with pytest.raises(sl.UnknownNode):
        cluster.chaos.block_node("omega", 1)
    with pytest.raises(sl.InvalidSpec):
        cluster.chaos.block_scheduler("soon")
