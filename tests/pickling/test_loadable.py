"""A snapshot refuses states that pickle but do not load, and no others."""

import collections
import copyreg
import datetime as dt
import decimal
import http
import inspect
import logging
import pickle
import random
import re
import uuid
from pathlib import Path
from unittest import mock

import pytest

from superlearner.otp._runtime.snapshot import dumps
from superlearner.pickling.objects.loadable import Unloadable


class KeywordError(Exception):
    def __init__(self, text, *, status):
        super().__init__(text)


class ResponseError(Exception):
    def __init__(self, response):
        super().__init__(response["status"])


class Wrapper:
    def __init__(self):
        self.inner = []

    def __getattr__(self, name):
        return getattr(self.inner, name)


class Settings(dict):
    __getattr__ = dict.get

    def __init__(self):
        self.source = "defaults"


class Cache(collections.OrderedDict):
    def __init__(self, capacity):
        self.capacity = capacity


class Point(tuple):
    __slots__ = ()

    def __new__(cls, x, y):
        return super().__new__(cls, (x, y))


class NoSetstate:
    def __getstate__(self):
        return [1]


class Node:
    def __init__(self, name):
        self.name, self.edges = name, set()

    def __hash__(self):
        return hash(self.name)


def graph(*, cyclic):
    first, second = Node("a"), Node("b")
    first.edges.add(second)
    if cyclic:
        second.edges.add(first)
    return first


#: A lambda makes the snapshot use cloudpickle.
both_picklers = pytest.mark.parametrize("other", [None, lambda: 0], ids=["pickle", "cloudpickle"])


@both_picklers
@pytest.mark.parametrize(
    "make",
    [
        lambda: KeywordError("busy", status=503),
        lambda: ResponseError({"status": 503}),
        Wrapper,
        Settings,
        lambda: Cache(3),
        lambda: Point(1, 2),
        NoSetstate,
        lambda: graph(cyclic=True),
    ],
)
def test_a_value_that_does_not_load_is_refused(make, other, monkeypatch):
    # Importing Dask registers a reducer for each exception class that exists by then.
    monkeypatch.delitem(copyreg.dispatch_table, type(make()), raising=False)
    pickled = pickle.dumps(make())
    with pytest.raises((TypeError, AttributeError, RecursionError, pickle.UnpicklingError)):
        pickle.loads(pickled)
    with pytest.raises(Unloadable):
        dumps([other, make()])


@both_picklers
def test_ordinary_values_round_trip(other):
    values = [
        inspect.signature(graph),  # every actor proxy holds signatures
        *(uuid.uuid4(), Path("a"), dt.datetime.now(dt.UTC), decimal.Decimal(1), re.compile("a")),
        *(collections.Counter("aab"), collections.defaultdict(list), collections.deque([1], 2), len, 1j),
        *(http.HTTPStatus.OK, http.HTTPStatus, logging.getLogger("shop"), ..., range(3)),
    ]
    state = [values, other, graph(cyclic=False), OSError(2, "gone", "file"), random.Random(1)]
    assert pickle.loads(dumps(state))[0] == values


def test_the_check_does_not_run_setstate_or_del():
    for method in ("__setstate__", "__del__"):
        state = type("Resource", (Node,), {method: lambda *_: logging.getLogger("shop").error("ran")})("a")
        with mock.patch.object(logging.getLogger("shop"), "error") as ran:
            dumps(state)
        delattr(type(state), method)
        assert not ran.called


@both_picklers
@pytest.mark.parametrize("mode", ["r", "a", "a+"])
def test_an_open_file_is_refused(tmp_path, mode, other):
    (tmp_path / "log").touch()
    with (tmp_path / "log").open(mode) as file, pytest.raises(Unloadable, match="open file"):
        dumps([other, file])
