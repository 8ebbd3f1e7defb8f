"""A sandbox gets another spec, and continues as a new instance."""

import pytest

from superlearner.core.control.instructions import StartInstance, StopInstance
from superlearner.core.control.machine import ControlState
from superlearner.core.spec import Resources
from superlearner.errors import NoPlacement, NoSandbox, SandboxDown
from tests.support.core.core_sim import Sim


def running(**options):
    sim = Sim(ControlState())
    sim.join("alpha")
    sim.group("web")
    sim.create("shop", **options)
    sim.rest()
    sim.join("beta")
    return sim


def answer(sim):
    return sim.values[sim.asked[-1]]


def test_the_next_instance_starts_only_after_the_final_checkpoint():
    sim = running()
    sim.make_durable("shop")
    (stop,) = sim.orders
    assert isinstance(stop, StopInstance)
    assert stop.keep
    assert sim.kept["shop"].spec.checkpoint.durability == "reply"

    sim.perform(0)
    sim.deliver(0)
    (start,) = sim.orders
    assert isinstance(start, StartInstance)
    assert (start.node, start.epoch, start.spec.checkpoint.durability) == ("alpha", 2, "reply")
    assert not sim.answers.get(sim.asked[-1])
    sim.rest()
    assert answer(sim).status == "running"


def test_it_continues_elsewhere_if_its_node_is_lost_meanwhile():
    sim = running()
    sim.make_durable("shop")
    sim.lose("alpha")
    sim.rest()
    assert (answer(sim).node, answer(sim).spec.checkpoint.durability) == ("beta", "reply")


def test_a_member_restarts_with_its_group():
    sim = running(group="web")
    sim.make_durable("shop")
    sim.rest()
    record = sim.state.sandboxes["shop"]
    assert (record.status, record.epoch, record.spec.checkpoint.durability) == ("running", 2, "reply")
    assert answer(sim).status == "running"


@pytest.mark.parametrize("group", [None, "web"])
def test_it_reserves_what_the_new_spec_asks_for_and_does_not_exclude_itself(group):
    job = {"job": "pay"}
    sim = running(group=group, labels=job)
    sim.make_durable("shop", resources=Resources(cpu=0.5), anti_affinity=job, workers=["alpha"])
    sim.rest()
    assert sim.state.sandboxes["shop"].node == "alpha"
    assert sim.state.nodes["alpha"].load.reserved_cpu == pytest.approx(0.5)


def test_a_spec_that_fits_on_no_node_is_refused():
    sim = running()
    sim.make_durable("shop", workers=["gamma"])
    assert isinstance(answer(sim), NoPlacement)
    assert not sim.orders
    assert sim.state.sandboxes["shop"].spec.workers is None


@pytest.mark.parametrize("group", [None, "web"])
def test_a_lost_sandbox_starts_where_the_new_spec_fits(group):
    sim = running(group=group, workers=["alpha"])
    sim.lose("alpha")
    sim.rest()
    sim.make_durable("shop", workers=["beta"])
    sim.rest()
    assert (answer(sim).status, answer(sim).node) == ("running", "beta")


@pytest.mark.parametrize(("sandbox", "error"), [("shop", SandboxDown), ("nobody", NoSandbox)])
def test_a_restarting_or_unknown_sandbox_gets_no_other_spec(sandbox, error):
    sim = running()
    sim.restart("shop")
    sim.make_durable(sandbox)
    assert isinstance(answer(sim), error)
    assert sim.state.sandboxes["shop"].spec.checkpoint.durability == "interval"
