"""Another version of a class never splits a key: a call is refused, and everything else is converted."""

import asyncio
import re
import warnings

import nbformat
import pytest
from nbclient import NotebookClient

import superlearner as sl
from superlearner.errors import ClassMismatch, ReloadFailed
from superlearner.sandbox.payloads import changed_classes, payload
from superlearner.testing import VirtualCluster

IMPORTS = "import attrs, pickle, pydantic, typing, superlearner as sl\nfrom dataclasses import dataclass"
OLD = """
@dataclass(frozen=True)
class Sku:
    code: str
    def label(self): return self.code
"""
NEW = OLD.replace("return self.code", "return self.code.upper()")
#: Versions whose objects the class `NEW` cannot hold.
MISFITS = {
    "more fields": OLD.replace("code: str", "code: str\n    size: str = 'L'"),
    "renamed field": OLD.replace("code", "name"),
}
STOCKS = """
from superlearner import otp

def add(counts, key, n):
    key = pickle.loads(key) if type(key) is bytes else key
    counts[key] = counts.get(key, 0) + n
    return list(counts.values())

class Stock:
    def __init__(self, *keys): self.counts = sl.DurableDict(dict.fromkeys(keys, 0))
    def add(self, key, n): return add(self.counts, key, n)

class AsyncStock(Stock):
    async def add(self, key, n): return add(self.counts, key, n)

class Catalogue:
    def __init__(self): self.first = Sku("a")

class Server(sl.GenServer):
    def init(self): return {"counts": {}}
    def handle_call(self, request, sender, state):
        match request:
            case "keys": return sl.Reply(list(state["counts"]), state)
        return sl.Reply(add(state["counts"], *request), state)
    def handle_cast(self, message, state):
        add(state["counts"], *message)
        return otp.NoReply(state)
    handle_info = handle_cast

class Relay(sl.GenServer):
    async def handle_call(self, request, sender, state):
        try:
            return sl.Reply(await otp.call("stock/Server", request), state)
        except sl.SuperlearnerError as error:
            return sl.Reply(error.code, state)
"""
DURABLE = sl.Checkpoint(durability="reply")
OTHER_VERSION = "'stock' has another version of the class Sku"
each_kind = pytest.mark.parametrize("kind", ["actor", "concurrent actor", "server", "durable server"])
each_misfit = pytest.mark.parametrize("misfit", MISFITS.values(), ids=MISFITS)
with_and_without_id = pytest.mark.parametrize("id", [None, "order"])


@pytest.fixture
def script(cell, monkeypatch):
    """A ``__main__`` whose `run` defines classes that are pickled by value."""
    module = cell(IMPORTS)
    module.run = cell
    monkeypatch.setattr(changed_classes, "_warned", set())
    return module


@pytest.fixture
def simulated():
    with VirtualCluster(nodes=2) as cluster:
        yield cluster


class Deployment:
    """A stock of 100 that was reloaded with the new `Sku`, while the script has the old one again."""

    def __init__(self, cluster, script, kind):
        self.script = script
        self.is_actor = "actor" in kind
        script.run(OLD + STOCKS)
        if kind == "actor":
            self.app = script.Stock
            cluster.actor(self.app, script.Sku("a"), name="stock", durable=True)
        elif kind == "concurrent actor":
            self.app = script.AsyncStock
            cluster.actor(self.app, name="stock", max_concurrency=2, durable=False)
        else:
            self.app = script.Server
            cluster.create_sandbox(
                "stock", self.app, checkpoint=DURABLE if "durable" in kind else sl.Checkpoint()
            )
        self.sandbox = cluster.sandbox("stock")
        self.add(100, "first")
        self.deploy()
        script.run(OLD)

    def deploy(self):
        self.script.run(NEW)
        self.sandbox.reload(self.app)

    def add(self, n, id=None):
        request = self.script.Sku("a"), n
        if self.is_actor:
            return self.sandbox.call_method("add", request, request_id=id)
        return self.sandbox.call("Server", request, request_id=id)


PURCHASING = """
class Purchasing:
    def buy(self, stock): sl.call_later(0, stock.add, Sku("a"), 5)
"""


def open_shop(cluster, script):
    """Return a stock of 100 with the new `Sku`, and its purchasing department."""
    script.run(NEW + STOCKS + PURCHASING)
    stock = cluster.actor(script.AsyncStock, name="stock", durable=True)
    stock.add(script.Sku("a"), 100).result()
    return stock, cluster.actor(script.Purchasing, name="purchasing", durable=True)


@pytest.mark.parametrize("edited", ["sender", "receiver"])
def test_a_stored_call_is_converted_even_after_a_restart(simulated, script, edited):
    stock, purchasing = open_shop(simulated, script)
    script.run(OLD)
    if edited == "sender":
        simulated.sandbox("purchasing").reload(script.Purchasing)
        script.run(NEW)
    else:
        simulated.sandbox("stock").reload(script.AsyncStock)
    simulated.sandbox("stock").restart()
    purchasing.buy(stock)
    simulated.wait_for_deliveries(timeout=10)
    assert stock.add(script.Sku("a"), 0).result() == [105]


def test_a_stored_call_that_does_not_fit_is_kept_until_a_reload(simulated, script):
    stock, purchasing = open_shop(simulated, script)
    script.run(MISFITS["more fields"])
    simulated.sandbox("purchasing").reload(script.Purchasing)
    purchasing.buy(stock)
    simulated.wait_for_deliveries(timeout=10)
    (failed,) = simulated.failed_calls()
    assert re.search("not executed.*has no field size. Reload the receiver", failed.error)

    simulated.sandbox("stock").reload(script.AsyncStock)
    failed.retry()
    simulated.wait_for_deliveries(timeout=10)
    assert stock.add(script.Sku("a"), 0).result() == [105]


def declare_stock(cluster, script, kind):
    """Return a function that adds to a new stock."""
    if kind == "server":
        sandbox = cluster.create_sandbox("stock", script.Server)
        return lambda *request: sandbox.call("Server", request)
    if kind == "collection":
        proxy = cluster.actors(script.Stock, name="stock", shards=2)["shelf"]
    else:
        proxy = cluster.actor(script.Stock, "shelf", name="stock")
    return lambda *request: proxy.add(*request).result()[1:]


@pytest.mark.parametrize("kind", ["actor", "collection", "server"])
def test_after_an_edit_the_error_names_the_command_that_lets_the_call_through(simulated, script, kind):
    script.run(OLD + STOCKS)
    add = declare_stock(simulated, script, kind)
    add(script.Sku("a"), 100)
    script.run(OLD + STOCKS)
    assert add(script.Sku("a"), 1) == [101], "an unchanged cell is no mismatch"

    script.run(NEW + STOCKS)
    with pytest.raises(ClassMismatch) as refused:
        add(script.Sku("a"), 10)
    script.cluster = simulated
    script.app = script.Server
    script.run(re.search(r"run (cluster\..*?\))[, ] ?(which|with)", str(refused.value))[1])
    assert add(script.Sku("a"), 10) == [111]


def alert_of(cluster):
    cluster.sleep(1)
    (alert,) = cluster.alerts("firing")
    assert (alert.rule, alert.sandbox) == ("class_mismatch", "stock")
    return alert


@pytest.mark.slow_after(1)
@each_kind
@with_and_without_id
def test_a_refused_call_has_no_effect_and_leaves_its_id_free(simulated, script, kind, id):
    stock = Deployment(simulated, script, kind)
    for _ in range(2):
        with pytest.raises(ClassMismatch, match=OTHER_VERSION) as refused:
            stock.add(10, id)
        assert refused.value.definite
    assert "refused" in alert_of(simulated).summary
    stock.deploy()
    assert stock.add(10, id) == stock.add(0) == [110]


@pytest.mark.slow
@each_kind
def test_the_reloaded_version_still_counts_after_a_restart(simulated, script, kind):
    stock = Deployment(simulated, script, kind)
    stock.sandbox.restart()
    with pytest.raises(ClassMismatch):
        stock.add(10)
    script.run(NEW)
    assert stock.add(10) == [110]


@pytest.mark.slow
@each_kind
def test_a_retry_from_before_the_reload_gets_its_stored_reply(simulated, script, kind):
    stock = Deployment(simulated, script, kind)
    script.run(NEW)
    own = script.Sku
    assert stock.add(10, "order") == [110]
    script.run(NEW.replace("upper", "lower"))
    stock.sandbox.reload(stock.app)
    script.Sku = own
    with warnings.catch_warnings(action="ignore"):
        assert stock.add(10, "order") == stock.add(10, "order") == [110]
    assert not simulated.events(kind="class_mismatch")


@pytest.mark.parametrize("way", ["call", "proxy", "call_method"])
def test_a_reply_is_converted_with_a_warning_or_refused_if_it_does_not_fit(simulated, script, way):
    stock = Deployment(simulated, script, "server")
    script.run(NEW + "Catalogue.get = lambda self: self.first")
    catalogue = simulated.actor(script.Catalogue, name="catalogue")
    read = {
        "call": lambda: stock.sandbox.call("Server", "keys")[0],
        "proxy": lambda: catalogue.get().result(),
        "call_method": lambda: simulated.sandbox("catalogue").call_method("get"),
    }[way]
    script.run(OLD)
    with pytest.warns(UserWarning, match="another version of the class Sku.*converted"):
        assert read() == script.Sku("a")

    script.run(MISFITS["renamed field"])
    with pytest.raises(ClassMismatch, match="was executed, but its reply cannot be read") as refused:
        read()
    assert not refused.value.definite


@pytest.mark.parametrize("verb", ["cast", "send"])
def test_a_message_is_converted(simulated, script, verb):
    stock = Deployment(simulated, script, "server")
    getattr(stock.sandbox, verb)("Server", (script.Sku("a"), 10))
    assert alert_of(simulated).severity == "warning"
    assert list(stock.sandbox.get_state("Server")["counts"].values()) == [110]


@each_misfit
def test_a_cast_that_does_not_fit_is_dropped_with_a_critical_alert(simulated, script, caplog, misfit):
    caplog.set_level("INFO", "superlearner")
    stock = Deployment(simulated, script, "server")
    script.run(misfit)
    stock.sandbox.cast("Server", (script.Sku("a"), 10))
    assert alert_of(simulated).severity == "critical"
    assert "dropped a cast or send" in caplog.text
    assert "Sku has no field" in stock.sandbox.logs()
    assert list(stock.sandbox.get_state("Server")["counts"].values()) == [100]


def test_another_sandbox_is_refused_too(simulated, script):
    Deployment(simulated, script, "server")
    relay = simulated.create_sandbox("relay", script.Relay)
    assert relay.call("Relay", (script.Sku("a"), 10)) == "class_mismatch"


def test_a_model_with_other_defaults_is_not_refused(simulated, script):
    source = "class Sku(pydantic.BaseModel, frozen=True):\n    code: str = {!r}"
    script.run(STOCKS + source.format("x"))
    stock = simulated.create_sandbox("stock", script.Server)
    stock.call("Server", (script.Sku(code="a"), 100))
    script.run(source.format("y"))
    with pytest.warns(UserWarning, match="keeps its own defaults"):
        assert stock.call("Server", (script.Sku(code="a"), 10)) == [110]


def test_a_new_state_is_converted_or_refused(simulated, script):
    stock = Deployment(simulated, script, "server")
    stock.sandbox.replace_state("Server", {"counts": {script.Sku("a"): 50}})
    script.run(MISFITS["more fields"])
    with pytest.raises(ClassMismatch, match="no field size"):
        stock.sandbox.replace_state("Server", {"counts": {script.Sku("a"): 0}})
    script.run(NEW)
    assert stock.add(10) == [60]


NOTEBOOK = [
    IMPORTS + "\nfrom superlearner.testing import VirtualCluster\ncluster = VirtualCluster(nodes=1)",
    STOCKS + 'stock = cluster.actor(Stock, name="stock")',
    NEW,
    'edited = Sku("a")',
    OLD,
    'unchanged = Sku("a")',
    OLD,
    'stock.add(Sku("a"), 100).result()',
    "assert stock.add(unchanged, 10).result() == [110]",
    'assert stock.add(edited, 1).exception().code == "class_mismatch"',
]


@pytest.mark.slow
def test_an_object_from_before_a_cell_ran_again_keeps_its_version():
    notebook = nbformat.v4.new_notebook(cells=list(map(nbformat.v4.new_code_cell, NOTEBOOK)))
    asyncio.run(NotebookClient(notebook, kernel_name="python3").async_execute())


def split_keys(stock):
    """Give the stock a second key, as a call from an old client did in earlier releases."""
    request = payload.dumps(stock.script.Sku("a")), 10
    if stock.is_actor:
        stock.sandbox.call_method("add", request)
    else:
        stock.sandbox.call("Server", request)


@pytest.mark.slow
def test_a_collision_in_a_plain_state_names_the_item(simulated, script):
    stock = Deployment(simulated, script, "server")
    split_keys(stock)
    with pytest.raises(
        ReloadFailed, match="in the state's item 'counts', as they hold several versions of Sku"
    ):
        stock.deploy()


@pytest.mark.slow
def test_real_processes_refuse_an_old_client(script):
    with sl.Cluster(nodes=1) as cluster:
        stock = Deployment(cluster, script, "actor")
        proxy = cluster.actor("stock")
        with pytest.raises(ClassMismatch):
            proxy.add(script.Sku("a"), 10).result()
        stock.deploy()
        assert proxy.add(script.Sku("a"), 10).result() == [110]


@pytest.mark.slow
def test_the_split_keys_of_an_earlier_release_are_merged_as_the_error_says(script):
    with sl.Cluster(nodes=1) as cluster:
        stock = Deployment(cluster, script, "actor")
        split_keys(stock)
        with pytest.raises(
            ReloadFailed, match=r"in Stock.counts, as they hold several versions of Sku.*replace_state"
        ):
            stock.deploy()
        state = stock.sandbox.get_state("actor")
        total = sum(state.counts.values())
        state.counts.clear()
        state.counts[script.Sku("a")] = total
        stock.sandbox.replace_state("actor", state)
        stock.deploy()
        stock.sandbox.restart()
        assert stock.add(0) == [110]


@pytest.mark.slow
@pytest.mark.parametrize("kind", ["actor", "durable server"])
def test_a_renamed_class_is_another_version_until_its_name_is_used_again(simulated, script, kind):
    stock = Deployment(simulated, script, kind)
    script.run(NEW.replace("Sku", "Article") + "Sku = Article")
    stock.sandbox.reload(stock.app)
    stock.sandbox.restart()
    assert stock.add(10, None) == [110]

    script.run(NEW)
    with pytest.raises(ClassMismatch, match="Sku"):
        stock.add(10, None)
    stock.sandbox.restart()
    script.run("Article = Sku")
    stock.sandbox.reload(stock.app)
    assert stock.add(10, None) == [120]


@pytest.mark.parametrize(
    "body", ["pass", "def __init__(self, sku, n): super().__init__(sku); self.n = n"], ids=["plain", "fields"]
)
def test_an_exception_is_caught_by_its_edited_class(simulated, script, body):
    source = f"class SoldOut(Exception):\n    {body}\n"
    script.run(source + "class Shop:\n    def sell(self): raise SoldOut('a', 1) from KeyError('a')")
    shop = simulated.actor(script.Shop)
    script.run(source + "    hint = 'Come back tomorrow.'\n    def is_final(self): return False")
    with pytest.warns(UserWarning, match="the class SoldOut"), pytest.raises(script.SoldOut) as raised:
        shop.sell().result()
    assert raised.value.args[0] == "a"
    assert isinstance(raised.value.__cause__, KeyError)
    assert "in sell" in "".join(raised.value.__notes__)


def test_a_child_is_not_started_with_another_version_of_a_class(simulated, script):
    shelf = "class Shelf(Server):\n    def init(self, sku): return {'counts': {sku: 100}}\n"
    script.run(OLD + STOCKS + shelf)

    def spec(name):
        return sl.child(script.Shelf, script.Sku("a"), id=name, name=name)

    sandbox = simulated.create_sandbox("stock", sl.supervisor([spec("first")]))
    script.run(NEW)
    with pytest.raises(ClassMismatch, match=rf"{OTHER_VERSION}.*\.reload\("):
        sandbox.start_child("root", spec("second"))
    sandbox.reload(sl.supervisor([spec("first")]))
    sandbox.start_child("root", spec("second"))
    sandbox.cast("second", (script.Sku("a"), 10))
    assert sandbox.call("second", (script.Sku("a"), 0)) == [110]

    script.run(shelf.replace("100", "5"))  # an edited server splits no key
    sandbox.start_child("root", spec("third"))
    assert sandbox.call("third", (script.Sku("a"), 0)) == [5]
