"""The values of a `DurableDict` in checkpoints: their identity, their classes, and nested dictionaries."""

import dataclasses
import decimal
import pickle
import traceback
import weakref
from collections import defaultdict, namedtuple
from functools import partial
from unittest import mock

import attrs
import cloudpickle
import numpy as np
import pydantic
import pytest
from hypothesis import given
from hypothesis import strategies as st

from superlearner import DurableDict
from superlearner.core.durability import change_log
from superlearner.core.info import CheckpointInfo
from superlearner.otp._runtime.snapshot import dumps
from superlearner.pickling.objects import durable_dict
from superlearner.pickling.objects.durable_dict import Saving, all_small, loading
from superlearner.pickling.objects.inline_items import MAX_EMBEDDED, _warn_once


class Disk:
    """Takes checkpoints of a state, and keeps the segments of the last one."""

    def __init__(self):
        self.store = {}

    def save(self, state):
        """Return the bytes that the checkpoint adds."""
        before = set(self.store)
        saving = Saving(self.store)
        self.pickled = saving.dump("state", partial(dumps, state))
        self.store = {id: self.store[id] for id in saving.needed.get("state", ())}
        return len(self.pickled) + sum(len(self.store[id]) for id in self.store.keys() - before)

    def load(self):
        with loading(self.store):
            return pickle.loads(self.pickled)

    def restored(self, state):
        self.save(state)
        return self.load()


@pytest.fixture
def log(caplog):
    _warn_once.cache_clear()
    return caplog


# -- Identity


@dataclasses.dataclass(frozen=True, eq=False)
class WithoutEq:
    name: str = "red"


@dataclasses.dataclass(frozen=True, eq=False, slots=True)
class SlotsWithoutEq:
    name: str = "red"


@dataclasses.dataclass(frozen=True)
class OwnEq:
    def __eq__(self, other):
        return self is other

    def __hash__(self):
        return 0


@dataclasses.dataclass(frozen=True)
class OwnHash:
    __hash__ = object.__hash__


class UniqueTuple(tuple):
    __slots__ = ()
    __eq__ = object.__eq__
    __hash__ = object.__hash__


@attrs.frozen(eq=False)
class AttrsWithoutEq:
    name: str = "red"


@dataclasses.dataclass(frozen=True)
class Box:
    content: object


BY_IDENTITY = {
    "object": object,
    "dataclass": WithoutEq,
    "slots": SlotsWithoutEq,
    "own eq": OwnEq,
    "own hash": OwnHash,
    "tuple subclass": UniqueTuple,
    "attrs": AttrsWithoutEq,
    "decimal nan": partial(decimal.Decimal, "NaN"),
    "numpy nan": partial(np.float32, "nan"),
    "tuple with nan": lambda: (float("nan"),),
}
WRAPPERS = [lambda obj: obj, lambda obj: (1, obj), lambda obj: frozenset({obj}), Box]


@pytest.mark.parametrize("make", BY_IDENTITY.values(), ids=BY_IDENTITY)
def test_an_object_that_compares_by_identity_stays_shared(make):
    for wrap in WRAPPERS:
        team = make()
        state = {wrap(team): 3}, DurableDict(ann=wrap(team)), DurableDict({wrap(team): 4})
        if wrap(team) not in state[0]:
            continue  # two dataclasses with the same NaN differ
        points, team_of, goals = Disk().restored(state)
        assert (points.get(team_of["ann"]), goals.get(team_of["ann"])) == (3, 4)


def describe(value, seen):
    """Describe a value, numbering the objects that have an identity in the order in which they are met."""
    if type(value) in (tuple, frozenset):
        return [describe(part, seen) for part in value]
    if type(value) is Box:
        return "box", describe(value.content, seen)
    if type(value) is int:
        return value
    if id(value) in seen:
        return "same", seen[id(value)]
    seen[id(value)] = len(seen)
    if isinstance(value, dict | DurableDict):
        # Not `items()`, which would mark the values as changed.
        items = value.items() if type(value) is dict else value._items.values()
        return "mapping", [describe(item, seen) for item in items]
    return [describe(part, seen) for part in value] if type(value) is list else type(value)


def follow(mapping, path):
    """Return the value at the longest start of `path` that exists, and the mapping that it is in."""
    value = mapping
    for key in path:
        if isinstance(value, dict | DurableDict) and key in value:
            mapping = value
            value = mapping[key]
    return value, mapping


def act(state, verb, path, other_path, number):
    kind = type(state["rows"])
    value, mapping = follow(state["rows"], path)
    if type(value) is kind:
        mapping = value
    other, _ = follow(state["rows"], other_path)
    key = number % 3
    wrap = WRAPPERS[number % len(WRAPPERS)]
    match verb:
        case "new":
            mapping[key] = wrap([WithoutEq, OwnEq, UniqueTuple][key]())
        case "list":
            mapping[key] = [number]
        case "nest":
            mapping[key] = kind((n, [n]) for n in range(number))
        case "alias":
            mapping[key] = Box(other) if number % 2 else other
        case "as key" if type(other) in (WithoutEq, OwnEq, UniqueTuple):
            mapping[wrap(other)] = number
        case "hold":
            state["held"] = value
        case "release":
            state["held"] = 0
        case "append" if type(value) is list:
            value.append(number)
        case "change held" if type(state["held"]) is list:
            state["held"].append(number)
        case "change held" if type(state["held"]) is kind:
            state["held"][key] = number
        case "delete":
            mapping.pop(key, None)


VERBS = ["new", "list", "nest", "alias", "as key", "hold", "release", "append", "change held", "delete"]
PATHS = st.lists(st.integers(0, 2), min_size=1, max_size=3)
CALLS = st.lists(st.tuples(st.sampled_from(VERBS), PATHS, PATHS, st.integers(0, 11)), min_size=1, max_size=3)


@given(st.lists(st.tuples(CALLS, st.sampled_from([False] * 5 + [True])), min_size=5, max_size=25))
def test_restore_matches_a_pickle_of_plain_dicts(calls):
    def initial(kind):
        return {"rows": kind({0: WithoutEq(), 1: kind({0: [0], 1: kind({0: [1]})})}), "held": 0}

    disk = Disk()
    durable = initial(DurableDict)
    plain = initial(dict)
    with (
        mock.patch.multiple(change_log, TAIL=48, PIECE=48),
        mock.patch.object(durable_dict, "MAX_EMBEDDED", 250),
    ):
        for actions, crashes in calls:
            for action in actions:
                act(durable, *action)
                act(plain, *action)
            restored = disk.restored(durable)
            expected = pickle.loads(pickle.dumps(plain))
            assert describe(restored, {}) == describe(expected, {})
            if crashes:
                durable = restored
                plain = expected


class Model(pydantic.BaseModel):
    tags: list[str] = []


def test_values_are_stored_apart_unless_their_identity_is_shared():
    constants = Box((1, "a")), CheckpointInfo(1, 1, 1, 1.0)
    rows = DurableDict({Box(1): constants, Box(2): constants})
    rows.update(team=WithoutEq(), frozen=AttrsWithoutEq(), first=Model(), second=Model())
    Disk().save(rows)
    assert rows._inline == {}


# -- Classes


def row(value):
    """Return an object of a new class, as `pandas.DataFrame.itertuples` does."""
    return namedtuple("Row", "value")(value)  # noqa: PYI024


@pytest.mark.slow_after(1)
@pytest.mark.parametrize("restores", [False, True])
def test_replaced_values_leave_no_classes_behind(restores):
    disk = Disk()
    rows = DurableDict(kept=row("kept"))
    for n in range(20):
        rows[n % 2] = row(n)
        disk.save(rows)
        rows = disk.load() if restores else rows
    assert len(rows._code.objects) == 3
    assert disk.load() == {"kept": ("kept",), 0: (18,), 1: (19,)}


@pytest.mark.parametrize("change", ["delete", "scalar", "inline"])
def test_a_class_is_dropped_with_its_last_value(change):
    disk = Disk()
    rows = DurableDict(first=row(1))
    rows["second"] = rows["first"]._replace(value=2)
    disk.save(rows)
    del rows["first"]
    assert disk.restored(rows)["second"].value == 2

    if change == "delete":
        del rows["second"]
    else:
        rows["second"] = 0 if change == "scalar" else pickle
    disk.save(rows)
    assert rows._code.objects == {}


def test_a_list_of_classes_from_an_earlier_release_is_pruned():
    store = {}
    classes, *rest = DurableDict(kept=row(1))._save(store)
    restored = DurableDict()
    with loading(store):
        restored.__setstate__(([*classes.values(), type(row("deleted"))], *rest))
    assert (restored["kept"].value, restored._code.objects) == (1, classes)


# -- Nested dictionaries


def test_small_nested_dictionaries_cost_about_as_much_as_dicts(log):
    def bytes_of_a_write(inner):
        disk = Disk()
        carts = DurableDict((customer, inner(tea=customer)) for customer in range(1500))
        all_small()
        disk.save(carts)
        carts = disk.load()
        carts[7]["tea"] += 1
        written = disk.save(carts)
        assert (type(carts[7]), disk.load()[7]) == (inner, {"tea": 8})
        return written

    assert bytes_of_a_write(DurableDict) < 2 * bytes_of_a_write(dict)
    assert log.text == ""


def test_a_nested_dictionary_has_its_own_segments_while_it_is_large():
    disk = Disk()
    tables = DurableDict(orders=DurableDict())
    disk.save(tables)
    tables["orders"].update((n, f"{n:1000}") for n in range(200))
    disk.save(tables)
    tables["orders"][0] = "changed"
    assert disk.save(tables) < 1000
    assert disk.load() == tables

    for n in range(1, 200):
        del tables["orders"][n]
    disk.save(tables)
    assert disk.restored(tables) == {"orders": {0: "changed"}}
    assert (tables._inline, disk.store) == ({}, {})


def test_an_embedded_dictionary_forgets_its_deleted_keys():
    disk = Disk()
    queues = DurableDict(jobs=DurableDict())
    for n in range(20):
        queues["jobs"].clear()
        queues["jobs"][n] = n
        disk.save(queues)
    assert len(queues["jobs"]._log._tail) == 1


def test_a_change_through_a_weak_reference_to_a_nested_dictionary_is_saved():
    disk = Disk()
    carts = DurableDict(ann=DurableDict())
    cart = weakref.ref(carts["ann"])
    disk.save(carts)
    cart()["tea"] = 1
    assert disk.restored(carts) == {"ann": {"tea": 1}}


# -- Functions and exceptions


def counter(count):
    def step(by=1):
        nonlocal count
        count += by
        return count

    return {"step": step, "read": lambda: count}


SCRIPT = """
import xml.dom.minidom
total = 0
def add(amount):
    global total
    total += amount
    return xml.dom.minidom.Document and total
def step(by=1):
    return add(by)
def read():
    return total
"""


def sent_counter(count):
    """Return the functions of a script, as a message delivers them."""
    names = {"__name__": "__main__"}
    exec(SCRIPT, names)
    names["total"] = count
    return pickle.loads(cloudpickle.dumps({"step": names["step"], "read": names["read"]}))


class Job:
    def __init__(self, number):
        self.counts = defaultdict(lambda: self.number)
        self.number = number
        self.attempt([number])

    def attempt(self, items):
        self.items = items
        try:
            raise ValueError(items[0])  # noqa: TRY301
        except ValueError as error:
            self.error = error


@pytest.mark.parametrize("make", [counter, sent_counter, Job, lambda n, shared=lambda: 0: [n, shared]])
def test_items_with_functions_or_exceptions_are_not_pickled_with_every_checkpoint(make):
    disk = Disk()
    rows = DurableDict({n: make(n) for n in range(100)})
    for _ in range(2):
        disk.save(rows)
        assert not rows._inline
        assert len(rows._code.objects) <= 3
        rows = disk.load()
        rows[100] = make(100) if make is sent_counter else 0


@pytest.mark.parametrize("make", [counter, sent_counter])
def test_functions_keep_their_variables_and_go_on_sharing_them(make):
    disk = Disk()
    rows = DurableDict(a=make(10), b=make(20))
    for _ in range(3):
        rows["a"]["step"]()
        rows = disk.restored(rows)
    assert (rows["a"]["read"](), rows["b"]["read"](), rows["b"]["step"].__name__) == (13, 20, "step")


@pytest.mark.parametrize(
    ("make", "part"),
    [
        (counter, lambda row: row["step"]),
        (counter, lambda row: row.pop("step")),
        (sent_counter, lambda row: row["step"]),
        (sent_counter, lambda row: row["step"].__globals__["add"]),
    ],
)
def test_what_a_function_changes_from_outside_its_item_is_saved(make, part):
    disk = Disk()
    rows = DurableDict(a=make(10))
    step = part(rows["a"])
    disk.save(rows)
    step(5)
    assert disk.restored(rows)["a"]["read"]() == 15


def test_a_closure_still_refers_to_its_item_and_a_kept_exception_has_its_lines():
    rows = DurableDict(a=Job(1))
    job = Disk().restored(rows)["a"]
    job.number = 7
    assert (job.counts["new"], job.error.args) == (7, (1,))
    assert "raise ValueError(items[0])" in "".join(traceback.format_exception(rows["a"].error))


def test_saving_an_exception_does_not_close_the_generator_that_caught_it():
    def work(rows):
        try:
            Job(None).attempt([])
        except IndexError as error:
            rows["a"] = [error]
        yield 1
        yield 2

    rows = DurableDict()
    steps = work(rows)
    next(steps)
    Disk().save(rows)
    assert next(steps) == 2


SHARED = []


@pytest.mark.slow_after(1)
@pytest.mark.parametrize(
    ("count", "item", "reason"),
    [
        (50, lambda n: (n, DurableDict(text="x" * MAX_EMBEDDED)), "DurableDicts of more than 64 KiB"),
        (1000, lambda n: (n, DurableDict(part=SHARED)), "something else"),
        (1000, lambda n: (WithoutEq(), n), "their keys"),
        (1000, lambda n: (n, [pickle]), "modules"),
    ],
    ids=["large", "shared", "key", "module"],
)
def test_the_warning_about_slow_checkpoints_gives_the_reason(log, count, item, reason):
    disk = Disk()
    rows = DurableDict(map(item, range(count)))
    disk.save(rows)
    disk.save(rows)
    (warning,) = log.messages
    assert reason in warning
