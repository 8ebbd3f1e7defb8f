"""`sl.submit` with real Dask workers."""

import asyncio
import os
import sys
import time
from contextlib import contextmanager
from dataclasses import dataclass
from functools import partial
from pathlib import Path

import pytest

import superlearner as sl
from superlearner.cluster.client.actors.dask_arguments import results_of
from superlearner.cluster.control.dask_workers import _DaskFuture
from superlearner.errors import SuperlearnerError
from tests.support.pace import scaled
from tests.support.steps import run

pytestmark = pytest.mark.timeout(300)


@dataclass
class Answer:
    name: str


def work(folder, name):
    """Note the worker of this run, and wait until the test lets it end."""
    from distributed import get_worker

    with Path(folder, f"{name}.runs").open("a", encoding="utf-8") as file:
        print(get_worker().name, file=file)
    while not Path(folder, f"{name}.go").exists():
        time.sleep(0.02)
    if name == "poison":
        os._exit(1)
    if name == "raises":
        raise ConnectionError("billing is down")
    return Answer(name)


class Jobs:
    def __init__(self):
        self.results = []

    def start(self, fn, *args, **options):
        self.step = sl.submit(fn, *args, then=self.done, **options)

    def done(self, result):
        self.results.append(result.name if type(result) is Answer else len(result))

    def cancel(self):
        return self.step.cancel()

    def has_imported_dask(self):
        return "distributed" in sys.modules


class Desk:
    """An actor on a cluster, with tasks that end when the test says so."""

    def __init__(self, cluster, folder):
        self.cluster = cluster
        self.folder = folder
        self.jobs = cluster.actor(Jobs, name="jobs", get_if_exists=True)

    def runs(self, name):
        path = self.folder / f"{name}.runs"
        return path.read_text("utf-8").split() if path.exists() else []

    def submit(self, name, **options):
        self.jobs.start(work, str(self.folder), name, **options).result(scaled(60))

    def begin(self, name, **options):
        self.submit(name, **options)
        until(lambda: self.runs(name))

    def finish(self, name):
        """Return how often the task has run, and how often its result has counted."""
        (self.folder / f"{name}.go").touch()
        self.cluster.wait_for_deliveries(scaled(90))
        return len(self.runs(name)), self.jobs.results.count(name)

    def tasks(self):
        """Return the priority and the state of each step's task in Dask."""

        def read(dask_scheduler):
            tasks = [task for key, task in dask_scheduler.tasks.items() if key.startswith("work-")]
            return [(-task.priority[0], task.state) for task in tasks]

        with self.cluster.get_client() as client:
            return client.run_on_scheduler(read)

    def wait_for_nodes(self):
        def are_up():
            try:
                return [node.status for node in self.cluster.nodes()] == ["up", "up"]
            except SuperlearnerError:  # the scheduler is restarting
                return False

        until(are_up)


def until(condition):
    deadline = time.monotonic() + scaled(60)
    while not condition():
        assert time.monotonic() < deadline
        time.sleep(0.05)


@contextmanager
def opened(folder):
    with sl.Cluster(nodes=2, state_dir=folder / "state") as cluster:
        yield Desk(cluster, folder)


def test_steps_run_on_dask_with_its_options_and_leave_no_task(tmp_path):
    with opened(tmp_path) as desk:
        desk.begin("plain")
        desk.cluster.chaos.kill_sandbox("jobs")
        assert not desk.jobs.has_imported_dask().result(scaled(60))
        assert desk.finish("plain") == (1, 1)

        desk.submit("raises", retries=1)
        assert desk.finish("raises") == (2, 0)
        [call] = desk.cluster.failed_calls()
        assert call.error == "ConnectionError: billing is down"
        call.retry()
        assert desk.finish("raises") == (4, 0)

        desk.jobs.start(partial(bytes, 2**21)).result(scaled(60))
        desk.submit("gpu", resources={"GPU": 1}, priority=5)
        until(lambda: desk.tasks() == [(5, "no-worker")])
        assert desk.jobs.cancel().result(scaled(60))
        assert desk.finish("gpu") == (0, 0)
        assert desk.jobs.results == ["plain", 2**21]
        until(lambda: not desk.tasks())


@pytest.mark.slow
def test_a_step_survives_its_nodes_the_scheduler_and_a_reopening(tmp_path):
    with opened(tmp_path) as desk:
        cluster = desk.cluster
        for name, expected in [("own_node", 1), ("worker", 2)]:
            desk.begin(name)
            [worker] = desk.runs(name)
            if cluster.whereis("jobs").node == worker:
                cluster.migrate_sandbox("jobs")
            cluster.chaos.kill_node(worker if name == "worker" else cluster.whereis("jobs").node)
            assert desk.finish(name) == (expected, 1)
            desk.wait_for_nodes()

        desk.begin("scheduler")
        cluster.chaos.kill_scheduler()
        until(lambda: len(desk.runs("scheduler")) == 2)
        assert desk.finish("scheduler") == (2, 1)
        desk.begin("reopening")
    with opened(tmp_path) as desk:
        assert desk.finish("reopening") == (2, 1)


@pytest.mark.slow
def test_a_task_that_kills_its_worker_is_given_up(tmp_path):
    with opened(tmp_path) as desk:
        desk.submit("poison")
        assert desk.finish("poison") == (4, 0)
        [call] = desk.cluster.failed_calls()
        assert "4 workers died" in call.error


SCRIPT = """
import dataclasses, sys
import superlearner as sl

RATE = {rate}

@dataclasses.dataclass
class Price:
    cents: int

    def in_euros(self):
        return self.cents / RATE

def convert(price):
    return price.in_euros()

class Shop:
    euros = None

    def start(self):
        sl.submit(convert, Price(250), then=self.done)

    def done(self, euros):
        self.euros = euros
"""


@pytest.mark.slow
def test_a_retry_has_the_fix_although_the_worker_has_run_the_old_code(monkeypatch):
    def declare(rate):
        scope = {"__name__": "__main__"}
        exec(SCRIPT.format(rate=rate), scope)
        for name in ("RATE", "Price", "convert", "Shop"):
            monkeypatch.setattr(sys.modules["__main__"], name, scope[name], raising=False)
        return cluster.actor(scope["Shop"], name="shop", if_exists="reload")

    with sl.Cluster(nodes=1) as cluster:
        declare(0).start().result(scaled(60))
        cluster.wait_for_deliveries(scaled(60))
        [call] = cluster.failed_calls()
        assert call.error.startswith("ZeroDivisionError")
        shop = declare(100)
        call.retry()
        cluster.wait_for_deliveries(scaled(60))
        assert (shop.euros, cluster.failed_calls()) == (2.5, [])


@pytest.mark.slow
def test_a_manager_without_dask_keeps_the_step_as_a_failed_call():
    with sl.LocalSandboxManager() as manager:
        manager.actor(Jobs, name="jobs").start(list).result(scaled(60))
        manager.wait_for_deliveries(scaled(60))
        [call] = manager.failed_calls()
        assert "has no Dask cluster" in call.error


@pytest.mark.slow
@pytest.mark.parametrize(
    "fetch",
    [lambda future: _DaskFuture(None, future).outcome(), lambda future: results_of([future])],
    ids=["step", "argument"],
)
def test_a_cancelled_fetch_does_not_stop_the_others(fetch):
    """A fetch is cancelled if its node dies, and Dask's client shares one request among concurrent fetches."""

    async def main():
        async with sl.Cluster(nodes=1, asynchronous=True) as cluster, cluster.get_client() as client:
            first, second = client.map(bytes, [1, 2])
            await client.gather([first, second])
            for turns in range(12):
                cancelled = asyncio.create_task(fetch(first))
                for _ in range(turns):
                    await asyncio.sleep(0)
                cancelled.cancel()
                assert await second == bytes(2)

    asyncio.run(main())


@pytest.mark.full
@pytest.mark.timeout(900)
def test_a_thousand_steps_take_effect_once_through_real_kills(tmp_path):
    assert run.local(1, tmp_path).broken == []
