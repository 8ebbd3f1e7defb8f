"""An edit after which stored keys cannot be looked up, or do not load, is refused with a remedy that works."""

import pytest

from superlearner.errors import ReloadFailed
from superlearner.pickling.objects.shapes import Shape

IMPORTS = "import collections, enum, typing, superlearner as sl\nfrom dataclasses import dataclass\n"
MODEL = "@dataclass(frozen=True)\nclass Sku:\n    code: str\n"
BY_IDENTITY = MODEL.replace("frozen=True", "frozen=True, eq=False")
INIT = "class Sku:\n    def __init__(self, code): self.code = code\n"
EQ = "    def __eq__(self, other): return self.code == other.code\n"
HASH = "    def __hash__(self): return hash(self.code)\n"
PLAIN = INIT + EQ + HASH
STOCK = """
@dataclass(frozen=True)
class Bin:
    sku: object
class Stock:
    def __init__(self, region=None): self.counts = {container}
    def add(self, n):
        key = {key}
        self.counts[key] = self.counts.get(key, 0) + n
        return list(self.counts.values())
"""


def shown(error):
    """Return the lines of a traceback that name an error and its causes."""
    cause = "" if error.__cause__ is None else shown(error.__cause__)
    return f"{cause}\n{type(error).__module__}: {error}"


def open_stock(cluster, cell, sku, container="{}", key="Sku('tea')"):
    """Return an actor that has counted 100, and a function that reloads it with other source code."""

    def reload(edited, **options):
        cluster.sandbox("stock").reload(cell(edited).Stock, **options)

    stock = cluster.actor(
        cell(IMPORTS + sku + STOCK.format(container=container, key=key)).Stock, name="stock"
    )
    stock.add(100).result()
    return stock, reload


@pytest.mark.slow_after(1)
@pytest.mark.parametrize(
    ("before", "after", "options"),
    [
        (MODEL, BY_IDENTITY, {}),
        (MODEL, BY_IDENTITY, {"container": "sl.DurableDict()"}),
        (MODEL, BY_IDENTITY, {"container": "collections.Counter()"}),
        (MODEL, BY_IDENTITY, {"key": "(1, Bin(Sku('tea')))"}),
        (PLAIN, INIT, {}),
        (PLAIN, INIT + HASH, {}),
        (PLAIN, INIT + EQ + "    __hash__ = object.__hash__\n", {}),
        (PLAIN, INIT + EQ, {}),
    ],
    ids=["eq=False", "DurableDict", "Counter", "part", "neither", "no eq", "hash of object", "unhashable"],
)
def test_a_key_that_loses_its_equality_is_refused(cluster, cell, before, after, options):
    stock, reload = open_stock(cluster, cell, before, **options)
    with pytest.raises(ReloadFailed, match="Keep the __eq__ and __hash__"):
        reload(after)
    assert stock.add(1).result() == [101]
    reload(before + "    def label(self): ...\n")
    assert stock.add(1).result() == [102]


@pytest.mark.slow
def test_keys_may_be_meant_to_compare_by_identity(cluster, cell):
    stock, reload = open_stock(cluster, cell, MODEL)
    reload(BY_IDENTITY, accept_edits=["Sku"])
    assert stock.add(1).result() == [100, 1]


@pytest.mark.slow
def test_a_class_that_no_key_compares_may_lose_its_equality(cluster, cell):
    holder = "class Shelf:\n    def __init__(self): self.sku = Sku('tea')\n"
    stock, reload = open_stock(cluster, cell, MODEL + holder, "{Shelf(): Sku('tea').code}", "'tea'")
    reload(BY_IDENTITY)
    assert stock.add(1).result() == ["tea", 101]


@pytest.mark.slow
def test_a_renamed_attribute_of_a_key_is_moved_in_its_setstate(cluster, cell):
    stock, reload = open_stock(cluster, cell, PLAIN)
    renamed = PLAIN.replace(".code", ".name")
    with pytest.raises(ReloadFailed, match=r"AttributeError.*move its value in the __setstate__") as refused:
        reload(renamed)
    assert "superlearner.otp" not in shown(refused.value)
    reload(renamed + "    def __setstate__(self, saved): self.name = saved.get('name', saved.get('code'))\n")
    assert stock.add(1).result() == [101]


@pytest.mark.slow
def test_a_key_of_another_kind_gets_another_name_and_is_converted_by_its_holder(cluster, cell):
    stock, reload = open_stock(cluster, cell, MODEL)
    with pytest.raises(ReloadFailed, match="give the new class another name") as refused:
        reload("class Sku(typing.NamedTuple):\n    code: str\n")
    assert "superlearner.otp" not in shown(refused.value)
    reload(
        MODEL
        + "class Item(typing.NamedTuple):\n    code: str\n"
        + STOCK.format(container="{}", key="Item('tea')")
        + "    def __setstate__(self, saved):\n"
        + "        self.counts = {Item(k.code) if isinstance(k, Sku) else k: n for k, n in saved['counts'].items()}\n"
    )
    assert stock.add(1).result() == [101]


@pytest.mark.slow
def test_a_removed_member_is_kept_as_an_alias(cluster, cell):
    stock, reload = open_stock(cluster, cell, "class Sku(enum.Enum):\n    TEA = 'tea'\n")
    renamed = "class Sku(enum.Enum):\n    CHAI = 'tea'\n"
    with pytest.raises(ReloadFailed, match="TEA = NEW_NAME") as refused:
        reload(renamed)
    assert "superlearner.otp" not in shown(refused.value)
    reload(renamed + "    TEA = CHAI\n")
    assert stock.add(1).result() == [101]


@pytest.mark.slow
def test_an_entity_that_does_not_fit_has_the_remedy_too(cluster, cell):
    stock = cell(IMPORTS + PLAIN + STOCK.format(container="{}", key="Sku('tea')")).Stock
    cluster.actors(stock, name="stocks", shards=1)["north"].add(1).result()
    stock = cell(PLAIN.replace(".code", ".name")).Stock
    with pytest.raises(ReloadFailed, match=r"north.*move its value in the __setstate__"):
        cluster.actors(stock, name="stocks", shards=1, if_exists="reload")


UPPER = "    def __post_init__(self): object.__setattr__(self, 'code', self.code.upper())\n"
NORMALISES = "    def __setstate__(self, saved): object.__setattr__(self, 'code', saved['code'].upper())\n"


@pytest.mark.slow_after(1)
@pytest.mark.parametrize(
    ("before", "after", "options"),
    [
        (MODEL, MODEL + UPPER, {}),
        (MODEL, MODEL + UPPER, {"container": "sl.DurableDict()", "key": "(1, Bin(Sku('tea')))"}),
        (MODEL + UPPER.replace("upper", "title"), MODEL + UPPER, {}),
        (PLAIN, PLAIN.replace("= code\n", "= code.upper()\n"), {}),
    ],
    ids=["new", "part", "edited", "__init__"],
)
def test_a_key_with_another_constructor_is_refused_until_a_hook_normalises_it(
    cluster, cell, before, after, options
):
    stock, reload = open_stock(cluster, cell, before, **options)
    with pytest.raises(ReloadFailed, match=r"constructor of Sku has changed.*Sku.__setstate__"):
        reload(after)
    assert stock.add(1).result() == [101]
    reload(after + NORMALISES)
    assert stock.add(1).result() == [102]


HELPER = "CASE = 'lower'\ndef normalised(code): return getattr(code, CASE)()\n"
WITH_HELPER = {
    "__post_init__": MODEL + UPPER.replace("self.code.upper()", "normalised(self.code)"),
    "method": PLAIN.replace("= code\n", "= self.clean(code)\n")
    + "    def clean(self, code): return normalised(code)\n",
    "own __init__": MODEL
    + "    def __init__(self, code): object.__setattr__(self, 'code', normalised(code))\n",
    "converter": (
        "import attrs\n@attrs.frozen(slots=False)\nclass Sku:\n"
        "    code: str = attrs.field(converter=normalised)\n"
    ),
    "validator": (
        "import pydantic\n@pydantic.dataclasses.dataclass(frozen=True)\nclass Sku:\n    code: str\n"
        "    @pydantic.field_validator('code')\n    @classmethod\n    def clean(cls, code): return normalised(code)\n"
    ),
    "annotation": (
        "import pydantic\n@pydantic.dataclasses.dataclass(frozen=True)\nclass Sku:\n"
        "    code: typing.Annotated[str, pydantic.AfterValidator(normalised)]\n"
    ),
}


@pytest.mark.slow_after(1)
@pytest.mark.parametrize(
    "edit", [("CASE)()", "CASE)().upper()"), ("lower", "upper")], ids=["helper", "constant"]
)
@pytest.mark.parametrize("sku", WITH_HELPER.values(), ids=WITH_HELPER)
def test_an_edit_of_what_a_constructor_uses_is_refused_too(cluster, cell, sku, edit):
    stock, reload = open_stock(cluster, cell, HELPER + sku)
    reload(HELPER + sku + "    def label(self): ...\n")
    reload(HELPER + sku)
    with pytest.raises(ReloadFailed, match=r"constructor of Sku has changed.*Sku.__setstate__"):
        reload(HELPER.replace(*edit) + sku)
    assert stock.add(1).result() == [101]
    reload(HELPER.replace(*edit) + sku + NORMALISES)
    assert stock.add(1).result() == [102]


def test_stored_keys_are_hashed_again_after_an_edit_of_what_the_hash_uses(cluster, cell):
    sku = INIT + EQ + HASH.replace("self.code", "normalised(self.code)")
    stock, reload = open_stock(cluster, cell, HELPER + sku)
    reload(HELPER.replace("lower", "upper") + sku)
    assert stock.add(1).result() == [101]


@pytest.mark.slow
def test_a_constructor_that_only_validates_is_accepted(cluster, cell):
    stock, reload = open_stock(cluster, cell, MODEL)
    reload(MODEL + "    def __post_init__(self): assert self.code\n", accept_edits=["Sku"])
    assert stock.add(1).result() == [101]


@pytest.mark.slow
def test_a_class_that_is_no_key_may_get_another_constructor(cluster, cell):
    stock, reload = open_stock(cluster, cell, MODEL, "{'sku': Sku('tea')}", "'tea'")
    reload(MODEL + UPPER)
    assert stock.add(1).result()[1] == 101


def test_a_constructor_has_the_names_of_its_nested_code():
    """Python 3.12 inlines comprehensions, which must not look like an edit since 3.11."""

    class Tags(tuple):
        __slots__ = ()

        def __new__(cls, tags):
            return tuple.__new__(cls, (tag.lower() for tag in tags))

    assert Shape.of(Tags).constructor == ("__new__", "lower", "tuple")
