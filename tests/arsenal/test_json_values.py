"""Conversion of user values to JSON and back."""

from __future__ import annotations

import json
import logging
from enum import IntEnum
from typing import NamedTuple

import pytest
from hypothesis import given
from hypothesis import strategies as st

from superlearner.arsenal.json_values import from_json_value
from superlearner.sandbox.host.json_values import to_json_value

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

    monkeypatch.setattr("superlearner.sandbox.host.json_values._MOST_REPEATED", 100)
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
