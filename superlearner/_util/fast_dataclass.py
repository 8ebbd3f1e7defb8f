"""Faster pickling and copying for frozen dataclasses with slots that are sent in bulk."""

from collections.abc import Callable, Sequence
from dataclasses import MISSING, fields
from functools import cache
from operator import attrgetter
from types import MemberDescriptorType
from typing import Any, cast


def quick_to_send[T](of: type[T]) -> type[T]:
    """Speed up pickling of a frozen, slotted dataclass.

    The default looks up the fields for each instance. The pickle format is the same.

    >>> import pickle
    >>> from superlearner.core.info import LeaseInfo
    >>> pickle.loads(pickle.dumps(LeaseInfo(1.0, 4.0)))
    LeaseInfo(heard_at=1.0, ends_at=4.0, suspected=False)
    """
    made: Any = of
    read, _ = _access(made)
    made.__getstate__ = lambda value: read(value)  # noqa: PLW0108 - `read` alone would not be a method
    made.__setstate__ = fill
    return of


def changed[T](value: T, /, **changes: Any) -> T:
    """Like `dataclasses.replace`, but without calling ``__init__``.

    >>> from superlearner.core.info import LeaseInfo
    >>> changed(LeaseInfo(1.0, 4.0), suspected=True)
    LeaseInfo(heard_at=1.0, ends_at=4.0, suspected=True)
    """
    return copy_as(type(value), value, **changes)


def copy_as[T](of: type[T], value: object, /, **changes: Any) -> T:
    """Copy `value` into the class `of`, which has all its fields; `changes` supplies the rest."""
    made = object.__new__(of)
    read, setters = _access(cast("Any", type(value)))
    for put, item in zip(setters.values(), read(value), strict=True):
        put(made, item)
    _, setters = _access(cast("Any", of))
    for name, item in changes.items():
        setters[name](made, item)
    return made


def values_of(value: Any) -> tuple[Any, ...]:
    """Return the values of all fields, in order."""
    read, _ = _access(cast("Any", type(value)))
    return read(value)


def fill(value: Any, state: Sequence[Any]) -> None:
    """Set the fields of a new object to such values. Those that they lack get their defaults."""
    _, setters = _access(cast("Any", type(value)))
    for put, item in zip(setters.values(), state, strict=False):
        put(value, item)
    if len(state) < len(setters):
        for field in fields(value)[len(state) :]:  # newer than the pickle
            if field.default is not MISSING:
                setters[field.name](value, field.default)


@cache
def _access(of: Any) -> tuple[Callable[[Any], tuple[Any, ...]], dict[str, Callable[[Any, Any], None]]]:
    """Return a getter for all fields of a frozen, slotted dataclass, and a setter for each."""
    names = [field.name for field in fields(of)]
    setters = {name: _setter(of, name) for name in names}
    if len(names) > 1:
        return attrgetter(*names), setters
    return lambda value: tuple(getattr(value, name) for name in names), setters


def _setter(of: type, name: str) -> Callable[[Any, Any], None]:
    slot = getattr(of, name, None)
    if isinstance(slot, MemberDescriptorType):
        return slot.__set__
    return lambda value, item: object.__setattr__(value, name, item)
