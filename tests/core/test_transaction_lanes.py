"""The lanes of transactions: which steps an edge joins, and what remains to be said."""

from dataclasses import replace

import pytest

from superlearner.core.checking.judgements import Dependency, Judgement
from superlearner.core.checking.operations import Operation
from superlearner.core.checking.transaction_lanes import (
    TransactionStep,
    conclusion,
    lanes_of_operations,
    lanes_of_transactions,
)
from superlearner.core.checking.transactions import Transactions


def judged(*transactions, **options):
    """Judge transactions that are given as a client, steps, a reply and a start. Each takes a second."""
    history = [
        Operation(client, "transact", steps, start, start + 1, value=reply, number=number)
        for number, (client, steps, reply, start) in enumerate(transactions)
    ]
    return Transactions(**options).judge(history)


def edges(found):
    lanes = lanes_of_transactions(found)
    return {
        tuple(f"{lanes.names[place.transaction]} {lanes.steps[place]}" for place in (edge.start, edge.end))
        for edge in lanes.edges
    }


def test_edges_join_the_read_that_missed_an_item_and_the_one_that_saw_it():
    found = judged(
        ("ann", [("append", "x", 1)], [], 0),
        ("bob", [("read", "y"), ("read", "x"), ("read", "x")], [[], [], [1]], 0),
    )
    assert edges(found) == {("bob reads x: empty", "ann adds 1 to x"), ("ann adds 1 to x", "bob reads x: 1")}
    lanes = lanes_of_transactions(found)
    folded = [str(lanes.steps[place]) for place in lanes.folding_order()]
    assert folded == ["begins", "begins", "reads y: empty", "commits", "commits"]


def test_a_read_is_drawn_after_the_commit_that_it_saw():
    found = judged(
        ("ann", [("append", "x", 1), ("append", "y", 1)], [], 0),
        ("bob", [("read", "x"), ("read", "y")], [[], [1]], 0.5),
    )
    words = [str(step) for step in lanes_of_transactions(found).steps.values()]
    assert words[-4:] == ["reads x: empty", "commits", "reads y: 1", "commits"]


def test_a_stale_read_has_an_edge_from_a_commit_to_a_start():
    found = judged(("ann", [("append", "x", 1)], [], 0), ("bob", [("read", "x")], [[]], 2), fresh_reads=True)
    assert ("ann commits", "bob begins") in edges(found)
    assert [place.transaction for place in lanes_of_transactions(found).steps] == [0, 0, 0, 1, 1, 1]
    assert conclusion(found) == "They cannot both come first. This is a stale read."


def test_an_impossible_read_has_no_edges_and_keeps_its_sentence():
    found = judged(
        ("ann", [("read", "y"), ("append", "x", 1)], "aborted", 0), ("bob", [("read", "x")], [[1]], 1)
    )
    words = [str(step) for step in lanes_of_transactions(found).steps.values()]
    assert words == ["begins", "reads y", "adds 1 to x", "begins", "reads x: 1", "is aborted", "commits"]
    assert conclusion(found) == "bob read 'x' as [1], but ann added 1 and aborted."


def test_a_commit_without_a_reply_comes_last():
    unknown = Operation("ann", "transact", [], 0, outcome="unknown")
    later = Operation("bob", "transact", [], 5, 6, value=[], number=1)
    lanes = lanes_of_transactions(Judgement(False, "", operations=(unknown, later)))
    assert [str(step) for step in lanes.steps.values()] == [
        "begins",
        "begins",
        "commits",
        "commits: no reply",
    ]


@pytest.mark.parametrize(
    ("anomaly", "ending"), [("", ""), ("write skew", " This is write skew."), ("echo", " This is an echo.")]
)
def test_the_cycle_of_another_model_has_one_step_for_each_operation(anomaly, ending):
    calls = [Operation(client, "ring", number=number) for number, client in enumerate("abc")]
    cycle = tuple(Dependency(calls[n - 1], calls[n], "waits", "It waits.") for n in range(3))
    found = replace(Judgement(False, "order"), anomaly=anomaly, cycle=cycle)
    lanes = lanes_of_operations(found, dict.fromkeys(range(3), "ring()"))
    assert list(lanes.steps.values()) == [TransactionStep("other", value="ring()")] * 3
    assert [str(lanes.steps[edge.end]) for edge in lanes.edges] == ["ring()"] * 3
    assert conclusion(found) == f"None of them can come first.{ending}"


def test_a_read_is_drawn_after_the_append_that_it_saw_if_the_writer_ends_later():
    found = judged(
        ("ann", [("append", "x", 1)], [], 0.5), ("bob", [("read", "x"), ("read", "x")], [[], [1]], 0)
    )
    words = [str(step) for step in lanes_of_transactions(found).steps.values()]
    assert words == ["begins", "reads x: empty", "begins", "adds 1 to x", "reads x: 1", "commits", "commits"]


def test_the_read_only_anomaly_is_not_called_write_skew():
    found = judged(
        ("ann", [("read", "y"), ("append", "x", 1)], [[]], 0),
        ("bob", [("append", "y", 2)], [], 0),
        ("cy", [("read", "x"), ("read", "y")], [[], [2]], 0),
    )
    assert conclusion(found) == "None of them can come first."


def test_a_cycle_that_assumes_an_order_says_that_the_others_fail_too():
    found = judged(
        ("ann", [("read", "x"), ("append", "y", 1), ("append", "z", 1)], [[]], 0),
        ("bob", [("read", "y"), ("append", "x", 2), ("append", "z", 2)], [[]], 0),
        level="snapshot isolation",
    )
    assert "every other order fails too" in conclusion(found)
