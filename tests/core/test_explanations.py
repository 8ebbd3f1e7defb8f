"""An explanation names the impossible operation, and shows the few that contradict it."""

from dataclasses import replace

import pytest
from hypothesis import given
from hypothesis import strategies as st

from superlearner.core.checking import explanations
from superlearner.core.checking.explanations import judge_order
from superlearner.core.checking.linearizability import STEPS, Counter, Register
from superlearner.core.checking.operations import Operation
from tests.support.core.histories import (
    COUNTER,
    MODELS,
    REGISTER,
    arbitrary,
    brute,
    one_after_the_other,
)


def judged(*history: Operation, model=None):
    numbered = [replace(one, number=number) for number, one in enumerate(history)]
    return judge_order(numbered, model or Register(), STEPS)


def shown(judgement) -> list[int]:
    return [one.number for one in judgement.operations]


def can_get_past(history: list[Operation], last: Operation, kinds) -> bool:
    """Whether some order includes all that ends by `last`. What ends later may be left out, but keeps its result."""
    ended = [one for one in history if one.outcome == "ok" and one.completed <= last.completed]
    required = [one for one in ended if (one.completed, one.invoked) <= (last.completed, last.invoked)]
    optional = [one for one in history if one.outcome == "ok" and one not in required]
    unanswered = [one for one in history if one.outcome == "unknown" and one.invoked <= last.completed]
    optional = [one for one in optional if one.invoked <= last.completed]
    subsets = ([one for n, one in enumerate(optional) if bits >> n & 1] for bits in range(2 ** len(optional)))
    return any(brute([*required, *some, *unanswered], kinds) for some in subsets)


@pytest.mark.parametrize("kinds", [REGISTER, COUNTER])
@given(data=st.data())
def test_culprit_is_the_first_reply_that_brute_force_cannot_explain(data: st.DataObject, kinds):
    # Distinct starts make "first" unambiguous; equal ends remain.
    history = [replace(one, invoked=one.invoked - one.number / 100) for one in data.draw(arbitrary(kinds))]
    answered = [one for one in history if one.outcome == "ok"]
    answered.sort(key=lambda one: (one.completed, one.invoked))
    judgement = judge_order(history, MODELS[kinds], STEPS)
    assert judgement.culprit == next((one for one in answered if not can_get_past(history, one, kinds)), None)
    assert judgement.holds or judgement.operations.count(judgement.culprit) == 1


def test_stale_read_is_shown_with_the_write_that_it_saw_and_the_next():
    writes = [("write", number, None) for number in range(200)]
    judgement = judged(*one_after_the_other(*writes, ("read", None, 3), ("read", None, 4)))
    assert shown(judgement) == [3, 4, 200]
    assert judgement.message == (
        "The history violates linearizability. ann's read() → 3 is impossible. It began after ann's write(3) and "
        "ann's write(4) had finished. No order of the operations explains all these results."
    )


@pytest.mark.parametrize(
    ("end", "sentence"),
    [
        ({"outcome": "unknown"}, "There was no reply to ann's write(25)."),
        ({"completed": 9}, "It overlaps ann's write(25)."),
    ],
)
def test_read_that_goes_back_is_shown_with_the_earlier_read_and_its_write(end, sentence):
    judgement = judged(
        Operation("ann", "write", 25, invoked=0, **end),
        Operation("dan", "read", value=None, invoked=1, completed=2),
        Operation("bob", "read", value=25, invoked=3, completed=4),
        Operation("cy", "read", value=None, invoked=5, completed=6),
    )
    assert shown(judgement) == [0, 2, 3]
    assert f"It began after bob's read() → 25 had finished. {sentence}" in judgement.why


def test_no_read_is_shown_without_the_operation_that_supplied_its_value():
    history = one_after_the_other(("write", 1, None), ("read", None, 2), ("read", None, 3), ("read", None, 1))
    pairs = [(1, 2), (2, 1), (2, 3)]
    unanswered = [Operation("bob", "cas", pair, invoked=1.5, outcome="unknown") for pair in pairs]
    assert shown(judged(*history, *unanswered)) == [0, 4, 6, 2, 3]


def test_invented_value_is_shown_with_the_state():
    judgement = judged(*one_after_the_other(("write", 1, None), ("write", 2, None), ("read", None, 9)))
    assert shown(judgement) == [1, 2]
    assert judgement.why.endswith("At that point, the state can be 2.")


def test_correct_read_is_not_blamed_for_ending_at_the_same_time():
    judgement = judged(
        Operation("ann", "write", 1, invoked=0, completed=1),
        Operation("bob", "read", value=1, invoked=2, completed=4),
        Operation("cy", "read", value=None, invoked=3, completed=4),
    )
    assert judgement.culprit.client == "cy"


def test_operations_on_another_key_are_left_out():
    class Keys:
        initial = (0, 0)

        def step(self, state, operation):
            if operation.kind == "get":
                return operation.value == state[operation.argument], state
            key, value = operation.argument
            return True, (*state[:key], value, *state[key + 1 :])

    puts = [("put", pair, None) for pair in [(0, 1), (1, 7), (0, 2), (1, 8), (1, 9)]]
    assert shown(judged(*one_after_the_other(*puts, ("get", 0, 1)), model=Keys())) == [0, 2, 5]


def test_long_wait_for_the_contradiction_still_blames_the_stale_read():
    slow = Operation("bob", "write", 2, invoked=0.5, completed=1000)
    reads = [("read", None, 1)] * 60
    history = one_after_the_other(("write", 1, None), *reads, ("read", None, 2), ("read", None, 1))
    assert shown(judged(*history, slow)) == [0, 63, 61, 62]


def test_explanation_of_a_sum_is_short_and_cheap():
    class Sum:
        initial = 0
        steps = 0

        def step(self, total, operation):
            self.steps += 1
            total += operation.argument
            return operation.outcome != "ok" or operation.value == total, total

    adds = [("add", 2**power, 2 ** (power + 1) - 1) for power in range(40)]
    model = Sum()
    judgement = judged(*one_after_the_other(*adds, ("add", 1, -1)), model=model)
    assert shown(judgement) == list(range(34, 41))
    assert model.steps < 20_000


def test_repeated_increment_is_shown_with_the_first():
    history = one_after_the_other(*[("increment", None, value) for value in (1, 2, 3, 3)])
    assert shown(judged(*history, model=Counter())) == [2, 3]


def test_stale_read_is_still_explained_when_shrinking_gives_up(monkeypatch):
    monkeypatch.setattr(explanations, "_ATTEMPT_STEPS", 1)
    history = one_after_the_other(*[("write", number, None) for number in range(5)], ("read", None, 1))
    assert shown(judged(*history)) == [1, 2, 5]


def test_only_a_few_states_are_listed():
    writes = [Operation("ann", "write", value, invoked=0, completed=1) for value in range(7)]
    judgement = judged(*writes, Operation("bob", "read", value=9, invoked=2, completed=3))
    assert "the state can be 0 or 1 or 2 or 3 or 4 or others." in judgement.why


class Queue:
    """Its ``read`` takes the oldest item."""

    initial = ()

    def step(self, items, operation):
        if operation.kind == "put":
            return True, (*items, operation.argument)
        return operation.outcome != "ok" or (operation.value,) == items[:1], items[1:]


def test_unanswered_read_has_the_effect_that_the_model_gives_it():
    history = one_after_the_other(("put", "a", None), ("put", "b", None), ("read", None, "b"))
    assert judged(*history, model=Queue()).holds is False
    assert judged(*history, Operation("bob", "read", outcome="unknown"), model=Queue()).holds is True


def test_model_that_expects_only_answered_reads_keeps_working():
    class Set:
        initial = frozenset()

        def step(self, items, operation):
            if operation.kind == "read":
                return set(operation.value) == items, items
            return True, items | set(operation.argument)

    history = one_after_the_other(("add", [1], None), ("read", None, []))
    assert judged(*history, Operation("bob", "read", outcome="unknown"), model=Set()).culprit.number == 1
    with pytest.raises(TypeError, match="not iterable"):
        judged(*history, Operation("bob", "add", outcome="unknown"), model=Set())


def test_same_unanswered_call_of_two_clients_may_have_different_effects():
    class Seat:
        initial = None

        def step(self, owner, operation):
            if operation.kind == "buy":
                return True, owner or operation.client
            return operation.value == owner, owner

    buys = [Operation(client, "buy", outcome="unknown") for client in ("ann", "bob")]
    assert judged(*buys, Operation("cy", "look", value="bob", invoked=1, completed=2), model=Seat()).holds


def test_exhausted_budget_is_unknown():
    history = one_after_the_other(*[("increment", None, number + 1) for number in range(20)])
    judgement = judge_order(history, Counter(), steps=10)
    assert judgement.holds is None
    assert judgement.message.startswith("It is unknown whether the history satisfies linearizability.")


def test_possible_states_include_an_unanswered_write_that_nobody_read():
    in_time = Operation("ann", "write", 1, invoked=0, outcome="unknown")
    too_late = Operation("cy", "write", 3, invoked=2, outcome="unknown")
    judgement = judged(in_time, too_late, Operation("bob", "read", value=2, invoked=0, completed=1))
    assert judgement.why.endswith("At that point, the state can be 1 or None.")
