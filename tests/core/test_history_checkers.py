"""What checkers find in a history, in its events, and in the state that is left at the end."""

from collections import Counter

import pytest
from hypothesis import given
from hypothesis import strategies as st

from superlearner.core.checking.operations import Operation
from superlearner.core.checking.verdicts import (
    Window,
    availability,
    effects,
    faults_in,
    median_and_worst,
    one_owner,
    recoveries,
    together,
)
from superlearner.core.history import Event
from tests.support.core.histories import REGISTER, correct


def op(number: int, invoked: float, completed: float | None = None, **fields: object) -> Operation:
    fields = {"outcome": "ok" if completed is not None else "unknown", "subject": "shop", **fields}
    return Operation("ann", fields.pop("kind", "read"), None, invoked, completed, number=number, **fields)


# -- Owners


def test_sequential_incarnations_are_one_owner():
    turns = [op(n, n, n + 0.5, by=by) for n, by in enumerate(["a", "a", "b", "c"])]
    assert one_owner(turns).holds is True
    assert "3 incarnations" in one_owner(turns).why


def test_overlap_at_lease_expiry_is_not_split_brain():
    assert one_owner([op(1, 0, 5, by="a"), op(2, 1, 2, by="b"), op(3, 2.5, 6, by="b")]).holds is True


def test_old_owner_replying_after_successor_is_split_brain():
    verdict = one_owner([op(1, 0, 1, by="a"), op(2, 2, 3, by="b"), op(3, 4, 5, by="a")])
    assert verdict.holds is False
    assert "shop was served by a (ann: read() on shop, 0.000 s to 1.000 s), then by b" in verdict.why
    unanswered = [op(1, 0, 1, by="a"), op(2, 2, 3, by="b"), op(3, 4, by="a")]
    assert one_owner(unanswered).holds is True
    elsewhere = [op(1, 0, 1, by="a"), op(2, 2, 3, by="b", subject="bank"), op(3, 4, 5, by="a")]
    assert one_owner(elsewhere).holds is True


@given(st.lists(st.tuples(st.integers(0, 20), st.integers(0, 5), st.sampled_from("abc")), max_size=8))
def test_owner_check_matches_brute_force(drawn: list[tuple[int, int, str]]):
    operations = [op(n, at, at + length, by=by) for n, (at, length, by) in enumerate(drawn)]
    triples = (
        (x, y, z)
        for x in operations
        for y in operations
        for z in operations
        if x.by == z.by != y.by and x.completed < y.invoked and y.completed < z.invoked
    )
    assert one_owner(operations).holds is (next(triples, None) is None)


def test_epochs_are_monotonic_with_one_node_each():
    def started(seq: int, epoch: int, node: str) -> Event:
        return Event("sandbox_restarted", seq=seq, sandbox="shop", epoch=epoch, node=node)

    assert (
        one_owner([], [started(1, 1, "alpha"), started(2, 1, "alpha"), started(3, 2, "beta")]).holds is True
    )
    down = one_owner([], [started(1, 2, "alpha"), started(2, 1, "beta")])
    assert (down.holds, down.why) == (False, "epoch 1 of shop started on beta after epoch 2")
    beside = [started(1, 2, "alpha"), Event("sandbox_exited", seq=2, sandbox="shop", epoch=1)]
    assert one_owner([], beside).holds is True, "only what starts counts"
    twice = one_owner([], [started(1, 2, "alpha"), started(2, 2, "beta")])
    assert (twice.holds, twice.why) == (False, "epoch 2 of shop started on beta and on alpha")


# -- Effects


@given(correct(REGISTER))
def test_correct_object_has_each_effect_once(history: list[Operation]):
    # Any operation with an unknown outcome may have taken effect; here the first half of them have.
    doubtful = [o.number for o in history if o.outcome == "unknown"]
    happened = set(doubtful[: len(doubtful) // 2])
    happened |= {o.number for o in history if o.outcome == "ok" and o.kind == "write"}
    happened |= {o.number for o in history if o.kind == "cas" and o.value is True}
    verdicts = effects(history, {"": sorted(happened)}, ["write", "cas"])
    assert [v.holds for v in verdicts] == [True, True, True]


def test_lost_duplicated_and_phantom_effects_are_reported():
    history = [op(1, 0, 1, kind="increment"), op(2, 1, 2, kind="increment"), op(3, 2, kind="increment")]
    history += [
        op(4, 3, kind="increment", outcome="failed"),
        op(5, 4, 5, kind="cas", value=False),
        op(6, 5, 6),
    ]
    lost, doubled, refused = effects(history, {"shop": [2, 2, 3, 4]}, ["increment", "cas"])
    assert (lost.holds, doubled.holds, refused.holds) == (False, False, False)
    assert lost.why == "ann: increment() on shop, 0.000 s to 1.000 s is not in the final state"
    assert doubled.why == "ann: increment() on shop, 1.000 s to 2.000 s took effect more than once"
    assert "failed took effect anyway" in refused.why
    assert together([lost, doubled]) is False


@pytest.mark.parametrize(
    ("outcome", "times", "expected"),
    [
        ("unknown", 0, [True, True, True]),
        ("unknown", 1, [True, True, True]),
        ("unknown", 2, [True, False, True]),
        ("failed", 2, [True, False, False]),
    ],
)
def test_an_unacknowledged_write_must_not_take_effect_twice(outcome, times, expected):
    history = [op(1, 0, kind="increment", outcome=outcome)]
    assert [verdict.holds for verdict in effects(history, {"shop": [1] * times}, ["increment"])] == expected


def test_unknown_final_state_is_not_judged():
    assert [v.holds for v in effects([op(1, 0, 1, kind="increment")], {}, ["increment"])] == [True] * 3


def test_repeated_violations_are_counted():
    history = [op(n, n, n + 0.5, kind="increment") for n in range(3)]
    assert effects(history, {"shop": []}, ["increment"])[0].why.endswith(
        "is not in the final state, and 2 more"
    )


# -- Statistics


def test_recovery_time_runs_from_fault_to_first_new_reply():
    history = [op(1, 0, 4), op(2, 2, None), op(3, 3, 5), op(4, 4, 4.5), op(5, 1, 2, subject="bank")]
    found = recoveries(history, [(1.0, "SIGKILL of beta")])
    assert [(r.subject, r.seconds) for r in found] == [("bank", 1.0), ("shop", 3.5)]
    assert median_and_worst(r.seconds for r in found) == (2.25, 3.5)


def test_availability_counts_by_the_window_in_which_an_operation_began():
    history = [op(1, 0.1, 0.2), op(2, 0.9, 5.0), op(3, 0.5), op(4, 2.0, 2.1)]
    assert availability(history) == [Window(0.0, 3, 2), Window(2.0, 1, 1)]
    windows = availability(history, window=0.5)
    assert Counter(w.asked for w in windows) == {1: 2, 2: 1}


def test_faults_are_described_by_kind_and_location():
    details = [{"signal": "SIGKILL"}, {"fault": "cut", "a": "alpha", "b": "beta"}, {"fault": "partition"}, {}]
    events = [Event("fault_injected", at=n, detail=detail) for n, detail in enumerate(details)]
    events.append(Event("fault_injected", at=9.0, sandbox="shop", node="alpha", detail={"signal": "SIGKILL"}))
    events.append(Event("healed", at=10.0))
    told = [what for _, what in faults_in(events)]
    assert told == ["SIGKILL", "cut between alpha and beta", "partition", "fault", "SIGKILL of shop"]
