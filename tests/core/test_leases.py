"""Leases and quorum in the control machine: suspicion, failover, and the loss of quorum."""

import pytest

from superlearner.core.control.events import (
    CheckpointStored,
    CreateRequested,
    DestroyRequested,
    HeartbeatReceived,
    InstanceStarted,
    InstanceStopped,
    MigrationRequested,
    NodeForgotten,
    NodeJoined,
    NodeLost,
    Quiesced,
    RestartRequested,
    TimerFired,
    WorkerRemoved,
)
from superlearner.core.control.instructions import (
    AbandonNode,
    ForgetNode,
    GrantLease,
    RecordEvent,
    Refuse,
    Rejoin,
    ResumeInstance,
    SetTimer,
    StartInstance,
)
from superlearner.core.control.machine import ControlState
from superlearner.core.control.records import ControlPolicy
from superlearner.core.info import LeaseInfo
from superlearner.core.scheduling.lease import (
    DRIFT,
    MARGIN,
    HeldLease,
    renewed_until,
    renewer_due,
    request_number,
)
from superlearner.core.spec import SandboxSpec
from superlearner.errors import NoQuorum

LEASE = 3.0


class Cluster:
    """The machine with a clock of its own, whose timers fire in time."""

    def __init__(self, *nodes, lease=LEASE, partition="quorum"):
        self.state = ControlState(ControlPolicy(lease=lease, partition=partition))
        self.now = 0.0
        self.timers = []
        self.records = []
        for node in nodes:
            self.join(node)

    def tell(self, kind, *fields, **more):
        out = self.state.handle(kind(*fields, cause="test", at=self.now, **more))
        self.state.validate()
        self.timers += [(self.now + i.delay, i.token) for i in out if isinstance(i, SetTimer)]
        self.records += [i.event for i in out if isinstance(i, RecordEvent)]
        for forget in of(ForgetNode, out):
            out += self.tell(NodeForgotten, forget.node)
        return out

    def join(self, node, incarnation=1):
        return self.tell(NodeJoined, node, f"tcp://{node}", incarnation=incarnation)

    def hear(self, *nodes, incarnation=1):
        return [i for n in nodes for i in self.tell(HeartbeatReceived, n, f"tcp://{n}", incarnation, 7)]

    def lose(self, node):
        return self.tell(NodeLost, node, f"tcp://{node}")

    def wait(self, seconds, *heard):
        """Let time pass in small steps, in which these nodes send heartbeats."""
        out, end = [], self.now + seconds
        while self.now < end - 1e-9:
            self.now = min(end, self.now + 0.025)
            out += self.hear(*heard)
            for due in sorted(t for t in self.timers if t[0] <= self.now):
                self.timers.remove(due)
                out += self.tell(TimerFired, due[1])
        return out

    def run(self, sandbox, node="auto"):
        self.tell(CreateRequested, SandboxSpec(sandbox, node=node))
        return self.started(sandbox)

    def started(self, sandbox):
        record = self.state.sandboxes[sandbox]
        return self.tell(InstanceStarted, sandbox, record.node, record.epoch, 1)

    def kinds(self):
        return [event.kind for event in self.records]


def of(kind, out):
    return [i for i in out if isinstance(i, kind)]


def test_requesting_node_gets_lease():
    cluster = Cluster("alpha")
    assert cluster.hear("alpha") == [GrantLease("alpha", "tcp://alpha", 7)]


@pytest.mark.slow
def test_node_with_heartbeats_is_never_suspected():
    cluster = Cluster("alpha", "beta")
    cluster.wait(60, "alpha", "beta")
    assert set(cluster.state.nodes) == {"alpha", "beta"}
    assert "node_suspected" not in cluster.kinds()


def test_lease_status_is_visible_until_node_is_lost():
    cluster = Cluster("alpha", "beta", "gamma")
    cluster.wait(1.0, "alpha")
    over = LEASE * (1 + DRIFT) + MARGIN
    assert cluster.state.lease_of("alpha") == LeaseInfo(1.0, 1.0 + over)
    cluster.wait(1.0, "alpha")
    assert cluster.state.lease_of("beta") == LeaseInfo(0.0, over, suspected=True)
    assert cluster.state.reach == (1, 3)
    cluster.lose("beta")
    assert cluster.state.lease_of("beta") is None
    assert Cluster("alpha", lease=None).state.lease_of("alpha") is None


def test_silent_node_is_suspected_at_half_lease_and_replaced_at_expiry():
    cluster = Cluster("alpha", "beta", "gamma")
    cluster.run("shop", "alpha")
    assert of(StartInstance, cluster.wait(LEASE / 2 - 0.2, "beta", "gamma")) == []
    assert not cluster.state.nodes["alpha"].suspected
    cluster.wait(0.3, "beta", "gamma")
    assert cluster.state.nodes["alpha"].suspected
    assert of(StartInstance, cluster.wait(LEASE / 2 - 0.2, "beta", "gamma")) == [], "its lease may still hold"
    (start,) = of(StartInstance, cluster.wait(0.3, "beta", "gamma"))
    assert start.epoch == 2
    assert start.node in {"beta", "gamma"}
    lost = [event for event in cluster.records if event.kind == "node_lost"]
    assert [event.node for event in lost] == ["alpha"]
    assert lost[0].at >= LEASE * (1 + DRIFT) + MARGIN


def test_suspected_node_recovers_on_heartbeat():
    cluster = Cluster("alpha", "beta")
    cluster.wait(LEASE - 0.5, "beta")
    assert cluster.state.nodes["alpha"].suspected
    assert cluster.state.reach == (1, 2)
    assert cluster.hear("alpha") == [
        RecordEvent(cluster.records[-1]),
        GrantLease("alpha", "tcp://alpha", 7),
    ]
    assert cluster.kinds()[-1] == "node_recovered"
    cluster.wait(10, "alpha", "beta")
    assert set(cluster.state.nodes) == {"alpha", "beta"}


def test_lost_node_must_rejoin():
    cluster = Cluster("alpha", "beta", "gamma")
    given_up = of(AbandonNode, cluster.wait(LEASE + 0.2, "beta", "gamma"))
    assert given_up == [AbandonNode("alpha", "tcp://alpha")]
    assert cluster.hear("alpha") == [Rejoin("alpha", "tcp://alpha", 1)]
    cluster.join("alpha", incarnation=2)
    assert cluster.hear("alpha", incarnation=2) == [GrantLease("alpha", "tcp://alpha", 7)]
    assert cluster.hear("alpha", incarnation=1) == [Rejoin("alpha", "tcp://alpha", 1)], (
        "late reports from its previous incarnation"
    )


def test_self_fenced_node_loses_its_sandboxes():
    cluster = Cluster("alpha", "beta", "gamma")
    cluster.run("shop", "alpha")
    out = cluster.join("alpha", incarnation=2)
    assert [i.epoch for i in of(StartInstance, out)] == [2]
    assert "node_lost" in cluster.kinds()


def process(cluster, number, incarnation=1):
    """Report that a worker process of alpha is ready; a later one has a higher number."""
    return cluster.tell(NodeJoined, "alpha", f"tcp://alpha:{number}", incarnation=incarnation, began=number)


def test_late_heartbeat_of_dead_process_is_not_a_rejoin():
    cluster = Cluster("beta", "gamma")
    process(cluster, 1)
    cluster.tell(NodeLost, "alpha", "tcp://alpha:1")
    assert process(cluster, 1, incarnation=2) == []
    assert "alpha" not in cluster.state.nodes
    assert cluster.state.has_exited("alpha", 1)
    process(cluster, 2)
    assert not cluster.state.has_exited("alpha", 2)
    cluster.run("shop", "beta")
    cluster.tell(MigrationRequested, "shop", "alpha")
    cluster.tell(Quiesced, "shop", 1, 1)
    assert process(cluster, 1, incarnation=2) == [], "the migration to the live process continues"
    assert cluster.state.nodes["alpha"].address == "tcp://alpha:2"


def test_late_message_of_replaced_process_is_ignored():
    cluster = Cluster("beta", "gamma")
    process(cluster, 2)
    process(cluster, 3)
    cluster.run("shop", "alpha")
    assert process(cluster, 2, incarnation=2) == []
    assert process(cluster, 1) == [], "nor does an unknown one"
    assert cluster.state.sandboxes["shop"].address == "tcp://alpha:3"


def test_new_process_at_same_address_has_no_sandboxes():
    cluster = Cluster("beta", "gamma")
    cluster.tell(NodeJoined, "alpha", "tcp://alpha", began=1.0)
    cluster.run("shop", "alpha")
    assert cluster.tell(NodeJoined, "alpha", "tcp://alpha", began=1.0) == [], "reported twice"
    out = cluster.tell(NodeJoined, "alpha", "tcp://alpha", began=2.0)
    assert [i.epoch for i in of(StartInstance, out)] == [2]


def test_process_with_earlier_clock_joins_after_old_lease_expires():
    cluster = Cluster("beta", "gamma")
    process(cluster, 2)
    assert process(cluster, 1) == []
    cluster.wait(LEASE + 0.2, "beta", "gamma")
    process(cluster, 1, incarnation=2)
    assert cluster.state.nodes["alpha"].address == "tcp://alpha:1"


def test_stalled_control_plane_reads_heartbeats_before_expiring_leases():
    cluster = Cluster("alpha", "beta", "gamma")
    cluster.now = 20.0  # the scheduler was paused: no timers fired, and no reports were read
    for due in sorted(cluster.timers):
        cluster.timers.remove(due)
        cluster.tell(TimerFired, due[1])
    assert cluster.hear("alpha", "beta", "gamma") == [
        GrantLease(n, f"tcp://{n}", 7) for n in cluster.state.nodes
    ]
    cluster.wait(10, "alpha", "beta", "gamma")
    assert not {"node_suspected", "node_lost"} & set(cluster.kinds())


def test_time_during_which_the_control_plane_was_blocked_is_not_silence():
    cluster = Cluster("alpha", "beta", "gamma")
    for _ in range(6):  # a large graph: the loop turns once every five seconds, and reads nothing
        cluster.now += 5.0
        cluster.wait(0.025)
    cluster.wait(0.6, "beta", "gamma")
    assert "node_lost" not in cluster.kinds()
    cluster.wait(LEASE, "beta", "gamma")
    assert set(cluster.state.nodes) == {"beta", "gamma"}


def test_a_control_plane_that_always_lags_still_replaces_a_silent_node():
    cluster = Cluster("alpha", "beta", "gamma")
    while "alpha" in cluster.state.nodes and cluster.now < 2 * LEASE:
        cluster.now = min(cluster.timers)[0] + 0.1
        cluster.wait(0.025, "beta", "gamma")
    assert set(cluster.state.nodes) == {"beta", "gamma"}


def test_renewer_keeps_a_blocked_workers_lease_until_removal():
    cluster = Cluster("alpha", "beta", "gamma")
    request = (HeartbeatReceived, "alpha", "tcp://alpha", 1, 7, True)
    for _ in range(6):
        assert cluster.tell(*request) == [GrantLease("alpha", "tcp://alpha", 7, renewer=True)]
        cluster.wait(1.0, "beta", "gamma")
    assert "node_suspected" not in cluster.kinds()
    cluster.tell(WorkerRemoved, "alpha", "tcp://alpha")
    assert cluster.tell(*request) == []


def test_a_renewer_that_overtakes_a_join_does_not_fence_the_node():
    assert Cluster("alpha").tell(HeartbeatReceived, "alpha", "tcp://alpha", 2, 7, True) == []


def test_a_lost_node_leaves_no_timer():
    cluster = Cluster("alpha", "beta", "gamma")
    cluster.lose("alpha")
    cluster.wait(10, "beta", "gamma")
    assert cluster.kinds().count("node_lost") == 1


def test_silence_is_ignored_without_leases():
    cluster = Cluster("alpha", lease=None)
    assert cluster.timers == []


# -- Quorum -----------------------------------------------------------------------------------------


def refusals(out):
    return [i.error.code for i in of(Refuse, out)]


def test_no_creation_or_migration_without_quorum():
    cluster = Cluster("alpha", "beta", "gamma")
    cluster.run("shop", "alpha")
    cluster.lose("beta")
    assert of(Refuse, cluster.run("bank")) == []
    cluster.lose("gamma")
    for request in ((CreateRequested, SandboxSpec("third")), (MigrationRequested, "shop", "auto")):
        (refused,) = of(Refuse, cluster.tell(*request))
        assert refused.error.args == NoQuorum(1, 3).args
    assert cluster.state.sandboxes["shop"].status == "running", "a node with a valid lease keeps serving"


def test_failover_waits_for_quorum():
    cluster = Cluster("alpha", "beta", "gamma")
    cluster.run("shop", "alpha")
    cluster.lose("beta")
    out = cluster.lose("alpha")
    assert of(StartInstance, out) == []
    assert cluster.state.sandboxes["shop"].status == "lost"
    assert "no quorum" in cluster.state.sandboxes["shop"].reason
    (start,) = of(StartInstance, cluster.join("beta", incarnation=2))
    assert start.epoch == 2
    assert of(Refuse, cluster.started("shop")) == []


def test_sandbox_reports_waiting_for_a_worker():
    cluster = Cluster("alpha")
    cluster.run("shop", "alpha")
    cluster.lose("alpha")
    assert cluster.state.sandboxes["shop"].reason == "no worker is connected"


def test_restart_of_stopped_sandbox_needs_quorum():
    cluster = Cluster("alpha", "beta", "gamma")
    cluster.run("shop", "alpha")
    cluster.lose("beta")
    cluster.lose("alpha")
    assert refusals(cluster.tell(RestartRequested, "shop")) == ["no_quorum"]


def test_quorum_loss_fails_creation_in_flight():
    cluster = Cluster("alpha", "beta", "gamma")
    cluster.lose("beta")
    cluster.tell(CreateRequested, SandboxSpec("shop", node="alpha"))
    assert refusals(cluster.lose("alpha")) == ["no_quorum"]


def test_forgotten_node_leaves_the_quorum():
    cluster = Cluster("alpha", "beta", "gamma")
    cluster.run("shop", "gamma")
    cluster.lose("gamma")
    cluster.started("shop")
    cluster.lose("beta")
    assert cluster.state.no_quorum is not None
    cluster.tell(NodeForgotten, "alpha")
    assert set(cluster.state.members) == {"alpha", "beta", "gamma"}, "it is there"
    cluster.tell(NodeForgotten, "gamma")
    assert cluster.state.no_quorum is not None, "one of two is not a majority"
    cluster.tell(NodeForgotten, "beta")
    assert cluster.state.no_quorum is None
    assert refusals(cluster.tell(CreateRequested, SandboxSpec("bank"))) == []


def test_a_removed_worker_counts_until_its_lease_has_expired():
    cluster = Cluster("alpha", "beta")
    cluster.run("shop", "alpha")
    cluster.tell(WorkerRemoved, "alpha", "tcp://alpha")
    assert of(StartInstance, cluster.wait(LEASE, "beta")) == []
    assert cluster.state.reach == (1, 2)
    assert [i.node for i in of(StartInstance, cluster.wait(0.2, "beta"))] == ["beta"]
    assert cluster.state.reach == (1, 1)


def test_worker_removed_after_lease_expiry_stops_counting():
    cluster = Cluster("alpha", "beta")
    cluster.wait(LEASE + 0.2, "beta")
    assert cluster.state.reach == (1, 2)
    cluster.tell(WorkerRemoved, "alpha", "tcp://alpha")
    assert cluster.state.reach == (1, 1)


@pytest.mark.parametrize(("address", "stays"), [("tcp://alpha", True), ("tcp://earlier", False)])
def test_fixed_members_and_successors_keep_counting(address, stays):
    cluster = Cluster("alpha", "beta")
    cluster.tell(WorkerRemoved, "alpha", address, stays)
    cluster.wait(LEASE + 0.2, "beta")
    assert cluster.state.reach == (1, 2)


@pytest.mark.slow
@pytest.mark.parametrize(("at_a_time", "rounds"), [(1, 50), (3, 2)])
def test_the_quorum_returns_after_hosts_are_replaced_under_new_names(at_a_time, rounds):
    pods = [f"pod{n}" for n in range(3 + at_a_time * rounds)]
    cluster = Cluster(*pods[:3], lease=0.5)
    for first in range(0, at_a_time * rounds, at_a_time):
        for old, new in zip(pods[first : first + at_a_time], pods[first + 3 :], strict=False):
            cluster.tell(WorkerRemoved, old, f"tcp://{old}")
            cluster.join(new)
        cluster.wait(0.6, *pods[first + at_a_time :][:3])
        assert cluster.state.reach == (3, 3)


@pytest.mark.parametrize("partition", ["quorum", "availability"])
def test_policy_decides_whether_minority_continues(partition):
    cluster = Cluster("alpha", "beta", "gamma", partition=partition)
    cluster.run("shop", "alpha")
    out = cluster.wait(LEASE + 0.5, "gamma")
    assert [i.node for i in of(StartInstance, out)] == (["gamma"] if partition == "availability" else [])


def test_the_recovery_of_a_suspected_node_can_bring_the_quorum_back():
    cluster = Cluster("alpha", "beta", "gamma")
    cluster.run("shop", "alpha")
    cluster.wait(0.5, "beta", "gamma")
    cluster.wait(LEASE - 0.3, "gamma")
    assert cluster.state.sandboxes["shop"].status == "lost", "alpha is gone, and beta is suspected"
    assert [i.epoch for i in of(StartInstance, cluster.hear("beta"))] == [2]


def test_a_suspected_node_gets_nothing_new():
    cluster = Cluster("alpha", "beta", "gamma")
    cluster.wait(LEASE - 0.5, "beta", "gamma")
    (refused,) = of(Refuse, cluster.tell(CreateRequested, SandboxSpec("shop", node="alpha")))
    assert "suspected" in refused.error.what()


def test_quorum_loss_while_quiescing_rolls_back_migration():
    cluster = Cluster("alpha", "beta", "gamma")
    cluster.run("shop", "alpha")
    cluster.tell(MigrationRequested, "shop", "beta")
    cluster.wait(LEASE / 2 + 0.1, "alpha")
    out = cluster.state.handle(Quiesced("shop", 1, 1, 10, cause="test", at=cluster.now))
    assert of(StartInstance, out) == []
    assert of(ResumeInstance, out) == [ResumeInstance.match(sandbox="shop", node="alpha", epoch=1)]
    assert cluster.state.sandboxes["shop"].status == "running"


def test_start_names_node_incarnation():
    cluster = Cluster("alpha", "beta", "gamma")
    cluster.join("alpha", incarnation=2)
    (start,) = of(StartInstance, cluster.tell(CreateRequested, SandboxSpec("shop", node="alpha")))
    assert (start.node, start.incarnation) == ("alpha", 2)


def test_reused_name_inherits_no_checkpoints():
    cluster = Cluster("alpha", "beta", "gamma")
    cluster.run("shop", "alpha")
    cluster.tell(DestroyRequested, "shop")
    cluster.tell(InstanceStopped, "shop", 1)
    (start,) = of(StartInstance, cluster.tell(CreateRequested, SandboxSpec("shop")))
    assert (start.epoch, start.above) == (2, 1)


def test_a_held_lease_without_a_length_takes_no_grants():
    lease = HeldLease(None)
    lease.begin(now=1.0)
    assert lease.holds(now=1e9)
    assert not lease.granted(lease.ask(now=2.0), now=3.0)
    assert not lease.granted(7, now=3.0), "it has not asked for that"


def test_renewer_fires_between_missed_renewal_and_suspicion():
    due = renewer_due(until=10.0 + LEASE, asked=0.0, length=LEASE)
    assert 10.0 + LEASE / 4 < due < 10.0 + LEASE / 2
    assert due + LEASE - 1e-5 < renewed_until(request_number(due), LEASE) <= due + LEASE


def test_expired_lease_ignores_earlier_grant():
    lease = HeldLease(3.0)
    lease.begin(now=0.0)
    number = lease.ask(now=1.0)
    lease.end()
    assert not lease.granted(number, now=1.5)
    assert lease.until == 3.0


def test_a_start_expects_the_newest_checkpoint_that_a_living_node_holds():
    cluster = Cluster("alpha", "beta", "gamma")
    cluster.run("shop", "alpha")
    cluster.tell(CheckpointStored, "shop", 1, 4, 10, ("alpha", "beta"))
    cluster.tell(CheckpointStored, "shop", 1, 5, 10, ("alpha",))
    (start,) = of(StartInstance, cluster.lose("alpha"))
    assert start.expects == (1, 4), "the newer one was lost with its only holder"
    cluster.started("shop")
    cluster.tell(MigrationRequested, "shop", "gamma" if start.node == "beta" else "beta")
    out = cluster.state.handle(Quiesced("shop", 2, 7, 10, cause="test", at=cluster.now))
    assert [i.expects for i in of(StartInstance, out)] == [(2, 7)]
