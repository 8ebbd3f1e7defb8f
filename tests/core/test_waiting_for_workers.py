"""The rules for sandboxes that wait for a worker, or whose worker may be killed."""

import pytest

from superlearner.core.health.alert_rules import SandboxFacts, conditions
from superlearner.core.health.alerts import AlertManager
from superlearner.core.health.final_checkpoints import FinalCheckpoints
from superlearner.core.history import Event
from superlearner.core.scheduling.crowding import Crowding


@pytest.mark.parametrize(
    ("queued", "expected"), [("", {30: "critical"}), ("1 job is starting", {30: "warning", 600: "critical"})]
)
def test_a_queued_job_delays_the_critical_alert(queued, expected):
    manager = AlertManager()
    found = conditions([], [SandboxFacts("shop", "lost", planned=True, queued=queued)])
    fired = {at: alert for at in (0, 29, 30, 599, 600, 601) for alert in manager.evaluate(found, at).fired}
    assert {at: alert.severity for at, alert in fired.items()} == expected
    assert queued in fired[30].summary


@pytest.mark.parametrize(
    ("nodes", "hints"),
    [
        ({"a": "alpha", "b": "alpha", "new": "beta"}, 1),
        ({"a": "alpha", "b": "alpha", "c": None}, 1),
        ({"a": "alpha", "b": "beta"}, 0),
        ({"a": "alpha", "new": "alpha"}, 0),
        ({"a": None, "b": None}, 0),
    ],
)
def test_rebalancing_is_suggested_once_if_resumed_sandboxes_share_a_node(nodes, hints):
    crowding = Crowding()
    crowding.waited("abc")
    assert sum(crowding.hint(joined, nodes) is not None for joined in ("alpha", "gamma", "delta")) == hints


def test_only_an_exposed_sandbox_whose_node_was_killed_reports_a_loss():
    unsaved = FinalCheckpoints()
    unsaved.expose("shop", "alpha")
    unsaved.expose("hall", "beta")
    assert unsaved.spare(["shop", "hall"], {"beta"}) == ["hall"]
    for node in ("alpha", "beta"):
        unsaved.note(Event("node_lost", node=node))
    starts = [Event("sandbox_restarted", sandbox=id, detail={"restored": None}) for id in ("shop", "hall")]
    assert [unsaved.note(start) is not None for start in starts] == [True, False]
