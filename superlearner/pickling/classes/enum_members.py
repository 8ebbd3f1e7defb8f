"""Carries the attributes of the members of an enum that is pickled by value.

cloudpickle creates the members from their values, before the class has its ``__init__`` or ``__new__``.
"""

from enum import Enum
from functools import cached_property
from typing import Any

from superlearner.pickling.classes.fingerprints import special_method

#: Their key in the second part of cloudpickle's state of a class, which cloudpickle ignores.
_KEY = "member_attributes"


def with_members(cls: type, state: Any) -> Any:
    """Return cloudpickle's state of a class, with the attributes of its members if they have any."""
    if not issubclass(cls, Enum):
        return state
    found = {name: own for name, member in cls.__members__.items() if (own := _attributes(member))}
    namespace, slot_state = state
    return (namespace, {**slot_state, _KEY: found}) if found else state


def fill_members(cls: type, state: Any) -> None:
    """Give the members of a class the attributes in its state."""
    _, slot_state = state
    for name, attributes in slot_state.get(_KEY, {}).items():
        vars(getattr(cls, name)).update(attributes)


def _attributes(member: Enum) -> dict[str, Any]:
    """Leave out the names that `enum` reserves, and caches, which would make two pickles of one class differ."""
    return {
        name: value
        for name, value in vars(member).copy().items()
        if not name[0] == name[-1] == "_"
        and not isinstance(special_method(type(member), name), cached_property)
    }
