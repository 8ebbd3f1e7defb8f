"""Detects whether a value can be changed through a reference from outside it.

The method is that of CPython's garbage collector: an object whose reference count exceeds its references from within
the value has a reference from somewhere else. Only objects for which a copy is as good as the original are exempt:
those that are immutable and compare by value. A function is a part of the value if nothing else refers to it.
"""

import enum
import gc
import logging
import sys
import weakref
from collections import Counter
from types import FrameType, FunctionType, ModuleType, TracebackType
from typing import Any

from superlearner._util.cpython_compat.stdlib import DATACLASS_OPTIONS
from superlearner._util.value_parts import library_name
from superlearner.pickling.classes.fingerprints import NAMED_OBJECTS, SCALARS
from superlearner.pickling.objects.closures import function_contents
from superlearner.pickling.objects.own_functions import own_globals

#: These are pickled by name, or once for all values.
_NAMED = (type, FunctionType, ModuleType, enum.Enum, *NAMED_OBJECTS)
_COLLECTIONS = (tuple, frozenset)
#: The objects of these packages are immutable if they are hashed by value.
_VALUE_PACKAGES = frozenset(
    {"datetime", "decimal", "fractions", "ipaddress", "numpy", "pathlib", "re", "uuid"}
)
#: The classes and bases of other immutable objects that a library shares, such as the dtypes of frames.
_SHARED_VALUES = frozenset(
    {"pandas.BaseOffset", "pandas.ExtensionDtype", "pandas.NAType", "pandas.NaTType", "zoneinfo.ZoneInfo"}
)
#: The classes that `value_class` has marked. A logger is pickled as its name.
_VALUE_CLASSES: set[type] = {logging.Logger, logging.RootLogger}
#: The start of the qualified name of the code of a method that `dataclasses` has generated.
_GENERATED = "__create_fn__."
#: The key of an object that nothing but the check refers to.
_BASELINE = 0


class SharingCheck:
    """Checks several values in a row, while nothing changes them.

    >>> tags = ["new"]
    >>> SharingCheck().is_shared(("a", {"tags": tags})), SharingCheck().is_shared(("b", {"tags": tags[:]}))
    (True, False)

    Objects of the class `opaque` are not searched, nor checked for weak references; they are listed in `skipped`.
    """

    def __init__(self, opaque: type | None = None) -> None:
        #: The objects of the class `opaque` in the last values that were checked.
        self.skipped: list[Any] = []
        #: The ids of the functions, and of their globals, that only those values refer to.
        self.own: set[int] = set()
        #: The ids of the other functions in them.
        self.shared_functions: set[int] = set()
        self._opaque = opaque
        #: The ids of shared objects: a large one that many values refer to is searched only once.
        self._shared: set[int] = set()

    def is_shared(self, values: tuple[Any, ...]) -> bool:
        """Return whether anything but this tuple refers to an object in it that `is_value` rejects, at any depth."""
        self.skipped = []
        self.own = set()
        objects: dict[int, Any] = {_BASELINE: []}
        inner = {_BASELINE: 0}
        functions: dict[int, Any] = {}
        pending = list(values)
        while pending:
            if not self._search(pending, objects, inner, functions):
                return True
            if functions:
                self._adopt_functions(functions, objects, inner, pending)
        if any(id(function.__globals__) in self.own for function in functions.values()):
            return True
        self.shared_functions = set(functions)

        counts = list(map(sys.getrefcount, objects.values()))
        baseline = counts[0]  # the references that counting itself adds
        shared = False
        for (key, obj), count in zip(objects.items(), counts, strict=True):
            outside = count - baseline > inner[key]
            if type(obj) is self._opaque:
                self.skipped.append(obj)
            elif not outside and weakref.getweakrefcount(obj):
                outside = any(id(reference) not in objects for reference in weakref.getweakrefs(obj))
            if outside:
                self._shared.add(key)
                shared = True
        return shared

    def _adopt_functions(
        self, functions: dict[int, Any], objects: dict[int, Any], inner: dict[int, int], pending: list[Any]
    ) -> None:
        """Move the functions to which all references were found into `objects`, and add their data to `pending`."""
        for key in [key for key, count in _reference_counts(functions) if count == inner[key]]:
            objects[key] = functions.pop(key)
            pending += function_contents(objects[key])
            self.own.add(key)

        # A function that has arrived by value has globals of its own, which the functions in them share.
        users = Counter(id(objects[key].__globals__) for key in self.own if key in objects)
        scopes = {
            id(objects[key].__globals__): objects[key].__globals__ for key in self.own if key in objects
        }
        for key, count in _reference_counts(scopes):
            if key not in self.own and count == users[key] + _count_functions_of(scopes[key]):
                pending += own_globals(scopes[key]).values()
                self.own.add(key)

    def _search(
        self, pending: list[Any], objects: dict[int, Any], inner: dict[int, int], functions: dict[int, Any]
    ) -> bool:
        """Collect the objects in `pending` by id, and count their references; return False if one must be shared."""
        numpy = sys.modules.get("numpy")
        arrays = getattr(numpy, "ndarray", ()), getattr(numpy, "void", ())
        while pending:
            obj = pending.pop()
            kind = type(obj)
            if kind in SCALARS:
                continue
            key = id(obj)
            if key in objects:
                inner[key] += 1
            elif key in self._shared:
                return False
            elif kind is FunctionType:
                functions[key] = obj
                inner[key] = inner.get(key, 0) + 1
            elif kind is TracebackType:
                _clear_finished_frames(obj)
            elif kind is list or kind is dict or not is_value(obj):
                objects[key] = obj
                inner[key] = 1
                # An array, or a row of a structured one, hides its references from the garbage collector.
                if kind is arrays[0] and obj.dtype.kind == "O":
                    pending += obj.flat if obj.flags.owndata else [obj.base]
                    continue
                if issubclass(kind, arrays):
                    if obj.dtype.hasobject:
                        return False
                    pending.append(obj.base)
                if kind is not self._opaque:
                    pending += gc.get_referents(obj)
        return True


def _reference_counts(objects: dict[int, Any]) -> list[tuple[int, int]]:
    """Return the id of each object, and its number of references besides that of `objects`."""
    objects[_BASELINE] = []
    counts = dict(zip(objects, map(sys.getrefcount, objects.values()), strict=True))
    del objects[_BASELINE]
    return [(key, counts[key] - counts[_BASELINE]) for key in objects]


def _count_functions_of(scope: dict[str, Any]) -> int:
    return len({id(one) for one in scope.values() if type(one) is FunctionType and one.__globals__ is scope})


def _clear_finished_frames(traceback: TracebackType | None) -> None:
    """Drop the local variables of a kept exception's frames, and of their callers, which would count as sharing."""
    while traceback is not None:
        frame: FrameType | None = traceback.tb_frame
        # Only a finished frame shows its code to the garbage collector. Clearing a generator's would close it.
        while frame is not None and any(part is frame.f_code for part in gc.get_referents(frame)):
            frame.clear()
            frame = frame.f_back
        traceback = traceback.tb_next


def value_class[C: type](cls: C) -> C:
    """Mark a class, but not its subclasses, whose objects equal their copies and never change what they pickle.

    A proxy is such an object, although it refers to a connection that it shares with other proxies.
    """
    _VALUE_CLASSES.add(cls)
    return cls


def is_value_class(cls: type) -> bool:
    """Return whether `value_class` has marked a class."""
    return cls in _VALUE_CLASSES


def is_value(obj: Any) -> bool:
    """Return whether an object is known to be immutable and equal to a copy of itself.

    >>> is_value(("ann", 3)), is_value(("ann", [3])), is_value(("ann", object()))
    (True, False, False)
    """
    kind: Any = type(obj)
    if kind in SCALARS:
        return bool(obj == obj)  # noqa: PLR0124 - containers find a NaN only by its identity
    if kind is tuple:
        return all(map(is_value, obj))
    if kind is range or kind in _VALUE_CLASSES or issubclass(kind, _NAMED):
        return True
    if issubclass(kind, _COLLECTIONS) and not kind.__dictoffset__:
        base = tuple if issubclass(kind, tuple) else frozenset
        inherits_equality = kind.__eq__ is base.__eq__ and kind.__hash__ is base.__hash__
        return inherits_equality and all(map(is_value, obj))
    if getattr(vars(kind).get(DATACLASS_OPTIONS), "frozen", False) and kind.__base__ is object:
        parts = vars(obj).values() if kind.__dictoffset__ else gc.get_referents(obj)
        return _compares_fields(kind) and all(map(is_value, parts))

    package = str(kind.__module__).partition(".")[0]
    if package in ("pandas", "zoneinfo"):
        return not _SHARED_VALUES.isdisjoint(map(library_name, kind.__mro__))
    if kind.__hash__ in (None, object.__hash__) or package not in _VALUE_PACKAGES:
        return False
    is_array_row = kind.__name__ in ("void", "record")  # NumPy's, a view of its array
    return not is_array_row and bool(obj == obj)  # noqa: PLR0124 - NaN and NaT


def _compares_fields(dataclass: Any) -> bool:
    """Return whether a dataclass has the generated ``__eq__``; any other one might use the identity."""
    if dataclass.__eq__ is object.__eq__ or dataclass.__hash__ is object.__hash__:
        return False
    if dataclass.__module__.startswith("superlearner."):  # `immutable` supplies an equivalent method
        return True
    code = getattr(dataclass.__eq__, "__code__", None)
    return code is not None and code.co_qualname.startswith(_GENERATED)
