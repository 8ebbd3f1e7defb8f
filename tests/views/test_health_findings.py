"""Every interface lists the same findings, of sick sandboxes only."""

import asyncio
import json
import sys
import time

import pytest
from click.testing import CliRunner

import superlearner as sl
from superlearner.cli import cluster as commands
from superlearner.cluster.control import prometheus
from superlearner.testing import VirtualCluster
from superlearner.views.stage.layout import stage, text
from tests.support.cluster.signal_kit import until

SICK = [
    ("queue_growing", "behind"),
    ("calls_failing", "failing"),
    ("stalled", "office"),
    ("stalled", "slots"),
    ("stalled", "stuck"),
]


class Worker:
    __checkpoint_at_await__ = True

    async def wait(self, seconds):
        await asyncio.sleep(seconds)

    def block(self, seconds):
        time.sleep(seconds)

    def invert(self, number):
        return 1 / number


class Clerk(sl.GenServer):
    def init(self):
        return 0

    async def handle_cast(self, seconds, state):
        await asyncio.sleep(seconds)
        return sl.NoReply(state)


def run_workload(cluster):
    """Load healthy and sick sandboxes until all sick ones are found; return that snapshot."""
    options = {"checkpoint": sl.Checkpoint(every=None)}
    names = ("steps", "batches", "picky", "stuck", "behind", "failing")
    actors = {name: cluster.actor(Worker, name=name, max_concurrency=1, **options) for name in names}
    for name in ("consumer", "slots", "shared"):
        actors[name] = cluster.actor(Worker, name=name, max_concurrency=10, **options)
    clerks = sl.supervisor([sl.child(Clerk, id=name, name=name) for name in ("asleep", "awake")])
    office = cluster.create_sandbox("office", clerks, **options)

    def work(name, seconds, times):
        method = actors[name].block if cluster.real else actors[name].wait
        return [method(seconds) for _ in range(times)]

    calls = [actors["consumer"].wait(3600), *work("steps", 15, 20), *work("shared", 15, 9)]
    calls += work("stuck", 3600, 2)
    calls += [actors["slots"].wait(3600) for _ in range(11)]
    for _ in range(4):
        office.cast("asleep", 3600)
    batch = []
    for beat in range(60):
        if all(call.done() for call in batch):
            batch = work("batches", 0.05, 200)
        calls += work("behind", 1, 10)
        calls += [actors["picky"].invert(number % 100) for number in range(20 * beat, 20 * beat + 20)]
        calls.append(actors["failing"].invert(0))
        office.cast("awake", 0)
        for name in ("stuck", "slots"):
            cluster.sandbox(name).inspect()  # as an open panel does, which is no progress
        cluster.sleep(2)
        snapshot = cluster.snapshot()
        found = [(one.rule, one.sandbox) for one in snapshot.findings()]
        assert set(found) <= set(SICK)
        assert bool(found) == (stage(snapshot)["glance"]["tone"] == "wrong")
        if found == SICK and beat >= 18:
            break
    assert found == SICK
    for name in (*actors, "office"):
        cluster.destroy_sandbox(name)
    for call in (*calls, *batch):
        call.exception()  # or it would be logged as unread
    return snapshot


@pytest.mark.timeout(300)
@pytest.mark.parametrize("kind", [VirtualCluster, pytest.param(sl.Cluster, marks=pytest.mark.full)])
def test_only_sick_sandboxes_are_listed_and_everywhere_alike(kind, monkeypatch):
    with kind(nodes=1) as cluster:
        snapshot = run_workload(cluster)
        assert cluster.snapshot().findings() == []
    summaries = [one.summary for one in snapshot.findings()]
    state = stage(snapshot)
    assert state["glance"]["text"] == summaries[0]
    assert [problem["text"] for problem in state["problems"]] == summaries
    assert stage(snapshot, only="steps")["glance"]["text"] == "All is well."

    monkeypatch.setattr(commands, "take_snapshot", lambda: snapshot)
    printed = CliRunner().invoke(commands.status).output
    assert all(summary in printed for summary in summaries)
    listed = json.loads(CliRunner().invoke(commands.status, ["--json"]).output)["findings"]
    assert [(one["rule"], one["sandbox"]) for one in listed] == SICK
    (rows,) = (rows for name, _, _, rows in prometheus._metrics(snapshot) if name == "findings")
    assert dict(rows) == dict.fromkeys(SICK, 1)

    assert snapshot.alerts == ()
    assert snapshot.status().cluster_health == "healthy"
    assert text(state).count("one_for_one") == 1, "only the office shows a supervisor"


class Hoarder:
    def __init__(self):
        self.kept = []

    def keep(self, size):
        self.kept.append(b"x" * size)


@pytest.mark.full
@pytest.mark.skipif(sys.platform != "linux", reason="only Linux refuses an allocation above the limit")
def test_an_actor_that_cannot_save_at_its_memory_limit_is_told_so():
    with sl.Cluster(nodes=1) as cluster:
        hoarder = cluster.actor(
            Hoarder, name="hoarder", resources=sl.Resources(memory="64 MiB"), durable=False
        )
        for _ in range(2):
            hoarder.keep(25_000_000).result()
        until(lambda: cluster.alerts("firing"))
        headline = stage(cluster.snapshot())["glance"]["text"]
    assert "memory limit" in headline
    assert "__getstate__" not in headline
