"""The Prometheus endpoint of Dask's scheduler includes nodes and sandboxes."""

import urllib.error
import urllib.request

import pytest
from distributed import Client

from superlearner.cluster.control.prometheus import Collector, Totals
from superlearner.core.health.alerts import Alert
from superlearner.core.health.deliveries import OutboxStatus
from superlearner.core.health.latency import CallDurations
from superlearner.core.health.node_losses import NodeLosses
from superlearner.core.health.overload import Overloads
from superlearner.core.snapshot.cluster import ClusterSnapshot
from superlearner.core.snapshot.rows import Rows
from superlearner.errors import NoProcess
from tests.support.arsenal.planted_secret import SECRET, Database

pytest.importorskip("prometheus_client")


def test_scheduler_metrics_include_nodes_and_sandboxes(cluster, fresh):
    from prometheus_client.parser import text_string_to_metric_families

    cluster.create_sandbox(fresh, "superlearner.views.controls.sample_app:Counter", node="beta")
    while not all(samples := cluster.metrics().values()) or not any(
        one[-1]["sandboxes"].get(fresh, {}).get("errors") for one in samples
    ):
        cluster.sandbox(fresh).call("Counter", "value")
        with pytest.raises(NoProcess):
            cluster.sandbox(fresh).call("nobody", "value")
    with Client(cluster.address, security=cluster.security, set_as_default=False) as client:
        port = client.scheduler_info()["services"]["dashboard"]
    with urllib.request.urlopen(f"http://127.0.0.1:{port}/metrics", timeout=10) as page:
        families = {one.name: one for one in text_string_to_metric_families(page.read().decode())}
    assert [(one.labels, one.value) for one in families["superlearner_nodes"].samples] == [
        ({"state": "up"}, 3)
    ]
    assert {one.labels["node"] for one in families["superlearner_node_memory_bytes"].samples} == {
        "alpha",
        "beta",
        "gamma",
    }
    assert [one.value for one in families["superlearner_quorum"].samples] == [1]
    assert "superlearner_sandbox_calls_per_second" in families
    counted = {
        what: {one.labels["sandbox"]: one.value for one in families[f"superlearner_sandbox_{what}"].samples}
        for what in ("calls", "errors")
    }
    assert families["superlearner_sandbox_calls"].type == "counter"
    assert counted["calls"][fresh] > counted["errors"][fresh] > 0
    restarts = {one.labels["sandbox"]: one.value for one in families["superlearner_sandbox_restarts"].samples}
    assert restarts[fresh] == 0
    assert "dask_scheduler_workers" in families


def test_each_alert_rule_always_has_a_series():
    def firing(*alerts):
        snapshot = ClusterSnapshot().changed(Rows(alerts=alerts), 1)
        totals = Totals(CallDurations(), NodeLosses(), Overloads(), {})
        family = next(
            one for one in Collector(lambda: snapshot, totals).collect() if one.name == "superlearner_alerts"
        )
        return {(one.labels["rule"], one.labels["severity"]): one.value for one in family.samples}

    quiet = firing()
    assert set(quiet.values()) == {0}
    failure = Alert("node_failure-1", "node_failure", "critical", "firing", "Node beta is lost.", 1.0)
    assert firing(failure) == quiet | {("node_failure", "critical"): 1}


def test_failed_calls_are_counted_by_holder():
    totals = Totals(CallDurations(), NodeLosses(), Overloads(), {"bob": OutboxStatus(failed=2)})
    families = {one.name: one for one in Collector(ClusterSnapshot, totals).collect()}
    (sample,) = families["superlearner_sandbox_failed_calls"].samples
    assert (sample.labels, sample.value) == ({"sandbox": "bob"}, 2)


def test_other_users_cannot_read_logs_and_tasks(cluster):
    with Client(cluster.address, security=cluster.security, set_as_default=False) as client:
        port = client.scheduler_info()["services"]["dashboard"]
    for page in ("info/main/workers.html", "json/counts.json"):
        with pytest.raises(urllib.error.HTTPError, match="404") as refusal:
            urllib.request.urlopen(f"http://127.0.0.1:{port}/{page}", timeout=10)
        refusal.value.close()


def test_metrics_have_no_attribute_of_a_state(cluster, fresh):
    cluster.actor(Database, name=fresh, env={"PASSWORD": SECRET})
    with Client(cluster.address, security=cluster.security, set_as_default=False) as client:
        port = client.scheduler_info()["services"]["dashboard"]
    with urllib.request.urlopen(f"http://127.0.0.1:{port}/metrics", timeout=10) as page:
        text = page.read().decode()
    assert fresh in text
    assert SECRET not in text
