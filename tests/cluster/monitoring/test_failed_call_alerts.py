"""A failed call has one alert, for its own actor, from the failure until the repair."""

import asyncio
import logging
from contextlib import closing

import pytest

import superlearner as sl
from superlearner.cluster.storage.journal import Journal
from superlearner.core.history import Event
from superlearner.testing import VirtualCluster
from superlearner.views.stage.layout import stage
from tests.support.cluster.cluster_kit import awaiting


class Till:
    def __init__(self, key=None):
        self.is_open = False

    def open(self):
        self.is_open = True

    def charge_later(self, seconds=0):
        sl.call_later(0, self.charge, seconds)

    async def charge(self, seconds):
        await asyncio.sleep(seconds)
        if not self.is_open:
            raise ValueError("closed")


@pytest.fixture
def simulated():
    with VirtualCluster(nodes=3) as cluster:
        yield cluster


def failing(cluster, name, seconds=0):
    till = cluster.actor(Till, name=name, durable=True, node="beta")
    till.charge_later(seconds).result()
    cluster.sleep(seconds + 3)
    return till


def changes(cluster):
    """Return each change of an alert about a sandbox."""
    return [
        (event.kind, event.detail["rule"])
        for event in cluster.events()
        if event.kind.startswith("alert_") and event.sandbox
    ]


FIRED = ("alert_firing", "failed_calls")
RESOLVED = ("alert_resolved", "failed_calls")


def test_a_call_that_succeeds_raises_no_alert(simulated):
    till = simulated.actor(Till, name="till", durable=True)
    till.open()
    till.charge_later(5).result()
    simulated.sleep(40)
    assert (changes(simulated), simulated.status().cluster_health) == ([], "healthy")


def test_the_alert_lasts_until_the_repair_and_nothing_reports_a_loss(simulated, caplog):
    caplog.set_level(logging.INFO, "superlearner")
    till = failing(simulated, "till")
    simulated.sleep(340)
    (alert,) = simulated.status().alerts
    assert "its timer for charge() raised ValueError: closed" in alert.summary
    assert (changes(simulated), simulated.status().cluster_health) == ([FIRED], "degraded")
    assert "Sandbox till kept a failed call" in caplog.text

    till.open().result()
    simulated.failed_calls().retry()
    simulated.sleep(3)
    assert (changes(simulated), simulated.status().cluster_health) == ([FIRED, RESOLVED], "healthy")
    assert not simulated.events(kind="state_lost")


def test_a_retry_that_fails_again_does_not_resolve_the_alert(simulated):
    failing(simulated, "till", seconds=6)
    simulated.failed_calls().retry()
    simulated.sleep(3)
    assert [alert.summary for alert in simulated.alerts()] == ["Actor till is retrying 1 failed call."]
    simulated.sleep(6)
    assert changes(simulated) == [FIRED]
    simulated.failed_calls()[0].discard()
    simulated.sleep(3)
    assert changes(simulated) == [FIRED, RESOLVED]


@pytest.mark.parametrize(
    "disturb",
    [
        pytest.param(lambda cluster: cluster.sandbox("till").restart(), id="restart"),
        pytest.param(lambda cluster: cluster.sandbox("till").migrate("gamma"), id="migration"),
        pytest.param(lambda cluster: cluster.chaos.kill_sandbox("till"), id="crash"),
        pytest.param(lambda cluster: cluster.chaos.kill_node("beta"), id="failover"),
    ],
)
def test_the_alert_outlives_the_actors_process(simulated, disturb):
    failing(simulated, "till")
    disturb(simulated)
    simulated.sleep(35)
    assert changes(simulated) == [FIRED]


def test_each_actor_has_its_own_row(simulated):
    failing(simulated, "north")
    failing(simulated, "south")
    rows = stage(simulated.snapshot())["alerts"]
    assert [(row["about"], row["text"]) for row in rows] == [
        (name, f"Actor {name} holds 1 failed call. Retry or discard each.") for name in ("north", "south")
    ]


def test_the_headline_puts_a_missing_shard_first(simulated):
    failing(simulated, "till")
    simulated.actors(Till, name="tills", shards=2)
    assert "failed call" in stage(simulated.snapshot())["glance"]["text"]
    simulated.destroy_sandbox("tills-0-of-2")
    assert "tills-0-of-2 is missing" in stage(simulated.snapshot())["glance"]["text"]


@pytest.mark.slow
def test_the_alert_outlives_the_scheduler():
    with sl.Cluster(nodes=1) as cluster:
        till = cluster.actor(Till, name="till", durable=True)
        with awaiting(cluster, "alert_firing", sandbox="till") as fired:
            till.charge_later().result()
            alert_id = fired().detail["id"]
        with awaiting(cluster, "sandbox_restarted", 60, sandbox="till") as back:
            cluster.chaos.kill_scheduler()
            back()
        till.open().result()
        assert (changes(cluster), [alert.id for alert in cluster.alerts()]) == ([FIRED], [alert_id])
        with awaiting(cluster, "alert_resolved", 60, sandbox="till") as resolved:
            cluster.failed_calls().retry()
            assert resolved().detail["id"] == alert_id
        assert changes(cluster) == [FIRED, RESOLVED]


def test_the_headline_names_a_timer_that_hangs_until_it_is_skipped(simulated):
    till = simulated.actor(Till, name="till", durable=True)
    till.charge_later(86_400).result()
    simulated.sleep(20)
    assert stage(simulated.snapshot())["glance"]["text"] == "All is well."
    simulated.sleep(20)
    headline = stage(simulated.snapshot())["glance"]
    assert (headline["text"], headline["about"]) == (
        "A timer of till has been running for over 30 s.",
        "till",
    )

    simulated.sandbox("till").restart(skip_call=True)
    simulated.sleep(5)
    simulated.failed_calls()[0].discard()
    simulated.sleep(40)
    assert stage(simulated.snapshot())["glance"]["text"] == "All is well."


def test_a_kept_call_in_the_journal_of_an_earlier_release_is_no_loss(tmp_path):
    path = tmp_path / "journal.sqlite"
    with closing(Journal(path)) as journal:
        journal.append(
            Event("state_lost", 1, 1.0, sandbox="till", reason="its timer raised", detail={"kept": 1}),
            Event("state_lost", 2, 2.0, sandbox="shop", reason="a file is damaged"),
        )
        assert [event.kind for event in journal.recall(10)] == ["failed_call_kept", "state_lost"]
    history = sl.open_history(path)
    assert [event.sandbox for event in history.events(kind="failed_call_kept")] == ["till"]
    assert [event.sandbox for event in history.events(kind="state_lost")] == ["shop"]
