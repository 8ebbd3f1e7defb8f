"""Alerts are posted to a URL once and in order, and failed posts are reported."""

import asyncio
import json
import queue
import threading
from collections.abc import Iterator
from dataclasses import replace
from http.server import BaseHTTPRequestHandler, HTTPServer

import dask.config
import pytest

import superlearner as sl
from superlearner.cluster.control import webhook
from superlearner.core.health.alerts import Alert
from superlearner.errors import InvalidSpec, SuperlearnerError
from superlearner.otp import child, supervisor
from tests.support.arsenal.planted_secret import SECRET, Database, Keeper
from tests.support.cluster.cluster_kit import awaiting, run

COUNTER = "superlearner.cli.demo_app:Counter"


@pytest.fixture
def posted() -> Iterator[tuple[str, queue.SimpleQueue]]:
    """A server that records POST requests, and its URL."""
    taken: queue.SimpleQueue = queue.SimpleQueue()

    class Takes(BaseHTTPRequestHandler):
        def do_POST(self):
            taken.put(json.loads(self.rfile.read(int(self.headers["Content-Length"]))))
            self.send_response(204)
            self.end_headers()

        def log_message(self, *_):
            pass

    with HTTPServer(("127.0.0.1", 0), Takes) as server:
        thread = threading.Thread(target=server.serve_forever)
        thread.start()
        yield f"http://127.0.0.1:{server.server_port}/alerts", taken
        server.shutdown()
        thread.join()


def test_alert_is_posted_on_fire_acknowledge_and_resolve(posted):
    url, taken = posted
    with dask.config.set({"superlearner.alerts.webhook": url}), sl.LocalSandboxManager() as manager:
        manager.create_sandbox("shop", COUNTER, restart="temporary")
        manager.chaos.kill_sandbox("shop")
        fired = taken.get(timeout=20)
        assert (fired["event"], fired["alert"]["sandbox"]) == ("alert_firing", "shop")
        manager.acknowledge_alert(fired["alert"]["id"], "ann")
        manager.destroy_sandbox("shop")
        told = [taken.get(timeout=20) for _ in range(2)]
    assert [one["event"] for one in told] == ["alert_acknowledged", "alert_resolved"]
    assert {one["alert"]["acknowledged"]["by"] for one in told} == {"ann"}


@pytest.mark.slow
def test_failed_post_is_reported_and_harmless(unused_port):
    url = f"http://127.0.0.1:{unused_port}/"
    with dask.config.set({"superlearner.alerts.webhook": url}), sl.LocalSandboxManager() as manager:
        sandbox = manager.create_sandbox("shop", COUNTER, restart="temporary")
        with awaiting(manager, "alert_not_sent") as failed:
            manager.chaos.kill_sandbox("shop")
            event = failed()
        assert (event.sandbox, event.detail["rule"]) == ("shop", "sandbox_failure")
        assert "refused" in event.reason.lower()
        assert manager.alerts("firing")[0].sandbox == "shop"
        sandbox.stop()


def test_queue_overflow_is_reported(unused_port):
    alert, lost = Alert("flapping-1", "flapping", "warning", "firing", "It is.", since=0.0), []

    async def work():
        hook = webhook.Webhook(
            f"http://127.0.0.1:{unused_port}/", lambda alert, why: lost.append((alert.id, why))
        )
        for _ in range(webhook.MAX_QUEUED_ALERTS + 1):
            hook.send("alert_firing", alert)
        await hook.close()

    run(work())
    assert lost == [("flapping-1", "100 other alerts are already queued")]


@pytest.mark.slow
def test_an_unexpected_error_is_reported_and_later_alerts_are_still_posted(posted):
    url, taken = posted
    alert, failures = Alert("flapping-1", "flapping", "warning", "firing", "<!here> " * 500, since=0.0), []

    async def work():
        hook = webhook.Webhook(url, lambda _, why: failures.append(why))
        hook.send("alert_firing", replace(alert, since=object()))
        hook.send("alert_resolved", alert)
        try:
            return await asyncio.to_thread(taken.get, timeout=20)
        finally:
            await hook.close()

    body = run(work())
    assert [why.partition(":")[0] for why in failures] == ["TypeError"]
    assert body["text"].startswith("[resolved, warning] &lt;!here&gt;")
    assert body["content"].startswith("[resolved, warning] <!here>")
    assert len(body["content"]) == 2000


@pytest.mark.parametrize(
    "start",
    [
        "",
        "ftp://a.invalid",
        "https://",
        "a.invalid",
        "https://a..invalid",
        "http://a.invalid:8o",
        "http://[::1",
        "http://a .invalid",
    ],
)
def test_a_malformed_url_is_rejected_without_showing_it(start):
    with pytest.raises(InvalidSpec, match="webhook is not a valid URL") as raised:
        webhook.Webhook(f"{start}/secret", lambda *_: None)
    assert "secret" not in str(raised.value)


@pytest.mark.slow
@pytest.mark.full
@pytest.mark.parametrize("start", [sl.LocalSandboxManager, lambda: sl.Cluster(nodes=1)])
def test_nothing_starts_with_a_malformed_url(start):
    with (
        dask.config.set({"superlearner.alerts.webhook": "https://hooks..invalid/x"}),
        pytest.raises(sl.SuperlearnerError, match="webhook is not a valid URL"),
    ):
        start()


def test_alert_has_no_attribute_of_a_state(posted):
    url, taken = posted
    application = supervisor([child(Keeper, Database(), name="keeper", recover=True)], max_restarts=0)
    with dask.config.set({"superlearner.alerts.webhook": url}), sl.LocalSandboxManager() as manager:
        shop = manager.create_sandbox("shop", application, restart="temporary")
        with pytest.raises(SuperlearnerError):
            shop.call("keeper", "forget the Reply")
        alert = json.dumps(taken.get(timeout=30))
    assert "returned Database" in alert
    assert SECRET not in alert
