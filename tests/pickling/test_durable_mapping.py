"""`DurableDict` as a mapping, and what a checkpoint saves of it; the cluster's part is in tests/cluster."""

import copy
import dataclasses
import datetime as dt
import decimal
import enum
import pickle
import uuid
import weakref
from collections import defaultdict, deque, namedtuple
from functools import partial
from pathlib import Path
from types import SimpleNamespace
from unittest import mock

import numpy as np
import pytest
from hypothesis import given
from hypothesis import strategies as st

from superlearner import DurableDict
from superlearner.core.durability import change_log
from superlearner.otp._runtime.snapshot import dumps
from superlearner.pickling.objects.durable_dict import Saving, all_small, loading
from superlearner.pickling.objects.inline_items import _warn_once
from superlearner.pickling.objects.loadable import Unloadable


class Disk:
    """Takes checkpoints of a state, and keeps the segments of the last one."""

    def __init__(self):
        self.store = {}

    def save(self, state):
        saving = Saving(self.store)
        self.pickled = saving.dump("state", partial(dumps, state))
        self.store = {id: self.store[id] for id in saving.needed.get("state", ())}

    def load(self):
        with loading(self.store):
            return pickle.loads(self.pickled)

    def restored(self, state):
        self.save(state)
        return self.load()


class Row:
    def __init__(self, **fields):
        vars(self).update(fields)


class Tagged(tuple):  # noqa: SLOT001 - its attributes make it mutable
    n = 0


@pytest.mark.parametrize("view", ["keys", "values", "items"])
def test_views_are_reversible_and_track_returned_values(view):
    plain = {"a": [1], "b": [2]}
    rows = DurableDict(plain)
    rows._touched.clear()
    assert list(reversed(getattr(rows, view)())) == list(reversed(getattr(plain, view)()))
    assert bool(rows._touched) == (view != "keys")


def test_behaves_as_a_mapping():
    rows = DurableDict({1: "one"}, items=[2])
    rows[1.0], rows["last"] = "uno", None
    assert list(rows.items()) == [(1, "uno"), ("items", [2]), ("last", None)]
    assert (rows.popitem(), list(reversed(rows)), 1 in rows, rows.get(2)) == (
        ("last", None),
        ["items", 1],
        True,
        None,
    )
    assert rows == {1: "uno", "items": [2]} == pickle.loads(pickle.dumps(rows)) == {**rows}
    assert (
        rows.copy()["items"] is copy.copy(rows)["items"] is rows["items"] is not copy.deepcopy(rows)["items"]
    )
    same = rows
    rows |= {1: 1}
    assert ({0: 0} | same | DurableDict.fromkeys(["items"])) == {0: 0, 1: 1, "items": None}
    with pytest.raises(KeyError, match="missing"):
        del rows["missing"]
    with pytest.raises(RuntimeError, match="changed size"):
        rows.update((f"{key}!", 0) for key in rows)
    rows.clear()
    assert (repr(rows), rows._touched) == ("DurableDict({})", {})
    with pytest.raises(TypeError, match="as an attribute"):
        type("Table", (DurableDict,), {})


def shape(state):
    """Describe a state, including which of its lists are one object."""
    seen = {}

    def walk(value):
        if type(value) is list and id(value) in seen:
            return "same", seen[id(value)]
        if type(value) is list:
            seen[id(value)] = len(seen)
        return (type(value), [*map(walk, value)]) if type(value) in (list, tuple) else repr(value)

    return [walk(part) for item in state["rows"].items() for part in item], walk(state["current"])


def act(state, outside, verb, key, other):
    rows, is_list = state["rows"], lambda key: type(state["rows"].get(key)) is list
    match verb:
        case "scalar":
            rows[key] = (other, float(other), str(other) * 30, other == 1)[key % 4]
        case "list":
            rows[key] = [[other]]
        case "delete":
            rows.pop(key, None)
        case "append" if is_list(key):
            rows[key][0].append(other)
        case "alias" if other in rows:
            rows[key] = rows[other]
        case "share" if is_list(other):
            rows[key] = [rows[other][0], (rows[other],)]
        case "current" if is_list(key):
            state["current"] = rows[key][0]
        case "hold" if is_list(key):
            outside[other % 2] = rows[key][0]
        case "change held":
            (*outside, state["current"])[key % 3].append(other)
        case "release":
            outside[other % 2], state["current"] = [], []
        case "scan":
            for value in rows.values():
                if type(value) is list:
                    value.append(other)


VERBS = [
    "scalar",
    "list",
    "delete",
    "append",
    "alias",
    "share",
    "current",
    "hold",
    "change held",
    "release",
    "scan",
]
CALLS = st.lists(st.tuples(st.sampled_from(VERBS), st.integers(0, 7), st.integers(0, 7)), max_size=3)


@given(st.lists(st.tuples(CALLS, st.sampled_from([False] * 7 + [True])), max_size=30))
def test_checkpoint_matches_a_plain_dicts_checkpoint(calls):
    disk, held = Disk(), ([[], []], [[], []])
    states = [{"rows": kind((n, [[n]]) for n in range(8)), "current": []} for kind in (DurableDict, dict)]
    with mock.patch.multiple(change_log, TAIL=48, PIECE=48):
        for actions, crashes in calls:
            for state, outside in zip(states, held, strict=True):
                for action in actions:
                    act(state, outside, *action)
            restored = [disk.restored(states[0]), copy.deepcopy(states[1])]
            assert shape(restored[0]) == shape(restored[1])
            if crashes:
                states = [disk.load(), restored[1]]


@pytest.mark.parametrize(
    ("make", "hold", "change", "read"),
    [
        (lambda: Row(tags=set()), lambda row: row.tags.add, lambda add: add(1), lambda row: len(row.tags)),
        (lambda: Row(n=0), vars, lambda fields: fields.update(n=1), lambda row: row.n),
        (lambda: Row(n=0), weakref.ref, lambda ref: setattr(ref(), "n", 1), lambda row: row.n),
        (lambda: ([0], 0), lambda pair: pair, lambda pair: pair[0].insert(0, 1), lambda pair: pair[0][0]),
        (lambda: np.zeros(4), lambda array: array[:2], lambda view: view.fill(1), lambda array: array[0]),
        (lambda: np.zeros(4)[:2], lambda view: view.base, lambda base: base.fill(1), lambda view: view[0]),
        (lambda: np.array([{}, 0]), lambda array: array[0], lambda one: one.update(n=1), lambda a: len(a[0])),
        (lambda: np.zeros(1, "i,i")[0], lambda row: row.base, lambda base: base.fill(1), lambda row: row[0]),
        (Tagged, vars, lambda fields: fields.update(n=1), lambda tagged: tagged.n),
        (lambda: bytearray(1), memoryview, lambda view: view.__setitem__(0, 1), lambda data: data[0]),
        (
            lambda: DurableDict(a=[]),
            lambda inner: inner["a"],
            lambda one: one.append(0),
            lambda d: len(d["a"]),
        ),
    ],
)
def test_a_change_through_a_reference_from_an_earlier_call_is_saved(make, hold, change, read):
    disk, rows = Disk(), DurableDict(key=make())
    disk.save(rows)
    reference = hold(rows["key"])
    disk.save(rows)
    disk.save(rows)
    change(reference)
    assert read(disk.restored(rows)["key"]) == 1


def test_values_that_share_only_immutable_objects_are_stored_apart():
    class Colour(enum.Enum):
        RED = 1

    @dataclasses.dataclass(frozen=True)
    class Seat:
        row: int
        colour: Colour

    @dataclasses.dataclass
    class Order:
        seat: Seat
        parts: list

    point = namedtuple("Point", "x y")(1, (2, "3"))  # noqa: PYI024
    constants = [point, dt.datetime.now(dt.UTC), decimal.Decimal(1), uuid.uuid4(), Path("a"), np.float32(1)]
    seats = [Seat(row, Colour.RED) for row in range(300)]
    rows = DurableDict((seat, Order(seat, [*constants, deque(), defaultdict(list)])) for seat in seats)
    rows["array"] = np.arange(3)
    disk = Disk()
    restored = disk.restored(rows)
    assert (rows._inline, restored.pop("array").tolist()) == ({}, [0, 1, 2])
    assert [*restored.items()] == [*rows.items()][:-1]
    before = disk.store
    disk.save(rows)
    assert (disk.store, rows._log._tail) == (before, {}), "values that were only read are not stored again"


def test_values_leave_the_checkpoint_when_nothing_else_refers_to_them(caplog):
    _warn_once.cache_clear()
    source = {number: [number] for number in range(3000)}
    disk, rows = Disk(), DurableDict(source)
    disk.save(rows)
    disk.save(rows)
    assert "Nothing is lost, but calls are slow" in caplog.text
    assert len(disk.pickled) > 20_000
    source = {7: source[7]}
    disk.save(rows)
    assert len(disk.pickled) < 1000
    source[7].append("changed")
    assert disk.restored(rows)[7] == [7, "changed"]


def test_closures_cycles_and_keys_with_an_identity_survive():
    state, key, count = SimpleNamespace(rows=DurableDict()), Row(n=0), [0]
    state.rows.update({"owner": state, "itself": state.rows, key: 1, "read": lambda: count[0]})
    state.key, disk = key, Disk()
    disk.save(state)
    key.n = count[0] = 5
    restored = disk.restored(state)
    assert (restored.rows["owner"], restored.rows[restored.key], restored.key.n) == (restored, 1, 5)
    assert restored.rows["itself"] is restored.rows
    assert restored.rows["read"]() == 5


class Interrupts:
    times = 1

    def __getstate__(self):
        if Interrupts.times:
            Interrupts.times -= 1
            raise SystemExit


def test_an_interrupted_checkpoint_forgets_no_change(monkeypatch):
    monkeypatch.setattr(Interrupts, "times", 1)
    disk, rows = Disk(), DurableDict(gone=0, kept=0)
    disk.save(rows)
    rows.update(first=Interrupts(), kept=1, new=[2])
    del rows["gone"]
    with pytest.raises(SystemExit):
        disk.save(rows)
    del rows["first"]
    assert disk.restored(rows) == {"kept": 1, "new": [2]}


LOOKUPS = {
    "get": lambda rows: rows.get("key"),
    "setdefault": lambda rows: rows.setdefault("key"),
    "values": lambda rows: next(iter(rows.values())),
    "items": lambda rows: dict(rows.items())["key"],
    "copy": lambda rows: rows.copy()["key"],
    "copy.copy": lambda rows: copy.copy(rows)["key"],
    "left operand": lambda rows: (rows | {})["key"],
    "right operand": lambda rows: ({"key": []} | rows)["key"],
}


@pytest.mark.parametrize("look_up", LOOKUPS.values(), ids=LOOKUPS)
def test_a_change_after_any_kind_of_lookup_is_saved(look_up):
    disk = Disk()
    rows = DurableDict(key=[])
    disk.save(rows)
    look_up(rows).append(1)
    assert disk.restored(rows) == {"key": [1]}


def test_an_equal_value_replaces_the_stored_one_but_an_equal_key_does_not():
    disk = Disk()
    rows = DurableDict()
    for one in (1, True, 1.0):
        rows[one] = one
        assert repr(disk.restored(rows)) == f"DurableDict({{1: {one}}})"


def test_any_of_many_shared_items_can_be_deleted():
    shared = []
    for key in (0, 25, 49):
        disk = Disk()
        rows = DurableDict.fromkeys(range(50), shared)
        disk.save(rows)
        del rows[key]
        assert disk.restored(rows) == rows


def test_a_dictionary_that_was_not_saved_before_a_fork_needs_no_segment():
    saving = Saving({})
    timers = DurableDict(tick=1)
    saving.save_only("state", timers)
    state = timers, DurableDict(text="x" * 100_000)
    pickled = saving.dump("state", partial(dumps, state))
    with loading({}):
        assert pickle.loads(pickled) == state


def test_an_exempt_dictionary_does_not_hide_a_large_one():
    timers = DurableDict()
    rows = DurableDict()
    rows["text"] = "x" * 100_000
    assert not all_small(besides=timers)


def test_keys_that_have_become_equal_fail_the_restore():
    class Name(str):
        __slots__ = ()

        def __reduce__(self):
            return str, (self.lower(),)

    with pytest.raises(pickle.UnpicklingError, match="have become equal"):
        Disk().restored(DurableDict({Name("Ann"): 1, Name("ann"): 2}))


def test_a_value_that_would_not_load_fails_the_checkpoint():
    class Vertex:
        def __init__(self):
            self.number = 1
            self.edges = {self}

        def __hash__(self):
            return self.number

    with pytest.raises(Unloadable, match="reference cycle"):
        Disk().save(DurableDict(graph=Vertex()))
