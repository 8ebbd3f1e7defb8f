"""What Python 3.12 to 3.15 have added means the same in an actor, also after an undo, a restore and a reload."""

import sys
import types

import pytest

from superlearner.errors import NotSerializable
from superlearner.testing import VirtualCluster

needs_3_15 = pytest.mark.skipif(sys.version_info < (3, 15), reason="needs Python 3.15")

HEADER = """
import annotationlib, collections.abc, copy, dataclasses, functools, warnings
from typing import *
import pydantic
import superlearner as sl
"""
#: Follows a construct's source, which defines ``VALUE``, and ``describe``, which looks at such a value.
KEEPER = """
class Keeper:
    def __init__(self, value):
        self.value = value
        self.table = sl.DurableDict(key=value)

    def look(self, given):
        self.table["given"] = given
        return [describe(value) for value in (VALUE, given, self.value, self.table["key"])]

    def spoil(self):
        self.value = (item for item in ())
"""
CONSTRUCTS = {
    "class annotations": """
class Base:
    host: str
class Settings(Base):
    port: int = 80
    parent: Settings | None = None
VALUE = Settings()
def describe(value):
    return str(get_type_hints(type(value))), Settings.__annotations__["parent"] == Settings | None
""",
    "undefined names": """
class Till:
    count: int
    prices: list[Decimal]
    def pay(self, amount: Decimal, times: int): ...
type Price = Decimal | None
VALUE = Till()
def describe(value):
    hints = [annotationlib.get_annotations(one, format=annotationlib.Format.FORWARDREF) for one in (Till, Till.pay)]
    return hints[0]["count"], hints[1]["times"], hints[1]["amount"].__forward_arg__, Price.__name__
""",
    "alias": """
class Order: ...
type Orders = list[Order] | None
VALUE = Orders
def describe(value):
    return value is Orders, value.__value__ == list[Order] | None, value.__module__
""",
    "recursive generic alias": """
type Tree[T: int, *Ts, **P = ...] = T | list[Tree[T, *Ts, P]] | Callable[P, T]
VALUE = [Tree]
def describe(value):
    (tree,) = value
    leaf, branch, _ = get_args(tree.__value__)
    return str(tree.__value__), leaf is tree.__type_params__[0], leaf.__bound__, get_origin(*get_args(branch)) is Tree
""",
    "NewType": """
UserId = NewType("UserId", int)
@dataclasses.dataclass
class User:
    id: UserId
VALUE = {UserId: User(UserId(7))}
def describe(value):
    return value[UserId].id, dataclasses.fields(User)[0].type is UserId, UserId.__supertype__, repr(UserId)
""",
    "generic class": """
class Node[T: Node, K: (int, str) = str, **P = ...]:
    type Pair = tuple[T, K]
    def link[U: Node](self, other: U, *args: P.args, **kwargs: P.kwargs) -> Pair: ...
class Leaf(Node[Any, int, ...]): ...
VALUE = Leaf()
def describe(value):
    node, key, *_ = Node.__type_params__
    (other,) = value.link.__type_params__
    return str(Node.__type_params__), node.__bound__ is other.__bound__ is Node, key.__constraints__, key.__default__
""",
    "generic decorator": """
def doubled[**P](function: Callable[P, int]) -> Callable[P, int]:
    def call(*args: P.args, **kwargs: P.kwargs) -> int:
        return 2 * function(*args, **kwargs)
    return call
VALUE = [doubled(len)]
def describe(value):
    return value[0]("abc"), str(value[0].__annotations__)
""",
    "type variables with defaults": """
T, P, Ts = TypeVar("T", default=int, covariant=True), ParamSpec("P"), TypeVarTuple("Ts")
class Box(Generic[*Ts, P]): ...
VALUE = Box(), T
def describe(value):
    return str(Box.__parameters__), value[1].__default__, value[1].__covariant__
""",
    "model with an alias": """
type Json = int | list[Json]
class Page[T](pydantic.BaseModel):
    body: Json
    extra: T
VALUE = Page(body=[1, [2]], extra=3)
def describe(value):
    return value.model_dump(), Page(body=["4"], extra=5).body
""",
    "typed dict and named tuple": """
class Row[T](TypedDict):
    id: ReadOnly[int]
    note: NotRequired[T]
class Point[T](NamedTuple):
    x: T
VALUE = Point(Row(id=1))
def describe(value):
    return value.x, str(get_type_hints(Row)), Row.__readonly_keys__, str(get_type_hints(Point))
""",
    "template string": """
VALUE = t"{6 * 7!r:>4} seats, {f"{"nested"}"}"
def describe(value):
    return str(value), t"{value.values}".values
""",
    "decorators and helpers": """
@dataclasses.dataclass(frozen=True)
class Seat:
    row: int
    @override
    def __str__(self): return f"row {self.row}"
    @warnings.deprecated("use row", category=None)
    def line(self): return self.row
    @functools.cached_property
    def twice(self): return 2 * self.row
    @functools.singledispatchmethod
    def fits(self, other): return False
    @fits.register
    def _(self, other: int): return True
VALUE = Seat(1), functools.partial(pow, functools.Placeholder, 2)
def describe(value):
    seat, square = value
    try:
        int(seat)
    except TypeError, ValueError:
        return str(copy.replace(seat, row=square(3))), seat.line(), Seat(2).twice, seat.fits(1), seat.fits("")
""",
}
OF_3_15 = {
    "sentinel": """
VALUE = NOTHING = sentinel("NOTHING", repr="<nothing>")
def describe(value, default: int | NOTHING = NOTHING):
    return value is NOTHING is default, repr(value)
""",
    "sentinels with one name": """
_EMPTY = sentinel("EMPTY")
class Slot:
    EMPTY = sentinel("EMPTY")
VALUE = _EMPTY, Slot.EMPTY
def describe(value):
    return value[0] is _EMPTY, value[1] is Slot.EMPTY, value[0] is value[1]
""",
    "lazy import": """
lazy from statistics import mean
lazy import wsgiref.headers
lazy from absent_module import Client
class Marks:
    client: Client
    count: int
VALUE = Marks()
def describe(value):
    return mean([1, 3]), wsgiref.headers.Headers([("a", "b")])["a"]
""",
    "frozendict": """
class Item:
    price = 3
VALUE = frozendict(items=[Item()], sizes=frozendict(small=1))
def describe(value):
    return type(value), value["items"][0].price, {value["sizes"]}, [*row for row in ([1], [2])]
""",
    "closed typed dict": """
class Row(TypedDict, closed=True):
    kind: TypeForm[int]
class Extras(TypedDict, extra_items=str): ...
VALUE = Row
def describe(value):
    return value.__closed__, str(get_type_hints(value)), Extras.__extra_items__
""",
}


@pytest.fixture(params=["simulated", pytest.param("real", marks=pytest.mark.slow)])
def anywhere(request):
    if request.param == "real":
        yield request.getfixturevalue("cluster")
    else:
        with VirtualCluster() as cluster:
            yield cluster


@pytest.fixture
def run(monkeypatch):
    """Runs source as a script or a cell does; returns the module."""
    main = types.ModuleType("__main__")
    monkeypatch.setitem(sys.modules, "__main__", main)

    def run(source):
        exec(source, vars(main))
        return main

    run(HEADER)
    return run


@pytest.mark.parametrize(
    "source",
    [
        *(pytest.param(source, id=name) for name, source in CONSTRUCTS.items()),
        *(pytest.param(source, id=name, marks=needs_3_15) for name, source in OF_3_15.items()),
    ],
)
def test_a_construct_means_the_same_in_an_actor(source, anywhere, run, fresh):
    main = run(source + KEEPER)
    keeper = anywhere.actor(main.Keeper, main.VALUE, name=fresh)
    seen = keeper.look(main.VALUE).result()
    expected = [main.describe(main.VALUE)] * 4
    assert seen == expected
    assert main.describe(keeper.value) == expected[0]

    with pytest.raises(NotSerializable):  # which undoes the call
        keeper.spoil().result()
    anywhere.sandbox(fresh).restart()
    assert keeper.look(main.VALUE).result() == expected

    main = run(source + KEEPER + "    def added(self): ...")
    keeper = anywhere.actor(main.Keeper, main.VALUE, name=fresh, if_exists="reload")
    keeper.added().result()
    assert keeper.look(main.VALUE).result() == expected


PARSER = """
type Port = {alias}
class Parser:
    host: {annotation}
    def kinds(self):
        return Port.__value__, Parser.__annotations__["host"]
"""


def test_an_edited_alias_counts_as_an_edit_and_a_reload_brings_the_annotations(anywhere, run, fresh):
    for alias, annotation in [(int, str), (float, bytes)]:
        main = run(PARSER.format(alias=alias.__name__, annotation=annotation.__name__))
        parser = anywhere.actor(main.Parser, name=fresh, if_exists="reload")
        assert parser.kinds().result() == (alias, annotation)


UNSENDABLE = {
    "local sentinel": (
        "def marker(): return sentinel('GONE')\nVALUE = [marker()]",
        r"the sentinel GONE is neither a global.*Assign it at the top level",
        "VALUE = sentinel('GONE')",
    ),
    "failed lazy import": (
        "lazy import absent_module\ndef VALUE(): return absent_module",
        r"No module named 'absent_module'.*import it inside the function",
        "def VALUE():\n    import absent_module",
    ),
}


@needs_3_15
@pytest.mark.parametrize(("source", "message", "remedy"), UNSENDABLE.values(), ids=UNSENDABLE)
def test_what_cannot_be_sent_is_refused_with_its_remedy(source, message, remedy, run):
    main = run(source + KEEPER)
    with VirtualCluster() as cluster:
        with pytest.raises(NotSerializable, match=message):
            cluster.actor(main.Keeper, 1)
        run(remedy + "\ndescribe = bool")
        assert cluster.actor(main.Keeper, 1).look(1).result() == [True] * 4


@needs_3_15
@pytest.mark.slow
def test_a_lazily_imported_module_beside_the_script_is_sent_with_the_class(programs, fresh):
    program, _ = programs
    file = program.folder / "lazy_rates.py"
    file.write_text("lazy from math import floor\ndef tax(price): return floor(price / 5)")
    program.run("lazy import lazy_rates\nclass Till:\n    def tax(self, price): return lazy_rates.tax(price)")
    program.run(f"importlib.invalidate_caches(); till = cluster.actor(Till, name={fresh!r})")
    file.unlink()
    program.run(f"cluster.sandbox({fresh!r}).restart()")
    assert program("till.tax(12).result()") == "2"


LAUNCHER = """
import multiprocessing
from concurrent.futures import ProcessPoolExecutor

def report(pipe): pipe.send(7)

class Launcher:
    def process(self, method=None):
        receiver, sender = multiprocessing.Pipe()
        process = multiprocessing.get_context(method).Process(target=report, args=(sender,))
        process.start()
        process.join()
        return receiver.recv()

    def pool(self, function=report):
        with ProcessPoolExecutor(1) as pool:
            return pool.submit(function, -7).result()
"""


@pytest.mark.slow
@pytest.mark.parametrize(("method", "remedy"), [("process", "fork"), ("pool", abs)])
def test_a_child_process_that_cannot_get_the_scripts_function_says_what_to_do(method, remedy, cluster, run):
    launch = getattr(cluster.actor(run(LAUNCHER).Launcher), method)
    with pytest.raises(Exception, match=r"installed module.*start method 'fork'"):
        launch().result()
    assert launch(remedy).result() == 7
