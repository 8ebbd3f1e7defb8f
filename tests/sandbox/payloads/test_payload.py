"""Serialisation of values, by reference or by value."""

import functools
import importlib
import itertools
import pickle
import subprocess
import sys
import threading
from fractions import Fraction

import pytest

from superlearner.core.spec import Resources
from superlearner.errors import NoProcess, NotSerializable, ProcessDied, SuperlearnerError
from superlearner.otp import Exit
from superlearner.sandbox.payloads import by_value, payload
from superlearner.sandbox.payloads.payload import LONGEST_TEXT, dumps, dumps_error, loads


class Shelf:
    def __init__(self, books):
        self.books = books


def double(x):
    return 2 * x


@pytest.mark.parametrize(
    "value", [None, 1, "text", ("a", [1, {"b": 2.5}]), Fraction(1, 3), Resources(memory=4096)]
)
def test_plain_values_and_library_objects_go_by_reference(value):
    assert loads(dumps(value)) == value
    assert dumps(value) == pickle.dumps(value, 5)


def test_plain_data_skips_local_module_search(monkeypatch):
    monkeypatch.setattr(payload, "local_modules", None)
    assert loads(dumps({"ids": [1, "__main__"]})) == {"ids": [1, "__main__"]}


def test_local_module_is_loadable_where_it_is_missing():
    program = "import sys, pickle; print(pickle.load(sys.stdin.buffer)(21))"
    done = subprocess.run(
        [sys.executable, "-c", program], input=dumps(double), capture_output=True, check=True
    )
    assert done.stdout.splitlines() == [b"42"]


def test_class_pickled_by_value_round_trips():
    assert type(loads(dumps(Shelf([1])))) is Shelf


def test_pickling_error_names_object_and_cause():
    with pytest.raises(NotSerializable, match=r"the request.*lock"):
        dumps(threading.Lock())
    with pytest.raises(
        NotSerializable, match=r"cannot be unpickled here: ModuleNotFoundError.*Install the same packages"
    ):
        loads(b"cnowhere\nthing\n.")


def chain(length):
    return functools.reduce(lambda rest, item: [item, rest], range(length), None)


class Unloadable:
    def __getstate__(self):
        return ["no dict"]


class Reduced(Unloadable):
    def __reduce__(self):
        return Reduced, ()


@pytest.mark.parametrize(
    ("make", "advice", "remedy"),
    [
        (lambda: (n for n in range(3)), "use a list of its items", lambda: [0, 1, 2]),
        (lambda: itertools.batched("abc", 2, strict=False), "use a list of its items", lambda: [("a", "b")]),
        (Unloadable, "give its class a __reduce__", Reduced),
        (lambda: chain(200_000), "keep the parts of a long chain in a list", lambda: list(range(200_000))),
    ],
    ids=["generator", "itertools", "unloadable", "deep"],
)
def test_the_advice_fits_the_cause(make, advice, remedy):
    with pytest.raises(NotSerializable, match=advice) as caught:
        loads(dumps(make(), "the application"), "the application")
    assert "locks" not in str(caught.value)
    assert type(loads(dumps(remedy()))) is type(remedy())


def test_an_error_keeps_its_cause_and_its_traceback():
    error = ProcessDied("it crashed", "counter")
    with pytest.raises(KeyError) as caught:
        {}["shelf"]
    error.__cause__ = caught.value
    back = loads(dumps_error(error))
    assert (type(back), back.reason, back.target) == (ProcessDied, "it crashed", "counter")
    assert isinstance(back.__cause__, KeyError)
    assert "test_an_error_keeps" in back.__notes__[0]


class Picky(Exception):
    def __init__(self, text):
        super().__init__(text)
        self.lock = threading.Lock()


class HttpError(Exception):
    def __init__(self, status, text):
        super().__init__(text)
        self.status = status


class Mute(Exception):
    def __str__(self):
        raise RuntimeError("broken")


def test_unloadable_error_is_sent_as_string():
    back = loads(dumps_error(Picky("1 and 2")))
    assert type(back) is SuperlearnerError
    assert "Picky: 1 and 2" in str(back)


def test_an_error_whose_init_takes_other_arguments_keeps_its_class():
    error = HttpError(404, "not found")
    error.__cause__ = LookupError("no page")
    back = loads(dumps_error(error))
    assert (type(back), back.status, str(back)) == (HttpError, 404, "not found")
    assert isinstance(back.__cause__, LookupError)
    assert len(dumps_error(HttpError(404, "x" * 10_000_000))) < 4 * LONGEST_TEXT


@pytest.mark.slow_after(1)
@pytest.mark.parametrize(
    "error", [Mute(), ValueError(threading.Lock()), KeyError("x" * 10_000_000)], ids=type
)
def test_every_error_is_picklable(error):
    data = dumps_error(error)
    assert isinstance(loads(data), BaseException)
    assert len(data) < 4 * LONGEST_TEXT


def test_long_error_keeps_class_and_reports_exit_once():
    error = ProcessDied(Exit(ValueError("x" * 10_000_000), "..."), "counter")
    error.__cause__ = error.reason.reason
    back = loads(dumps_error(error))
    assert str(back).startswith("'counter' died before replying: ValueError: xxx")
    assert str(back).count("died before") == 1
    assert "more characters)" in str(back)
    assert type(back.__cause__) is ValueError
    assert len(str(back.__cause__)) < 2 * LONGEST_TEXT


def test_library_errors_round_trip():
    assert str(loads(dumps_error(NoProcess("shop/counter")))) == str(NoProcess("shop/counter"))


def test_module_on_added_path_is_pickled_by_value(tmp_path, monkeypatch):
    (tmp_path / "elsewhere_module.py").write_text("def triple(x):\n    return 3 * x\n")
    monkeypatch.syspath_prepend(tmp_path)
    triple = importlib.import_module("elsewhere_module").triple
    program = "import sys, pickle; print(pickle.load(sys.stdin.buffer)(14))"
    done = subprocess.run(
        [sys.executable, "-c", program], input=dumps(triple), capture_output=True, check=True
    )
    assert done.stdout.splitlines() == [b"42"]


@pytest.mark.slow
def test_wrapped_notebook_functions_keep_their_wrappers():
    program = """
import functools, sys
from superlearner.sandbox.payloads.payload import dumps

@functools.lru_cache(maxsize=7)
def fib(n):
    return n if n < 2 else fib(n - 1) + fib(n - 2)

@functools.singledispatch
def half(n):
    return n / 2

@half.register
def _(text: str):
    return text[: len(text) // 2]

sys.stdout.buffer.write(dumps((fib, half)))
"""
    done = subprocess.run([sys.executable, "-c", program], capture_output=True, check=True)
    fib, half = loads(done.stdout)
    assert (fib(90), fib.cache_parameters()["maxsize"]) == (2880067194370816120, 7)
    assert (half(3), half("abcd")) == (1.5, "ab")


def test_code_of_another_python_is_refused_with_both_versions(monkeypatch):
    with monkeypatch.context() as then:
        then.setattr(by_value, "VERSION", (3, 9))
        data = dumps(double)
    here = "{}.{}".format(*sys.version_info)
    with pytest.raises(NotSerializable, match=f"pickled by Python 3.9, but this process runs Python {here}"):
        loads(data)


@pytest.mark.slow
def test_module_with_lock_is_importable_only_in_its_sandbox(tmp_path, monkeypatch):
    (tmp_path / "shop_with_a_lock.py").write_text(
        "import threading\nLOCK = threading.Lock()\ndef price():\n    with LOCK:\n        return 42\n"
    )
    monkeypatch.syspath_prepend(str(tmp_path))
    data = dumps(importlib.import_module("shop_with_a_lock").price)
    program = "import sys, pickle; print(pickle.load(sys.stdin.buffer)())"
    elsewhere = subprocess.run([sys.executable, "-c", program], input=data, capture_output=True, check=False)
    assert b"No module named 'shop_with_a_lock'" in elsewhere.stderr, "a scheduler could, and its workers not"
    program = f"from {by_value.__name__} import import_from_senders; import_from_senders(); {program}"
    sandbox = subprocess.run([sys.executable, "-c", program], input=data, capture_output=True, check=True)
    assert sandbox.stdout.splitlines() == [b"42"]


_IN_A_SANDBOX = """
import sys
from pathlib import Path
from superlearner.pickling.classes import identity as _class_identity
from superlearner.otp._runtime import snapshot as _snapshot
from superlearner.sandbox import by_value, payload

payload.pickle_modules_by_reference()
by_value.import_from_senders()
shop = payload.loads(sys.stdin.buffer.read())
Path("prices_beside.py").write_text("VALUE = 2  # of another length: bytecode is known by time and size")
"""


@pytest.fixture
def in_a_sandbox(tmp_path, monkeypatch):
    """Return a function that sends a shop to a sandbox on this machine, edits a module of it, and runs a program."""
    (tmp_path / "prices_beside.py").write_text("VALUE = 1")
    (tmp_path / "shop_beside.py").write_text(
        "import prices_beside\nclass Shop:\n    def price(self):\n        return prices_beside.VALUE\n"
    )
    monkeypatch.chdir(tmp_path)
    monkeypatch.syspath_prepend(str(tmp_path))
    shop = dumps(importlib.import_module("shop_beside").Shop())

    def run(program):
        program = _IN_A_SANDBOX + program
        done = subprocess.run(
            [sys.executable, "-c", program], input=shop, capture_output=True, check=True, cwd=tmp_path
        )
        return done.stdout.decode().split()

    yield run
    for name in ("shop_beside", "prices_beside"):
        sys.modules.pop(name)


@pytest.mark.slow
@pytest.mark.parametrize("pickler", ["_snapshot.dumps", "payload.dumps"])
def test_sandbox_repickles_by_value_without_importing(in_a_sandbox, pickler):
    program = f"print(payload.loads({pickler}(shop)).price(), 'shop_beside' in sys.modules)"
    assert in_a_sandbox(program) == ["1", "False"]


@pytest.mark.slow
@pytest.mark.parametrize("pickler", ["_snapshot.dumps", "payload.dumps"])
def test_module_that_gained_a_generator_is_pickled_by_name(in_a_sandbox, pickler):
    program = f"""
type(shop).price.__globals__["prices_beside"].ROWS = (row for row in ())
pickled = {pickler}(shop)
_class_identity.registry().classes.clear()  # as in another process
print(payload.loads(pickled).price())
"""
    assert in_a_sandbox(program) == ["2"]
