"""The table of step kinds agrees with the code that implements them."""

from typing import get_args

from superlearner.core.checking.network_steps import FAULTS
from superlearner.core.checking.step_kinds import STEP_KINDS, StepKind
from superlearner.testing.network.run import NetworkRun
from superlearner.testing.network.simulation.steps import ACTIONS


def test_every_kind_has_a_row_and_an_effect():
    assert set(get_args(StepKind)) == set(STEP_KINDS) == set(ACTIONS)


def test_a_run_has_a_method_for_every_kind_but_the_start():
    assert [name for name, kind in STEP_KINDS.items() if not hasattr(NetworkRun, kind.action)] == ["start"]


def test_every_fault_but_a_delay_is_a_kind_of_step():
    assert {kind.fault for kind in STEP_KINDS.values() if kind.fault} == set(FAULTS) - {"delay_message"}
