"""`immutable` does what the standard decorator does."""

import copy
import dataclasses
import inspect
import pickle
import runpy
from dataclasses import FrozenInstanceError, asdict, astuple, dataclass, field, fields, replace
from types import SimpleNamespace
from typing import ClassVar

import pytest

from superlearner._util import immutable as module
from superlearner._util.fast_dataclass import changed, quick_to_send
from superlearner._util.immutable import immutable


def _classes(decorate):
    @decorate
    class Seat:
        """A seat."""

        row: int
        tags: list[str] = field(default_factory=list)
        price: float = 1.5
        note: str = field(default="", compare=False, repr=False, kw_only=True)
        kind: str = field(default="seat", init=False)
        made: ClassVar[int] = 0

        def __post_init__(self) -> None:
            object.__setattr__(self, "price", float(self.price))

    @decorate
    class Box(Seat):
        doors: int = 2

        def __repr__(self) -> str:
            return "a box"

    @decorate
    class Empty:
        """Nothing."""

    return SimpleNamespace(Seat=Seat, Box=Box, Empty=Empty)


class ReadOnlyParams(dataclasses._DataclassParams):
    """What a later Python might have: parameters that cannot be changed once they are set."""

    def __setattr__(self, name, value):
        if hasattr(self, name):
            raise AttributeError(f"{name} is read-only")
        super().__setattr__(name, value)


@pytest.fixture(params=["optimised", "fallback"])
def decorate(request, monkeypatch):
    """`immutable`, as imported by this Python and by one whose internals have changed."""
    if request.param == "optimised":
        assert module.OPTIMISED
        return immutable
    monkeypatch.setattr(dataclasses, "_DataclassParams", ReadOnlyParams)
    imported = runpy.run_path(module.__file__)
    assert not imported["OPTIMISED"]
    return imported["immutable"]


OURS = _classes(immutable)
STANDARD = _classes(dataclass(frozen=True, slots=True))


@pytest.mark.parametrize(
    "ask",
    [
        lambda of: [of.Seat(1), of.Seat(2, ["a"], price=3), of.Box(1, doors=4), of.Empty()],
        lambda of: [str(inspect.signature(each)) for each in vars(of).values()],
        lambda of: [(each.__match_args__, each.__slots__) for each in vars(of).values()],
        lambda of: [each.name for each in fields(of.Box)],
        lambda of: (asdict(of.Box(1)), astuple(replace(of.Box(1), row=2))),
        lambda of: (of.Seat(1) == of.Seat(1, note="x"), of.Seat(1) == of.Seat(2), of.Seat(1) == of.Box(1)),
        lambda of: (of.Empty() == of.Empty(), of.Seat(1) != 1, hash(of.Empty()) == hash(of.Empty())),
        lambda of: of.Seat.__dataclass_params__.frozen,
    ],
)
def test_it_behaves_like_the_standard_decorator(ask, decorate):
    assert repr(ask(_classes(decorate))) == repr(ask(STANDARD))


@pytest.mark.parametrize("wrong", [(), (1, [], 2.0, "note"), (1, [], 2.0, "note", 5)])
def test_wrong_arguments_are_refused(wrong):
    with pytest.raises(TypeError, match=r"__init__\(\)"):
        OURS.Seat(*wrong)


def _change(seat):
    seat.row = 2


def _remove(seat):
    del seat.row


@pytest.mark.parametrize("attempt", [_change, _remove])
def test_a_field_cannot_be_changed(attempt):
    refusals = []
    for cls in (OURS.Seat, STANDARD.Seat):
        with pytest.raises(FrozenInstanceError) as refused:
            attempt(cls(1))
        refusals.append(str(refused.value))
    assert refusals[0] == refusals[1]


@immutable
class Ticket:
    """A ticket."""

    number: int
    holders: tuple[str, ...] = ()


def test_objects_can_be_copied_and_pickled():
    ticket = Ticket(7, ("ann",))
    assert pickle.loads(pickle.dumps(ticket)) == copy.deepcopy(ticket) == copy.copy(ticket) == ticket


def test_it_falls_back_without_the_placeholder_for_default_factories(monkeypatch):
    monkeypatch.delattr(dataclasses, "_HAS_DEFAULT_FACTORY")
    assert not runpy.run_path(module.__file__)["OPTIMISED"]


def test_a_field_added_since_an_object_was_pickled_gets_its_default(decorate):
    seat = object.__new__(_classes(decorate).Seat)
    seat.__setstate__([7, ["window"]])
    assert seat.__getstate__() == [7, ["window"], 1.5, "", "seat"]


@quick_to_send
@dataclass(frozen=True)
class WithoutSlots:
    row: int
    number: int = 1


def test_fast_copies_and_pickles_fall_back_when_fields_are_not_slots():
    assert pickle.loads(pickle.dumps(changed(WithoutSlots(7), number=2))) == WithoutSlots(7, 2)


def test_subclassing_works_in_any_style(decorate):
    @decorate
    class Ticket:
        number: int

    @dataclass(frozen=True)
    class Paid(Ticket):
        price: int = 0

    class Noted(Ticket):
        pass

    noted = Noted(1)
    noted.note = "window"  # as a subclass that is no dataclass may have more attributes
    assert (Paid(1, price=3).price, noted.note, {Noted(1): 1}[noted]) == (3, "window", 1)
