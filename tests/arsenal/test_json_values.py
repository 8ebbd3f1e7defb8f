"""Conversion of user values to JSON and back."""

import datetime as dt
import json
import logging
import tracemalloc
from collections import Counter, OrderedDict, defaultdict, deque
from dataclasses import dataclass
from enum import IntEnum
from types import SimpleNamespace
from typing import NamedTuple

import numpy as np
import pydantic
import pytest
from hypothesis import given
from hypothesis import strategies as st

from superlearner import DurableDict
from superlearner.arsenal.json_values import from_json_value
from superlearner.errors import MessageTooLarge
from superlearner.otp._processes.brief import brief
from superlearner.sandbox.host.reports.json_values import state_as_json, to_json_value
from tests.support.arsenal.planted_secret import SECRET, Database

plain = (
    st.none() | st.booleans() | st.integers() | st.floats(allow_nan=False, allow_infinity=False) | st.text()
)
values = st.recursive(
    plain,
    lambda inner: st.lists(inner) | st.lists(inner).map(tuple) | st.dictionaries(st.text(), inner),
    max_leaves=20,
)


@given(values)
def test_json_values_round_trip(value):
    told = to_json_value(value)
    text = json.dumps(told.value)
    if not told.in_words:
        assert from_json_value(json.loads(text)) == value
        assert repr(from_json_value(json.loads(text))) == repr(value)


class Colour(IntEnum):
    RED = 1


class Shy:
    def __repr__(self):
        raise ValueError


class Pair(NamedTuple):
    a: int
    b: int


cycle: list = []
cycle.append(cycle)


@pytest.mark.parametrize(
    ("value", "told", "places"),
    [
        ({1, 2}, "{1, 2}", ["$"]),
        ([b"x", float("nan")], ["b'x'", "nan"], ["$[0]", "$[1]"]),
        ({"a": {1: 2}}, {"a": "{1: 2}"}, ["$.a"]),
        ({"tuple": [1]}, "{'tuple': [1]}", ["$"]),
        ({"tuple": (1,)}, {"tuple": {"tuple": [1]}}, []),
        ({"tuple": [1], "b": 2}, {"tuple": [1], "b": 2}, []),
        ("\ud800", "\\ud800", ["$"]),
        ((Pair(1, 2),), {"tuple": ["Pair(a=1, b=2)"]}, ["$[0]"]),
        ([ValueError("boom")], ["ValueError: boom"], ["$[0]"]),
    ],
)
def test_non_json_value_is_described_with_its_location(value, told, places):
    found = to_json_value(value)
    assert (found.value, found.in_words) == (told, places)


@pytest.mark.parametrize("value", [Colour.RED, Shy(), cycle, [[[]]] * 3, lambda: 0])
def test_conversion_never_raises(value):
    json.dumps(to_json_value(value).value)


def test_cycles_end_and_shared_containers_are_repeated_within_a_limit(monkeypatch):
    root = {}
    root["children"] = [{"parent": root} for _ in range(3)]
    assert to_json_value(root).value == {"children": [{"parent": "<the same dict again>"}] * 3}

    monkeypatch.setattr("superlearner.sandbox.host.reports.json_values._MAX_REPEATED_ITEMS", 100)
    shared = [1]
    assert to_json_value([shared, shared]).value == [[1], [1]]
    for _ in range(60):
        shared = [shared, shared]
    assert len(json.dumps(to_json_value(shared).value)) < 10_000


def test_objects_of_the_server_are_not_opened():
    class Actor:
        def __init__(self):
            self.log = logging.getLogger("shop")
            self.module = logging
            self.kind = logging.Logger

    shown = to_json_value(Actor(), attributes=True).value
    assert [type(value) for value in shown.values()] == [str] * 3


def read(state, *, attributes, limit=10**9):
    return state_as_json(SimpleNamespace(state=state), attributes=attributes, limit=limit).value


@pytest.mark.parametrize(
    "state",
    [
        {1: [2.5, None, b"x"]},
        Counter("hello"),
        OrderedDict(a=1),
        defaultdict(list, a=[1]),
        deque([1], maxlen=3),
        DurableDict({"a": 1}),
        {dt.date(2027, 1, 1): frozenset({1})},
        np.arange(3),
    ],
)
def test_reader_sees_plain_data_without_a_json_form(state):
    assert read(state, attributes=False) == read(state, attributes=True) == str(state)


@pytest.mark.parametrize(
    "state",
    [
        {"a": [(Database(),)]},
        {Database(): 1},
        {Database()},
        Pair(SECRET, 1),
        defaultdict(Database().copy),
        DurableDict({"a": Database()}),
        np.array([Database()]),
    ],
)
def test_reader_sees_no_object_within_plain_data(state):
    assert SECRET in str(read(state, attributes=True))
    assert SECRET not in str(read(state, attributes=False))


@pytest.mark.parametrize("content", [{"password": SECRET}, [SECRET], SECRET, SECRET.encode()])
def test_subclass_of_plain_data_is_an_object(content):
    class Masked(type(content)):
        def __repr__(self):
            return "***"

    state = {1: Masked(content)}
    assert read(state, attributes=False) == brief(state, attributes=False) == "{1: Masked}"
    assert read(state, attributes=True) == "{1: ***}"


def test_plain_data_stays_whole_up_to_the_limit():
    state = {"rows": list(range(50_000)), "text": "é" * 50_000}
    assert read(state, attributes=False) == state
    with pytest.raises(MessageTooLarge):
        read(state, attributes=False, limit=1000)


def test_large_value_is_described_without_a_copy():
    state = {1: bytes(10**7), 2: set(range(10**5))}
    tracemalloc.start()
    try:
        read(state, attributes=True)
        assert tracemalloc.get_traced_memory()[1] < 10**6
    finally:
        tracemalloc.stop()


def test_state_has_the_attributes_that_are_saved():
    class Cached:
        def __init__(self):
            self.count = 1
            self.cache = "omitted"

        def __getstate__(self):
            return {"count": self.count}

    @dataclass(frozen=True, slots=True)
    class Frozen:
        count: int = 1

    class Model(pydantic.BaseModel):
        count: int = 1

    assert read([Cached(), Frozen()], attributes=True) == [{"count": 1}] * 2
    assert read(Model(), attributes=True)["count"] == 1
