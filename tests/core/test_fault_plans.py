"""The rules of `explore`: which faults are tried, how a failing plan is simplified, and replay tokens."""

import random

import pytest
from hypothesis import given
from hypothesis import strategies as st

from superlearner.core.checking import fault_plans as plans
from superlearner.core.checking.fault_plans import Boundary, Injection, Moment, PlannedFault
from superlearner.errors import InvalidSpec

CRASH, KILL, CUT = (
    PlannedFault("kill_process", "shop/hall"),
    PlannedFault("kill_node", "alpha"),
    PlannedFault("partition", "alpha"),
)
FIRST, SECOND, THIRD = (Moment.of("a call", number) for number in (1, 2, 3))
RUN = [Boundary(moment, (CUT, KILL, CRASH)) for moment in (FIRST, SECOND, THIRD)]

faults = st.builds(PlannedFault, st.sampled_from(list(plans.FAULTS)), st.text(min_size=1, max_size=5))
moments = st.builds(Moment.of, st.text(max_size=5), st.integers(1, 1000))
strikes = st.builds(Injection, faults, moments)
boundaries = st.builds(Boundary, moments, st.lists(faults, max_size=3, unique=True).map(tuple))
runs = st.lists(boundaries, max_size=4, unique_by=lambda boundary: boundary.moment)


def every_strike(run):
    return [Injection(fault, moment) for moment, possible in run for fault in possible]


@given(runs, st.integers())
def test_each_fault_is_tried_once_at_each_boundary_and_kinds_take_turns(run, seed):
    tried = plans.injections_at(run, random.Random(seed).random)
    assert sorted(tried) == sorted(every_strike(run))
    kinds = {strike.fault.kind for strike in tried}
    assert {strike.fault.kind for strike in tried[: len(kinds)]} == kinds


@given(st.dictionaries(strikes, runs, max_size=3), st.integers())
def test_each_pair_is_tried_once(later, seed):
    tried = plans.pairs(list(later.items()), random.Random(seed).random)
    assert sorted(tried) == sorted(
        (first, second) for first in later for second in every_strike(later[first])
    )


def test_failing_plan_shrinks_to_the_simplest_earliest_fault():
    def fails(plan):
        return any(fault in (KILL, CUT) and moment != FIRST for fault, moment in plan)

    assert plans.simplify((Injection(CRASH, FIRST), Injection(CUT, THIRD)), RUN, fails) == (
        Injection(KILL, SECOND),
    )


def test_plan_stays_if_no_simpler_one_fails():
    plan = (Injection(CUT, THIRD),)
    assert plans.simplify(plan, RUN, lambda other: other == plan) == plan


def test_fault_during_recovery_stays_where_it_is():
    plan = (Injection(CUT, Moment.of("a restart", 1)),)
    assert plans.simplify(plan, RUN, bool) == plan


@given(st.integers(), st.lists(strikes, max_size=3).map(tuple))
def test_token_round_trips(seed, plan):
    assert plans.from_token(plans.to_token(seed, plan)) == (seed, plan)


@pytest.mark.parametrize("token", [None, "", "7,kill_node:alpha", "7,flood:alpha@000000ff.2"])
def test_invalid_token_is_refused(token):
    with pytest.raises(InvalidSpec, match="is not a replay token"):
        plans.from_token(token)


@pytest.mark.parametrize(
    ("wanted", "message"), [("kill_node", "must be a list"), (["flood"], "Unknown fault")]
)
def test_invalid_selection_is_refused(wanted, message):
    with pytest.raises(InvalidSpec, match=message):
        plans.select_faults(wanted)


def test_fault_is_described_with_its_target():
    assert str(KILL) == "node alpha is killed"
