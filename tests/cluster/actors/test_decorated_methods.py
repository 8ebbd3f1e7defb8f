"""Decorated methods run in the actor, and can be saved with its class."""

import functools
import importlib
import sys

import pytest

from superlearner.testing import VirtualCluster

MODULE = """
import functools

@functools.singledispatch
def double(value):
    return 2 * value

class Cached:
    n = 0

    @functools.lru_cache
    def square(self, value):
        return value * value

    @functools.singledispatchmethod
    def add(self, value):
        self.n += double(value)
"""


def test_descriptor_methods_run_in_the_actor():
    class Bound:
        def __init__(self, function, instance):
            self.function = function
            self.instance = instance

        def __call__(self, *args):
            return self.function(self.instance, *args)

    class Decorator:
        def __init__(self, function, bind):
            self.function = function
            self.bind = bind

        def __get__(self, instance, owner=None):
            return self if instance is None else self.bind(self.function, instance)

    class Counter:
        def __init__(self):
            self.n = 0
            self.assigned = functools.partial(self.add)

        def add(self, amount):
            self.n += amount

        as_partial = Decorator(add, functools.partial)
        as_object = Decorator(add, Bound)
        partial_method = functools.partialmethod(add)
        dispatched = functools.singledispatchmethod(add)

        @property
        def computed(self):
            return functools.partial(pow, 2)

        @functools.cached_property
        def cached(self):
            return functools.partial(pow, 2)

    with VirtualCluster(nodes=3) as cluster:
        counter = cluster.actor(Counter, durable=True)
        for calls, name in enumerate(
            ("as_partial", "as_object", "partial_method", "dispatched", "assigned"), 1
        ):
            getattr(counter, name)(1).result()
            assert counter.n == calls
        assert counter.computed(3) == counter.cached(3) == 8


@pytest.fixture
def module(tmp_path, monkeypatch):
    (tmp_path / "cached_methods.py").write_text(MODULE)
    monkeypatch.syspath_prepend(tmp_path)
    yield importlib.import_module("cached_methods")
    del sys.modules["cached_methods"]


def test_a_simulated_actor_saves_the_functools_wrappers_of_a_local_module(module):
    with VirtualCluster(nodes=3) as cluster:
        actor = cluster.actor(module.Cached, name="cached", durable=True)
        actor.add(1).result()
        cluster.chaos.kill_sandbox("cached")
        actor.add(2).result()
        assert actor.square(3).result() == 9
        assert actor.n == 6
