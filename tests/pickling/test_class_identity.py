"""One definition is one class, and its variables are merged; test_two_programs.py uses real processes."""

import io
import pickle
import uuid
from types import SimpleNamespace
from unittest import mock

import cloudpickle
import pytest

from superlearner.otp._processes.kernel import RestoredClasses
from superlearner.otp._runtime import snapshot as _snapshot
from superlearner.pickling.classes import identity as _class_identity
from superlearner.pickling.classes.code_pickler import CodePickler
from superlearner.pickling.classes.reloads import reloading
from superlearner.pickling.classes.variables import unpickling
from superlearner.pickling.conversion.conversion import ConversionError, converted, converted_object, unified
from superlearner.sandbox.payloads import payload
from superlearner.testing import VirtualCluster
from tests.support.otp.class_kit import Side
from tests.support.otp.program_kit import host, without_hook

IMPORTS = "import abc, collections, dataclasses, enum, functools, math, typing\n"
DEFINITIONS = {
    "plain": "class C:\n    def f(self, x=1, *, y={'a', 'b', 'c'}): return math.sqrt(x)",
    "exception": "class C(KeyError):\n    def __str__(self): return super().__str__() * 1",
    "enum": "class C(enum.Enum):\n    A = 1\n    B = 2\n    DEFAULT = A",
    "flag": "class C(enum.IntFlag):\n    A = 1\n    B = 4",
    "dataclass": "@dataclasses.dataclass(frozen=True)\nclass C:\n    a: int = 1\n"
        "    b: list = dataclasses.field(default_factory=list)",
    "slots": "@dataclasses.dataclass(slots=True)\nclass C:\n    a: int = 1",
    "namedtuple": "C = collections.namedtuple('C', 'a1 b')",
    "typed tuple": "class C(typing.NamedTuple):\n    a: int = 1",
    "generic": "T = typing.TypeVar('T')\nclass C(typing.Generic[T]):\n    def f(self, x: T) -> T: return x + 1",
    "abstract": "class C(abc.ABC):\n    @property\n    @abc.abstractmethod\n    def f(self): return 1",
    "base": "class B:\n    def f(self): return 1\nclass C(B): pass",
    "metaclass": "class M(type):\n    def f(cls): return 1\nclass C(metaclass=M): pass",
    "nested": "class O:\n    class C(Exception):\n        def f(self): return 1\nC = O.C",
    "cached": "class C:\n    @functools.cache\n    def f(self): return 1",
    "decorated": "def times(n):\n    return lambda f: lambda self: n * f(self)\n"
        "class C:\n    @times(1)\n    def f(self): return 5",
    "closure": "def make(n):\n    class C:\n        def f(self): return n\n    return C\nC = make([1])",
    "attribute": "def make(n):\n    class C:\n        N = n\n        def f(self): pass\n    return C\nC = make(1)",
}  # fmt: skip
each_definition = pytest.mark.parametrize("source", DEFINITIONS.values(), ids=DEFINITIONS)


@pytest.fixture(autouse=True)
def no_foreign_classes():
    with mock.patch.object(_class_identity, "foreign", type(_class_identity.foreign)()):
        yield


def id_in(source):
    side = Side(IMPORTS + source)
    with side.active():
        return _class_identity.identify(side("C")).id[:3]


class OldPickler(cloudpickle.Pickler):
    dispatch_table = CodePickler.dispatch_table


def old_pickle(side, expression):
    """Return what release 0.2.0 would have stored: classes with random ids."""
    ids = {}
    with side.active(), mock.patch.object(cloudpickle.cloudpickle, "_get_or_create_tracker_id") as new_id:
        new_id.side_effect = lambda cls: ids.setdefault(cls, uuid.uuid4().hex)
        with without_hook():
            OldPickler(file := io.BytesIO()).dump(side(expression))
        return file.getvalue()


@each_definition
def test_the_id_depends_on_the_definition_but_not_on_its_position(source):
    assert (
        id_in(source)
        == id_in("\n\n" + source.replace("\n    ", "\n\n    "))
        != id_in(source.replace("1", "3"))
    )


def test_a_notebook_and_a_script_compile_the_same_definition():
    notebook = Side(IMPORTS)
    notebook.run(DEFINITIONS["plain"])  # without the imports, calls compile to other instructions
    with notebook.active():
        assert _class_identity.identify(notebook("C")).id[:3] == id_in(DEFINITIONS["plain"])


@each_definition
def test_a_copy_from_an_earlier_release_has_the_id_of_its_definition(source):
    pickled = old_pickle(Side(IMPORTS + source), "C")
    with host().active():
        assert _class_identity.identify(pickle.loads(pickled)).id[:3] == id_in(source)


@pytest.mark.slow_after(2)
@each_definition
def test_class_round_trips_unchanged(source):
    program, sandbox = Side(IMPORTS + source), Side()
    before = dict(vars(program("C")))
    program.send("C", sandbox)
    sandbox.send("got", program)
    assert program("got is C")
    assert all(vars(program("C"))[name] is value for name, value in before.items())


def test_identical_classes_of_one_factory_stay_distinct():
    program, sandbox = Side("def make():\n    class C: pass\n    return C\nA, B = make(), make()"), Side()
    program.send("B", sandbox, "b")
    program.send("A", sandbox, "a")
    sandbox.send("a, b", program)
    assert program("got == (A, B)")


def test_rerunning_a_cell_keeps_the_class_and_editing_it_is_reported():
    notebook, sandbox = Side(IMPORTS + DEFINITIONS["enum"]), Side()
    notebook.send("C.A", sandbox, "stored")
    notebook.run(DEFINITIONS["enum"])
    assert sandbox.send("stored", notebook) == notebook.send("C.A", sandbox) == []
    assert notebook("got is C.A")
    assert sandbox("got is stored")
    notebook.run(DEFINITIONS["enum"].replace("2", "3"))
    assert sandbox.send("stored", notebook) == notebook.send("C.B", sandbox) == ["C"]
    assert sandbox("got.value") == 3


def test_a_cell_that_was_rerun_before_the_first_cluster_keeps_its_class():
    source = "@dataclasses.dataclass(frozen=True)\nclass Sku:\n    code: str"
    notebook, sandbox = Side(IMPORTS + source + "\nfirst = Sku('tea')"), Side()
    notebook.run(source)
    notebook.module._ih = ["", source, source]
    with notebook.active(), VirtualCluster(1):
        pass
    assert notebook.send("{first: 100}", sandbox, "counts") == notebook.send("Sku('tea')", sandbox) == []
    assert sandbox("counts.get(got)") == 100


def test_a_changed_class_is_not_reported_if_its_older_version_is_unused():
    notebook, sandbox = Side("class C:\n    def f(self): return 1"), Side()
    notebook.send("C()", sandbox)
    sandbox.run("del got")
    notebook.run("class C:\n    def f(self): return 2")
    assert notebook.send("C()", sandbox) == []


SHOP = """
RATE, SEEN, MISSING = 1, {"a", "b"}, object()
def fee(): return RATE
class Unit: pass
class Shop:
    count, METRE = 0, Unit()
    def __init__(self): self.price, self.unit = MISSING, Shop.METRE
    def look(self): return self.count, fee(), len(SEEN)
    def unpriced(self): return self.price is MISSING and self.unit is Shop.METRE
    def sell(self):
        Shop.count += 1
        SEEN.add(Shop.count)
"""


@pytest.fixture
def sides():
    program, sandbox = Side(SHOP), Side()
    program.send("Shop()", sandbox, "shop")
    return program, sandbox


def test_senders_changes_reach_the_receiver(sides):
    program, sandbox = sides
    for change, seen in (("RATE = 2", (0, 2, 2)), ("Shop.count = 5", (5, 2, 2)), ("RATE = 1", (5, 1, 2))):
        program.run(change)
        program.send("Shop()", sandbox)
        assert sandbox("shop.look()") == seen
    sandbox.run("shop.sell(); type(shop).added = 1")
    sandbox.send("shop", program)
    assert program("got.look(), Shop.added") == ((6, 1, 3), 1)


def test_a_message_keeps_the_changes_of_the_receiver(sides):
    program, sandbox = sides
    sandbox("shop.sell()")
    sandbox.send("shop", program)
    sandbox("shop.sell()")
    for sender in (program, Side(SHOP)):
        sender.send("Shop()", sandbox)
        assert sandbox("shop.look()") == (2, 1, 4)
    program.run("RATE = 7")
    sandbox.send("shop", program)
    assert program("got.look()") == (2, 7, 4)


def test_sandbox_globals_reach_the_class_but_not_its_module(sides):
    program, sandbox = sides
    sandbox("shop.sell()")
    sandbox.send("shop", program)
    assert program("got.look(), len(SEEN), type(got) is Shop, got.unpriced()") == ((1, 1, 3), 2, True, True)
    for rate in (2, 3, 3, 3, 4):
        program.run(f"RATE = {rate}")
        program.send("Shop()", sandbox)
        assert sandbox("shop.look()") == (1, rate, 3)


def test_a_change_that_another_class_has_sent_can_be_reverted():
    program, sandbox = Side(SHOP + "class Till:\n    def look(self): return RATE"), Side()
    for _ in range(3):  # its pickle is reused
        program.send("Shop(), Till()", sandbox, "both")
    for rate, sent in ((2, "Till()"), (1, "Shop()")):
        program.run(f"RATE = {rate}")
        program.send(sent, sandbox)
        assert sandbox("both[1].look()") == rate


def test_a_reused_pickle_does_not_keep_an_object_with_a_finalizer():
    program = Side(
        "import weakref\nclass P: pass\np = P(); alive = weakref.ref(p)\nclass C:\n    def f(self): p"
    )
    for _ in range(3):
        program.send("C()", Side())
    program.run("del p; import gc; gc.collect()")
    assert program("alive()") is None


def test_attrs_class_keeps_its_id_despite_a_salted_hash():
    def program(salt):
        with mock.patch("attr._make.hash", return_value=salt, create=True):
            return Side("import attrs\n@attrs.frozen\nclass C:\n    a: int")

    first, second, sandbox = program(1), program(2), Side()
    assert first("hash(C(1))") != second("hash(C(1))")
    first.send("{C(1): 'kept'}", sandbox, "stored")
    assert second.send("C(1)", sandbox) == []
    assert sandbox("stored[got]") == "kept"


def test_new_helper_code_arrives_and_keeps_the_changes_of_the_receiver(sides):
    program, sandbox = sides
    sandbox("shop.sell()")
    program.run("def fee(): return RATE + BONUS\nBONUS = 10")
    program.send("Shop()", sandbox)
    assert sandbox("shop.look()") == (1, 11, 3)


def test_each_program_keeps_its_own_settings(sides):
    first, sandbox = sides
    second = Side(SHOP + "RATE = 2")
    for sender, rate in ((second, 2), (first, 1), (second, 2)):
        sender.send("Shop()", sandbox)
        assert sandbox("got.look()[1]") == rate
    second.run("RATE = 3")
    second.send("Shop()", sandbox)
    sandbox.send("shop", first)
    assert first("RATE") == 1


def test_second_programs_settings_reach_only_its_classes():
    source, sandbox = SHOP + "class Till:\n    def look(self): return RATE\n", Side()
    Side(source).send("Shop(), Till()", sandbox, "both")
    Side(source + "RATE = 2").send("Till()", sandbox)
    assert sandbox("both[0].look()[1], got.look()") == (1, 2)


def test_constants_keep_their_identity(sides):
    _, sandbox = sides
    second = Side(SHOP)
    second.send("Shop()", sandbox)
    sandbox.send("shop", second)
    assert sandbox("shop.unpriced() and got.unpriced()")
    assert second("got.unpriced()")


def test_a_class_attribute_may_be_a_dense_graph():
    program, sandbox = Side("class Node: pass\nNode.all = {Node() for _ in range(30)}"), Side()
    program.run("for node in Node.all: node.edges = set(Node.all)")
    program.send("Node", sandbox)
    assert sandbox("len(got.all)") == 30


def test_a_restored_sandbox_keeps_its_changes(sides):
    program, sandbox = sides
    sandbox("shop.sell()")
    with sandbox.active():
        checkpoint = _snapshot.dumps(sandbox("shop"))
    restored = Side()
    program.send("Shop", restored)  # the application
    with restored.active():
        shop = _snapshot._load(SimpleNamespace(restored_classes=RestoredClasses()), checkpoint, {})
    Side(SHOP).send("Shop()", restored)
    assert (shop.look(), shop.unpriced(), type(shop)) == ((1, 1, 3), True, restored("type(got)"))


ORDERS = IMPORTS + """
class Status(enum.Enum):
    OPEN, DONE = 1, 2
class Right(enum.Flag):
    READ, WRITE = 1, 2
@dataclasses.dataclass(frozen=True)
class Order:
    number: int
class Late(Exception):
    def days(self): return 1
class Shop:
    limit = 1
    def __init__(self):
        self.orders, self.errors, self.log = {Order(1): Status.OPEN}, (Late(),), []
        self.index = collections.defaultdict(Late, all={Right.READ | Right.WRITE}, owner=self)
    def look(self):
        same = self.orders == {Order(1): Status.OPEN}, self.index["all"] == {Right.READ | Right.WRITE}
        return *same, type(self.errors[0]) is type(self.index["new"]) is Late, self.index["owner"] is self
"""  # fmt: skip


def reload(old, new, prepare="pass"):
    """Return an object of the source `old` in a sandbox, and the result of reloading it with `new`."""
    sandbox, deployer = Side(), Side(new)
    Side(old).send("Shop", sandbox)
    sandbox.run(f"shop = got(); {prepare}")
    with deployer.active():
        application = payload.dumps(deployer("Shop"))
    try:
        with sandbox.active(), reloading() as reloaded:
            with unpickling(reloaded):
                cls = payload.loads(application)
            return sandbox("shop"), converted_object(sandbox("shop"), cls)
    except ConversionError as error:
        return sandbox("shop"), error


@pytest.mark.slow_after(1)
@pytest.mark.parametrize(
    "edit",
    [("", ""), ("1, 2", "2, 4"), ("number: int", "number: int\n    note: str = ''"), ("return 1", "return 2"),
     ("limit = 1", "def new(self): pass")],
    ids=["nothing", "enums", "dataclass", "exception", "actor"],
)  # fmt: skip
def test_a_reload_converts_stored_objects_and_copies_no_others(edit):
    old, new = reload(ORDERS, ORDERS.replace(*edit))
    assert new.look() == (True,) * 4
    assert new.log is old.log


@pytest.mark.slow_after(1)
@pytest.mark.parametrize(
    ("edit", "reason"),
    [
        (("OPEN, DONE", "NEW, DONE"), "Status.OPEN"),
        (("number: int", "number: int\n    note: str"), "note"),
        (
            ("number: int", "number: int = dataclasses.field(compare=False)"),
            "2 keys of a dict would become 1",
        ),
    ],
)
def test_a_reload_that_would_lose_data_changes_nothing(edit, reason):
    new = ORDERS.replace(*edit).replace("limit = 1", "limit = 2")
    old, error = reload(ORDERS, new, "key = type(*shop.orders); shop.more = {key(1): 1, key(2): 2}")
    assert reason in str(error)
    assert (old.look(), old.limit) == ((True,) * 4, 1)


def test_a_local_runtime_converts_to_the_classes_of_a_rerun_cell():
    notebook = Side(ORDERS + "shop = Shop()")
    notebook.run(ORDERS)
    with notebook.active():
        assert converted(notebook("shop")).look() == (True,) * 4


@pytest.mark.parametrize(("number", "unifies"), [(2, True), (1, False)])
def test_copies_in_an_old_checkpoint_are_unified_unless_keys_collide(number, unifies):
    first, second = (
        old_pickle(Side(ORDERS), "Shop()"),
        old_pickle(Side(ORDERS), f"{{Order({number}): Status.DONE}}"),
    )
    sandbox, alerts = host(), []
    with sandbox.active():
        shop = pickle.loads(first)
        shop.orders |= pickle.loads(second)
        shop = unified(shop, alerts.append)
        checkpoint = _snapshot.dumps(shop)
    with Side().active():
        orders = pickle.loads(checkpoint).orders
    assert (len(orders), len(set(map(type, orders))), len(alerts)) == ((2, 1, 0) if unifies else (2, 2, 1))


def test_a_reload_converts_the_objects_in_an_array_and_keeps_a_lock():
    source = ORDERS.replace(
        "self.index =", "self.table = [numpy.array([Status.OPEN]), threading.Lock()]; self.index ="
    )
    source = "import numpy, threading\n" + source
    old, new = reload(source, source.replace("1, 2", "2, 4"))
    assert (old.table[0][0].value, new.table[0][0].value, new.table[1]) == (1, 2, old.table[1])
