"""The summary of a state is bounded, and runs none of the application's code."""

import datetime as dt
import enum
import os
import threading
import tracemalloc
from collections import OrderedDict, defaultdict, deque, namedtuple
from dataclasses import dataclass
from decimal import Decimal
from types import SimpleNamespace

import numpy as np
import pytest
from hypothesis import given
from hypothesis import strategies as st

from superlearner import DurableDict
from superlearner.core.message_reports import message_text
from superlearner.otp._processes.brief import brief
from superlearner.sandbox.host.reports.state_tree import MAX_ROWS, MAX_TEXT, PAGE, state_rows

Seat = namedtuple("Seat", "row number")  # noqa: PYI024
Colour = enum.IntEnum("Colour", "RED")


@dataclass(frozen=True, slots=True)
class Point:
    x: int
    y: int


class Everything:
    """Opens every row."""

    def __contains__(self, path):
        return True


def shown(state, expand=()):
    return [(row.key, row.text) for row in state_rows(state, expand)]


@pytest.mark.slow_after(5)
@pytest.mark.parametrize(
    ("state", "rows"),
    [
        (41, [("", "41")]),
        ({}, [("", "dict, 0 items")]),
        ({3}, [("", "3")]),
        (deque("a"), [("0", "'a'")]),
        (Seat("A", 7), [("row", "'A'"), ("number", "7")]),
        (Point(1, 2), [("x", "1"), ("y", "2")]),
        (SimpleNamespace(_lock=threading.Lock()), [("_lock", "lock")]),
        ({("a", 1): None, Point(1, 2): True}, [("('a', 1)", "None"), ("Point(x=1, y=2)", "True")]),
        (defaultdict(list, a=[1]), [("'a'", "list, 1 item")]),
        ([Colour.RED, Decimal("1.5")], [("0", "Colour.RED"), ("1", "Decimal('1.5')")]),
        ([dt.date(2030, 1, 2)], [("0", "2030-01-02")]),
        ([np.zeros((500, 3)), np.int64(7)], [("0", "ndarray (500, 3) float64"), ("1", "7")]),
        ([os, Point, shown], [("0", "module"), ("1", "class Point"), ("2", "function shown")]),
        ([1 << 100_000], [("0", "int, 100,001 bits")]),
        (["x" * 5000], [("0", f"'{'x' * 49}… (5,000 characters)")]),
    ],
)
def test_top_level(state, rows):
    assert shown(state) == rows


def test_ordered_dict_keeps_its_order():
    recent = OrderedDict(a=1, b=2)
    recent.move_to_end("a")
    assert shown(recent) == [("'b'", "2"), ("'a'", "1")]


@pytest.mark.parametrize("base", [object, dict, list, tuple, set, deque, OrderedDict, str, int, Exception])
def test_no_code_of_the_state_runs(base):
    ran = []

    def trap(*_):
        ran.append(True)

    methods = ["__repr__", "__str__", "__len__", "__iter__", "__getitem__", "__getattribute__", "__bool__"]
    members = dict.fromkeys([*methods, "__eq__", "__reduce_ex__", "items", "keys"], trap)
    members |= dict.fromkeys(["total", "__class__", "__dict__"], property(trap))
    value = type("Trap", (base,), {**members, "__hash__": lambda _: 1})()
    assert len(state_rows({value: [value]}, Everything())) == 2
    assert brief({value: [value]}).startswith("{")
    assert message_text([value]).startswith("[")
    assert not ran


def test_durable_dict_has_nothing_to_store_afterwards():
    carts = DurableDict(ann=["tea"])
    carts._updated_log()
    assert shown(carts, Everything()) == [("'ann'", "list, 1 item"), ("0", "'tea'")]
    assert not carts._touched
    carts["ann"].append("cake")
    carts._updated_log()
    assert not carts._inline, "the summary has kept a reference"


def test_last_row_opens_the_next_page():
    state = list(range(PAGE + 7))
    rest = state_rows(state)[-1]
    assert (rest.text, rest.expandable) == ("7 more", True)
    assert [text for _, text in shown(state, {rest.path})] == [str(number) for number in state]


def test_the_newest_of_many_items_can_be_loaded():
    state = SimpleNamespace(orders=dict.fromkeys(range(3000)), total=7)
    opened = {"orders"}
    while rest := [row for row in state_rows(state, opened) if row.key == "…" and row.expandable]:
        opened.add(rest[0].path)
    assert [row.key for row in state_rows(state, opened)[-2:]] == ["2999", "total"]
    assert len(opened) < 10


def test_open_row_follows_its_key():
    state = {"a": [1], "b": [2]}
    path = state_rows(state)[1].path
    del state["a"]
    assert shown(state, {path}) == [("'b'", "list, 1 item"), ("0", "2")]


def test_cycle_ends_and_spares_the_top_level():
    loop = []
    loop += [loop] * 30
    rows = state_rows({"loop": loop, "last": 1}, Everything())
    assert sum(row.key != "…" for row in rows) == MAX_ROWS
    assert rows[-1].key == "'last'"


@pytest.mark.parametrize("summarise", [state_rows, brief])
@pytest.mark.parametrize("make", [dict.fromkeys, set, list])
def test_large_container_is_not_copied(make, summarise):
    state = make(range(100_000))
    tracemalloc.start()
    try:
        summarise(state)
        _, peak = tracemalloc.get_traced_memory()
    finally:
        tracemalloc.stop()
    assert peak < 400_000  # a list of the keys has twice that


KEYS = st.none() | st.integers() | st.floats() | st.binary() | st.text(st.characters()).map(lambda s: s * 30)


@given(st.recursive(KEYS, lambda inner: st.lists(inner) | st.dictionaries(KEYS, inner), max_leaves=15))
def test_rows_are_short_and_have_distinct_paths(state):
    rows = state_rows(state, Everything())
    assert len({row.path for row in rows}) == len(rows)
    assert all(len(text.encode().decode()) <= MAX_TEXT for row in rows for text in (row.key, row.text))


@pytest.mark.slow_after(2)
@pytest.mark.parametrize(
    "make",
    [
        lambda: np.array([4711.0, 2.0]),
        lambda: np.array(4711),
        lambda: np.broadcast_to(4711, (10**6, 10**6)),
        lambda: np.array([(4711, 2.0)], dtype=[("sold", "i4"), ("price", "f4")]),
        lambda: np.datetime64("4711-01-01"),
        lambda: np.timedelta64(4711, "D"),
        lambda: pytest.importorskip("pandas").DataFrame([[*range(10), 4711]], columns=["same"] * 11),
        lambda: pytest.importorskip("pandas").Series([4711], index=["tea"]),
        lambda: pytest.importorskip("pandas").Timedelta(days=4711),
        lambda: pytest.importorskip("polars").DataFrame({"sold": [[1, 4711]]}),
        lambda: pytest.importorskip("polars").Series([4711]),
        lambda: ValueError("row 4711"),
        lambda: ValueError("x" * 800 + "4711"),
        lambda: "x" * 800 + "4711" + "x" * 10**6,
        lambda: b"\0" * 160 + b"4711",
    ],
)
def test_opening_a_row_shows_the_first_items(make):
    state = SimpleNamespace(kept=make())
    rows = state_rows(state)
    assert len(rows) == 1
    for _ in range(3):
        rows = state_rows(state, {row.path for row in rows if row.expandable and row.key != "…"})
    assert any("4711" in row.text for row in rows)
    assert sum(row.key != "…" for row in rows) <= MAX_ROWS


@pytest.mark.slow_after(1)
@pytest.mark.parametrize("library", ["pandas", "polars"])
def test_table_is_shown_by_row(library):
    sales = pytest.importorskip(library).DataFrame({"item": ["tea", "jam"], "sold": [3, 4]})
    assert [(row.key, row.text) for row in state_rows(sales)] == [
        ("", "DataFrame (2, 2)"),
        ("0", "item='tea', sold=3"),
        ("1", "item='jam', sold=4"),
    ]


def test_matrix_is_shown_by_row():
    _, *rows = state_rows(np.arange(14).reshape(2, 7))
    assert [row.text for row in rows] == ["[0, 1, 2, 3, 4, 5, …]", "[7, 8, 9, 10, 11, 12, …]"]
