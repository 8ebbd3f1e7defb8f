"""Detects whether a value can be changed through a reference from outside it.

The method is that of CPython's garbage collector: an object whose reference count exceeds its references from within
the value has a reference from somewhere else.
"""

from __future__ import annotations

import enum
import gc
import sys
import weakref
from collections.abc import Iterable
from types import FunctionType, ModuleType
from typing import Any

from superlearner.otp._classes.fingerprints import SCALARS

#: These are pickled by name, or once for all values.
_NAMED = (type, FunctionType, ModuleType, enum.Enum)
#: The objects of these packages are immutable if they are hashed by value.
_VALUE_PACKAGES = frozenset(
    {"datetime", "decimal", "fractions", "ipaddress", "numpy", "pathlib", "re", "uuid"}
)


class SharingCheck:
    """Checks several values in a row, while nothing changes them.

    >>> tags = ["new"]
    >>> SharingCheck().is_shared(("a", {"tags": tags})), SharingCheck().is_shared(("b", {"tags": tags[:]}))
    (True, False)

    Objects of the class `opaque` always count as shared.
    """

    def __init__(self, opaque: type | None = None) -> None:
        self._opaque = opaque
        #: The ids of shared objects: a large one that many values refer to is searched only once.
        self._shared: set[int] = set()

    def is_shared(self, values: tuple[Any, ...]) -> bool:
        """Return whether anything but this tuple refers to a mutable object in it, at any depth."""
        objects: dict[int, Any] = {0: []}  # the first one shows which references the count itself adds
        inner = {0: 0}
        if not self._search(values, objects, inner):
            return True
        counts = list(map(sys.getrefcount, objects.values()))
        shared = [
            key
            for (key, obj), count in zip(objects.items(), counts, strict=True)
            if count - counts[0] > inner[key]
            or not all(id(ref) in objects for ref in weakref.getweakrefs(obj))
        ]
        self._shared.update(shared)
        return bool(shared)

    def _search(self, values: Iterable[Any], objects: dict[int, Any], inner: dict[int, int]) -> bool:
        """Collect the mutable objects in `values`, and count their references; return False if one must be shared."""
        pending = list(values)
        array = getattr(sys.modules.get("numpy"), "ndarray", ())
        while pending:
            obj = pending.pop()
            kind = type(obj)
            key = id(obj)
            if kind in SCALARS:
                continue
            if key in objects:
                inner[key] += 1
            elif key in self._shared or kind is self._opaque:
                return False
            elif kind is list or kind is dict or not _is_immutable(obj):
                objects[key] = obj
                inner[key] = 1
                pending += gc.get_referents(obj)
                if issubclass(kind, array):
                    # An array hides its references from the garbage collector.
                    if obj.dtype.hasobject:
                        return False
                    pending.append(obj.base)
        return True


def _is_immutable(obj: Any) -> bool:
    kind: Any = type(obj)
    if kind in SCALARS or kind is range or issubclass(kind, _NAMED):
        return True
    if issubclass(kind, tuple | frozenset) and not kind.__dictoffset__:
        return all(map(_is_immutable, obj))
    if getattr(vars(kind).get("__dataclass_params__"), "frozen", False) and kind.__base__ is object:
        parts = vars(obj).values() if kind.__dictoffset__ else gc.get_referents(obj)
        return all(map(_is_immutable, parts))
    by_value = kind.__hash__ not in (None, object.__hash__) and kind.__name__ not in ("void", "record")
    return by_value and kind.__module__.partition(".")[0] in _VALUE_PACKAGES
