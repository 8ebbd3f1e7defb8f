"""The linearizability checker accepts valid histories and names the offending operation in invalid ones."""

import json
from types import SimpleNamespace

import pytest
from hypothesis import given
from hypothesis import strategies as st

from superlearner.core.checking.linearizability import Counter, Register, linearizable
from superlearner.core.checking.operations import Operation
from tests.support.core.histories import (
    COUNTER,
    MODELS,
    REGISTER,
    arbitrary,
    brute,
    changed,
    correct,
    one_after_the_other,
)

KINDS = st.sampled_from([REGISTER, COUNTER])


@pytest.mark.slow
@given(st.data(), KINDS)
def test_sequential_history_is_linearizable(data: st.DataObject, kinds: tuple[str, ...]):
    verdict = linearizable(data.draw(correct(kinds)), MODELS[kinds])
    assert verdict.holds is True, verdict


@given(st.data(), KINDS)
def test_verdict_matches_brute_force(data: st.DataObject, kinds: tuple[str, ...]):
    history = data.draw(arbitrary(kinds))
    assert linearizable(history, MODELS[kinds]).holds is brute(history, kinds)


@given(correct(("read", "increment"), most=12), st.integers(0, 100))
def test_impossible_result_is_rejected(history: list[Operation], which: int):
    answered = [o for o in history if o.outcome == "ok"]
    if answered:
        history = changed(history, answered[which % len(answered)].number, value=100)
        assert linearizable(history, Counter()).holds is False


def test_a_lost_write_is_refused_and_named():
    history = one_after_the_other(("write", 1, None), ("write", 2, None), ("read", None, 1))
    verdict = linearizable(history, Register())
    assert str(verdict) == (
        "FALSE    operations take effect one at a time, each between its start and its end: no valid order "
        "includes ann: read() -> 1, 4.000 s to 5.000 s: at that point the state can be 2"
    )


def test_a_stale_read_is_refused():
    history = one_after_the_other(("write", 1, None), ("read", None, 1), ("read", None, None))
    assert linearizable(history, Register()).holds is False


def test_a_doubled_increment_is_refused():
    history = one_after_the_other(("increment", None, 1), ("read", None, 2))
    assert linearizable(history, Counter()).holds is False
    lost = Operation("bob", "increment", invoked=0.0, outcome="unknown")
    assert linearizable([*history, lost], Counter()).holds is True, (
        "the operation without a reply explains it"
    )


def test_first_unexplained_operation_is_reported():
    right = [("write", n, None) for n in range(20)]
    history = one_after_the_other(*right, ("read", None, 3), ("read", None, 4))
    assert "read() -> 3, 40.000 s" in linearizable(history, Register()).why


def test_an_operation_that_did_not_happen_has_no_effect():
    failed = Operation("bob", "write", 7, invoked=0.0, outcome="failed")
    read = Operation("ann", "read", value=7, invoked=1.0, completed=2.0)
    assert linearizable([failed, read], Register()).holds is False


def test_unknown_outcome_may_apply_late_but_once():
    late = Operation("bob", "write", 7, invoked=0.0, outcome="unknown")
    history = one_after_the_other(("write", 1, None), ("read", None, 1), ("read", None, 7))
    assert linearizable([late, *history], Register()).holds is True
    history = one_after_the_other(("read", None, 7), ("write", 1, None), ("read", None, 7))
    assert linearizable([late, *history], Register()).holds is False
    early = Operation("ann", "read", value=7, invoked=-2.0, completed=-1.0)
    assert linearizable([late, early], Register()).holds is False, "not before it began"


@pytest.mark.slow
def test_a_long_history_with_many_unknown_outcomes_is_judged_in_few_steps():
    history = one_after_the_other(*[("increment", None, n + 1) for n in range(500)])
    lost = [Operation("bob", "increment", invoked=float(n), outcome="unknown") for n in range(40)]
    assert linearizable([*history, *lost], Counter(), steps=5_000).holds is True
    doubled = changed(history, 499, value=600)
    assert linearizable([*doubled, *lost], Counter(), steps=100_000).holds is False


def test_equal_operations_are_ordered_by_start():
    lost = [Operation("bob", "write", 7, invoked=float(n), outcome="unknown") for n in (0, 2)]
    history = one_after_the_other(
        ("read", None, 7), ("write", 1, None), ("read", None, 7), ("write", 2, None)
    )
    assert linearizable([*history, *lost], Register()).holds is True
    third = Operation("ann", "read", value=7, invoked=20.0, completed=21.0)
    assert linearizable([*history, *lost, third], Register()).holds is False, (
        "two writes cannot explain a third value"
    )


def test_a_search_that_takes_too_long_gives_no_verdict():
    history = one_after_the_other(*[("write", n, None) for n in range(20)])
    verdict = linearizable(history, Register(), steps=10)
    assert (verdict.holds, verdict.word) == (None, "unknown")
    assert linearizable(history, Register(), steps=20).holds is True


def test_history_without_replies_is_linearizable():
    assert linearizable([Operation("bob", "read", outcome="unknown")], Register()).holds is True


@pytest.mark.parametrize("model", [Register(), Counter()])
def test_an_unknown_kind_of_operation_is_refused(model: Register | Counter):
    with pytest.raises(ValueError, match="no operation 'append'"):
        linearizable([Operation("ann", "append", completed=1.0)], model)


@given(correct(REGISTER, most=8))
def test_a_history_can_be_written_as_json_and_read_again(history: list[Operation]):
    assert [Operation.from_dict(json.loads(json.dumps(o.as_dict()))) for o in history] == history


@pytest.mark.parametrize(("read", "holds"), [((1, 2), True), ((2, 1), False)])
def test_a_register_of_tuples_keeps_its_verdict_through_json(read, holds):
    history = [
        Operation("ann", "write", (1, 2), invoked=0, completed=1, number=0),
        Operation("bob", "read", value=read, invoked=2, completed=3, number=1),
    ]
    stored = [Operation.from_dict(json.loads(json.dumps(one.as_dict()))) for one in history]
    assert linearizable(stored, Register()).holds is holds


@pytest.mark.parametrize(
    ("result", "advice"), [((True, []), "Use a tuple or a frozenset"), (True, "valid, and the next state")]
)
def test_a_malformed_result_of_a_model_is_explained(result, advice):
    model = SimpleNamespace(initial=0, step=lambda *_: result)
    history = [Operation("ann", "add", invoked=n, completed=n + 0.5, number=n) for n in range(2)]
    with pytest.raises(TypeError, match=advice):
        linearizable(history, model)
