"""Reusing the pickle of a notebook's class changes nothing in what a checkpoint restores."""

import pickle
import sys
import types
import weakref
from unittest import mock

import numpy as np
import pytest
from hypothesis import given
from hypothesis import strategies as st

from superlearner._util.garbage import gc_paused
from superlearner.otp._runtime import snapshot as _snapshot
from superlearner.pickling.classes import identity as _class_identity
from superlearner.pickling.classes import pickle_cache as _class_pickles
from superlearner.sandbox.payloads import payload

NOTEBOOK = """
import json

RATE, SEEN, LIMITS = 1, [], {"daily": [10]}
QUEUES = WAITING, DONE = [1], []

def fee(amount, minimum=1, *, extra=0):
    return max(minimum, amount * RATE) + extra + getattr(fee, "bonus", 0)

def counter():
    count = 0
    def step(by):
        nonlocal count
        count += by
        return count
    return step

tick = counter()

class Base:
    region = "eu"

class Item:
    price = 1

class Shop(Base):
    opened: int | None = 0
    tags = set()

    def __init__(self):
        super().__init__()
        self.seen, self.orders = SEEN, [Item()]

    @property
    def report(self) -> list[object]:
        shared = self.seen is SEEN, type(self.orders[0]) is Item
        known = {name: value for name, value in vars(Shop).items() if type(value) is int and name[0] != "_"}
        parts = [fee(2), SEEN, LIMITS, tick(0), Item.price, self.region, sorted(self.tags), known]
        parts += QUEUES, fee.__doc__, fee.__name__, fee.__annotations__
        return json.dumps([*parts, shared, len(self.orders), self.hello()], sort_keys=True)

    def hello(self):
        return "hello"

shop = Shop()
"""
PROXIED = """
from collections import UserDict
from types import MappingProxyType

class Prices(UserDict):
    def values(self):
        return list(self.data.values())

PRICES = Prices(tea=2)

class Shop:
    prices = MappingProxyType(PRICES)

shop = Shop()
"""
CHANGES = [
    "shop.orders.append(Item())",
    "RATE += 1",
    "SEEN.append(1)",
    "SEEN = [2]",
    "LIMITS['daily'][0] += 1",
    "LIMITS['other' * len(LIMITS)] = LIMITS.pop('spare', 0)",
    "tick(1)",
    "Item.price += 1",
    "Base.region += 'x'",
    "Shop.opened += 1",
    "Shop.added = 1",
    "hasattr(Shop, 'added') and delattr(Shop, 'added')",
    "Shop.tags.add(len(Shop.tags))",
    "Shop.hello = lambda self: RATE",
    "fee.__defaults__ = (fee.__defaults__[0] + 100,)",
    "fee.__kwdefaults__['extra'] += 1",
    "fee.bonus = getattr(fee, 'bonus', 0) + 1",
    "fee.__doc__ = f'{fee.__doc__}!'",
    "fee.__name__ += 'x'",
    "fee.__annotations__ = {**fee.__annotations__, str(len(fee.__annotations__)): 'int'}",
    "fee.__kwdefaults__ = {'extra': fee.__kwdefaults__['extra'] + 1}",
    "DONE.append(WAITING.pop()) if WAITING else WAITING.append(DONE.pop())",
    "fee.__code__ = (lambda amount, minimum=1, *, extra=0: -amount).__code__",
]


def notebook(source=NOTEBOOK):
    """Run the source as a module that cannot be imported, so that its classes are pickled by value."""
    namespace = {"__name__": "a_notebook"}
    exec(source, namespace)
    return namespace


def load_elsewhere(pickled):
    """Unpickle as another process would: cloudpickle would otherwise update the original classes."""
    with mock.patch.object(
        _class_identity, "_registry", _class_identity.Registry(sandbox=True, simulated=True)
    ):
        return pickle.loads(pickled)


@pytest.fixture
def primed():
    """Counts the pickles that reuse that of their class."""
    _class_identity.registry().pickles.clear()  # filled by other tests, it could overflow during this one
    prime = _class_pickles.ClassPickle.prime
    with mock.patch.object(_class_pickles.ClassPickle, "prime", autospec=True, side_effect=prime) as spy:
        yield spy


@pytest.mark.slow_after(2)
@pytest.mark.parametrize("change", CHANGES)
def test_each_kind_of_change_reaches_the_next_checkpoint(change, primed):
    names = notebook()
    for _ in range(2):
        for _ in range(3):
            _snapshot.dumps(names["shop"])
        exec(change, names)
        restored = load_elsewhere(_snapshot.dumps(names["shop"]))
        assert type(restored) is not names["Shop"]
        assert restored.report == names["shop"].report
    assert primed.call_count == 7


@pytest.mark.slow
@given(st.lists(st.sampled_from([*CHANGES, *["pass"] * len(CHANGES)]), max_size=12))
def test_every_checkpoint_restores_its_own_contents(changes):
    names = notebook()
    for change in changes:
        exec(change, names)
        assert load_elsewhere(_snapshot.dumps(names["shop"])).report == names["shop"].report


def test_a_change_behind_a_mapping_proxy_reaches_the_next_checkpoint():
    names = notebook(PROXIED)
    for _ in range(3):
        _snapshot.dumps(names["shop"])
    names["PRICES"]["tea"] = 3
    assert load_elsewhere(_snapshot.dumps(names["shop"])).prices["tea"] == 3


def test_a_function_in_the_state_shares_its_globals_with_the_methods(primed):
    names = notebook(NOTEBOOK + "shop.rate = lambda: RATE")
    for _ in range(3):
        restored = load_elsewhere(_snapshot.dumps(names["shop"]))
        assert restored.rate.__globals__ is type(restored).hello.__globals__
    assert primed.called


def test_an_unchanged_class_is_pickled_for_the_cache_once():
    shop = notebook()["shop"]
    with mock.patch.object(_class_pickles, "ClassPickle", wraps=_class_pickles.ClassPickle) as made:
        for _ in range(10):
            _snapshot.dumps(shop)
    assert made.call_count == 1


def test_always_changing_class_is_no_longer_cached(primed):
    names = notebook()
    for _ in range(10):
        names["Shop"].opened += 1
        _snapshot.dumps(names["shop"])
    assert primed.call_count == 3


@pytest.mark.parametrize(
    ("value", "change"),
    [
        (types.SimpleNamespace(count=0), "value.count += 1"),
        (bytearray(1), "value[0] += 1"),
        (np.zeros(1), "value[0] += 1"),
        (list(range(100_000)), "value[0] += 1"),
    ],
    ids=["object", "bytearray", "array", "large"],
)
def test_a_change_within_a_class_attribute_is_noticed(value, change):
    names = notebook("class Holder: pass\nholder = Holder()")
    names["Holder"].value = names["value"] = value
    for _ in range(3):
        _snapshot.dumps(names["holder"])
    exec(change, names)
    assert str(load_elsewhere(_snapshot.dumps(names["holder"])).value) == str(value)


def test_an_implementation_that_is_registered_later_is_saved():
    names = notebook(
        "import functools\n"
        "@functools.singledispatch\n"
        "def kind(value): return 'other'\n"
        "class Sorter:\n    def sort(self): return kind(1)\n"
        "sorter = Sorter()"
    )
    for _ in range(3):
        assert load_elsewhere(_snapshot.dumps(names["sorter"])).sort() == "other"
    exec("kind.register(int, lambda value: 'number')", names)
    assert load_elsewhere(_snapshot.dumps(names["sorter"])).sort() == "number"


def test_a_submodule_that_is_imported_later_is_recorded(monkeypatch):
    names = notebook("import json\nclass Reader:\n    def read(self): return json.later\nreader = Reader()")
    for _ in range(3):
        _snapshot.dumps(names["reader"])
    monkeypatch.setitem(sys.modules, "json.later", types.ModuleType("json.later"))
    assert b"json.later" in _snapshot.dumps(names["reader"])


def test_a_class_that_can_no_longer_be_pickled_fails_as_without_the_cache():
    names = notebook()
    for _ in range(3):
        _snapshot.dumps(names["shop"])
    names["Shop"].rows = (n for n in ())
    with pytest.raises(TypeError, match="generator"):
        _snapshot.dumps(names["shop"])


@pytest.mark.slow_after(1)
@pytest.mark.parametrize("dumps", [_snapshot.dumps, payload.dumps, payload.dumps_message])
@pytest.mark.parametrize("wrap", [lambda shop: shop, lambda shop: [shop]], ids=["alone", "in a list"])
def test_a_pickled_object_is_freed_without_a_garbage_collection(dumps, wrap):
    """An idle process may never collect, and an unnamed actor lives for as long as its proxy."""
    shop_class = notebook()["Shop"]
    with gc_paused():
        for _ in range(3):  # the class is pickled, then cached, then reused
            shop = shop_class()
            dumps(wrap(shop))
            reference = weakref.ref(shop)
            del shop
            assert reference() is None
