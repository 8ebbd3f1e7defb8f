"""Members and fields keep their names in checkpoints, records and messages that another version of a package loads."""

import copyreg
import pickle
import sys
import weakref
from functools import partial
from types import ModuleType

import pytest

from superlearner import DurableDict
from superlearner.errors import NotSerializable
from superlearner.otp._runtime.snapshot import dumps
from superlearner.pickling.conversion.conversion import converted
from superlearner.pickling.objects.durable_dict import Saving, loading, peek
from superlearner.pickling.objects.layouts import restoring
from superlearner.pickling.objects.loadable import Unloadable
from superlearner.pickling.objects.model_upgrade import Mismatch
from superlearner.sandbox.payloads import payload
from tests.support.manual_kit import ROOT, blocks

IMPORTS = """
from dataclasses import dataclass, field
from enum import Enum, IntFlag
from typing import NamedTuple
"""
ENUMS = """
Status = Enum("Status", {0!r})
Rights = IntFlag("Rights", {0!r})
def members(): return [Status.A, Rights.B, Rights.A | Rights.B, Rights.A | 64, Rights(64), Rights(0)]
"""
ENUM = "class Status(Enum):\n    "
TUPLE = "class Row(NamedTuple):\n    "
FROZEN = "@dataclass(frozen=True, slots=True)\nclass Row:\n    "
MUTABLE = "@dataclass(slots=True)\nclass Row:\n    "
each_row = pytest.mark.parametrize("row", [TUPLE, FROZEN, MUTABLE], ids=["tuple", "frozen", "mutable"])


@pytest.fixture
def install(monkeypatch, tmp_path):
    def install(source, folder="src"):
        package = ModuleType("orders")
        package.__file__ = str(tmp_path / folder / "orders.py")
        monkeypatch.setitem(sys.modules, "orders", package)
        exec(IMPORTS + source, vars(package))
        return package

    return install


def checkpoint(state, store):
    return Saving(store).dump((), partial(dumps, state))


def restore(saved, store):
    with loading(store):
        return pickle.loads(saved)


WRITERS = {
    "checkpoint": lambda make: dumps([make()]),
    "checkpoint with code": lambda make: dumps([make(), lambda: 0]),
    "record": lambda make: checkpoint(DurableDict({0: make()}), {}),
    "nested record": lambda make: checkpoint(DurableDict({0: DurableDict(enumerate(make()))}), {}),
    "paths of a snapshot": lambda make: payload.dumps_snapshot({0: make()}),
    "application": lambda make: payload.dumps([make()]),
    "message": lambda make: payload.dumps_message([make()]),
    "message with code": lambda make: payload.dumps_message([make(), lambda: 0]),
    "large message": lambda make: bytes(payload.dumps_message([make(), bytes(2**18)])),
}


@pytest.mark.slow_after(8)
@each_row
@pytest.mark.parametrize("folder", ["src", "site-packages"])
@pytest.mark.parametrize("writer", WRITERS)
def test_members_and_fields_keep_their_names(install, writer, folder, row):
    old = install(ENUMS.format("A B") + row + "a: int; b: int", folder)
    saved = WRITERS[writer](lambda: [*old.members(), old.Row(a=1, b=2)])
    new = install(ENUMS.format("NEW A B") + row + "b: int; new: int = 7; a: int = 0", folder)
    loaded = restore(saved, {})[0]
    assert [loaded[n] for n in range(len(loaded))] == [*new.members(), new.Row(a=1, b=2, new=7)]


def test_a_reload_keeps_names_and_unnamed_bits(install):
    state = install(ENUMS.format("A B"), "site-packages").members()
    upgraded = install(ENUMS.format("NEW A B"), "site-packages")
    assert converted(state) == upgraded.members()


@pytest.mark.parametrize("value", ["1", "'open'", "(1, 2.5)", "{'label': 'open'}"])
def test_a_member_does_not_load_as_another_with_its_value(install, value):
    saved = dumps(install(f"{ENUM}OPEN = {value}; PAID = 2").Status.OPEN)
    install(f"{ENUM}UNPAID = {value}; SETTLED = 2; SENT = 3")
    with pytest.raises(Mismatch, match=r"no member OPEN.*alias"):
        pickle.loads(saved)


def test_an_alias_renames_a_member_in_both_directions(install):
    saved = dumps(install(ENUM + "PAID = 1").Status.PAID)
    new = install(ENUM + "DRAFT = 1; SETTLED = 2; PAID = SETTLED")
    assert pickle.loads(saved) is new.Status.SETTLED
    saved = dumps(new.Status.SETTLED)
    assert install(ENUM + "PAID = 1").Status.PAID is pickle.loads(saved)


@pytest.mark.parametrize("names", ["A", "A NEW", "NEW RENAMED A"])
@pytest.mark.parametrize("cls", ["Status", "Rights"])
def test_a_removed_member_does_not_load_as_another(install, cls, names):
    saved = dumps(getattr(install(ENUMS.format("GONE A")), cls).GONE)
    install(ENUMS.format(names))
    with pytest.raises(Mismatch, match=f"{cls} has no member GONE"):
        pickle.loads(saved)


@pytest.mark.parametrize("body", ["REFUNDED = 2", "_missing_ = classmethod(lambda cls, value: cls.OPEN)"])
@pytest.mark.parametrize("folder", ["src", "site-packages"])
def test_a_checkpoint_refuses_a_missing_member(install, body, folder):
    saved = dumps(install(ENUM + "OPEN = 1; PAID = 2", folder).Status.PAID)
    install(f"{ENUM}OPEN = 1; {body}", folder)
    with restoring(), pytest.raises(Mismatch, match="no member PAID"):
        pickle.loads(saved)


@pytest.mark.parametrize(
    ("sender", "receiver"),
    [("A = 1; NEW = 2; LATEST = NEW", "A = 1; LATEST = A"), ("NEW = 1; A = NEW; B = NEW", "A = 1; B = 2")],
    ids=["moved", "merged"],
)
def test_an_alias_that_is_no_rename_identifies_nothing(install, sender, receiver):
    saved = dumps(install(ENUM + sender).Status.NEW)
    install(ENUM + receiver)
    with pytest.raises(Mismatch, match="no member NEW"):
        pickle.loads(saved)


def test_an_alias_may_be_assigned_after_the_class(install):
    saved = dumps(install(ENUM + "PAID = 1").Status.PAID)
    assert install(ENUM + "SETTLED = 2\nStatus.PAID = Status.SETTLED").Status.SETTLED is pickle.loads(saved)


def test_an_enum_may_have_a_fallback_for_unknown_members(install):
    saved = dumps(install(ENUM + "UNKNOWN = 0; SENT = 1").Status.SENT)
    old = install(ENUM + "UNKNOWN = 0; _missing_ = classmethod(lambda cls, value: cls.UNKNOWN)")
    with pytest.warns(UserWarning, match="loaded as UNKNOWN"):
        assert pickle.loads(saved) is old.Status.UNKNOWN


@pytest.mark.parametrize("naming", ["pass", "made._name_ = 'UNKNOWN'"])
def test_what_missing_has_made_keeps_its_value(install, naming):
    source = f"""
class Code(int, Enum):
    UNKNOWN = 0
    @classmethod
    def _missing_(cls, value):
        made = int.__new__(cls, value)
        made._value_ = value
        {naming}
        return made
"""
    assert pickle.loads(dumps(install(source).Code(7))).value == 7


def test_a_named_combination_gains_no_flags(install):
    saved = dumps(install("class Rights(IntFlag): READ = 1; WRITE = 2; ALL = 3").Rights(3))
    rights = install("class Rights(IntFlag): ADMIN = 1; READ = 2; WRITE = 4; ALL = 7").Rights
    assert pickle.loads(saved) == rights.READ | rights.WRITE


def test_the_value_of_a_member_need_not_be_picklable(install):
    member = install(f"{ENUM}A = (n for n in ())").Status.A
    assert pickle.loads(dumps(member)) is member


RENAMES_A = {
    TUPLE: "a = property(lambda self: self.first)",
    FROZEN: "def __setstate__(self, values): self.__init__(*values)",
    MUTABLE: "def __setstate__(self, state): self.__init__(*state[1].values())",
}
DROPS_A = {
    TUPLE: "a = None",
    FROZEN: "def __setstate__(self, values): self.__init__(values[-1])",
    MUTABLE: "def __setstate__(self, state): self.__init__(state[1]['b'])",
}


@each_row
def test_a_renamed_field_is_refused_until_the_class_says_so(install, row):
    saved = dumps(install(row + "a: int; b: int").Row(1, 2))
    fields = "first: int; b: int; c: int = 3\n    "
    install(row + fields)
    with pytest.raises(Mismatch, match=r"no field a.*(keep a as a property|__setstate__)"):
        pickle.loads(saved)
    assert install(row + fields + RENAMES_A[row]).Row(1, 2, 3) == pickle.loads(saved)


@each_row
def test_a_removed_field_is_refused_until_the_class_drops_it(install, row):
    saved = dumps(install(row + "a: int; b: int").Row(1, 2))
    install(row + "b: int")
    with restoring(), pytest.raises(Mismatch, match=r"no field a.*(a = None|__setstate__)"):
        pickle.loads(saved)
    assert install(row + "b: int\n    " + DROPS_A[row]).Row(2) == pickle.loads(saved)


def test_a_property_does_not_move_a_value_into_an_old_field(install):
    saved = dumps(install(TUPLE + "a: int; b: int").Row(1, 2))
    install(TUPLE + "b: int; first: int = 0\n    " + RENAMES_A[TUPLE])
    with pytest.raises(Mismatch, match="no field a"):
        pickle.loads(saved)


@each_row
def test_a_message_with_an_unknown_field_is_refused(install, row):
    sent = payload.dumps_message(install(row + "amount: int; currency: str").Row(500, "JPY"))
    install(row + "amount: int")
    with pytest.raises(NotSerializable, match="Row has no field currency"):
        payload.loads(sent)


@each_row
@pytest.mark.parametrize("fields", ["a: int; extra: int; b: int", "b: int; extra: int = 0", "extra: int"])
def test_fields_that_do_not_fit_are_refused(install, row, fields):
    saved = dumps(install(row + "a: int; b: int").Row(1, 2))
    install(row + fields)
    with pytest.raises(Mismatch, match=r"Row.*(extra|no field a)"):
        pickle.loads(saved)


@pytest.mark.parametrize("before", [FROZEN, MUTABLE], ids=["frozen", "mutable"])
@pytest.mark.parametrize("options", ["", "frozen=True", "slots=True", "frozen=True, slots=True"])
def test_a_slotted_dataclass_may_change_its_options(install, before, options):
    saved = dumps(install(before + "a: int").Row(1))
    assert install(f"@dataclass({options})\nclass Row: a: int").Row(1) == pickle.loads(saved)


@each_row
def test_a_class_without_fields_gains_one(install, row):
    saved = dumps(install(row + "pass").Row())
    install(row + "a: int = 1")
    assert pickle.loads(saved).a == 1


@pytest.mark.parametrize("added", ["", "; new: int = 0"])
def test_a_pydantic_dataclass_keeps_its_derived_field(install, added):
    source = f"""
from pydantic.dataclasses import dataclass
{FROZEN}def __post_init__(self): object.__setattr__(self, "double", 2 * self.a)
    a: int; double: int = field(init=False)"""
    saved = dumps(install(source).Row(3))
    assert install(source + added).Row(3) == pickle.loads(saved)


@pytest.mark.parametrize(
    "source",
    [
        "import collections\n@dataclass(slots=True, init=False)\nclass Odd(collections.Counter): pass",
        TUPLE + "a: int = 1\nclass Odd(Row): _fields = property(lambda self: ('a',))",
    ],
    ids=["inherited reduce", "computed fields"],
)
def test_a_class_that_only_resembles_these_is_left_to_pickle(install, source):
    value = install(source).Odd()
    assert payload.dumps_message(value) == pickle.dumps(value, 5)


def test_a_named_tuple_does_not_load_as_an_empty_dataclass(install):
    saved = dumps(install(TUPLE + "a: int").Row(1))
    install(FROZEN + "a: int")
    with pytest.raises(Mismatch, match="was a named tuple"):
        pickle.loads(saved)


def test_setstate_gets_what_pickle_would_give_it(install):
    saved = dumps(install(MUTABLE + "euros: int").Row(5))
    install(MUTABLE + "cents: int\n    def __setstate__(self, state): self.cents = 100 * state[1]['euros']")
    assert pickle.loads(saved).cents == 500


@each_row
def test_cycles_and_sharing_survive(install, row):
    value = install(row + "links: list").Row([])
    value.links.append(value)
    saved = dumps([value, value])
    install(row + "new: int = 0; links: list = None")
    first, second = pickle.loads(saved)
    assert first is second is first.links[0]


@each_row
@pytest.mark.parametrize("dump", [dumps, payload.dumps_message])
def test_custom_pickling_is_left_alone(install, monkeypatch, dump, row):
    own = install(row + "a: int\n    def __reduce__(self): return str, (self.a,)").Row(1)
    assert pickle.loads(dump(own)) == "1"

    value = install(row + "a: int").Row(1)
    assert pickle.loads(dump(value)) == value
    monkeypatch.setitem(copyreg.dispatch_table, type(value), lambda _: (str, ("registered",)))
    assert pickle.loads(dump(value)) == "registered"


def test_a_named_tuple_that_would_not_load_is_not_saved(install):
    package = install(TUPLE + "a: int\nclass One(Row):\n    def __new__(cls): return super().__new__(cls, 1)")
    with pytest.raises(Unloadable):
        dumps(package.One())


@pytest.mark.parametrize(("what", "definite"), [("the arguments", True), ("the result", False)])
def test_a_refused_message_says_whether_the_call_has_run(install, what, definite):
    sent = payload.dumps_message(install(ENUM + "A = 1; B = 2").Status.B)
    install(ENUM + "A = 1")
    with pytest.raises(NotSerializable, match=r"no member B.*Install the same version") as refused:
        payload.loads(sent, what)
    assert refused.value.definite is definite


def test_the_manuals_way_to_add_a_field(install):
    (recipe,) = (block for block in blocks(ROOT / "docs/reloading.md", "python") if "class Order" in block)
    saved = dumps(install("@dataclass\nclass Order: item: str").Order("tea"))
    assert install(recipe).Order("tea", 1, []) == pickle.loads(saved)


def test_a_reused_pickler_keeps_nothing_of_a_message():
    value = {"a"}
    assert payload.dumps_message(value) == payload.dumps_message(value) == pickle.dumps(value, 5)
    reference = weakref.ref(value)
    del value
    assert reference() is None


def test_untouched_records_survive_two_upgrades_in_a_row(install):
    store = {}
    first = install(TUPLE + "a: int")
    saved = checkpoint(DurableDict({n: first.Row(n) for n in range(500)}), store)

    install(TUPLE + "renamed: int; tax: int = 7; a = property(lambda self: self.renamed)")
    saved = checkpoint(restore(saved, store), store)

    third = install(TUPLE + "tax: int = 19; renamed: int = 0")
    assert restore(saved, store) == {n: third.Row(tax=7, renamed=n) for n in range(500)}


def test_the_records_of_earlier_releases_are_rewritten_once(install):
    record = pickle.dumps(("ann", install(ENUM + "OPEN = 1; PAID = 2").Status.PAID))
    rows = DurableDict()
    with loading({}):
        rows.__setstate__(({}, ([], [], {1: record}, 100, 100), {}, 1))
    saved = checkpoint(rows, {})
    assert not restore(saved, {})._touched

    for members in ("DRAFT = 1; OPEN = 2; PAID = 3", "PAID = 1; DRAFT = 2; OPEN = 3"):
        install(ENUM + members)
        rows = restore(saved, {})
        assert peek(rows, "ann").name == "PAID"
        saved = checkpoint(rows, {})
        assert not restore(saved, {})._touched


def test_records_do_not_grow_with_their_enum(install):
    status = install(ENUMS.format([f"M{n}" for n in range(250)])).Status
    store = {}
    checkpoint(DurableDict.fromkeys(range(1000), status.M7), store)
    assert 0 < sum(map(len, store.values())) < 1000 * 120
