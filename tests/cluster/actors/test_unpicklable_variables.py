"""A call that leaves a global or a class attribute unpicklable is undone, like one that leaves an attribute so."""

import pytest

import superlearner as sl
from superlearner.errors import NotSerializable
from superlearner.testing import VirtualCluster

CELL = """
import asyncio, functools, threading

LOCK = None
TASKS = ["first"]
POOLS = {"main": []}
ROWS = None

def rows():
    return (row for row in ())

@functools.cache
def cached_rows():
    return rows()

class Helper:
    rows = None

class Shop:
    shared = None

    def __init__(self, key=None):
        self.sales = 0

    def __getstate__(self):
        return {"sales": self.sales}

    def sell(self):
        self.sales += 1
        TASKS.append(self.sales)
        return self.sales

    def count(self):
        self.sales += 1
        return self.sales

    def report(self):
        return self.sales, TASKS, POOLS, ROWS, Shop.shared, Helper.rows, hasattr(Shop, "added")

    async def task(self):
        self.sell()
        TASKS.append(asyncio.create_task(asyncio.sleep(60)))

    def nested(self):
        self.sales += 1
        POOLS["main"].append(rows())

    def lazy(self):
        global ROWS
        self.sales += 1
        ROWS = rows()

    def attribute(self):
        self.sales += 1
        Shop.shared = rows()

    def new_attribute(self):
        self.sales += 1
        Shop.added = rows()

    def helper(self):
        self.sales += 1
        Helper.rows = rows()

    def raising(self):
        self.lazy()
        raise ConnectionError

    def order(self, other):
        sl.call_later(0, other.raising)

    async def briefly(self):
        TASKS.append(asyncio.create_task(asyncio.sleep(5)))
        await TASKS[-1]
        TASKS.pop()

    async def locking(self):
        global LOCK
        LOCK = threading.Lock()
        with LOCK:
            await asyncio.sleep(5)

    async def forgetful(self):
        TASKS.append(rows())
        await asyncio.sleep(5)

    async def remedies(self):
        self.running = asyncio.create_task(asyncio.sleep(60))
        cached_rows()
        return self.sell()

class Early(Shop):
    def __init__(self):
        super().__init__()
        self.lazy()
"""
AFTER_ONE_SALE = (1, ["first", 1], {"main": []}, None, None, None, False)


@pytest.fixture
def cell():
    scope = {"__name__": "__main__", "sl": sl}
    exec(CELL, scope)
    return scope


@pytest.fixture
def simulated():
    with VirtualCluster(nodes=2) as cluster:
        yield cluster


@pytest.fixture(params=["actor", "entity"])
def shop(request, simulated, cell):
    if request.param == "actor":
        return simulated.actor(cell["Shop"], name="shop")
    return simulated.actors(cell["Shop"], name="shop", shards=1)["shop"]


def kill(cluster):
    (sandbox,) = cluster.sandboxes()
    cluster.chaos.kill_sandbox(sandbox.id)


@pytest.mark.parametrize(
    ("method", "name"),
    [
        ("task", "global TASKS"),
        ("nested", "global POOLS"),
        ("lazy", "global ROWS"),
        ("attribute", "class attribute Shop.shared"),
        ("new_attribute", "class attribute Shop.added"),
        ("helper", "class attribute Helper.rows"),
    ],
)
def test_only_that_call_is_refused(simulated, shop, method, name):
    before, refused, after = shop.sell(), getattr(shop, method)(), shop.report()
    assert before.result() == 1
    with pytest.raises(NotSerializable, match=rf"{name}, .*undone.*__getstate__.*functools\.cache"):
        refused.result()
    assert after.result() == AFTER_ONE_SALE
    kill(simulated)
    assert shop.report().result() == AFTER_ONE_SALE


def test_a_stored_call_that_also_raises_is_undone(simulated, cell, shop):
    shop.sell().result()
    simulated.actor(cell["Shop"], name="sender").order(shop).result()
    simulated.wait_for_deliveries(timeout=60)
    assert [call.is_undone for call in simulated.failed_calls()] == [True]
    assert shop.report().result() == AFTER_ONE_SALE


def test_a_value_that_the_method_removes_again_fails_no_call(shop):
    calls = shop.sell(), shop.briefly(), shop.report()
    assert [call.result() for call in calls] == [1, None, AFTER_ONE_SALE]


@pytest.mark.parametrize("method", ["briefly", "locking"])
def test_an_entity_is_not_refused_for_the_value_of_one_that_waits(simulated, cell, method):
    shops = simulated.actors(cell["Shop"], name="shop", shards=1)
    waiting, other = getattr(shops["ann"], method)(), shops["bob"].count()
    assert (waiting.result(), other.result()) == (None, 1)


def test_what_another_entity_has_added_meanwhile_stays(simulated, cell):
    shops = simulated.actors(cell["Shop"], name="shop", shards=1)
    refused, other = shops["ann"].forgetful(), shops["bob"].sell()
    assert isinstance(refused.exception(), NotSerializable)
    assert other.result() == 1
    kill(simulated)
    assert shops["bob"].report().result() == AFTER_ONE_SALE


@pytest.mark.slow
def test_a_real_actor_goes_on_serving(cluster, cell):
    shop = cluster.actor(cell["Shop"])
    assert shop.sell().result() == 1
    for refused in (shop.task(), shop.lazy(), shop.helper()):
        assert isinstance(refused.exception(), NotSerializable)
    assert shop.report().result() == AFTER_ONE_SALE


def test_the_remedies_work(simulated, shop):
    assert shop.remedies().result() == 1
    kill(simulated)
    assert shop.remedies().result() == 2


def test_a_refused_constructor_names_the_variable(simulated, cell):
    with pytest.raises(sl.SuperlearnerError, match=r"global ROWS, .*functools\.cache"):
        simulated.actor(cell["Early"])
