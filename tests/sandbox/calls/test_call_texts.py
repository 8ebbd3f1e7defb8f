"""An actor's arguments and results are described from their pickles, without running any of their code."""

import enum
from collections import Counter
from dataclasses import dataclass, field
from datetime import date
from http import HTTPStatus
from typing import NamedTuple
from urllib.parse import urldefrag

import pytest

from superlearner.sandbox.calls.actor_messages import Invoke
from superlearner.sandbox.calls.call_texts import reply_text, request_text
from superlearner.sandbox.payloads.payload import dumps_error, dumps_message


def text_of(*args):
    return request_text(Invoke("f", dumps_message((args, {}))))


@pytest.mark.parametrize(
    ("value", "text"),
    [
        ({"tea": [1, None]}, "{'tea': [1, None]}"),
        (Counter(tea=2), "Counter({'tea': 2})"),
        (date(2020, 1, 2), "2020-01-02"),
        (HTTPStatus.OK, "HTTPStatus.OK"),
        (urldefrag("a#b"), "DefragResult(url='a', fragment='b')"),
        (lambda: 1, "<function>"),
    ],
)
def test_plain_data_and_imported_classes(value, text):
    assert text_of(value) == f"f({text})"


@pytest.mark.parametrize("options", [{}, {"slots": True}, {"slots": True, "frozen": True}])
def test_classes_of_a_notebook(options):
    @dataclass(**options)
    class Login:
        user: str
        password: str = field(repr=False)

    class Seat(NamedTuple):
        row: int

    class Colour(enum.Enum):
        RED = 1

    for _ in range(3):  # the pickle of a class is reused from its second use on
        text = text_of(Login("ann", "secret"), Seat(3), Colour.RED)
        assert text == "f(Login(user='ann'), Seat(row=3), Colour.RED)"


def test_no_copy_of_an_object_is_built(capsys):
    class Lock:
        def __init__(self):
            self.password = "secret"

        def __setstate__(self, state):
            print("rebuilt")  # noqa: T201

    class Call:
        def __reduce__(self):
            return print, ("called",)

    assert text_of([Lock()], Call()) == "f([Lock(…)], print(…))"
    assert capsys.readouterr().out == ""


def test_exceptions_and_unreadable_pickles():
    class Overdrawn(Exception):
        def __init__(self, by, limit):
            super().__init__(f"by {by}")

    error = Overdrawn(5, 0)
    error.__context__ = KeyError("earlier")
    assert reply_text(Invoke, ("error", dumps_error(error))) == "Overdrawn('by 5')"
    assert reply_text(Invoke, ("value", b"nonsense")) == "a result"
    assert request_text(Invoke("f", b"nonsense")) == "f(…)"


def test_tables_and_arrays_show_their_shape():
    pd = pytest.importorskip("pandas")
    table = pd.DataFrame({"who": ["ann", "bob", "cid"], "bid": [1, 2, 3]})
    dated = table.set_index(pd.date_range("2020", periods=3))
    grouped = table.set_index(["who", "bid"])
    for value in (table, table[:0], table.iloc[[2, 0, 1]], table.T, table.bid, dated, grouped, table.values):
        assert text_of(value) == f"f({type(value).__name__} {value.shape})"
