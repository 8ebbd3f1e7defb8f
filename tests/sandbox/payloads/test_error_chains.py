"""Each exception of a chain arrives with its own frames."""

import sys
import threading
import traceback
from fractions import Fraction

import pytest

from superlearner.sandbox.payloads import payload
from superlearner.sandbox.payloads.error_chains import MAX_CHAINED, earlier_error
from superlearner.sandbox.payloads.payload import dumps_error, loads


class DriverError(Exception):
    pass


def inner(error):
    raise error


def middle(error):
    try:
        inner(error)
    except Exception:
        raise OSError("no file")  # noqa: B904


def outer(error):
    try:
        middle(error)
    except OSError as cause:
        raise ValueError("no model") from cause


def raised(function, error):
    try:
        function(error)
    except Exception as caught:
        return caught
    pytest.fail("nothing was raised")


def functions(error):
    (note,) = error.__notes__
    return [line.rpartition(" in ")[2] for line in note.splitlines() if line.startswith("  File")]


def test_causes_and_contexts_keep_their_own_frames():
    error = raised(outer, KeyError("weights"))
    back = loads(dumps_error(error))
    assert functions(back) == ["raised", "outer"]
    assert functions(back.__cause__) == ["outer", "middle"]
    assert functions(back.__cause__.__context__) == ["middle", "inner"]
    text = "".join(traceback.format_exception(back))
    assert text.index("KeyError: 'weights'") < text.index("During handling") < text.index("direct cause")
    assert vars(error) == {}


def test_a_chain_survives_being_passed_on():
    back = loads(dumps_error(loads(dumps_error(raised(outer, KeyError())))))
    assert functions(back.__cause__.__context__) == ["middle", "inner"]


def test_a_suppressed_context_stays_hidden():
    error = raised(middle, KeyError())
    error.__suppress_context__ = True
    assert earlier_error(loads(dumps_error(error))) is None


def test_members_of_a_group_keep_their_frames():
    group = ExceptionGroup("tasks", [raised(inner, KeyError()), raised(middle, KeyError())])
    first, second = loads(dumps_error(group)).exceptions
    assert functions(first) == ["raised", "inner"]
    assert functions(second.__context__) == ["middle", "inner"]


@pytest.mark.parametrize(
    "detail", [threading.Lock(), b"x" * 2**20, Fraction(1, 3)], ids=["lock", "large", "missing module"]
)
def test_a_context_that_cannot_travel_arrives_as_text(detail, monkeypatch):
    class Outer(Exception):  # Dask makes the classes that exist at its import pickle their own context
        pass

    context = raised(inner, DriverError("refused"))
    context.detail = detail
    error = Outer()
    error.__context__ = context
    data = dumps_error(error)
    monkeypatch.setitem(sys.modules, "fractions", None)
    back = loads(data)
    assert type(back).__name__ == "Outer"
    assert str(back.__context__) == "DriverError: refused"
    assert functions(back.__context__) == ["raised", "inner"]


def test_a_long_or_circular_chain_ends():
    class Link(Exception):
        pass

    links = [Link(number) for number in range(2000)]
    for number, link in enumerate(links):
        link.__context__ = links[number - 1]
    text = "".join(traceback.format_exception(loads(dumps_error(links[-1]))))
    assert text.count("Link: ") == MAX_CHAINED


def test_earlier_releases_get_the_cause_without_the_module_for_chains(monkeypatch):
    data = dumps_error(raised(outer, KeyError()))
    monkeypatch.setitem(sys.modules, "superlearner.sandbox.payloads.error_chains", None)
    monkeypatch.setattr(payload, "restore_chain", lambda _: None)
    assert isinstance(loads(data).__cause__, OSError)


class FrozenError(Exception):
    """Allows only Python's own attributes, as a frozen class of attrs does."""

    def __setattr__(self, name, value):
        if not name.startswith("__"):
            raise AttributeError(name)
        super().__setattr__(name, value)


def test_a_frozen_exception_with_a_chain_keeps_its_class():
    error = FrozenError("sold out")
    error.__context__ = raised(inner, KeyError("seat"))
    back = loads(dumps_error(error))
    assert type(back) is FrozenError
    assert functions(back.__context__) == ["raised", "inner"]
