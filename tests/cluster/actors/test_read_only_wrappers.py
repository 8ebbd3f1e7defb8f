"""``@read_only`` applies to the function that it decorates, and to no wrapper of it."""

import functools

import cloudpickle
import pytest

import superlearner as sl
from superlearner.pickling.classes.read_only import is_read_only
from superlearner.testing import VirtualCluster


def billed(method):
    @functools.wraps(method)
    def wrapper(self):
        self.bills += 1
        return method(self)

    return wrapper


class Catalogue:
    bills = 0

    @sl.read_only
    def price(self):
        return 5


class Overriding(Catalogue):
    @functools.wraps(Catalogue.price)
    def price(self):
        self.bills += 1
        return super().price()


class Decorating(Catalogue):
    @billed
    @sl.read_only
    def price(self):
        return 5


@pytest.mark.parametrize("cls", [Overriding, Decorating])
def test_writes_of_a_wrapper_are_durable(cls):
    with VirtualCluster(nodes=2) as cluster:
        catalogue = cluster.actor(cls, name="catalogue", durable=True)
        for _ in range(5):
            catalogue.price().result()
        cluster.chaos.kill_sandbox("catalogue")
        assert catalogue.bills == 5


def test_each_wrapper_needs_its_own_decorator():
    inner = sl.read_only(lambda _: 5)
    middle = sl.read_only(billed(inner))
    outer = billed(middle)
    functions = [inner, middle, outer, billed(outer), sl.read_only(billed(outer))]

    for copies in (functions, cloudpickle.loads(cloudpickle.dumps(functions))):
        assert list(map(is_read_only, copies)) == [True, True, False, False, True]


def test_the_mark_of_earlier_releases_is_understood():
    def price(self): ...

    price.__read_only__ = True
    assert is_read_only(price)
    assert not is_read_only(billed(price))
