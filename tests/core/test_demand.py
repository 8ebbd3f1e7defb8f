"""How many workers waiting sandboxes ask for."""

import math

import pytest
from hypothesis import given
from hypothesis import strategies as st

from superlearner.core.control.events import CreateRequested, InstanceStarted, NodeJoined, NodeLost
from superlearner.core.control.machine import ControlState
from superlearner.core.scheduling.demand import START_TIMEOUT, Allocation, Demand, workers_needed
from superlearner.core.scheduling.node_loads import NodeLoad
from superlearner.core.spec import Resources, SandboxSpec


def model(id="model"):
    return SandboxSpec(id, worker_resources={"GPU": 1})


def node(gpus, **fields):
    return NodeLoad("alpha", memory_limit=10**9, labels={"resource:GPU": str(gpus)}, **fields)


@given(waiting=st.integers(1, 20), free=st.integers(0, 4), each=st.integers(1, 4))
def test_new_nodes_cover_what_the_present_ones_cannot_take(waiting, free, each):
    demand = Demand()
    demand.joined(node(each).reserve(model()), [])
    models = [model(f"model-{number}") for number in range(waiting)]
    assert demand.new_nodes(models, [node(free, suspected=True)]) == math.ceil(max(0, waiting - free) / each)


def test_sandboxes_that_avoid_each_other_need_a_node_each():
    first, *others = (SandboxSpec(id, labels={"app": "db"}, anti_affinity={"app": "db"}) for id in "abc")
    demand = Demand()
    demand.joined(node(0), [])
    assert demand.new_nodes(others, [node(0)], [("alpha", first)]) == 2


@pytest.mark.parametrize(
    "spec",
    [
        model(),
        SandboxSpec("model", resources=Resources(memory="2 GB")),
        SandboxSpec("model", node_selector={"zone": "b"}),
        SandboxSpec("model", workers=("gone",)),
    ],
)
def test_a_sandbox_that_fits_on_no_node_gets_one_trial(spec):
    demand = Demand()
    demand.joined(node(0), [])
    assert demand.new_nodes([spec, model("other")], [node(0)]) == 1
    demand.joined(node(0), [spec])
    assert demand.new_nodes([spec], [node(0)]) is None
    assert demand.new_nodes([spec, SandboxSpec("plain")]) == 1
    demand.forget(spec.id)
    assert demand.new_nodes([spec]) == 1


@pytest.mark.parametrize(
    ("nodes", "age", "needed"),
    [(0, START_TIMEOUT - 1, 2), (0, START_TIMEOUT, 0), (1, 0, 2), (1, START_TIMEOUT, 3), (2, 0, 3)],
)
def test_starting_workers_are_kept_and_counted_on_for_a_bounded_time(nodes, age, needed):
    assert workers_needed([Allocation(2, nodes, age)], new=1) == needed


def test_a_lost_sandbox_is_published_again_when_its_reason_changes():
    state = ControlState()
    when = {"cause": "test", "at": 0.0}
    state.handle(NodeJoined("alpha", "tcp://alpha", labels={"resource:GPU": "1"}, **when))
    state.handle(CreateRequested(model(), **when))
    state.handle(InstanceStarted("model", "alpha", 1, pid=1, **when))
    state.handle(NodeLost("alpha", "tcp://alpha", "killed", **when))
    assert state.why_waiting == "no worker is connected"
    state.take_changes()
    state.handle(NodeJoined("beta", "tcp://beta", **when))
    assert (state.why_waiting, state.changed_sandboxes) == ("no node can take it", {"model"})
