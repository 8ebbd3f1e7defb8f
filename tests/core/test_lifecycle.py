"""The table of the control machine: which fact changes a sandbox in which phase."""

from typing import get_args

import pytest

from superlearner.core.control import facts
from superlearner.core.control.events import ControlEvent
from superlearner.core.control.records import Phase
from superlearner.core.control.transitions import TABLE, TRANSITIONS
from superlearner.errors import InvalidTransition
from tests.support.core.core_sim import Sim


def test_every_fact_and_every_phase_is_in_the_table_once():
    assert set(TRANSITIONS) == set(get_args(facts.Fact))
    assert {phase for phase, _fact in TABLE} == set(get_args(Phase))
    assert len(TABLE) == sum(len(phases.split()) for changes in TRANSITIONS.values() for phases in changes)


def test_invalid_transition_names_fact_and_phase():
    sim = Sim()
    sim.join("alpha")
    sim.create("shop")
    sim.rest()
    work = sim.state._registry.entries["shop"]
    with pytest.raises(InvalidTransition, match="'shop' in the phase 'running' by BackoffElapsed"):
        sim.state._lifecycle.apply(work, facts.BackoffElapsed(), ControlEvent(cause="test", at=1.0))
    assert sim.state.sandboxes["shop"].status == "running"


def test_invalid_transition_includes_its_story(monkeypatch):
    monkeypatch.delitem(TABLE, ("starting", facts.Started))
    sim = Sim()
    sim.join("alpha")
    sim.create("shop")
    with pytest.raises(InvalidTransition, match=r"(?s)by Started.*CreateRequested.*\nInstanceStarted"):
        sim.rest()


def test_a_second_owner_is_a_bug():
    sim = Sim()
    sim.join("alpha")
    sim.create("shop")
    with pytest.raises(InvalidTransition, match="would start on 'beta' while 'alpha' owns it"):
        sim.state._registry.own(sim.state._registry.entries["shop"], "beta", 1.0)


def test_the_sandboxes_that_are_starting_are_counted():
    sim = Sim()
    sim.join("alpha")
    sim.create("shop")
    sim.create("bank")
    assert sim.state.starting == 2
    sim.rest()
    assert sim.state.starting == 0
