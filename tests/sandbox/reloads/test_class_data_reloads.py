"""What a sandbox keeps on a class or in a global survives a reload, unless an accepted edit replaces it."""

import pytest

from superlearner.errors import ReloadFailed

ORDERS = """
import functools, random, superlearner as sl
LOG = []
RANDOM = random.Random()
class Item:
    def price(self): return 1
class Base:
    count = 0
class Orders(Base):
    items = []
    def __init__(self, key=None): self.last = None
    def add(self):
        self.last = Item()
        self.items.append(self.last)
        type(self).count += 1
        LOG.append(RANDOM.random())
    def read(self):
        return [item.price() for item in self.items], self.count, len(LOG), self.items[-1] is self.last
class Server(sl.GenServer):
    def init(self): return Orders()
    def handle_call(self, method, sender, orders): return sl.Reply(getattr(orders, method)(), orders)
"""
DEARER = ORDERS.replace("return 1", "return 2")


def declare(cluster, notebook, kind="actor"):
    """Declare it, and return a function that calls one of its methods."""
    if kind == "server":
        sandbox = cluster.create_sandbox("orders", notebook.Server, durable=True, if_exists="reload")
        return lambda method: sandbox.call("Server", method)
    if kind == "entity":
        orders = cluster.actors(notebook.Orders, name="orders", shards=1, if_exists="reload")["ann"]
    else:
        orders = cluster.actor(notebook.Orders, name="orders", durable=True, if_exists="reload")
    return lambda method: getattr(orders, method)().result()


@pytest.mark.slow_after(1)
@pytest.mark.parametrize("kind", ["actor", "server", "entity"])
def test_unedited_definitions_keep_their_data(cluster, cell, kind):
    declare(cluster, cell(ORDERS), kind)("add")
    call = declare(cluster, cell(DEARER), kind)
    assert call("read") == ([2], 1, 1, True)
    call("add")
    (sandbox,) = cluster.sandboxes()
    cluster.chaos.kill_sandbox(sandbox.id)
    assert call("read") == ([2, 2], 2, 2, True)
    cluster.sandbox(sandbox.id).roll_back()
    assert call("read") == ([1, 1], 2, 2, True)
    cluster.sleep(3)
    assert [alert.summary for alert in cluster.alerts() if alert.rule == "lost_state"] == []


@pytest.mark.slow
def test_a_class_that_stays_the_same_keeps_its_data(cluster, cell):
    call = declare(cluster, cell(ORDERS))
    call("add")
    cluster.sandbox("orders").reload(cell("class Item:\n    def price(self): return 3").Orders)
    assert call("read") == ([3], 1, 1, True)


@pytest.mark.slow
def test_a_renamed_actor_class_keeps_its_data(cluster, cell):
    call = declare(cluster, cell(ORDERS))
    call("add")
    cluster.sandbox("orders").reload(cell(DEARER.replace("Orders", "Sales")).Sales)
    assert call("read") == ([2], 1, 1, True)


@pytest.mark.slow
@pytest.mark.parametrize(
    ("old", "new", "risk"),
    [
        ("items = []", "items = [Item()]", r"another initial value for Orders\.items"),
        ("items", "lines", r"no longer defines Orders\.items"),
        ("LOG = []", "LOG = [0]", "another initial value for the global LOG"),
    ],
)
def test_an_edited_definition_is_refused_until_it_is_put_back(cluster, cell, old, new, risk):
    call = declare(cluster, cell(ORDERS))
    call("add")
    with pytest.raises(ReloadFailed, match=rf"{risk}.*Keep the definition.*accept_edits=\['Orders'\]"):
        declare(cluster, cell(DEARER.replace(old, new)))
    assert call("read") == ([1], 1, 1, True)
    assert declare(cluster, cell(DEARER))("read") == ([2], 1, 1, True)


@pytest.mark.slow_after(1)
@pytest.mark.parametrize("way", ["accepted", "reloaded", "replaced"])
def test_an_edited_global_is_the_definition_from_then_on(cluster, cell, way):
    call = declare(cluster, cell(ORDERS))
    edited = DEARER.replace("LOG = []", "LOG = [0]")
    if way == "accepted":
        call("add")
    options = {"accept_edits": ["Orders"]} if way == "accepted" else {}
    if_exists = "replace" if way == "replaced" else "reload"
    cluster.actor(cell(edited).Orders, name="orders", if_exists=if_exists, **options).add().result()

    for price in (2, 3, 4):
        prices, _, logged, _ = declare(cluster, cell(edited.replace("return 2", f"return {price}")))("read")
        assert (prices[-1], logged) == (price, 2)
        cluster.chaos.kill_sandbox("orders")
    with pytest.raises(ReloadFailed, match="another initial value for the global LOG"):
        declare(cluster, cell(ORDERS.replace("LOG = []", "LOG = [1]")))


@pytest.mark.slow
def test_a_global_moves_into_the_state_as_the_refusal_advises(cluster, cell):
    source = """
SOLD = 0
class Till:
    def __init__(self): self.name = "till"
    def sell(self):
        global SOLD
        SOLD += 1
        return SOLD
"""
    moved = """
class Till:
    def sell(self):
        self.sold += 1
        return self.sold
"""
    hook = "    def __setstate__(self, state): vars(self).update({'sold': SOLD} | state)"
    till = cluster.actor(cell(source).Till, name="till")
    till.sell().result()
    with pytest.raises(ReloadFailed, match="copy it in a new __setstate__"):
        cluster.sandbox("till").reload(cell(moved).Till)
    cluster.sandbox("till").reload(cell(moved + hook).Till)
    cluster.sandbox("till").reload(cell(moved).Till, accept_edits=["Till"])
    assert till.sell().result() == 2


@pytest.mark.slow
def test_an_edit_stays_refused_after_the_sandbox_has_changed_the_variable_again(cluster, cell):
    call = declare(cluster, cell(ORDERS))
    notebook = cell(DEARER.replace("LOG = []", "LOG = [0]"))
    for _ in range(2):
        call("add")
        with pytest.raises(ReloadFailed, match="another initial value for the global LOG"):
            declare(cluster, notebook)
        cluster.sleep(10)


@pytest.mark.slow
def test_the_cache_of_a_decorator_does_not_outlive_its_function(cluster, cell):
    source = """
def remembered(function):
    results = {{}}
    return lambda self: results.setdefault(0, function(self))
class Rates:
    @remembered
    def rate(self): return {}
"""
    rates = cluster.actor(cell(source.format(1)).Rates, name="rates")
    assert rates.rate().result() == 1
    cluster.sandbox("rates").reload(cell(source.format(2)).Rates)
    assert rates.rate().result() == 2
