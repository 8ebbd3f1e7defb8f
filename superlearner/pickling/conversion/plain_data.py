"""Finds the data that a hook may change in place, and so has to get as a copy."""

import enum
import functools
import types
import weakref
from collections.abc import Callable
from typing import Any

from superlearner.pickling.classes.fingerprints import is_library_code, module_of
from superlearner.pickling.conversion.pinning import Pins
from superlearner.pickling.conversion.survey import FUNCTIONS, Survey, is_outside, reachable
from superlearner.pickling.objects.durable_dict import DurableDict

CODE = (
    type,
    enum.Enum,
    types.MethodType,
    types.BuiltinMethodType,
    weakref.ref,
    *weakref.ProxyTypes,
    *FUNCTIONS,
)
_CONTAINERS = (object, dict, list, set, tuple, bytearray, DurableDict)
_DATA_PACKAGES = ("abc", "collections", "numpy", "pandas", "typing")


def data_in(
    root: Any, accepts: Callable[[type], bool], survey: Survey, pins: Pins, affected: set[int]
) -> set[int]:
    """Return the data that `root` holds, directly or through other data and `affected` objects; and its holders."""
    is_data_class: Callable[[type], bool] = functools.cache(accepts)

    def counts(key: int) -> bool:
        obj = survey.objects[key]
        kind = type(obj)
        if issubclass(kind, CODE):
            return False
        if key in affected:
            return True
        return (
            is_data_class(kind) and not is_outside(kind) and (pins.can_copy(obj) or not is_library_code(kind))
        )

    data = reachable(filter(counts, [id(root)]), lambda key: filter(counts, survey.parts[key]))
    return survey.with_holders(data)


def is_data(cls: type) -> bool:
    """Return whether a copy can replace an object of this class, unlike a lock, a connection or a sentinel."""
    if cls is object or hasattr(cls, "__del__") or cls.__name__ == "memmap":
        return False
    return all(
        base in _CONTAINERS
        or module_of(base).partition(".")[0] in _DATA_PACKAGES
        or not is_library_code(base)
        for base in cls.__mro__
    )
