"""Reloads of dataclasses, attrs classes and pydantic models, and messages from programs with their older versions."""

from types import SimpleNamespace

import pytest

from superlearner.otp._processes.kernel import RestoredClasses
from superlearner.otp._runtime import snapshot
from superlearner.pickling.classes.identity import ClassId
from superlearner.pickling.classes.reloads import reloading
from superlearner.pickling.classes.variables import unpickling
from superlearner.pickling.conversion.conversion import (
    Conversion,
    ConversionError,
    converted,
    converted_object,
)
from superlearner.pickling.conversion.doubtful_edits import DoubtfulEdits
from superlearner.sandbox.payloads import changed_classes, payload
from tests.support.otp.class_kit import Side

pytestmark = pytest.mark.slow

IMPORTS = """
import collections, dataclasses, functools, typing, attrs, pydantic
from superlearner import DurableDict
"""
DATACLASS_LIST = "dataclasses.field(default_factory=list, compare=False)"
#: The head of a class, and a field whose default is a new list.
KINDS = {
    "dataclass": ("@dataclasses.dataclass\nclass {}:", DATACLASS_LIST),
    "frozen": ("@dataclasses.dataclass(frozen=True)\nclass {}:", DATACLASS_LIST),
    "slots": ("@dataclasses.dataclass(slots=True)\nclass {}:", DATACLASS_LIST),
    "frozen-slots": ("@dataclasses.dataclass(frozen=True, slots=True)\nclass {}:", DATACLASS_LIST),
    "attrs": ("@attrs.define\nclass {}:", "attrs.Factory(list)"),
    "attrs-dict": ("@attrs.define(slots=False)\nclass {}:", "attrs.Factory(list)"),
    "attrs-frozen": ("@attrs.frozen(cache_hash=True)\nclass {}:", "attrs.field(factory=list, eq=False)"),
    "pydantic": ("class {}(pydantic.BaseModel):", "[]"),
    "pydantic-frozen": ("class {}(pydantic.BaseModel, frozen=True):", "pydantic.Field(default_factory=list)"),
    "pydantic-dataclass": ("@pydantic.dataclasses.dataclass\nclass {}:", DATACLASS_LIST),
}
SHOP = """
class Shop:
    def __init__(self):
        self.first = self.make(1)
        self.lines = DurableDict(tea=self.first, jam=self.make(2))

    def make(self, quantity, **others):
        return Line(quantity=quantity, **others)
"""
QUANTITY = "quantity: int = 0"
PLUS_QUANTITY = "attrs.Converter(lambda n, self: n + self.quantity, takes_self=True)"
NOTE = "note: str = 'none'"
each_kind = pytest.mark.parametrize("kind", KINDS)


def model(kind, *body, name="Line"):
    return "\n    ".join([KINDS[kind][0].format(name), *body]) + "\n"


def program(source):
    return Side(IMPORTS + source + SHOP)


def start(source):
    """Return a sandbox whose variable ``shop`` is an actor's object."""
    sandbox = Side()
    program(source).send("Shop", sandbox)
    sandbox.run("shop = got()")
    return sandbox


def reload(sandbox, source, accepted=()):
    deployer = program(source) if isinstance(source, str) else source
    with deployer.active():
        application = payload.dumps(deployer("Shop"))
    with sandbox.active(), reloading() as reloaded:
        with unpickling(reloaded):
            cls = payload.loads(application)
        sandbox.module.shop = converted_object(sandbox.module.shop, cls, Conversion(accepted=accepted))


def restored(sandbox):
    with sandbox.active():
        checkpoint = snapshot.dumps(sandbox("shop"))
    successor = Side()
    with successor.active():
        kernel = SimpleNamespace(restored_classes=RestoredClasses())
        successor.module.shop = snapshot._load(kernel, checkpoint, {})
    return successor


@each_kind
def test_stored_objects_get_new_defaults(kind):
    sandbox = start(model(kind, QUANTITY))
    reload(sandbox, model(kind, NOTE, QUANTITY, f"tags: list = {KINDS[kind][1]}"))
    for side in (sandbox, restored(sandbox)):
        shop = side("shop")
        jam = shop.lines["jam"]
        assert (jam.note, jam.quantity, jam.tags) == ("none", 2, [])
        assert (jam, repr(jam)) == (shop.make(2), repr(shop.make(2)))
        assert jam.tags is not shop.first.tags
        assert shop.first is shop.lines["tea"]


@each_kind
def test_an_object_that_a_generator_holds_is_upgraded_in_place(kind):
    sandbox = start(model(kind, QUANTITY))
    sandbox.run("shop.pending = (line for line in [shop.first])")
    with pytest.raises(ConversionError, match=r"lack Line\.price"):
        reload(sandbox, model(kind, "price: int", QUANTITY))
    assert sandbox("shop.first == shop.make(1)")
    reload(sandbox, model(kind, NOTE, QUANTITY))
    assert sandbox("next(shop.pending) is shop.first == shop.make(1)")


@each_kind
def test_a_later_default_does_not_change_stored_objects(kind):
    sandbox = start(model(kind, QUANTITY))
    reload(sandbox, model(kind, QUANTITY, NOTE))
    reload(sandbox, model(kind, QUANTITY, "note: str = 'later'"))
    assert sandbox("shop.first.note, shop.make(1).note") == ("none", "later")


@each_kind
def test_a_field_can_be_removed(kind):
    sandbox = start(model(kind, NOTE, QUANTITY))
    has_slots = sandbox("'__slots__' in vars(type(shop.first))") and kind not in (
        "pydantic",
        "pydantic-frozen",
    )
    if has_slots:
        with pytest.raises(DoubtfulEdits, match="lost note, whose stored values would be dropped"):
            reload(sandbox, model(kind, QUANTITY))
    reload(sandbox, model(kind, QUANTITY), ["Line"] if has_slots else [])
    assert restored(sandbox)("shop.first == shop.make(1)")


@each_kind
def test_a_new_field_without_a_default_is_refused(kind):
    sandbox = start(model(kind, QUANTITY))
    with pytest.raises(ConversionError, match=r"lack Line\.price; give it a default"):
        reload(sandbox, model(kind, "price: int", QUANTITY))
    assert restored(sandbox)("shop.first == shop.make(1)")


@each_kind
def test_a_base_class_can_get_a_field(kind):
    def source(*fields):
        decorator = KINDS[kind][0].rpartition("class {}")[0]
        return model(kind, *fields, name="Base") + f"{decorator}class Line(Base):\n    {QUANTITY}\n"

    sandbox = start(source("id: int = 7"))
    reload(sandbox, source("id: int = 8", NOTE))
    assert restored(sandbox)("shop.first.id, shop.first.note, shop.first.quantity") == (7, "none", 1)


@pytest.mark.parametrize("kind", ["frozen", "frozen-slots", "attrs-frozen", "pydantic-frozen"])
def test_keys_are_hashed_with_their_new_fields(kind):
    sandbox = start(model(kind, QUANTITY))
    sandbox.run("shop.lines[shop.make(5)] = {shop.make(6)}")
    reload(sandbox, model(kind, QUANTITY, NOTE))
    assert restored(sandbox)("shop.lines[shop.make(5)] == {shop.make(6)}")


@pytest.mark.parametrize("old", ["dataclass", "frozen-slots", "attrs", "pydantic"])
@pytest.mark.parametrize("new", ["slots", "attrs-frozen", "pydantic"])
def test_a_model_can_change_its_library(old, new):
    sandbox = start(model(old, QUANTITY))
    reload(sandbox, model(new, QUANTITY, NOTE))
    assert restored(sandbox)("shop.first == shop.make(1)")


@pytest.mark.parametrize("kind", ["slots", "frozen-slots", "attrs"])
def test_a_renamed_slot_is_refused(kind):
    sandbox = start(model(kind, QUANTITY, NOTE))
    with pytest.raises(ConversionError, match=r"would lose Line\.note and gain remark"):
        reload(sandbox, model(kind, QUANTITY, "remark: str = ''"))


@pytest.mark.parametrize("kind", ["slots", "attrs"])
def test_an_attribute_without_a_slot_is_refused(kind):
    cached = "@functools.cached_property\n    def double(self): return 2 * self.quantity"
    line = program(model("dataclass", QUANTITY, cached))("Line(1)")
    classes = {type(line): program(model(kind, QUANTITY))("Line")}
    assert line.double == 2
    assert converted(line, lambda cls: classes.get(cls, cls)).quantity == 1

    line.note = "urgent"
    with pytest.raises(ConversionError, match=r"would lose Line\.note, which has no slot"):
        converted(line, lambda cls: classes.get(cls, cls))


@pytest.mark.parametrize("kind", ["dataclass", "attrs-dict", "pydantic"])
def test_a_rollback_recovers_a_field_without_a_slot(kind):
    sandbox = start(model(kind, QUANTITY, NOTE))
    sandbox.run("shop.first.note = 'urgent'")
    reload(sandbox, model(kind, QUANTITY))
    reload(sandbox, model(kind, QUANTITY, NOTE))
    assert sandbox("shop.first.note") == "urgent"


def test_setstate_upgrades_an_object_before_it_gets_defaults():
    sandbox = start(model("dataclass", QUANTITY))
    hook = "def __setstate__(self, saved): vars(self).update(saved, price=10 * saved['quantity'])"
    reload(sandbox, model("dataclass", "price: int", QUANTITY, f"tags: list = {DATACLASS_LIST}", hook))
    assert sandbox("shop.first.price, shop.first.tags") == (10, [])


@pytest.mark.parametrize(
    ("kind", "field", "expected"),
    [
        ("attrs", "new: int = attrs.Factory(lambda self: self.quantity + 1, takes_self=True)", 2),
        ("attrs", "new: int = attrs.field(default='3', converter=int)", 3),
        ("attrs", f"new: int = attrs.field(default=3, converter={PLUS_QUANTITY})", 4),
        ("pydantic", "new: int = pydantic.Field(default_factory=lambda data: data['quantity'] + 1)", 2),
        ("pydantic", "new: int = pydantic.Field('3', validate_default=True)", 3),
        ("pydantic-frozen", "new: int = pydantic.Field('3', validate_default=True)", 3),
        ("pydantic-dataclass", "new: int = pydantic.Field('3', validate_default=True)", 3),
        ("slots", "new: list = dataclasses.field(init=False, default_factory=list)", []),
    ],
)  # fmt: skip
def test_defaults_are_computed_as_for_a_new_object(kind, field, expected):
    sandbox = start(model(kind, QUANTITY))
    reload(sandbox, model(kind, QUANTITY, field))
    assert sandbox("shop.first.new") == sandbox("shop.make(1).new") == expected


@pytest.mark.parametrize(
    ("kind", "field"),
    [
        ("dataclass", "total: int = dataclasses.field(init=False)"),
        ("attrs", "total: int = attrs.field(init=False)"),
        ("pydantic", "_total: int"),
    ],
)
def test_a_new_computed_field_is_refused(kind, field):
    sandbox = start(model(kind, QUANTITY))
    with pytest.raises(ConversionError, match=r"lack Line\._?total"):
        reload(sandbox, model(kind, QUANTITY, field))


def test_private_attributes_are_kept_and_added():
    sandbox = start(model("pydantic", QUANTITY))
    reload(sandbox, model("pydantic", QUANTITY, "_views: int = 0"))
    sandbox.run("shop.first._views += 5")
    reload(
        sandbox,
        model(
            "pydantic", QUANTITY, "_views: int = 0", "_log: list = pydantic.PrivateAttr(default_factory=list)"
        ),
    )
    assert restored(sandbox)("shop.first._views, shop.first._log") == (5, [])


def test_an_extra_value_becomes_a_field_and_a_default_counts_as_unset():
    config = "model_config = {'extra': 'allow'}"
    sandbox = start(model("pydantic", config, QUANTITY))
    sandbox.run("shop.first = shop.make(1, note='urgent', colour='red')")
    reload(sandbox, model("pydantic", config, QUANTITY, NOTE, "size: int = 1"))
    line = sandbox("shop.first")
    assert line.model_extra == {"colour": "red"}
    assert line.model_dump(exclude_unset=True) == {"quantity": 1, "note": "urgent", "colour": "red"}


def test_a_named_tuple_keeps_its_fields_by_name():
    sandbox = start(f"class Line(typing.NamedTuple):\n    {QUANTITY}")
    reload(sandbox, f"class Line(typing.NamedTuple):\n    {NOTE}\n    {QUANTITY}")
    assert sandbox("shop.first") == ("none", 1)


def named_tuple(names):
    return f"Line = collections.namedtuple('Line', {names!r}, defaults={names.split()!r})"


@pytest.mark.parametrize(
    ("old", "new", "expected"),
    [
        ("quantity a", "quantity", (1,)),
        ("a quantity b", "b quantity", ("b", 1)),
        ("quantity a", "quantity renamed", (1, "a")),
    ],
)
def test_a_named_tuple_can_lose_or_rename_a_field(old, new, expected):
    sandbox = start(named_tuple(old))
    with pytest.raises(DoubtfulEdits, match="Line has lost a"):
        reload(sandbox, named_tuple(new))
    reload(sandbox, named_tuple(new), ["Line"])
    assert restored(sandbox)("shop.first, type(shop.first) is type(shop.make(1))") == (expected, True)


def test_a_named_tuple_does_not_shift_values_into_other_fields():
    sandbox = start(named_tuple("a quantity"))
    with pytest.raises(ConversionError, match=r"would lose Line\.a and gain b"):
        reload(sandbox, named_tuple("quantity b"))


ALLOW = "model_config = {'extra': 'allow'}"
SETSTATE = "def __setstate__(self, state): pydantic.BaseModel.__setstate__(self, state)"


@pytest.mark.parametrize("hook", ["", SETSTATE], ids=["plain", "setstate"])
def test_stored_objects_accept_extra_values_once_their_model_does(hook):
    sandbox = start(model("pydantic", QUANTITY, hook))
    reload(sandbox, model("pydantic", QUANTITY, hook, ALLOW))
    for side in (restored(sandbox), sandbox):
        side.run("shop.first.colour = 'red'")
        assert side("shop.lines['tea'].model_dump(exclude_unset=True)") == {"quantity": 1, "colour": "red"}


@pytest.mark.parametrize("extra", ["ignore", "forbid"])
def test_extra_values_are_set_aside_for_a_rollback(extra):
    sandbox = start(model("pydantic", QUANTITY, ALLOW))
    sandbox.run("shop.first.colour = 'red'")
    reload(sandbox, model("pydantic", QUANTITY, ALLOW.replace("allow", extra)))
    assert sandbox("shop.lines['jam'] == shop.make(2)")
    assert sandbox("shop.first.model_dump(), shop.first.model_extra") == ({"quantity": 1}, None)
    with pytest.raises(ValueError, match="size"):
        sandbox.run("shop.first.size = 1")
    reload(sandbox, model("pydantic", QUANTITY, ALLOW))
    assert sandbox("shop.first.model_dump()") == {"quantity": 1, "colour": "red"}


@pytest.mark.parametrize("private", ["_views = 0", "_views: int = 0"])
def test_a_private_attribute_can_be_added_removed_and_recovered(private):
    sandbox = start(model("pydantic", QUANTITY))
    reload(sandbox, model("pydantic", QUANTITY, private))
    sandbox.run("shop.first._views += 5")
    reload(sandbox, model("pydantic", QUANTITY))
    assert sandbox("shop.first == shop.make(1)")
    reload(sandbox, model("pydantic", QUANTITY, private))
    assert restored(sandbox)("shop.first._views") == 5


@pytest.mark.parametrize(
    "frozen",
    [(QUANTITY, "model_config = {'frozen': True}"), ("quantity: int = pydantic.Field(0, frozen=True)",)],
)
def test_stored_objects_can_be_frozen_and_unfrozen(frozen):
    sandbox = start(model("pydantic", QUANTITY))
    sandbox.run("shop.first.quantity = 2")
    reload(sandbox, model("pydantic", *frozen))
    with pytest.raises(ValueError, match="frozen"):
        sandbox.run("shop.first.quantity = 3")
    reload(sandbox, model("pydantic", QUANTITY))
    sandbox.run("shop.first.quantity += 2")
    assert sandbox("shop.first.quantity") == 4


CHECK = "def check(n):\n    if n > {0}: raise ValueError(n)\n    return n\n"
CHECK_GLOBAL = "LIMIT = {0}\n" + CHECK.format("LIMIT")
VALIDATOR = ("@pydantic.field_validator('quantity')", "@classmethod", "def valid(cls, n): return check(n)")
POST_INIT = "def __post_init__(self): check(self.quantity)"
#: Sources that reject a quantity above ``{0}``; the class has the same id whatever that is.
LIMITS = {
    "pydantic-field": model("pydantic", "quantity: int = pydantic.Field(le={0})"),
    "pydantic-annotated": CHECK + model("pydantic", "quantity: typing.Annotated[int, pydantic.AfterValidator(check)]"),
    "pydantic-helper": CHECK + model("pydantic", QUANTITY, *VALIDATOR),
    "pydantic-global": CHECK_GLOBAL + model("pydantic", QUANTITY, *VALIDATOR),
    "pydantic-dataclass": model("pydantic-dataclass", "quantity: int = pydantic.Field(le={0})"),
    "attrs-field": model("attrs", "quantity: int = attrs.field(validator=attrs.validators.le({0}))"),
    "attrs-converter": CHECK + model("attrs", "quantity: int = attrs.field(converter=check)"),
    "dataclass-helper": CHECK + model("dataclass", QUANTITY, POST_INIT),
    "dataclass-global": CHECK_GLOBAL + model("dataclass", QUANTITY, POST_INIT),
    "dataclass-attribute": CHECK.format(0) + model(
        "dataclass", "LIMIT = {0}", QUANTITY, "def __post_init__(self): check(self.quantity - self.LIMIT)"
    ),
}  # fmt: skip


@pytest.mark.parametrize("source", LIMITS.values(), ids=LIMITS)
def test_an_old_client_does_not_restore_its_validators(source):
    sandbox = start(source.format(1000))
    reload(sandbox, source.format(100))
    reload(sandbox, source.format(10))
    for side in (sandbox, restored(sandbox)):
        for limit in (1000, 100):
            program(source.format(limit)).send("Line(quantity=1)", side)
            assert side("shop.make(10).quantity") == 10
            with pytest.raises(ValueError):
                side("shop.make(11)")


#: Sources whose field ``fee`` has the default ``{0}``.
DEFAULTS = {
    "pydantic": model("pydantic", QUANTITY, "fee: int = {0}"),
    "pydantic-private": model("pydantic", QUANTITY, "_fee: int = {0}", "fee = property(lambda self: self._fee)"),
    "attrs": model("attrs", QUANTITY, "fee: int = attrs.Factory(lambda: {0})"),
    "dataclass": model(
        "dataclass", QUANTITY, "fee: int = dataclasses.field(default_factory=functools.partial(int, {0}))"
    ),
}  # fmt: skip


@pytest.mark.parametrize("source", DEFAULTS.values(), ids=DEFAULTS)
def test_only_a_reload_changes_defaults_and_other_versions_are_reported(source):
    sandbox = start(source.format(1))
    assert program(source.format(1)).send("Line()", sandbox) == []
    assert program(source.format(2)).send("Line()", sandbox) == ["Line"]
    assert sandbox("got.fee, shop.make(1).fee") == (2, 1)
    reload(sandbox, source.format(2))
    assert program(source.format(2)).send("Line()", sandbox) == []
    assert program(source.format(1)).send("Line()", sandbox) == ["Line"]
    assert sandbox("shop.first.fee, shop.make(1).fee") == (1, 2)


def test_a_value_that_no_reload_has_replaced_still_arrives():
    source = model("dataclass", "FEE = {0}", QUANTITY)
    sandbox = start(source.format(1))
    reload(sandbox, source.format(2))
    for sent, kept in ((1, 2), (3, 3), (1, 3)):
        program(source.format(sent)).send("Line()", sandbox)
        assert sandbox("shop.first.FEE") == kept


def test_a_value_that_a_notebook_has_edited_is_superseded_too():
    source = model("dataclass", "FEE = {0}", QUANTITY)
    sandbox, notebook = start(source.format(1)), program(source.format(1))
    notebook.send("Line()", sandbox)
    notebook.run("Line.FEE = 2")
    reload(sandbox, notebook)
    reload(sandbox, source.format(3))
    program(source.format(2)).send("Line()", sandbox)
    assert sandbox("shop.first.FEE") == 3


def test_a_default_factory_works_after_new_helper_code_has_arrived():
    source = CHECK + model("dataclass", QUANTITY, f"tags: list = {DATACLASS_LIST}", POST_INIT)
    sandbox = start(source.format(10))
    program(source.format(20)).send("Line()", sandbox)
    assert sandbox("shop.make(15).tags") == []


def test_an_old_client_is_warned_against_reloading(monkeypatch):
    monkeypatch.setattr(changed_classes, "_warned", set())
    conflict = ClassId("__main__", "Line", "old"), ClassId("__main__", "Line", "new")
    with pytest.warns(
        UserWarning, match="If the actor has the newer version, update this program: .* downgrade"
    ):
        changed_classes.warn_once("shop", [conflict])
