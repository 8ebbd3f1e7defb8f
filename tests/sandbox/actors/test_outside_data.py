"""A durable call that changes data outside the state is refused, and so is a thread that no restore would start."""

import importlib.util
import os
import re
import sys
import threading

import pytest

import superlearner as sl
from superlearner.errors import InvalidSpec, ProcessDied, UnsavedChange
from superlearner.otp import GenServer, Reply, child, supervisor
from superlearner.pickling.savepoints.installed_variables import MAX_VARIABLES, InstalledVariables
from superlearner.pickling.savepoints.outside_data import MAX_ITEMS, OutsideData

LIBRARY = """
import functools

LOADED = []

def logged(method):
    @functools.wraps(method)
    def wrapper(*args):
        LOADED.append(method.__name__)
        return method(*args)
    return wrapper

class Base:
    uses = 0

    def use(self):
        Base.uses += 1
"""
STORE = "ROWS = []\ndef save(row): ROWS.append(row)"
SHOP = """
import asyncio, itertools
import superlearner as sl
import some_library
from some_app import store

ORDERS, STOCK, STATUS, NUMBERS, MODEL, RATE = [], {{"tea": 5}}, "open", itertools.count(), None, 0.25
LARGE = list(range(5000))

class Receipt:
    issued = 0

class Shop(some_library.Base):
    rows, total = [], 0
    {line}

    def __init__(self, key=None):
        self.orders = 0

    @some_library.logged
    def order(self):
        global STATUS, MODEL, RATE
        self.orders += 1
        {statement}
        return self.orders

    async def order_slowly(self):
        self.order()
        await asyncio.sleep(1)

    def order_later(self):
        sl.call_later(1, self.order)
"""


@pytest.fixture
def install(tmp_path, monkeypatch):
    """Return a function that imports some source as a module in ``site-packages``."""

    def run(name, source):
        file = tmp_path.joinpath("site-packages", *name.split("."), "__init__.py")
        file.parent.mkdir(parents=True, exist_ok=True)
        file.write_text(source)
        module = importlib.util.module_from_spec(importlib.util.spec_from_file_location(name, file))
        monkeypatch.setitem(sys.modules, name, module)
        exec(compile(source, file, "exec"), vars(module))
        return module

    return run


@pytest.fixture
def shop_module(install):
    install("some_library", LIBRARY)
    install("some_app", "").store = install("some_app.store", STORE)
    return lambda statement, line="": install("some_app.shop", SHOP.format(statement=statement, line=line))


def suggested_line(error):
    return re.search(r"`(__transient__ = .*?)`", str(error))[1]


def alerts(cluster):
    cluster.sleep(3)
    return [alert.summary for alert in cluster.alerts()]


@pytest.mark.parametrize(
    ("statement", "changed"),
    [
        ("ORDERS.append(1)", "the global some_app.shop.ORDERS"),
        ("STOCK['tea'] -= 1", "the global some_app.shop.STOCK"),
        ("STATUS = 'closed'", "the global some_app.shop.STATUS"),
        ("[ORDERS.append(n) for n in (lambda: [1])()]", "the global some_app.shop.ORDERS"),
        ("self.rows.append(1)", "the class attribute Shop.rows"),
        ("type(self).total += 1", "the class attribute Shop.total"),
        ("Receipt.issued += 1", "the class attribute Receipt.issued"),
        ("store.save(1)", "the global some_app.store.ROWS"),
        ("store.ROWS.append(1)", "the global some_app.store.ROWS"),
    ],
)
def test_a_change_is_seen_and_put_back(shop_module, statement, changed):
    cls = shop_module(statement).Shop
    before = OutsideData(cls).snapshot()
    cls().order()
    assert list(map(str, before.changes())) == [changed]
    assert before.put_back() == []
    assert before.is_current()


@pytest.mark.parametrize("statement", ["next(NUMBERS)", "LARGE.append(1)"])
def test_a_change_without_a_copy_is_seen_and_stays(shop_module, statement):
    cls = shop_module(statement).Shop
    before = OutsideData(cls).snapshot()
    cls().order()
    (left,) = before.put_back()
    assert left.name in statement


@pytest.mark.parametrize(
    "statement",
    [
        "MODEL = MODEL or {'loaded': 1}",
        "self.use()",
        "RATE = float('0.25')",
        "ORDERS.append(1); ORDERS.pop()",
    ],
)
def test_a_filled_none_a_librarys_data_and_an_equal_value_are_no_changes(shop_module, statement):
    cls = shop_module(statement).Shop
    before = OutsideData(cls).snapshot()
    cls().order()
    assert before.changes() == []


def test_a_variable_is_watched_once_it_exists(shop_module):
    cls = shop_module("Shop.visits = getattr(Shop, 'visits', 0) + 1").Shop
    outside = OutsideData(cls)
    seen = []
    for _ in range(2):
        before = outside.snapshot()
        cls().order()
        seen.append([slot.name for slot in before.changes()])
    assert seen == [[], ["visits"]]


@pytest.mark.skipif(sys.version_info < (3, 15), reason="needs lazy imports")
@pytest.mark.parametrize(
    ("line", "rows"), [("import late_store", "late_store.ROWS"), ("from late_store import ROWS", "ROWS")]
)
def test_a_lazy_import_is_no_change_and_is_then_watched(install, line, rows):
    source = f"lazy {line}\nclass Shop:\n def add(self, *rows): {rows}.extend(rows)"
    cls = install("some_shop", source).Shop
    # Only now, as a module that is imported already would be bound at once.
    install("late_store", STORE).__file__ = "/editable/late_store.py"
    outside = OutsideData(cls)
    seen = []
    for added in ([], [1]):
        before = outside.snapshot()
        cls().add(*added)
        seen.append([slot.name for slot in before.changes()])
    assert seen == [[], ["ROWS"]]


def test_the_work_for_a_call_is_bounded(install):
    tables = "".join(
        f"    t{number} = list(range({MAX_ITEMS // 2}))\n" for number in range(2 * MAX_VARIABLES)
    )
    cls = install("some_tables", f"class Tables:\n{tables}").Tables
    slots = InstalledVariables(cls).slots
    before = OutsideData(cls).snapshot()
    for slot in slots:
        getattr(cls, slot.name)[0] = -1
    assert (len(slots), len(before.changes())) == (MAX_VARIABLES, 2)


@pytest.mark.parametrize("kind", ["actor", "entity"])
@pytest.mark.parametrize("method", ["order", "order_slowly"])
def test_a_call_that_changes_an_installed_global_is_undone(cluster, shop_module, kind, method):
    module = shop_module("ORDERS.append(1)")
    if kind == "actor":
        shop = cluster.actor(module.Shop, name="shop")
    else:
        shop = cluster.actors(module.Shop, name="shops", shards=1)["ann"]
    for _ in range(2):
        with pytest.raises(
            UnsavedChange, match=rf"Shop\.{method}\(\) changed .*ORDERS.*The call was undone,"
        ):
            getattr(shop, method)().result()
    assert (shop.orders, module.ORDERS) == (0, [])


@pytest.mark.parametrize(("statement", "is_undone"), [("ORDERS.append(1)", True), ("next(NUMBERS)", False)])
@pytest.mark.parametrize("ending", ["", "; 1 / 0"])
def test_a_timer_is_undone_only_if_the_global_is(cluster, shop_module, statement, is_undone, ending):
    module = shop_module(statement + ending)
    shop = cluster.actor(module.Shop, name="shop")
    shop.order_later().result()
    cluster.sleep(3)
    (failed,) = cluster.failed_calls()
    assert (failed.is_undone, shop.orders, module.ORDERS) == (is_undone, 0, [])


def test_a_class_that_is_pickled_by_value_cannot_change_the_users_imported_module(cluster, cell, install):
    store = install("some_store", STORE)
    store.__file__ = "/editable/some_store.py"
    shop = cluster.actor(cell("import some_store\nclass Shop:\n def order(self): some_store.save(1)").Shop)
    with pytest.raises(UnsavedChange, match=r"some_store\.ROWS"):
        shop.order().result()


def test_the_suggested_line_allows_a_cache_and_nothing_else(cluster, shop_module):
    statement = "STOCK[self.orders] = 1; self.rows.append(1)"
    with pytest.raises(UnsavedChange) as refused:
        cluster.actor(shop_module(statement, "__transient__ = 'rows'").Shop).order().result()
    line = suggested_line(refused.value)
    assert line == '__transient__ = ("rows", "STOCK")'

    shop = cluster.actor(
        shop_module(f"{statement}; self.orders > 2 and store.save(1)", line).Shop, name="shop"
    )
    assert shop.order().result() == 1
    cluster.migrate_sandbox("shop")
    assert shop.order().result() == 2
    with pytest.raises(UnsavedChange, match="ROWS"):
        shop.order().result()
    assert not alerts(cluster)


def test_an_actor_that_is_not_durable_is_not_refused(cluster, shop_module):
    assert cluster.actor(shop_module("ORDERS.append(1)").Shop, durable=False).order().result() == 1


@pytest.mark.slow
def test_an_installed_class_loses_no_acknowledged_order_in_real_processes(shop_module, tmp_path, monkeypatch):
    module = shop_module("self.orders == 2 and ORDERS.append(1)")
    monkeypatch.setenv("PYTHONPATH", str(tmp_path / "site-packages"), prepend=os.pathsep)
    with sl.Cluster(nodes=1) as cluster:
        shop = cluster.actor(module.Shop, name="shop")
        first, *others = (shop.order() for _ in range(20))
        assert first.result() == 1
        assert {type(call.exception()) for call in others} == {UnsavedChange}
        cluster.restart_sandbox("shop")
        assert shop.orders == 1


# -- GenServers


class Hall(GenServer):
    printer = None

    def init(self):
        self.sold = 0
        self.connection = None
        return []

    def handle_call(self, request, sender, state):
        state.append(request)
        match request:
            case "count on self":
                self.sold += 1
            case "add to self":
                self.last = len(state)
            case "connect":
                self.connection = self.printer = "open"
        return Reply(len(state), state)


class AsyncHall(Hall):
    async def handle_call(self, request, sender, state):
        return super().handle_call(request, sender, state)


@pytest.mark.parametrize("hall", [Hall, AsyncHall])
@pytest.mark.parametrize(("request_", "name"), [("count on self", "sold"), ("add to self", "last")])
def test_a_durable_server_that_changes_self_is_restored_without_that_call(cluster, hall, request_, name):
    shop = cluster.create_sandbox("shop", hall, durable=True)
    assert shop.call(hall.__name__, "buy") == 1
    with pytest.raises(ProcessDied, match=rf"changed self\.{name}, .* in the state"):
        shop.call(hall.__name__, request_)
    assert shop.call(hall.__name__, "connect") == 2


@pytest.mark.parametrize("options", [{}, {"restart": "temporary"}, {"recover": True}], ids=str)
def test_the_retries_of_a_refused_call_buy_nothing_and_lose_nothing(cluster, options):
    halls = supervisor([child(Hall, id="hall", name="hall", **options), child(Hall, id="bar", name="bar")])
    # Any exit that counts would end this sandbox.
    shop = cluster.create_sandbox("shop", halls, durable=True, restart="temporary")
    assert (shop.call("hall", "buy"), shop.call("bar", "buy")) == (1, 1)
    for request_id in (None, "order-1"):
        with pytest.raises(ProcessDied, match=r"changed self\.sold"):
            shop.call("hall", "count on self", request_id=request_id)
    assert (shop.call("hall", "buy"), shop.call("bar", "buy")) == (2, 2)


def test_the_suggested_line_allows_a_servers_attribute_without_an_alert(cluster):
    with pytest.raises(ProcessDied) as refused:
        cluster.create_sandbox("first", Hall, durable=True).call("Hall", "count on self")
    cluster.destroy_sandbox("first")
    earlier = alerts(cluster)
    exec(
        f"class Counting(Hall): {suggested_line(refused.value)}",
        scope := {"Hall": Hall, "__name__": "__main__"},
    )
    shop = cluster.create_sandbox("shop", scope["Counting"], durable=True)
    assert [shop.call("Counting", "count on self") for _ in range(2)] == [1, 2]
    assert alerts(cluster) == earlier


def test_a_server_that_is_not_durable_is_not_refused(cluster):
    assert cluster.create_sandbox("shop", Hall).call("Hall", "count on self") == 1


# -- Threads

FEED = """
import threading
import some_switch

class Feed:
    def {method}(self):
        threading.Thread(target={target}, daemon=True).start()

    def poll(self):
        some_switch.POLLS.release()
        some_switch.OFF.wait()
    {line}
"""


@pytest.fixture
def feed(install, cell):
    switch = install(
        "some_switch", "import threading\nOFF, POLLS = threading.Event(), threading.Semaphore(0)"
    )
    earlier = set(threading.enumerate())
    yield lambda method, target="self.poll", line="": cell(FEED.format(**locals())).Feed
    switch.OFF.set()
    for thread in set(threading.enumerate()) - earlier:
        thread.join(5)


def test_a_thread_of_init_is_refused_and_runs_again_from_the_start_hook(cluster, feed):
    with pytest.raises(InvalidSpec, match=r"Feed\.__init__ leaves its thread poll running.*__actor_start__"):
        cluster.actor(feed("__init__"), name="feed")
    assert not cluster.sandboxes()

    polls = sys.modules["some_switch"].POLLS
    assert polls.acquire(timeout=10)
    cluster.actor(feed("__actor_start__"), name="feed")
    cluster.migrate_sandbox("feed")
    cluster.sleep(1)
    assert [polls.acquire(timeout=10) for _ in range(2)] == [True, True]


@pytest.mark.parametrize(
    ("target", "line", "durable"),
    [
        ("self.poll", "def __actor_start__(self): pass", True),
        ("self.poll", "def __setstate__(self, saved): pass", True),
        ("self.poll", "def __reduce__(self): return type(self), ()", True),
        ("self.poll", "", False),
        ("some_switch.OFF.wait", "", True),
        ("lambda: None", "", True),
    ],
)
def test_other_threads_of_init_are_accepted(cluster, feed, target, line, durable):
    cluster.actor(feed("__init__", target, line), name="feed", durable=durable)
    assert cluster.sandbox("feed").info().status == "running"
