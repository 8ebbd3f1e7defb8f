"""A class's id does not depend on line breaks, and its pickle survives the features of newer Pythons."""

import gc
import pickle
import sys
from unittest import mock

import pytest

from superlearner.otp._runtime import snapshot
from superlearner.pickling.classes import fingerprints, identity
from superlearner.testing import VirtualCluster
from tests.support.otp.class_kit import Side

#: Each ``~`` is a space or a line break.
SEATS = """
class Base:
    def better(self, left, right):
        return max(left,~right)
class Seat(Base):
    def rows(self, hall):
        return [(row,~seat) for (row,~seat) in hall]
    def kind(self):
        class Kind: pass
        return Kind
def make():
    class Counted:
        count = 0
        def better(self, left, right):
            return max(left,~right)
    return Counted
Counted = make()
"""
ONE_LINE = SEATS.replace("~", " ")
WRAPPED = SEATS.replace("~", "\n" + " " * 12)


def test_wrapping_a_line_keeps_the_class():
    sandbox = Side()
    Side(ONE_LINE).send("Seat", sandbox, "first")
    assert Side(WRAPPED).send("Seat", sandbox) == []
    assert sandbox("got is first")
    assert Side(WRAPPED.replace("(left,", "(right,")).send("Seat", sandbox) != []


def program(source):
    """Return a program that numbers the classes of factories from 1, as a new process does."""
    side = Side(source)
    with side.active(), mock.patch.object(identity, "unused", lambda new: new._replace(number=1)):
        identity.identify(side("Counted"))
    return side


def released_checkpoint(source, change="pass"):
    """Return a checkpoint with the ids of release 0.3.0."""
    definition = fingerprints.definition
    with mock.patch.object(
        identity, "definition", lambda *args, **options: definition(*args, **options | {"legacy": True})
    ):
        side = program(source)
        side.run(change)
        with side.active():
            return snapshot.dumps(side("Seat(), Counted()"))


@pytest.mark.slow_after(1)
@pytest.mark.parametrize(
    ("source", "change", "restored_first"),
    [
        (ONE_LINE, "pass", False),
        (ONE_LINE, "Counted.count = 5", True),
        (WRAPPED, "pass", True),
    ],
    ids=["application first", "changed attribute", "reformatted"],
)
def test_released_ids_still_match(source, change, restored_first):
    checkpoint = released_checkpoint(ONE_LINE, change)
    client = program(source)
    sandbox = Side()
    if not restored_first:
        client.send("Seat, Counted", sandbox, "application")
    with sandbox.active():
        vars(sandbox.module)["state"] = pickle.loads(checkpoint)
    assert sandbox.send("state", client) == []
    assert client("tuple(map(type, got)) == (Seat, Counted)")
    assert client.send("Seat, Counted", sandbox) == []
    assert sandbox("tuple(map(type, state)) == got")


@pytest.mark.skipif(sys.version_info[:2] != (3, 14), reason="no id was recorded")
def test_released_id_is_reproduced():
    side = Side(ONE_LINE)
    with side.active():
        record = identity.identify(side("Seat"))
    assert (record.legacy_id or record.id).definition == "03a9541fa70e3148d14d689d"  # from release 0.3.0


TILL = """
import dataclasses, functools
import superlearner as sl

@dataclasses.dataclass
class Sale:
    amount: Decimal

class Till:
    last: Decimal

    def __init__(self, start: Decimal, **details: Decimal):
        self.sales = [Sale(start)]

    @functools.cache
    def fee(self, amount: Decimal) -> int:
        return 1

    def take(self, sale: Sale, tip: Decimal = 0) -> Decimal:
        self.sales.append(sale)
        sl.call_later(60, self.take, sale)
        return sum(sale.amount for sale in self.sales) + self.fee(tip)
"""


def test_annotations_may_use_undefined_names():
    names = {"__name__": "__main__"}
    exec(compile(TILL, "till.py", "exec", dont_inherit=True), names)
    with VirtualCluster() as cluster:
        till = cluster.actor(names["Till"], 1, colour="red")
        assert [till.take(names["Sale"](2)).result() for _ in range(4)] == [4, 6, 8, 10]
        assert till.sales[0] == names["Sale"](1)


PAYMENTS = """
import abc, collections.abc
class Payable(abc.ABC): pass
class Invoice: pass
class Clerk:
    def accepts(self, thing): return isinstance(thing, Payable), isinstance(thing, collections.abc.Sized)
"""
REGISTER = "Payable.register(Invoice); collections.abc.Sized.register(Invoice)"


@pytest.mark.parametrize("registered_first", [False, True])
def test_registration_reaches_an_actor_and_its_checkpoint(registered_first):
    client = Side(PAYMENTS + (REGISTER if registered_first else ""))
    sandbox = Side()
    client.send("Clerk()", sandbox, "clerk")
    sandbox.registry.pickles.clear()
    gc.collect()
    client.run(REGISTER)
    client.send("Invoice()", sandbox)
    assert sandbox("clerk.accepts(got)") == (True, True)

    with sandbox.active():
        checkpoint = snapshot.dumps(sandbox("clerk, got"))
    with Side().active():
        clerk, invoice = pickle.loads(checkpoint)
    assert clerk.accepts(invoice) == (True, True)


def test_registration_of_a_library_class_arrives_with_the_abc():
    client = Side(PAYMENTS)
    sandbox = Side()
    client.send("Clerk()", sandbox, "clerk")
    client.run("Payable.register(complex)")
    client.send("Payable", sandbox)
    assert sandbox("clerk.accepts(1j)") == (True, False)


def test_registration_does_not_reach_another_client():
    sandbox = Side()
    other = Side(PAYMENTS)
    Side(PAYMENTS + REGISTER).send("Clerk(), Invoice()", sandbox)
    sandbox.send("got", other)
    assert other("Clerk().accepts(Invoice())") == (False, False)


@pytest.mark.slow_after(1)
@pytest.mark.parametrize(
    "source",
    [
        "@dataclasses.dataclass(slots=True)\nclass Guest:\n    name: str",
        "@dataclasses.dataclass(slots=True, frozen=True)\nclass Guest:\n    name: str",
        "@attrs.define\nclass Guest:\n    name: str",
        "class Guest:\n    __slots__ = ('name',)\n    def __init__(self, name): self.name = name",
        "@dataclasses.dataclass(slots=True)\nclass Base:\n    name: str\nclass Guest(Base):\n    __slots__ = ()",
    ],
    ids=["dataclass", "frozen", "attrs", "plain", "inherited"],
)
def test_an_object_with_slots_returns_to_its_program(source):
    client = Side("import attrs, dataclasses\n" + source)
    sandbox = Side()
    client.send("Guest('Ann')", sandbox)
    sandbox.send("got, type(got)('Bob')", client)
    assert client("[(type(guest) is Guest, guest.name) for guest in got]") == [(True, "Ann"), (True, "Bob")]


def test_a_global_can_be_a_mock():
    client = Side(
        "from unittest import mock\n"
        "fetch = mock.MagicMock(return_value=2)\n"
        "class Shop:\n    def price(self): return fetch()"
    )
    sandbox = Side()
    client.send("Shop()", sandbox)
    with sandbox.active():
        assert pickle.loads(snapshot.dumps(sandbox("got"))).price() == 2
