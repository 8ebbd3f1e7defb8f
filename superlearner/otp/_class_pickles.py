"""Reuses the pickle of a class that is saved by value, such as a notebook's, for as long as the class is unchanged.

For a small object, its class takes most of the time of a checkpoint, and a durable actor takes one for each call. So
the class is pickled once, and later picklers continue from those bytes and their memo. The result loads exactly as a
complete pickle does: with the class attributes, the globals of its methods, and the objects they share with the state.
"""

from __future__ import annotations

import io
import logging
import operator
import pickle
import re
import sys
import types
from collections.abc import Callable
from contextlib import suppress
from functools import lru_cache
from typing import Any

import cloudpickle

from superlearner.otp._code_pickler import WithUpdates, is_dispatcher

#: Maximum bytes of a class that is reused; comparing a larger one would save little.
_MAX_SIZE = 2**16
#: Uses in a row without a current pickle, after which a class is no longer cached.
_MAX_MISSES = 4
#: Objects whose pickle cannot change, unless that of an object in them does.
_IMMUTABLE = {
    str, bytes, tuple, frozenset, range, property, classmethod, staticmethod, re.Pattern, logging.Logger,
    types.CodeType, types.BuiltinFunctionType, types.GenericAlias, types.UnionType, WithUpdates,
}  # fmt: skip
_FUNCTION_ATTRIBUTES = operator.attrgetter(
    "__code__", "__defaults__", "__kwdefaults__", "__annotations__", "__dict__",
    "__name__", "__qualname__", "__module__", "__doc__",
)  # fmt: skip
_END = object()
#: CPython's ``Py_TPFLAGS_IMMUTABLETYPE``.
_IMMUTABLE_TYPE = 1 << 8

NewPickler = Callable[[io.BytesIO], Any]


class ClassPickle:
    """A pickled class, with all that it refers to; raises an exception if a change to that could go unnoticed."""

    def __init__(self, cls: type, new_pickler: NewPickler) -> None:
        file = _SmallFile()
        pickler = new_pickler(file)
        pickler.dump(cls)
        self._bytes = file.getvalue().removesuffix(pickle.STOP) + pickle.POP
        self._memo, self._globals = pickler.memo.copy(), pickler.globals_ref
        pickled = (obj for _, obj in self._memo.values())
        self._mutable = [part for obj in pickled for part in _mutable_parts(obj, pickler)]
        self._modules, self._contents = len(sys.modules), _contents(self._mutable)

    def is_current(self) -> bool:
        """Return whether pickling the class again would give the same result."""
        if len(sys.modules) != self._modules:  # cloudpickle records the submodules that are imported
            return False
        now = _contents(self._mutable)
        return len(now) == len(self._contents) and all(map(operator.is_, now, self._contents))

    def prime(self, pickler: Any, file: io.BytesIO) -> None:
        """Put a new pickler and its file into the state that they would have after pickling the class."""
        file.write(self._bytes)
        pickler.memo, pickler.globals_ref = self._memo, dict(self._globals)


class _SmallFile(io.BytesIO):
    def write(self, data: Any) -> int:
        if self.tell() + memoryview(data).nbytes > _MAX_SIZE:
            raise OverflowError
        return super().write(data)


def _mutable_parts(obj: Any, pickler: Any) -> list[Any]:
    """Return what has to be compared to detect a change of a pickled object; raise TypeError if that is unknown."""
    kind = type(obj)
    if kind in (list, dict, set, types.CellType):
        return [obj]
    if isinstance(obj, type | types.FunctionType):
        if cloudpickle.Pickler.reducer_override(pickler, obj) is NotImplemented or _is_builtin(obj):
            return []  # pickled by name
        if isinstance(obj, types.FunctionType) and not is_dispatcher(obj):
            return [obj, obj.__globals__, obj.__dict__]
        if kind is type:
            return [obj]
    elif kind is types.ModuleType:
        if sys.modules.get(obj.__name__) is obj and not cloudpickle.list_registry_pickle_by_value():
            return []  # pickled by name
    elif kind in _IMMUTABLE or kind.__module__ == "typing":
        return []
    raise TypeError(kind)


def _is_builtin(obj: Any) -> bool:
    """Return whether this is a class such as `types.CodeType`, which cloudpickle saves under a name of its own."""
    return isinstance(obj, type) and bool(obj.__flags__ & _IMMUTABLE_TYPE)


def _contents(mutable: list[Any]) -> list[Any]:
    """Return the objects that these hold directly."""
    found: list[Any] = []
    for obj in mutable:
        kind = type(obj)
        if kind is dict:
            found += obj
            found += obj.values()
        elif kind is types.FunctionType:
            found += _FUNCTION_ATTRIBUTES(obj)
        elif kind is types.CellType:
            with suppress(ValueError):  # it is empty
                found.append(obj.cell_contents)
        elif kind is type:
            found += (obj.__name__, obj.__bases__, *vars(obj), *vars(obj).values())
        else:
            found += obj
        found.append(_END)
    return found


class ClassCache:
    """The pickle of one class. It is made at the second use, and given up if the class changes at every use."""

    def __init__(self, cls: type) -> None:
        self._cls = cls
        self._pickle: ClassPickle | None = None
        self._misses = 0

    def current(self, new_pickler: NewPickler) -> ClassPickle | None:
        """Return a pickle of the class as it is now; None if it has to be pickled with the state."""
        if self._pickle is not None and self._pickle.is_current():
            self._misses = 1
            return self._pickle
        self._pickle, self._misses = None, self._misses + 1
        if 1 < self._misses <= _MAX_MISSES:
            try:
                self._pickle = ClassPickle(self._cls, new_pickler)
            except Exception:  # if the class cannot be pickled at all, the caller's own attempt reports that
                self._misses = _MAX_MISSES
        return self._pickle


#: Returns the cache of a class. Each reload brings a new class, so the number is bounded.
cache_of: Callable[[type], ClassCache] = lru_cache(maxsize=16)(ClassCache)
