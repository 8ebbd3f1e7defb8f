"""The rules for full queues, lost nodes and the durations of calls."""

from hypothesis import given
from hypothesis import strategies as st

from superlearner.core.health.alert_rules import PlannedShutdowns
from superlearner.core.health.latency import BOUNDS, CallDurations, LatencyHistogram
from superlearner.core.health.node_losses import MISSED_FOR, NodeLosses
from superlearner.core.health.overload import Overloads, admits
from superlearner.core.history import Event


@given(st.lists(st.tuples(st.integers(0, 4), st.integers(1, 30)), max_size=100))
def test_only_first_messages_exceed_the_capacity_and_longer_queues_are_refused_first(messages):
    queues = [0] * 5
    for index, size in messages:
        total = sum(queues)
        if admits(size, queues[index], total, 100):
            assert queues[index] == 0 or total + size <= 100
            queues[index] += size
        else:
            assert queues[index] > 0
            assert not any(admits(size, other, total, 100) for other in queues if other > queues[index])


def overloaded(at, refused=0, dropped=0):
    return Event("sandbox_overloaded", at=at, sandbox="shop", detail={"refused": refused, "dropped": dropped})


def test_messages_dropped_at_an_old_address_are_counted_but_are_no_overload():
    overloads = Overloads()
    assert not overloads.note(Event("messages_dropped", sandbox="shop", detail={"dropped": 3}))
    assert overloads.totals["dropped"] == 3
    assert overloads.conditions(0.0) == []


def test_overload_becomes_critical_with_a_dropped_message_and_ends_after_its_window():
    overloads = Overloads()
    overloads.note(overloaded(0, refused=2))
    assert [one.severity for one in overloads.conditions(1)] == ["warning"]
    overloads.note(overloaded(100, dropped=1))
    (condition,) = overloads.conditions(399)
    assert condition.severity == "critical"
    assert "2 calls refused and 1 message dropped" in condition.summary
    assert overloads.conditions(400) == []


def test_destroying_a_sandbox_ends_its_overload_but_keeps_the_totals():
    overloads = Overloads()
    overloads.note(overloaded(0, refused=2, dropped=3))
    assert not overloads.note(Event("sandbox_destroyed", sandbox="shop"))
    assert overloads.conditions(1) == []
    assert overloads.totals == {"refused": 2, "dropped": 3}


def losses_after(*events):
    planned = PlannedShutdowns()
    losses = NodeLosses()
    for event in events:
        planned.note(event)
        losses.note(event, planned)
    return losses.total, [node.name for node in losses.missing(events[-1].at)]


def gone(node, code=None, at=0.0):
    return Event("node_lost", at=at, node=node, reason_code=code), Event("node_forgotten", at=at, node=node)


def test_each_join_replaces_one_lost_worker():
    lost = *gone("a"), *gone("b")
    assert losses_after(*lost) == (2, ["a", "b"])
    assert losses_after(*lost, Event("node_joined", node="new")) == (2, ["b"])
    assert losses_after(*lost, Event("node_joined", node="b")) == (2, ["a"])


def test_an_expired_loss_does_not_use_up_a_join():
    joined = Event("node_joined", at=MISSED_FOR, node="new")
    assert losses_after(*gone("a"), *gone("b", at=100), joined) == (2, [])


def test_a_retired_worker_is_no_loss():
    assert losses_after(Event("node_joined", node="a"), *gone("a", "retired")) == (0, [])


def test_a_call_just_above_a_second_is_not_counted_below_it():
    totals = CallDurations()
    histogram = LatencyHistogram(totals)
    for seconds in (0.9999, 1.0001, 100):
        histogram.add(seconds)
    histogram.take()
    assert totals.counts[BOUNDS.index(1.0) :] == [1, 1, 0, 0, 1]
