"""Every alert rule, and every Prometheus expression of the manual, is quiet in a healthy run and fires for its case."""

import json
import os
import re
import shutil
import signal
import subprocess
import threading
import urllib.parse
import urllib.request
from contextlib import contextmanager
from pathlib import Path
from typing import get_args

import dask
import psutil
import pytest

import superlearner as sl
from superlearner.core.health.alerts import Rule
from superlearner.errors import Overloaded
from superlearner.otp import child
from tests.support.cluster.cluster_kit import dask_by_hand
from tests.support.cluster.signal_kit import Sink, Worker, firing, flood, sample_of, until
from tests.support.otp.class_kit import Side

pytestmark = [
    pytest.mark.slow,
    pytest.mark.full,
    pytest.mark.timeout(600),
    pytest.mark.skipif(not shutil.which("prometheus"), reason="Prometheus is not installed"),
]
MANUAL = Path(__file__).parents[3] / "docs" / "operations-reference.md"
NODES = ["alpha", "beta", "gamma", "delta"]
#: Scrape intervals, which also name their jobs. The short one only keeps the test short.
OFTEN = "1s"
USUAL = "15s"


class Prometheus:
    """Queries a server, and tracks which of the manual's expressions have not been tested yet."""

    def __init__(self, address):
        self._address = address
        self.untested = set(
            re.findall(r"^\| `([^`]*superlearner_[^`]*)` \|", MANUAL.read_text(), re.MULTILINE)
        )

    def query(self, expression, job=OFTEN):
        url = f"http://{self._address}/api/v1/query?{urllib.parse.urlencode({'query': expression})}"
        with urllib.request.build_opener(urllib.request.ProxyHandler({})).open(url, timeout=30) as response:
            return [one for one in json.load(response)["data"]["result"] if one["metric"]["job"] == job]

    @contextmanager
    def expecting(self, *fragments, job=OFTEN):
        """Check that the expressions with these fragments are quiet before the block, and fire after it."""
        expressions = {one for one in self.untested if any(fragment in one for fragment in fragments)}
        assert len(expressions) == len(fragments)
        assert not [one for one in expressions if self.query(one, job)]
        yield
        until(lambda: all(self.query(one, job) for one in expressions), 60)
        self.untested -= expressions


@pytest.fixture(params=["local", "dask scheduler"])
def cluster(request, tmp_path):
    if request.param == "local":
        with dask.config.set({"superlearner.dashboard": True}), sl.Cluster(nodes=len(NODES)) as running:
            yield running
        return
    options = ["--no-nanny", "--dashboard-address", "127.0.0.1:0"]
    with (
        dask_by_hand(tmp_path, NODES, worker=options) as address,
        sl.connect(address, state_dir=False) as running,
    ):
        until(lambda: len(running.nodes()) == len(NODES))
        yield running


@pytest.fixture
def prometheus(cluster, tmp_path):
    with cluster.get_client() as client:
        targets = [{"targets": [f"127.0.0.1:{client.scheduler_info()['services']['dashboard']}"]}]
    jobs = [{"job_name": job, "scrape_interval": job, "static_configs": targets} for job in (OFTEN, USUAL)]
    (tmp_path / "prometheus.yml").write_text(json.dumps({"scrape_configs": jobs}))
    log = tmp_path / "prometheus.log"
    command = ["prometheus", "--config.file=prometheus.yml", "--storage.tsdb.path=data"]
    with (
        log.open("w") as output,
        subprocess.Popen(
            [*command, "--web.listen-address=127.0.0.1:0"], cwd=tmp_path, stderr=output
        ) as server,
    ):
        try:
            until(lambda: "Server is ready" in log.read_text())
            sockets = psutil.Process(server.pid).net_connections
            (port,) = until(lambda: [one.laddr.port for one in sockets() if one.status == psutil.CONN_LISTEN])
            yield Prometheus(f"127.0.0.1:{port}")
        finally:
            server.kill()


@contextmanager
def alerting(cluster, rule, about):
    assert (rule, about) not in firing(cluster)
    yield
    until(lambda: (rule, about) in firing(cluster), 60)


def test_each_signal_is_quiet_until_its_case(cluster, prometheus, tmp_path):
    worker = cluster.actor(Worker, name="worker", node="alpha", durable=False)
    stay_healthy(cluster, prometheus, worker)
    fail_and_delay_calls(cluster, prometheus, worker, tmp_path)
    overload_a_sandbox(cluster, prometheus, tmp_path)
    break_sandboxes(cluster, prometheus)
    call_with_other_code(cluster)
    leave_a_stored_call_unanswered(cluster, prometheus)
    fail_a_stored_call(cluster, prometheus)
    deadlock_actors(cluster)
    lose_nodes(cluster, prometheus)
    assert not prometheus.untested
    assert {event.detail["rule"] for event in cluster.events(kind="alert_firing")} == set(get_args(Rule))


def stay_healthy(cluster, prometheus, worker):
    cluster.create_sandbox("tenant", Sink, node="delta")
    try:
        cluster.scale(3)
    except sl.errors.Unsupported:
        with cluster.get_client() as client:
            client.retire_workers([node.address for node in cluster.nodes() if node.name == "delta"])
    until(lambda: len(cluster.nodes()) == 3)

    def scraped_twice():
        assert worker.divide(1).result() == 1
        return prometheus.query("increase(superlearner_call_duration_seconds_count[5m]) > 0", USUAL)

    until(scraped_twice, 60)
    assert not [one for one in prometheus.untested if prometheus.query(one)]
    assert prometheus.query("superlearner_node_losses_total == 0")
    assert not cluster.events(kind="alert_firing")
    assert cluster.status().cluster_health == "healthy"


def fail_and_delay_calls(cluster, prometheus, worker, folder):
    with prometheus.expecting("offset"):
        assert cluster.actor(Worker, name="new", durable=False).divide(0).exception()
    with prometheus.expecting("increase(superlearner_sandbox_errors"):
        assert worker.divide(0).exception()
    with prometheus.expecting("call_duration", job=USUAL):
        cluster.actor(Worker, name="brief", durable=False).work(5.5).result()
        cluster.destroy_sandbox("brief")
    assert cluster.events(kind="slow_call", sandbox="brief")[-1].detail["ran"] >= 5.5

    with prometheus.expecting("queue_length", "findings"):
        calls = [worker.block(folder / "unblock"), worker.divide(1)]
    assert ("worker", 1, "block") in [
        (one.name, one.queue, one.method) for one in cluster.bottlenecks().found
    ]
    (folder / "unblock").touch()
    calls[-1].result()


def overload_a_sandbox(cluster, prometheus, folder):
    sink = cluster.create_sandbox("sink", Sink, node="alpha", unresponsive_after=600)
    with prometheus.expecting("dropped", "superlearner_alerts"), alerting(cluster, "overload", "sink"):
        sink.cast("Sink", folder / "go")
        flood(sink, cluster.create_sandbox("bystander", Sink, node="alpha"), 3000)
    with prometheus.expecting("refused"), pytest.raises(Overloaded):
        sink.call("Sink", bytes(100_000))
    (folder / "go").touch()


def break_sandboxes(cluster, prometheus):
    looping = cluster.create_sandbox("looping", Sink, max_restarts=10)
    until(lambda: prometheus.query('superlearner_sandbox_restarts_total{sandbox="looping"}'))
    with prometheus.expecting("restarts"), alerting(cluster, "flapping", "looping"):
        for count in range(1, 5):
            cluster.chaos.kill_sandbox("looping")
            until(lambda count=count: looping.info().restarts == count)

    with alerting(cluster, "sandbox_failure", "temporary"):
        cluster.create_sandbox("temporary", Sink, restart="temporary")
        cluster.chaos.kill_sandbox("temporary")
    with alerting(cluster, "unsaved_state", "locked"):
        cluster.actor(Worker, name="locked", durable=False).become_unpicklable().result()

    # An explicit child restarts from `init`; a bare class would recover its state.
    durable = cluster.create_sandbox(
        "durable", child(Sink, name="Sink"), checkpoint=sl.Checkpoint(durability="reply")
    )
    with alerting(cluster, "lost_state", "durable"), pytest.raises(sl.ProcessDied):
        durable.call("Sink", -1.0)

    limit = 400 * 2**20
    leaking = cluster.actor(Worker, name="leaking", resources=sl.Resources(memory=limit), durable=False)
    with alerting(cluster, "resource_exhaustion", "leaking"):
        used = until(lambda: sample_of(cluster, "leaking").get("memory"))
        leaking.grow(int(0.92 * limit) - used).result()


def leave_a_stored_call_unanswered(cluster, prometheus):
    class Clerk:
        def send(self, other):
            sl.call_later(0, other.wait)

        def wait(self):
            threading.Event().wait()

    sender, receiver = (cluster.actor(Clerk, name=name, durable=True) for name in ("sender", "receiver"))
    with alerting(cluster, "undelivered_calls", "sender"), prometheus.expecting("outbox_age"):
        sender.send(receiver).result()
    cluster.destroy_sandbox(sender)
    cluster.destroy_sandbox(receiver)


def fail_a_stored_call(cluster, prometheus):
    class Clerk:
        def send(self, other):
            sl.call_later(0, other.refuse)

        def refuse(self):
            raise ConnectionError

    sender, receiver = (cluster.actor(Clerk, name=name, durable=True) for name in ("payer", "payee"))
    with alerting(cluster, "failed_calls", "payee"), prometheus.expecting("failed_calls"):
        sender.send(receiver).result()
    cluster.destroy_sandbox(sender)
    cluster.destroy_sandbox(receiver)


def call_with_other_code(cluster):
    source = "class Box:\n    def put(self, item): return {}"
    deployed = Side(source.format(2))
    outdated = Side(source.format(1))
    with deployed.active():
        box = cluster.actor(deployed("Box"), name="box", durable=False)
    with (
        alerting(cluster, "class_mismatch", "box"),
        outdated.active(),
    ):
        assert box.put(outdated("Box()")).exception().code == "class_mismatch"
    cluster.destroy_sandbox("box")


def deadlock_actors(cluster):
    class Caller:
        def call(self, other, back):
            other.call(back, other).result()

    ann, bob = (cluster.actor(Caller, name=name, durable=False) for name in ("ann", "bob"))
    with alerting(cluster, "deadlock", "ann"):
        call = ann.call(bob, ann)
    cluster.chaos.kill_sandbox("bob")
    assert call.exception()
    for name in ("bob", "ann"):
        cluster.destroy_sandbox(name)


def lose_nodes(cluster, prometheus):
    _, frozen, killed = cluster.nodes()
    with prometheus.expecting("node_losses"):
        os.kill(killed.pid, signal.SIGKILL)
    assert any((one.rule, one.node) == ("node_failure", killed.name) for one in cluster.alerts())

    until(lambda: not prometheus.query('superlearner_nodes{state="down"} > 0'))
    pids = [node.pid for node in cluster.nodes() if node.name != "alpha"]
    try:
        with prometheus.expecting("quorum", '"down"'), alerting(cluster, "node_failure", frozen.name):
            for pid in pids:
                os.kill(pid, signal.SIGSTOP)
    finally:
        for pid in pids:
            os.kill(pid, signal.SIGCONT)
