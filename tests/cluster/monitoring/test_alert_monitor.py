"""Alerts and scores on a real cluster: failures alert immediately, and recovery resolves the alert."""

import asyncio
from types import SimpleNamespace

import dask
import pytest

import superlearner as sl
from superlearner.cluster.control.plane import ControlPlane
from superlearner.core.control.events import DrainRequested
from superlearner.core.health.thresholds import DISK_LOW_BELOW
from superlearner.core.node_reports import NodeLeavingReport
from superlearner.errors import NoAlert
from tests.support.cluster.cluster_kit import awaiting, run
from tests.support.cluster.plane_kit import Plane

COUNTER = "superlearner.cli.demo_app:Counter"


def test_failed_sandbox_alerts_until_restarted(cluster, fresh):
    cluster.create_sandbox(fresh, COUNTER, restart="temporary")
    with awaiting(cluster, "alert_firing", sandbox=fresh) as fired:
        cluster.chaos.kill_sandbox(fresh)
        event = fired()
    assert (event.detail["rule"], event.detail["severity"]) == ("sandbox_failure", "critical")
    assert event.reason == f"Sandbox {fresh} has failed permanently (killed (SIGKILL))."
    with awaiting(cluster, "alert_acknowledged", sandbox=fresh) as known:
        cluster.acknowledge_alert(event.detail["id"], "ann", "I restart it.")
        assert known().detail["by"] == "ann"
    (alert,) = [alert for alert in cluster.alerts("firing") if alert.sandbox == fresh]
    assert (alert.id, alert.acknowledged.note) == (event.detail["id"], "I restart it.")
    health = cluster.health()
    (score,) = [score for score in health.sandboxes if score.name == fresh]
    assert score.score == 0
    assert any(fresh in text for text in health.advice)
    with awaiting(cluster, "alert_resolved", sandbox=fresh) as resolved:
        cluster.restart_sandbox(fresh)
        resolved()
    assert [alert.state for alert in cluster.alerts() if alert.sandbox == fresh] == ["resolved"]
    with pytest.raises(NoAlert):
        cluster.acknowledge_alert(alert.id, "ann")


@pytest.mark.slow
def test_repeated_failures_are_flapping_but_manual_restarts_are_not(cluster, fresh):
    shop = cluster.create_sandbox(fresh, COUNTER, max_restarts=10, max_seconds=600.0)
    for _ in range(4):
        shop.restart()
    with awaiting(cluster, "alert_firing", sandbox=fresh) as fired:
        for _ in range(4):
            with awaiting(cluster, "sandbox_restarted", sandbox=fresh) as restarted:
                cluster.chaos.kill_sandbox(fresh)
                restarted()
        alert = fired()
        assert alert.detail["rule"] == "flapping"
    *_, last = cluster.events(kind="host_exited", sandbox=fresh)
    assert alert.seq > last.seq, "it takes a fourth failure: requested restarts do not count"
    (only,) = cluster.events(kind="alert_firing", sandbox=fresh)
    assert only.seq == alert.seq
    assert "more than 3 times within 300 s" in cluster.alerts("firing")[0].summary
    with awaiting(cluster, "alert_resolved", sandbox=fresh) as resolved:
        shop.stop()
        resolved()


def test_lost_node_alerts_immediately_and_resolves_on_return(cluster):
    with (
        awaiting(cluster, "alert_firing", node="beta") as fired,
        awaiting(cluster, "alert_resolved", node="beta") as resolved,
    ):
        cluster.chaos.kill_node("beta")
        event = fired()
        lost = cluster.events(kind="node_lost", node="beta")[-1]
        assert event.at - lost.at < 1.0
        assert (event.detail["rule"], event.detail["severity"]) == ("node_failure", "critical")
        assert resolved().detail["id"] == event.detail["id"]


@pytest.mark.slow
def test_silent_node_is_a_warning(cluster):
    with (
        awaiting(cluster, "alert_firing", node="gamma") as fired,
        awaiting(cluster, "alert_resolved", node="gamma") as resolved,
        cluster.chaos.pause_node("gamma"),
    ):
        event = fired()
        assert (event.detail["rule"], event.detail["severity"]) == ("node_failure", "warning")
        cluster.chaos.heal()
        resolved()


def test_unknown_alert_state_is_rejected(cluster):
    with pytest.raises(sl.InvalidSpec, match="state"):
        cluster.alerts("burning")


class Launcher:
    """Stops nodes that take too long to close, and so are killed."""

    def __init__(self, plane):
        self._plane = plane

    async def remove(self, name):
        self._plane.lose(name)
        self._plane.alert_monitor.evaluate()


def leaving(plane, name):
    plane.on_report(NodeLeavingReport(node=name, address=f"tcp://{name}"), f"tcp://{name}")


def restarted_by_dask(plane, name):
    ControlPlane.restart(plane, None)


def drained(plane, name):
    plane.tell(DrainRequested, name)


def test_removed_node_raises_no_alert_while_sandboxes_wait():
    async def work():
        plane = Plane()
        plane.launcher = Launcher(plane)
        plane.create("shop", node="alpha")
        for name in ("gamma", "alpha"):  # the last leaves one of two: without a quorum, until it is forgotten
            await plane.requests.remove_node(name)
        assert [event.reason for event in plane.log if event.kind == "sandbox_lost"] != []
        assert plane.state.sandboxes["shop"].node == "beta"
        plane.alert_monitor.evaluate()
        assert plane.alert_monitor.manager.active == []
        assert [event.kind for event in plane.log if event.kind.startswith("alert")] == []
        await plane.alert_monitor.close()

    run(work())


@pytest.mark.parametrize(
    ("announce", "home"), [(leaving, "alpha"), (restarted_by_dask, "alpha"), (drained, "beta")]
)
def test_planned_worker_close_is_not_a_failure_even_if_killed(announce, home):
    async def work():
        plane = Plane()
        plane.launcher = Launcher(plane)
        monitor = plane.alert_monitor
        plane.create("shop", node=home)
        announce(plane, "alpha")
        plane.lose("alpha")
        assert monitor._flaps._times == {}
        monitor.evaluate()
        (alert,) = monitor.manager.active
        assert (alert.state, alert.node) == ("pending", "alpha")
        await monitor.close()

    run(work())


def test_a_slow_check_does_not_delay_the_alert_for_a_lost_node(monkeypatch):
    async def work():
        plane = Plane()
        plane.launcher = Launcher(plane)
        monitor = plane.alert_monitor
        fired = asyncio.Event()
        monkeypatch.setattr(plane, "publish", lambda topic, _: topic == "alerts" and fired.set())
        monitor._delay = 60.0  # by then, the node would be back
        plane.lose("beta")
        await asyncio.wait_for(fired.wait(), 10)
        assert [(alert.rule, alert.node) for alert in monitor.manager.active] == [("node_failure", "beta")]
        await monitor.close()

    run(work())


def test_full_disk_is_detected_while_idle(tmp_path, monkeypatch):
    free = DISK_LOW_BELOW
    monkeypatch.setattr("shutil.disk_usage", lambda _: SimpleNamespace(free=free))

    async def work():
        nonlocal free
        plane = Plane(str(tmp_path / "journal.sqlite"))
        monitor = plane.alert_monitor
        monitor.evaluate()
        assert plane.snapshots.now().status().cluster_health == "healthy"
        free = 0
        fired = asyncio.Event()
        monkeypatch.setattr(plane, "publish", lambda topic, _: topic == "alerts" and fired.set())
        monitor.on_sample()
        await asyncio.wait_for(fired.wait(), 10)
        (alert,) = monitor.manager.active
        assert alert.severity == "critical"
        assert str(tmp_path) in alert.summary
        assert "Free space" in alert.summary
        now = plane.snapshots.now()
        assert (now.status().cluster_health, now.health.score) == ("degraded", 0)
        await monitor.close()
        plane._recorder.close()

    with dask.config.set({"superlearner.alerts.resource-wait": 0}):
        run(work())


def test_unwritable_journal_raises_alert(tmp_path):
    async def work():
        plane = Plane(str(tmp_path / "missing" / "journal.sqlite"))
        disk = plane.alert_monitor.disk()
        assert not disk.writable
        await plane.alert_monitor.close()
        plane._recorder.close()

    run(work())
