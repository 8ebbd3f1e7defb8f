"""Actors in situations that only real processes show: imports, forks, threads and Dask data."""

import asyncio
import concurrent.futures
import gc
import os
import subprocess
import sys
import threading

import pytest
from dask import bag
from distributed import Client

import superlearner as sl
from tests.support.cluster.cluster_kit import awaiting, dask_by_hand, destroy_all, wait_for_nodes

pytestmark = [pytest.mark.slow, pytest.mark.full]


@pytest.fixture(scope="module")
def address(tmp_path_factory):
    with dask_by_hand(tmp_path_factory.mktemp("dask"), ["a", "b"], worker=["--no-nanny"]) as running:
        yield running


@pytest.fixture
def cluster(address):
    with sl.connect(address, state_dir=False) as connected:
        wait_for_nodes(connected, 2)
        yield connected
        destroy_all(connected)


def run(folder, code, address, **environment):
    command = [sys.executable, "-c", code, address]
    done = subprocess.run(
        command,
        cwd=folder,
        env=os.environ | environment,
        capture_output=True,
        text=True,
        timeout=40,
        check=False,
    )
    assert done.returncode == 0, done.stderr
    return done.stdout.split()


APP = """
import dataclasses, sys, superlearner as sl

@dataclasses.dataclass
class Item:
    n: int

class Counter:
    def add(self, item, more=0):
        return Item(item.n + more + 1)

class Server(sl.GenServer):
    def init(self):
        return 0
    def handle_cast(self, item, state):
        return item.n
    def handle_call(self, request, sender, state):
        return sl.Reply(state, state)

cluster = sl.connect(sys.argv[1])
future = cluster.get_client().submit(abs, -1)
counter = cluster.actor(Counter, name="counter")
cluster.sandbox("counter").reload(Counter)
server = cluster.create_sandbox("server", Server)
server.cast("Server", counter.add(Item(1), future).result())
print(server.call("Server", "get"))
"""


@pytest.mark.parametrize("installed", [False, True])
def test_a_module_uses_the_cluster_while_it_is_being_imported(cluster, address, tmp_path, installed):
    folder = tmp_path / "site-packages" if installed else tmp_path
    folder.mkdir(exist_ok=True)
    (folder / "app.py").write_text(APP)
    code = "import app; print(app.counter.add(app.Item(5)).result().n)"
    assert run(tmp_path, code, address, PYTHONPATH=str(folder)) == ["3", "6"]


FORKS = """
import multiprocessing, pickle, sys, superlearner as sl

class Counter:
    n = 0
    def add(self):
        self.n += 1
        return self.n

def work(copy):
    try:
        copy.add()
    except sl.ClusterClosed as error:
        assert "connect(" in str(error)
    for _ in range(2):
        with sl.connect(sys.argv[1]):
            print(copy.add().result(30), inherited.add().result(30), flush=True)

with sl.connect(sys.argv[1]) as cluster:
    inherited = cluster.actor(Counter, name="counter", durable=True)
    inherited.add().result()
    with multiprocessing.get_context("fork").Pool(1) as pool:
        pool.apply(work, (inherited,))
    print(inherited.add().result())
"""


def test_proxies_work_in_a_forked_child_that_connects(cluster, address, tmp_path):
    # The parent's last call would be taken for a repeat if the child had used its request ids.
    assert run(tmp_path, FORKS, address) == list("23456")


def test_a_callers_plain_and_async_calls_start_in_order(cluster):
    class Line:
        def __init__(self):
            self.items = []

        def add_now(self, item):
            self.items.append(item)

        async def add(self, item):
            self.items.append(item)

    line = cluster.actor(Line, max_concurrency=100, durable=False)
    concurrent.futures.wait([(line.add_now if n % 3 else line.add)(n) for n in range(600)])
    assert line.items == list(range(600))


def test_a_reload_cancels_the_start_hooks_work_and_reports_threads(cluster):
    class Poller:
        def __init__(self):
            self.n = 0

        async def __actor_start__(self):
            asyncio.ensure_future(self._poll())  # noqa: RUF006 - its timer refers to it
            asyncio.get_running_loop().call_later(600, self._watch)
            threading.Thread(target=self._watch, daemon=True).start()

        async def _poll(self):
            await asyncio.sleep(600)

        def _watch(self):
            threading.Event().wait()

        async def work(self):
            timers = [str(one) for one in asyncio.get_running_loop()._scheduled if not one.cancelled()]
            return [
                sum(name in str(one) for one in (*asyncio.all_tasks(), *timers))
                for name in ("_poll", "_watch")
            ]

    poller = cluster.actor(Poller, name="poller")
    cluster.migrate_sandbox("poller")
    with awaiting(cluster, "state_at_risk", sandbox="poller") as reported:
        cluster.sandbox("poller").reload(Poller)
        assert "thread _watch survived a reload" in reported().reason
    assert poller.work().result() == [1, 1]


def test_persisted_collections_are_arguments_but_no_state(cluster, address):
    class Summer:
        def __init__(self, numbers=None):
            self.first = numbers and numbers[0].sum().compute()

        def total(self, numbers):
            return numbers.sum().compute()

        async def total_later(self, numbers):
            from distributed import get_client

            return await get_client().compute(numbers.sum())

        def keep(self, numbers):
            self.numbers = numbers

        def kept(self):
            return self.total(self.numbers)

    def persisted(n):
        return bag.from_sequence(range(n), npartitions=2).persist()

    with Client(address) as client:
        summer = cluster.actor(Summer, [persisted(4)], name="summer", durable=False)
        calls = [summer.total(persisted(10)), summer.total_later(persisted(11)), summer.keep(persisted(12))]
        assert (summer.first, [call.result(60) for call in calls]) == (6, [45, 55, None])
        gc.collect()
        client.submit(abs, 0).result()  # the scheduler has seen this client release its futures
        assert summer.kept().result(60) == 66
    with pytest.raises(sl.MoveFailed, match=r"numbers.*a Dask future"):
        cluster.migrate_sandbox("summer")
