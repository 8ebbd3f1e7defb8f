"""Which of the control plane's messages a hold keeps, drops and lets through."""

import pytest

from superlearner.core.control.events import InstanceStarted, TimerFired
from superlearner.core.control.instructions import (
    AbandonNode,
    DropCheckpoints,
    QuiesceInstance,
    RecordEvent,
    StartInstance,
    StopInstance,
)
from superlearner.core.holds import Holds
from superlearner.core.info import HeldStep
from superlearner.core.spec import SandboxSpec

OTHER_EVENT = TimerFired("timer", cause="timer", at=0.0)
START = StartInstance(SandboxSpec("shop"), "beta", "tcp://b", 2)
STARTED = InstanceStarted("shop", "beta", 2, cause="move", at=1.0)
STOP_OLD = StopInstance("shop", "alpha", "tcp://a", 1)
STOP_NEW = StopInstance("shop", "beta", "tcp://b", 2)


def sent(holds, order, event=OTHER_EVENT):
    return [one for one in holds.hold_orders(event, [order]) if not isinstance(one, RecordEvent)]


def held_at(step):
    """Return holds in which the shop's migration from alpha to beta waits at a step."""
    holds = Holds()
    holds.begin("shop")
    assert sent(holds, START) == []
    if step != "start":
        assert holds.release("shop") == START
        assert holds.hold_report(STARTED)
    if step == "stop":
        assert holds.release("shop") == STARTED
        assert sent(holds, STOP_OLD, STARTED) == []
    assert holds.step("shop").name == step
    return holds


def test_nothing_is_kept_without_a_hold():
    holds = Holds()
    assert sent(holds, START) == [START]
    assert (holds.hold_report(STARTED), holds.step("shop"), holds.release("shop")) == ([], None, None)


@pytest.mark.parametrize(
    "order",
    [
        QuiesceInstance("shop", "alpha", "tcp://a", 1),
        STOP_OLD,
        StartInstance(SandboxSpec("other"), "beta", "tcp://b", 2),
        AbandonNode("alpha", "tcp://a"),
    ],
)
def test_other_orders_pass_a_held_start(order):
    holds = held_at("start")
    assert sent(holds, order) == [order]
    assert holds.step("shop") == HeldStep("start", "beta", 2)


def test_the_report_of_a_stale_instance_is_not_held():
    assert held_at("start").hold_report(InstanceStarted("shop", "gamma", 1, cause="late", at=1.0)) == []


@pytest.mark.parametrize("end", [STOP_NEW, AbandonNode("beta", "tcp://b")])
@pytest.mark.parametrize("step", ["start", "switch", "stop"])
def test_only_the_old_instances_stop_outlives_the_new_instance(step, end):
    holds = held_at(step)
    assert [order for order in sent(holds, end) if order != end] == ([STOP_OLD] if step == "stop" else [])
    assert holds.step("shop") is None


def test_a_held_stop_is_dropped_with_its_node():
    holds = held_at("stop")
    lost = AbandonNode("alpha", "tcp://a")
    assert (sent(holds, lost), holds.step("shop")) == ([lost], None)


def test_a_hold_ends_with_its_sandbox():
    holds = held_at("start")
    sent(holds, DropCheckpoints("shop", (), 2))
    assert holds.sandboxes == []
