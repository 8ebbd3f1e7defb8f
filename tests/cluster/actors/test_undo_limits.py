"""An undo multiplies no thread, puts back class attributes and globals, and says what it has left."""

import asyncio
import threading

import pytest

import superlearner as sl
from superlearner.errors import NotSerializable, unsaved_advice
from superlearner.testing import VirtualCluster


@pytest.fixture
def simulated():
    with VirtualCluster(nodes=2) as cluster:
        yield cluster


class Sender:
    def send(self, other, method):
        sl.call_later(0, getattr(other, method))


def fail(cluster, receiver, method):
    """Store a call that fails, and return the failed calls."""
    cluster.actor(Sender, name="sender", get_if_exists=True).send(receiver, method).result()
    cluster.wait_for_deliveries(timeout=60)
    return cluster.failed_calls()


# -- Threads and tasks


class Ticker:
    def __init__(self):
        self.ticks = 0
        self.rows = ["first"]
        self.start()

    def start(self):
        self.thread = threading.Thread(target=self.tick, name="ticker", daemon=True)
        self.thread.start()

    def tick(self):
        threading.Event().wait()

    def __getstate__(self):
        return {name: value for name, value in vars(self).items() if name != "thread"}

    def __setstate__(self, saved):
        vars(self).update(saved)
        self.start()

    def assign(self):
        self.rows = (row for row in ())

    def append(self):
        self.ticks += 1
        self.rows.append(row for row in ())

    def report(self):
        threads = sum(thread.name == "ticker" for thread in threading.enumerate())
        return threads, self.thread.is_alive(), self.ticks, self.rows


@pytest.mark.slow
def test_a_refused_call_does_not_run_a_setstate_that_starts_a_thread(cluster):
    ticker = cluster.actor(Ticker)
    with pytest.raises(NotSerializable, match="were undone"):
        ticker.assign().result()
    assert ticker.report().result() == (1, True, 0, ["first"])
    with pytest.raises(NotSerializable, match="was not undone"):
        ticker.append().result()
    assert ticker.report().result() == (1, True, 1, ["first"])


class Listener:
    """Has a thread that runs only a library's code."""

    count = 0

    def __actor_start__(self):
        self.stop = threading.Event()
        threading.Thread(target=self.stop.wait, name="listener", daemon=True).start()

    def __getstate__(self):
        return {"count": self.count}

    def add(self):
        self.count += 1
        raise ConnectionError

    def end(self):
        threads = [thread for thread in threading.enumerate() if thread.name == "listener"]
        self.stop.set()
        threads[-1].join()
        return len(threads)


def test_an_undo_does_not_start_the_thread_of_the_hook_again(simulated):
    listener = simulated.actor(Listener, name="listener")
    (call,) = fail(simulated, listener, "add")
    assert (call.is_undone, listener.count, listener.end().result()) == (True, 0, 1)


class Runner:
    async def run(self):
        self.task = asyncio.create_task(self.poll())

    async def poll(self):
        await asyncio.sleep(3600)


def test_a_refused_call_names_the_task_that_it_leaves_running(simulated):
    runner = simulated.actor(Runner, name="runner")
    with pytest.raises(NotSerializable, match=r"Still running: task poll\. .*restart the sandbox") as raised:
        runner.run().result()
    assert "The call was undone" not in str(raised.value)

    simulated.sandbox("runner").restart()
    (call,) = fail(simulated, runner, "run").retry().skipped
    assert not call.is_undone


def test_threads_are_to_be_started_by_the_hook():
    assert "threads and tasks in __actor_start__" in unsaved_advice("cannot pickle '_thread._ThreadHandle'")


# -- Class attributes and globals

CELL = """
import asyncio
import numpy as np

class Box:
    pass

OPEN = Box()
TILL = Box()
TILL.cash = 0
STATUSES = [OPEN]
TOTALS = np.zeros(1)
COUNT = 0

class Shop:
    orders = []

    def __init__(self, key=None):
        self.is_down = True

    def recover(self):
        self.is_down = False

    def put(self):
        global COUNT
        COUNT += 1
        TOTALS[0] += 1
        TILL.cash += 1
        STATUSES.append(OPEN)
        self.orders.append(1)
        Shop.added = getattr(Shop, "added", 0) + 1
        if self.is_down:
            raise ConnectionError

    def report(self):
        return [COUNT, TOTALS[0], TILL.cash, STATUSES.count(OPEN) - 1, len(self.orders), getattr(Shop, "added", 0)]

    async def wait(self):
        await asyncio.sleep(30)
        self.orders.append(2)
"""


@pytest.fixture
def shop_class():
    scope = {"__name__": "__main__"}
    exec(CELL, scope)
    return scope["Shop"]


@pytest.mark.parametrize("is_entity", [False, True])
def test_a_retry_changes_class_attributes_and_globals_once(simulated, shop_class, is_entity):
    if is_entity:
        shop = simulated.actors(shop_class, name="shop", shards=1)["ann"]
    else:
        shop = simulated.actor(shop_class, name="shop")
    (call,) = calls = fail(simulated, shop, "put")
    assert (call.is_undone, shop.report().result()) == (True, [0] * 6)
    shop.recover().result()
    calls.retry()
    simulated.wait_for_deliveries(timeout=60)
    assert shop.report().result() == [1] * 6


def test_variables_that_another_entity_may_use_stay_and_are_reported(simulated, shop_class):
    shops = simulated.actors(shop_class, name="shop", shards=1)
    waiting = shops["bob"].wait()
    simulated.sleep(1)
    (call,) = fail(simulated, shops["ann"], "put").retry().skipped
    waiting.result()
    assert (call.is_undone, shops["ann"].orders) == (False, [1, 2])
    (advice,) = [event.detail["advice"] for event in simulated.events() if event.kind == "failed_call_kept"]
    assert "undone only in part" in advice
    assert "the class attribute Shop.orders stays" in advice
