"""The model `Transactions`: each anomaly by example, and agreement with brute force."""

import json
import re
from collections import Counter
from dataclasses import replace
from random import Random

import pytest
from hypothesis import given
from hypothesis import strategies as st

from superlearner.core.checking import forbidden_cycles
from superlearner.core.checking.operations import Operation
from superlearner.errors import InvalidSpec
from superlearner.testing import Transactions
from tests.benchmarks.transactions import simulate
from tests.support.core.isolation_kit import LEVELS, appends, brute_force, random_history, reads


def history(*transactions):
    """Build a history from lines such as "Ann x=12 y+3 ?": Ann reads x as [1, 2], appends 3 to y, and gets no reply."""
    operations = []
    for number, line in enumerate(transactions):
        client, *words = line.split()
        steps = []
        lists = []
        fields = {"value": lists, "completed": 1.0}
        for word in words:
            if word == "?":
                fields = {"outcome": "unknown"}
            elif word == "aborted":
                fields["value"] = word
            elif word[1] == "+":
                steps.append(("append", word[0], int(word[2:])))
            else:
                steps.append(("read", word[0]))
                lists.append([int(digit) for digit in word[2:]])
        operations.append(Operation(client, "transact", steps, number=number, **fields))
    return operations


#: The anomaly, the weakest level that forbids it, and a history.
ANOMALIES = [
    ("dirty read", 0, ["Ann x+1 aborted", "Bob x=1"]),
    ("intermediate read", 0, ["Ann x+1 x+2", "Bob x=1"]),
    ("invented item", 0, ["Ann y+1", "Bob x=1"]),
    ("invented item", 0, ["Ann x=1 x+1"]),
    ("duplicate item", 0, ["Ann x+1", "Bob x=11"]),
    ("duplicate item", 0, ["Ann x+1 x=11"]),
    ("own write missed", 0, ["Ann x+1 x="]),
    ("own write missed", 0, ["Ann x+1 x=12", "Bob x+2"]),
    ("incompatible order", 0, ["Ann x+1", "Bob x+2", "Cy x=12", "Di x=21"]),
    ("misordered appends", 0, ["Ann x+1 x+2", "Bob x=21"]),
    ("misordered appends", 0, ["Ann x+1 x+2", "Bob x=2"]),
    ("dirty write", 0, ["Ann x+1 y+1", "Bob x+2 y+2", "Cy x=12 y=21"]),
    ("dirty write", 0, ["Ann x+1 x+3", "Bob x+2", "Cy x=12"]),
    ("circular information flow", 0, ["Ann x+1 y=2", "Bob y+2 x=1"]),
    ("lost update", 1, ["Ann x= x+1", "Bob x= x+2"]),
    ("lost update", 1, ["Ann x= x+1", "Bob x+2", "Cy x=21"]),
    ("lost update", 1, ["Ann x+1 x=1", "Bob x+2", "Cy x=21"]),
    ("non-repeatable read", 1, ["Ann x= x=1", "Bob x+1"]),
    ("read skew", 1, ["Ann x= y=1", "Bob x+1 y+1"]),
    ("read skew", 1, ["Ann x= y=1", "Bob x+1 y+1 ?"]),
    (
        "read skew",
        1,
        ["Ann x+1", "Bob y+2 x=1 y=2", "Cy x= y+3"],
    ),  # only Bob's own read orders the appends to y
    ("read skew", 1, ["Ann x= y+1 z+1", "Bob y= x+2 z+2"]),  # in either order of the appends to z
    ("long fork", 1, ["Ann x+1", "Bob y+2", "Cy x=1 y=", "Di x= y=2"]),
    ("write skew", 2, ["Ann x= y+1", "Bob y= x+2"]),
    (
        "write skew",
        2,
        ["Ann x= y= x+1", "Bob y= y+2", "Cy x= y=2"],
    ),  # only Cy, who writes nothing, closes the cycle
]
#: Nobody reads z. Whichever of Ann and Bob appended first, the other had to see that, and did not.
UNREAD = ["Ann x= y+1 z+1", "Bob y= x+2 z+2"]
#: Ann and Bob wrote x, and Cy and Di wrote y. Each of the four orders has a cycle, but no single order of two has one.
TANGLED = [
    "Ann x+1 a+1 c= d=",
    "Bob x+2 b+1 c= d=",
    "Cy y+1 c+1 a= b=",
    "Di y+2 d+1 a= b=",
]


@pytest.mark.parametrize(("anomaly", "weakest", "lines"), ANOMALIES)
def test_anomaly_is_named_from_the_weakest_level_that_forbids_it(anomaly, weakest, lines):
    operations = history(*lines)
    for strength, level in enumerate(LEVELS):
        found = Transactions(level).judge(operations)
        assert (found.holds, found.anomaly) == ((True, "") if strength < weakest else (False, anomaly))
        assert brute_force(operations, level) == found.holds


@pytest.mark.parametrize(
    "lines",
    [
        [],
        ["Ann"],
        ["Ann x= x+1 x=1 x+2", "Bob x=12 x+3"],
        ["Ann x= x+1", "Bob x= x+2 aborted"],
        ["Ann x= x+1", "Bob x+2 y+2 ?", "Cy x=1 y="],
        ["Ann x+1 y+1 ?", "Bob x=1 y=1"],
        ["Ann x+1", "Bob x+2", "Cy x= x+3"],
    ],
)
@pytest.mark.parametrize("level", LEVELS)
def test_serializable_history_passes_every_level(level, lines):
    assert Transactions(level).judge(history(*lines)).holds is True


@pytest.mark.parametrize(
    ("lines", "message"),
    [
        (
            ["Ann x= x+1", "Bob x= x+2", "Cy x=1", "Di x=2"],  # the store overwrites
            (
                "lost update. Two transactions changed the same list, and one relied on an outdated read. "
                "Ann read 'x' as it was before Bob added 2 to it, so Ann comes first. "
                "Bob read 'x' as it was before Ann added 1 to it, so Bob comes first."
            ),
        ),
        (
            ["Ann x+1 y+1 ?", "Bob x= y+2", "Bob y=12"],
            (
                "read skew. A transaction missed a commit in one place, but depended on it in another. "
                "Bob #2 read 'y' as [1, 2]. Ann got no reply, but the item that was read proves the commit. "
                "Bob #1 read 'x' as it was before Ann added 1 to it, so Bob #1 comes first. "
                "Ann added 1 to 'y' before Bob #1 added 2, so Ann comes first."
            ),
        ),
        (["Ann x+1 aborted", "Bob x=1"], "dirty read. Bob read 'x' as [1], but Ann added 1 and aborted."),
        (["Bob x=1"], "invented item. Bob read 'x' as [1], but nobody had added 1 to it."),
    ],
)
def test_explanation_is_in_plain_words(lines, message):
    found = Transactions("snapshot isolation").judge(history(*lines))
    assert found.message == f"The history violates snapshot isolation: {message}"


def test_read_of_an_own_append_proves_its_place():
    found = Transactions().judge(history("Di y=", "Ann x+1", "Bob y+2 x=1 y=2", "Cy x= y+3"))
    assert "Bob read 'y' as [2]." in found.why
    assert "Bob added 2 to 'y' before Cy added 3, so Bob comes first." in [one.why for one in found.cycle]


def test_impossible_read_is_the_culprit():
    ann, _, cy = operations = history("Ann x+1 x+2", "Bob y+1", "Cy x=1")
    found = Transactions().judge(operations)
    assert (found.culprit, found.operations, found.cycle) == (cy, (cy, ann), ())


@pytest.mark.parametrize(
    "middle", [["Cy c= a+1 d= e+1"], ["Ed c= a+1", "Cy d= e+1"]], ids=["joined", "apart"]
)
def test_cycle_is_the_shortest(middle):
    found = Transactions().judge(history("Ann a= b+1", "Bob b= c+1", *middle, "Di e= d+1"))
    assert [one.client for one in found.operations] == ["Cy", "Di"]


def test_unfinished_commit_is_shown_with_the_read_that_proves_it():
    """Only Ed has seen a write of Ann's, and Ed is not in the cycle."""
    lines = [
        "Ann a+1 x+0 y+0 ?",
        "Bob b+1 x+1 c= d=",
        "Cy c+1 y+2 b= d= e=",
        "Di d+1 x+3 a= c=",
        "Ed e+1 y+4 a=1 b=",
    ]
    found = Transactions("snapshot isolation").judge(history(*lines))
    assert "Ed read 'a' as [1]. Ann got no reply, but" in found.why
    assert [one.client for one in found.operations] == ["Cy", "Di", "Ann", "Ed"]


@pytest.mark.parametrize("lines", [UNREAD, TANGLED])
def test_writers_of_an_unread_list_must_not_overlap_under_snapshot_isolation(lines):
    found = Transactions("snapshot isolation").judge(history(*lines))
    assert found.holds is brute_force(history(*lines), "snapshot isolation") is False
    assert "every other order fails too" in found.why
    assert any(one.why.startswith("Suppose that") for one in found.cycle)


@pytest.mark.parametrize("dropped", ["c=", "d="])
def test_search_finds_the_only_orders_that_fit(dropped):
    operations = history(TANGLED[0].replace(dropped, ""), *TANGLED[1:])
    assert brute_force(operations, "snapshot isolation")
    assert Transactions("snapshot isolation").judge(operations).holds is True


def test_abandoned_search_is_unknown(monkeypatch):
    monkeypatch.setattr(forbidden_cycles, "_ROUNDS", 2)
    monkeypatch.setattr(forbidden_cycles, "_EXTRA_STEPS", 0)
    found = Transactions("snapshot isolation").judge(history(*TANGLED))
    assert found.holds is None
    assert "a read of every list" in found.why


@pytest.mark.parametrize("level", LEVELS)
def test_fresh_reads_show_what_was_acknowledged_before_they_began(level):
    ann, bob = history("Ann x+1", "Bob x=")
    later = replace(bob, invoked=2.0, completed=3.0)
    assert Transactions(level).judge([ann, later]).holds
    assert Transactions(level, fresh_reads=True).judge([ann, replace(later, invoked=ann.completed)]).holds
    found = Transactions(level, fresh_reads=True).judge([ann, later])
    assert found.headline == "The history violates freshness: stale read."
    assert found.cycle[0].why == "Ann committed and got the reply before Bob began, so Ann comes first."
    assert (found.cycle[1].key, found.cycle[1].items) == ("x", (None, 1))


@pytest.mark.parametrize("level", LEVELS)
def test_freshness_is_named_only_if_the_level_holds(level):
    ann, bob = history("Ann x= x+1", "Bob x= x+2")
    later = replace(bob, invoked=2.0, completed=3.0)
    found = Transactions(level, fresh_reads=True).judge([ann, later])
    if level == "read committed":
        assert (found.guarantee, found.anomaly) == ("freshness", "stale read")
    else:
        assert found.anomaly == "lost update"
        assert found == Transactions(level).judge([ann, later])


# -- Input


def test_steps_may_be_spread_or_bare_or_come_from_json():
    ann = Operation("Ann", "transact", ("append", "x", 1), value=())
    bob = Operation("Bob", "transact", (("read", "x"), ("read", "x")), value=((1,), ()), number=1)
    stored = [Operation.from_dict(json.loads(json.dumps(one.as_dict()))) for one in (ann, bob)]
    assert (
        Transactions().judge([ann, bob]).anomaly
        == Transactions().judge(stored).anomaly
        == "non-repeatable read"
    )


@pytest.mark.parametrize(
    ("argument", "reply", "problem"),
    [
        (None, [], "must be a list of steps"),
        ("read x", [], "must be a list of steps"),
        ([("write", "x", 1)], [], "the step ('write', 'x', 1) is neither"),
        ([("append", "x")], [], "is neither"),
        ([("read", "x", [1])], [[1]], "is neither"),
        ([("append", "x", [1])], [], "must be hashable"),
        ([("read", "x")], [[[1]]], "must be hashable"),
        ([("append", "x", 1), ("append", "x", 1)], [], "appends 1 to 'x', which Ann has already done"),
        (
            [("append", "x", 1)],
            None,
            "its reply is None, but must be 'aborted' or hold one list for each read",
        ),
        ([("read", "x"), ("read", "y")], [[]], "such as [[], []]"),
        ([("read", "x")], [1], "one list for each read"),
        ([("read", "x")], ["ab"], "one list for each read"),
    ],
)
def test_malformed_operation_is_refused(argument, reply, problem):
    with pytest.raises(
        InvalidSpec, match=rf"^Ann's transact\(.*is not a valid transaction: .*{re.escape(problem)}"
    ):
        Transactions().judge([Operation("Ann", "transact", argument, value=reply)])


@pytest.mark.parametrize("level", ["repeatable read", ["serializable"]])
def test_unknown_level_lists_the_known_ones(level):
    with pytest.raises(
        InvalidSpec, match="Choose from 'read committed', 'snapshot isolation', 'serializable'"
    ):
        Transactions(level)


def test_operations_of_one_number_are_refused():
    with pytest.raises(InvalidSpec, match="Use check_history"):
        Transactions().judge(history("Ann x+1") + history("Bob x+2"))


def test_description_shows_only_what_the_reply_has():
    described = map(Transactions().describe, history("Ann x=1 y+2", "Ann x= ?", "Ann x= aborted", "Ann"))
    assert list(described) == ["read 'x' → [1], append 2 to 'y'", "read 'x'", "read 'x' (aborted)", "nothing"]


# -- Against brute force


def assert_agrees(operations, level, *, fresh_reads=False):
    found = Transactions(level, fresh_reads).judge(operations)
    assert found.holds is brute_force(operations, level, fresh_reads=fresh_reads), operations
    for index, one in enumerate(found.cycle):
        assert one.earlier is found.cycle[index - 1].later is found.operations[index]
        assert is_true(one, found.operations), (one, operations)
    return found


def is_true(dependency, shown):
    """Return whether the operations shown bear out a dependency."""
    earlier = dependency.earlier
    later = dependency.later
    match dependency.kind:
        case "real-time":
            return earlier.completed < later.invoked
        case "write-read":
            return any((key, item) in appends(earlier) for key, items in reads(later) for item in items)
        case "read-write":
            return any(
                key == to and item not in items
                for key, items in reads(earlier)
                for to, item in appends(later)
            )
    pairs = [
        (key, first, second) for key, first in appends(earlier) for to, second in appends(later) if key == to
    ]
    if dependency.why.startswith("Suppose"):
        return bool(pairs)
    return any(
        key == read and first in items and second not in items[: items.index(first)]
        for key, first, second in pairs
        for witness in shown
        if isinstance(witness.value, list)
        for read, items in reads(witness)
    )


@pytest.mark.parametrize("level", LEVELS)
@given(random=st.randoms(), fresh_reads=st.booleans())
def test_model_agrees_with_brute_force(level, random, fresh_reads):
    assert_agrees(random_history(random), level, fresh_reads=fresh_reads)


@pytest.mark.parametrize("seeds", [600, pytest.param(20_000, marks=[pytest.mark.slow, pytest.mark.full])])
def test_model_agrees_with_brute_force_where_the_levels_differ(seeds):
    verdicts = Counter()
    for seed in range(seeds):
        operations = random_history(Random(seed))
        _, snapshots, serial = found = [assert_agrees(operations, level) for level in LEVELS]
        assert snapshots.holds or serial.anomaly == snapshots.anomaly, operations
        verdicts[tuple(one.holds for one in found)] += 1
    assert set(verdicts) == {
        (False, False, False),
        (True, False, False),
        (True, True, False),
        (True, True, True),
    }


@pytest.mark.parametrize("seeds", [150, pytest.param(5_000, marks=[pytest.mark.slow, pytest.mark.full])])
def test_search_for_the_order_of_unread_appends_agrees_with_brute_force(seeds):
    """Everybody appends to lists that nobody reads, and misses some of the others' commits."""
    verdicts = set()
    for seed in range(seeds):
        random = Random(seed)
        names = "abcde"[: random.randint(3, 5)]
        lines = []
        for number, name in enumerate(names):
            missed = [f"{other}=" for other in names if other != name and random.random() < 0.35]
            lines.append(" ".join([name, f"{name}+1", f"{random.choice('xy')}+{number}", *missed]))
        verdicts.add(assert_agrees(history(*lines), "snapshot isolation").holds)
    assert verdicts == {True, False}


# -- Long histories


@pytest.mark.parametrize("store", LEVELS)
def test_long_history_of_a_store_passes_up_to_its_level(store):
    operations = simulate(store, 1_000)
    verdicts = [Transactions(level, fresh_reads=True).judge(operations).holds for level in LEVELS]
    assert verdicts == [LEVELS.index(level) <= LEVELS.index(store) for level in LEVELS]


def test_long_history_is_decided_without_times():
    operations = [replace(one, invoked=0.0, completed=0.0) for one in simulate("snapshot isolation", 2_000)]
    Random(1).shuffle(operations)
    assert Transactions("snapshot isolation").judge(operations).holds is True


def test_explanation_shows_where_long_lists_differ():
    def judged(*reads):
        writes = [Operation("Ann", "transact", [("append", "x", n)], value=[], number=n) for n in range(100)]
        readers = [
            Operation(name, "transact", [("read", "x")], value=[items], number=100 + n)
            for n, (name, items) in enumerate(zip(("Bob", "Cy"), reads, strict=True))
        ]
        return Transactions().judge([*writes, *readers]).why

    assert judged([*range(100)], [*range(50), *range(51, 60)]) == (
        "Cy read 'x' as [0, 1, 2, 3, ..., 52, 53, 54, 55, 56, 57, 58, 59], but Bob read it as "
        "[0, 1, 2, 3, ..., 92, 93, 94, 95, 96, 97, 98, 99], with 50 in place of 51. A list can only grow at its end."
    )
