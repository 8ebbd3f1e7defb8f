"""Which sandboxes are reported as set back when Dask kills their worker, or their batch job ends.

The nodes are simulated; `test_cluster_managers` and `test_batch_jobs` have Dask's own managers.
"""

import asyncio
from types import SimpleNamespace

import pytest

import superlearner as sl
from superlearner import otp
from superlearner.cluster.control.job_stops import JobStops
from superlearner.cluster.control.worker_kills import KILLED_WITHIN
from superlearner.core.scheduling.placement import Domain
from superlearner.testing import VirtualCluster
from superlearner.testing.virtual.plane import VirtualPlane

RARELY = sl.Checkpoint(every=3600)


class Counter:
    n = 0

    def add(self):
        self.n += 1

    def add_later(self):
        sl.call_later(5, self.add)

    async def add_in_a_task(self):
        async def add():
            await asyncio.sleep(5)
            self.add()

        asyncio.create_task(add())  # noqa: RUF006


class Sluggish(otp.GenServer):
    async def handle_cast(self, message, state):
        await asyncio.sleep(0.5)
        return otp.NoReply(state)


class Stops:
    """Connects `JobStops` to a simulated control plane, as `ControlPlane` does to a real one."""

    def __init__(self, cluster):
        self._cluster = cluster
        self._simulation = cluster._session.simulation
        self._plane = plane = self._simulation.plane
        plane.scheduler = SimpleNamespace(handlers={"retire_workers": None})
        self._stops = stops = JobStops(plane, jobs=None, files=None)
        plane.on_exposed = lambda report: stops.kills.expose(report.sandbox, report.node)
        record = plane.record

        def record_and_note(*events):
            record(*events)
            for event in events:
                stops.note(event)

        plane.record = record_and_note

    def _run(self, work):
        done = asyncio.run_coroutine_threadsafe(work, self._simulation.scheduler)
        self._simulation.wait(60, done.done)
        done.result(0)

    def announce_kill(self):
        self._run(self._stops.kills.prepare(workers=1, timeout=3))

    def kill(self, node):
        async def disconnect():
            self._stops.kills.disconnected(node)

        self._run(disconnect())
        self._cluster.chaos.kill_node(node)
        self._cluster.sleep(0.5)


@pytest.fixture
def cluster():
    with VirtualCluster(nodes=3) as simulated:
        yield simulated


def set_back(cluster):
    return sorted(event.sandbox for event in cluster.events(kind="state_lost"))


def test_a_kill_reports_exactly_the_sandboxes_that_it_sets_back(cluster):
    stops = Stops(cluster)
    saved, called, working = (
        cluster.actor(Counter, name=name, node="alpha", checkpoint=RARELY)
        for name in ("saved", "called", "working")
    )
    durable = cluster.actor(Counter, name="durable", node="alpha", durable=True)
    busy = cluster.create_sandbox("busy", otp.child(Sluggish, name="server"), node="alpha", checkpoint=RARELY)
    for call in (saved.add(), saved.add_later(), working.add_in_a_task()):
        call.result()
    for number in range(100):
        busy.cast("server", number)
    cluster.sleep(0.1)
    stops.announce_kill()
    called.add().result()
    durable.add().result()
    stops.kill("alpha")
    assert set_back(cluster) == ["busy", "called", "working"]
    assert (saved.n, called.n, durable.n) == (1, 0, 1)


def test_a_durable_actor_that_cannot_be_saved_is_reported_without_a_state_directory(cluster):
    stops = Stops(cluster)
    cluster.actor(Counter, name="durable", node="alpha", durable=True)
    cluster.chaos.pause_sandbox("durable")
    stops.announce_kill()
    stops.kill("alpha")
    assert set_back(cluster) == ["durable"]


def test_only_as_many_exits_as_were_announced_raise_no_alert(cluster):
    stops = Stops(cluster)
    stops.announce_kill()
    stops.kill("alpha")
    cluster.sleep(1)
    stops.kill("beta")
    assert {alert.node for alert in cluster.alerts()} == {"beta"}


def test_a_crash_long_after_the_announcement_is_no_expected_kill(cluster):
    stops = Stops(cluster)
    counter = cluster.actor(Counter, name="counter", node="alpha", checkpoint=RARELY)
    stops.announce_kill()
    counter.add().result()
    cluster.sleep(KILLED_WITHIN + 1)
    stops.kill("alpha")
    assert (set_back(cluster), {alert.node for alert in cluster.alerts()}) == ([], {"alpha"})


def test_the_end_of_a_job_sets_back_only_what_is_not_durable(monkeypatch):
    monkeypatch.setattr(VirtualPlane, "failure_domain", lambda _, address: Domain(address, job=address))
    with VirtualCluster(nodes=3) as cluster:
        stops = Stops(cluster)
        cluster.actor(Counter, name="plain", node="alpha", durable=False)
        cluster.actor(Counter, name="durable", node="alpha", durable=True)
        cluster.actor(Counter, name="elsewhere", node="beta", durable=False)
        stops.kill("alpha")
        assert set_back(cluster) == ["plain"]
