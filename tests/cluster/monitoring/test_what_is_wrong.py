"""What `status()` and `story()` print."""

import pytest

from superlearner.testing import VirtualCluster


class Shop:
    sold = 0

    def sell(self):
        self.sold += 1

    def fail(self):
        raise RuntimeError("the database is down")


def test_the_status_leads_with_failing_calls_and_keeps_its_health():
    with VirtualCluster(nodes=1) as cluster:
        shop = cluster.actor(Shop, name="checkout")
        assert str(cluster.status()) == repr(cluster.status())
        assert str(cluster.status()).startswith("ClusterStatus(nodes=('alpha',), ")
        for _ in range(25):
            shop.fail().exception()
            cluster.sleep(1)
        status = cluster.status()
    assert [(one.rule, one.sandbox) for one in status.findings] == [("calls_failing", "checkout")]
    assert str(status).startswith("Calls to checkout are failing.")
    assert status.cluster_health == "healthy"


def test_the_status_names_a_crash_loop_and_a_lost_node_once():
    with VirtualCluster(nodes=3) as cluster:
        shop = cluster.actor(Shop, name="checkout", durable=True, node="alpha", max_restarts=10)
        for _ in range(4):
            cluster.chaos.kill_sandbox("checkout")
            shop.sell().result()
        cluster.chaos.pause_node("gamma")
        cluster.sleep(20)
        status = cluster.status()
        assert set(status.alerts) == set(cluster.alerts("firing"))
    assert {alert.about for alert in status.alerts} == {"checkout", "gamma"}
    assert all(str(status).count(alert.summary) == 1 for alert in status.alerts)


@pytest.mark.slow
def test_a_silent_node_does_not_hide_a_sandbox_that_has_failed_on_it():
    with VirtualCluster(nodes=3) as cluster:
        cluster.actor(Shop, name="checkout", node="alpha", restart="temporary")
        cluster.chaos.kill_sandbox("checkout")
        cluster.sleep(5)
        (failed,) = cluster.status().alerts
        cluster.chaos.pause_node("alpha")
        severities = set()
        for _ in range(20):
            cluster.sleep(1)
            status = cluster.status()
            severities |= {alert.severity for alert in status.alerts if alert.rule == "node_failure"}
            assert failed.summary in str(status)
    assert severities == {"warning", "critical"}


def test_a_printed_story_folds_only_the_checkpoints():
    with VirtualCluster(nodes=1) as cluster:
        shop = cluster.actor(Shop, name="shop", durable=True)
        for second in range(10):
            shop.sell().result()
            if second == 5:
                cluster.chaos.kill_sandbox("shop")
            cluster.sleep(1)
        story = cluster.story("shop")
    others = [event.kind for event in story if event.kind != "checkpoint_stored"]
    printed = [line.split()[2] for line in str(story).splitlines()]
    assert [kind for kind in printed if kind != "checkpoint_stored"] == others
    assert printed.count("checkpoint_stored") <= 4
    assert len(story) - len(others) >= 10
    assert "in a row" in str(story)
