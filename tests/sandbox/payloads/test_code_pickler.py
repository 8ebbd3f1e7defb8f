"""A notebook's code works the same after it was sent, and after each checkpoint."""

import fnmatch
import pickle
from unittest import mock

import pytest

from superlearner.otp._runtime import snapshot as _snapshot
from superlearner.pickling.classes import identity as _class_identity
from superlearner.sandbox.payloads import by_value, payload

NOTEBOOK = """
import functools

def counter():
    count = 0
    def add():
        nonlocal count
        count += 1
    return add, lambda: count

add, count = counter()

@functools.cache
def fibonacci(n):
    return n if n < 2 else fibonacci(n - 1) + fibonacci(n - 2)

class Shop:
    adder, reader = map(staticmethod, counter())

    def __init__(self):
        self.add, self.count, self.read_global = *counter(), count

    def step(self):
        self.add(), self.adder(), add()
        return self.count(), self.reader(), self.read_global(), fibonacci(50), self.name, self.size()

    @functools.cached_property
    def name(self):
        return "shop"

    @functools.lru_cache
    def size(self):
        return 3

shop = Shop()
"""


def load_elsewhere(pickled):
    """Unpickle as another process would, into new classes."""
    with mock.patch.object(
        _class_identity, "_registry", _class_identity.Registry(sandbox=True, simulated=True)
    ):
        return pickle.loads(pickled)


def shop_of(source, module="__main__"):
    names = {"__name__": module}
    exec(source, names)
    return names["shop"]


@pytest.mark.parametrize("module", ["__main__", "a_module_that_came_by_value"])
def test_shared_variables_and_decorators_survive_a_message_and_checkpoints(module):
    shop = load_elsewhere(payload.dumps(shop_of(NOTEBOOK, module)))
    for step in range(1, 4):
        assert shop.step() == (step, step, step, 12586269025, "shop", 3)
        shop = load_elsewhere(_snapshot.dumps(shop))


def test_variables_stay_shared_between_the_state_and_a_reused_class():
    shop = shop_of(NOTEBOOK.replace("@functools.", "# "))
    for _ in range(3):
        restored = load_elsewhere(_snapshot.dumps(shop))
        type(restored).step.__globals__["add"]()
        assert restored.read_global() == 1


def test_a_cached_function_of_an_installed_module_is_pickled_by_name():
    assert hasattr(fnmatch._compile_pattern, "cache_info")
    restored, _ = pickle.loads(_snapshot.dumps([fnmatch._compile_pattern, lambda: None]))
    assert restored is fnmatch._compile_pattern


@pytest.mark.parametrize("name", ["_new_cache", "_fill_cache", "_new_dispatcher", "_fill_dispatcher"])
def test_the_names_in_stored_applications_still_resolve(name):
    assert callable(pickle.loads(f"c{by_value.__name__}\n{name}\n.".encode()))
