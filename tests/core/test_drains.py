"""Draining nodes, and rebalancing plans."""

from superlearner.core.control.drains import MAX_ATTEMPTS, MAX_CONCURRENT
from superlearner.core.control.instructions import QuiesceInstance, StartInstance
from superlearner.core.control.machine import ControlState
from superlearner.core.control.records import ControlPolicy, SandboxRecord
from superlearner.core.scheduling.node_loads import NodeLoad
from superlearner.core.scheduling.rebalance import plan, pressure
from superlearner.core.spec import Resources, SandboxSpec
from superlearner.errors import DrainFailed, NoPlacement, UnknownNode
from tests.support.core.core_sim import Sim


def cluster(*nodes, sandboxes=0, policy=None):
    sim = Sim(ControlState(policy))
    for name in nodes:
        sim.join(name)
    for n in range(sandboxes):
        sim.create(f"s{n}", node=nodes[0])
    sim.rest()
    return sim


def at(sim, node):
    return sorted(id for id, record in sim.state.sandboxes.items() if record.node == node)


def test_empty_node_drains_immediately():
    sim = cluster("alpha", "beta")
    assert sim.values[sim.drain("alpha")] == ()


def test_drain_migrates_in_small_batches():
    sim = cluster("alpha", "beta", "gamma", sandboxes=10)
    cause = sim.drain("alpha")
    assert sum(isinstance(order, QuiesceInstance) for order in sim.orders) == MAX_CONCURRENT
    sim.rest()
    assert at(sim, "alpha") == []
    assert sorted(sim.values[cause]) == [f"s{n}" for n in range(10)]
    assert all(record.restarts == 0 for record in sim.state.sandboxes.values()), (
        "a planned migration is not a restart"
    )
    assert [event.kind for event in sim.records if event.node == "alpha"][-1] == "node_drained"


def test_draining_node_gets_no_new_sandboxes():
    sim = cluster("alpha", "beta", sandboxes=1)
    sim.drain("alpha")
    refused = sim.values[sim.create("new", node="alpha")]
    assert isinstance(refused, NoPlacement)
    assert "drained" in refused.what()
    sim.rest()
    assert at(sim, "alpha") == []


def test_drain_waits_for_starting_sandboxes():
    sim = cluster("alpha", "beta")
    sim.create("shop", node="alpha")
    cause = sim.drain("alpha")
    assert cause not in sim.answers
    sim.rest()
    assert at(sim, "beta") == ["shop"]
    assert sim.values[cause] == ("shop",)


def test_unplaceable_sandbox_aborts_drain():
    sim = cluster("alpha", sandboxes=1)
    cause = sim.drain("alpha")
    assert isinstance(sim.values[cause], DrainFailed)
    assert "moved away: No node can take the sandbox 's0'" in sim.values[cause].what()
    assert at(sim, "alpha") == ["s0"]
    sim.create("new", node="alpha")
    sim.rest()
    assert at(sim, "alpha") == ["new", "s0"]


def test_failed_migration_is_retried_before_drain_aborts():
    sim = cluster("alpha", "beta", sandboxes=1)
    cause = sim.drain("alpha")
    for _ in range(MAX_ATTEMPTS):
        assert cause not in sim.answers
        sim.perform(0)  # quiesced
        sim.deliver(0)
        starts = [n for n, order in enumerate(sim.orders) if isinstance(order, StartInstance)]
        sim.perform(starts[0], well=False)
        while sim.reports:
            sim.deliver(0)
    assert "could not be moved away: no luck." in sim.values[cause].what()
    sim.rest()
    assert at(sim, "alpha") == ["s0"]


def test_a_node_that_leaves_during_its_drain_is_not_called_lost():
    sim = cluster("alpha", "beta", sandboxes=2)
    cause = sim.drain("alpha")
    sim.lose("alpha", "left")
    assert "it has left meanwhile" in sim.values[cause].what()


def test_node_loss_aborts_drain():
    sim = cluster("alpha", "beta", sandboxes=2)
    cause = sim.drain("alpha")
    sim.lose("alpha")
    assert str(sim.values[cause]).endswith(
        "it was lost meanwhile. Its sandboxes fail over to other nodes and resume from their latest checkpoints."
    )
    assert "lost" in sim.values[cause].what()
    sim.rest()
    assert at(sim, "beta") == ["s0", "s1"]


def test_invalid_drain_is_refused():
    sim = cluster("alpha", "beta", sandboxes=1)
    assert type(sim.values[sim.drain("delta")]) is UnknownNode
    sim.drain("alpha")
    assert "already" in sim.values[sim.drain("alpha")].what()


def test_without_a_majority_nothing_is_drained():
    sim = cluster("alpha", "beta", policy=ControlPolicy(partition="quorum"))
    sim.lose("beta")
    assert sim.values[sim.drain("alpha")].code == "no_quorum"


# -- Plans ------------------------------------------------------------------------------------------


def records(node, *ids, status="running", **options):
    return [SandboxRecord(id, SandboxSpec(id, **options), status, node, f"tcp://{node}", 1) for id in ids]


def loads(records, *nodes):
    made = {name: NodeLoad(name, memory_total=1000, cpus=2.0) for name in nodes}
    for record in records:
        made[record.node] = made[record.node].reserve(record.spec)
    return list(made.values())


def test_rebalance_plan_evens_load_and_terminates():
    here = records("alpha", *"abcdef")
    moves = plan(here, loads(here, "alpha", "beta", "gamma"))
    assert [move.source for move in moves] == ["alpha"] * 4
    assert sorted(move.target for move in moves) == ["beta", "beta", "gamma", "gamma"]
    assert moves[0].reason == "alpha is 30% full and beta 0%"


def test_balanced_nodes_stay_as_they_are():
    here = records("alpha", "a") + records("beta", "b")
    assert plan(here, loads(here, "alpha", "beta")) == []
    assert plan([], []) == []


def test_plan_moves_only_running_sandboxes_that_fit():
    resting = records("alpha", "a", "b", status="restarting")
    assert plan(resting, loads(resting, "alpha", "beta")) == []
    large = records("alpha", "a", "b", resources=Resources(memory=400))
    small = NodeLoad("beta", memory_total=300)
    assert plan(large, [*loads(large, "alpha"), small]) == []


def test_load_is_max_of_memory_and_cpu():
    assert pressure(NodeLoad("alpha", memory_total=100, reserved_memory=50, reserved_cpu=0.1)) == 0.5
    assert pressure(NodeLoad("alpha", reserved_cpu=0.1)) == 0.1


def test_plan_respects_anti_affinity():
    db = {"labels": {"app": "db"}, "anti_affinity": {"app": "db"}}
    here = [
        SandboxRecord("one", SandboxSpec("one", **db), "running", "alpha", "tcp://alpha", 1),
        SandboxRecord("web", SandboxSpec("web"), "running", "alpha", "tcp://alpha", 1),
        SandboxRecord(
            "two", SandboxSpec("two", resources=Resources(cpu=0.0), **db), "running", "beta", "tcp://beta", 1
        ),
    ]
    lost = SandboxRecord("lost", SandboxSpec("lost", **db), "lost", None, None, 1)
    moves = plan([*here, lost], loads(here, "alpha", "beta"))
    assert [move.sandbox for move in moves] == ["web"]
