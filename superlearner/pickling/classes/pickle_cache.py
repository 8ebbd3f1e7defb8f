"""Reuses the pickle of a class that is saved by value, such as a notebook's, for as long as the class is unchanged.

For a small object, its class takes most of the time of a message or a checkpoint. So the class is pickled once, and
later picklers continue from those bytes and their memo. The result loads exactly as a complete pickle does: with the
class attributes, the globals of its methods, and the objects they share with the value.
"""

import abc
import gc
import io
import operator
import pickle
import sys
import types
import weakref
from collections.abc import Callable, Collection, Iterable, Mapping, MappingView
from functools import partial
from itertools import chain, repeat
from typing import Any

import cloudpickle

from superlearner._util.interrupts import raise_if_interrupt
from superlearner.pickling.classes import copied_modules, identity
from superlearner.pickling.classes.class_state import global_slots
from superlearner.pickling.classes.cloudpickle_compat import extract_code_globals
from superlearner.pickling.classes.code_pickler import CodePickler, WithUpdates
from superlearner.pickling.classes.fingerprints import fingerprint, is_single_dispatch

#: Maximum bytes of a class that is reused; comparing a larger one would save little.
_MAX_SIZE = 2**16
#: Consecutive cache misses after which a class is no longer cached.
_MAX_MISSES = 4
_MAX_CLASSES = 64
#: Objects whose pickle cannot change, unless that of an object in them does.
_IMMUTABLE = {
    str, bytes, tuple, frozenset, property, classmethod, staticmethod,
    types.CodeType, types.BuiltinFunctionType, WithUpdates,
}  # fmt: skip
_IMMUTABLE_MODULES = ("annotationlib", "dataclasses", "typing")
#: What `fingerprint` returns for a list that it cannot pickle.
_UNHASHABLE = b"list"
#: Stands for a missing global, or an empty cell.
_MISSING = object()
_CODE = (type, types.FunctionType, types.ModuleType)
_new_code_pickler = partial(CodePickler, protocol=5)

NewPickler = Callable[..., Any]
#: The latest pickle of each class, and how often in a row that was outdated.
_Cache = dict[Any, tuple["ClassPickle | None", int]]


class ClassPickle:
    """A pickled class, with all that it refers to; raises an exception if a change to that could go unnoticed."""

    def __init__(self, cls: type, new_pickler: NewPickler) -> None:
        file = _SmallFile()
        pickler = new_pickler(file)
        pickler.dump(cls)
        # The pickle must continue after the class, which is dropped from the stack but stays in the memo.
        self._bytes = file.getvalue().removesuffix(pickle.STOP) + pickle.POP
        self._memo = pickler.memo.copy()
        self._globals = pickler.globals_ref
        #: What is compared by the identity of its contents, and the other objects, which are compared by their hash.
        self._mutable = _Contents()
        self._others: list[Any] = []
        for _, obj in self._memo.values():
            self._watch(obj, pickler)
        self._context = self._hashed()
        self._sizes = self._mutable.sizes()
        self._objects = self._mutable.objects()

        hash_of_others, *_ = self._context
        if hash_of_others == _UNHASHABLE:
            raise TypeError(cls)
        new_pickler(_SmallFile()).dump(cls)  # gives a version to what another thread has changed

    def _watch(self, obj: Any, pickler: Any) -> None:
        kind = type(obj)
        mutable = self._mutable
        if kind in (list, set):
            mutable.containers.append(obj)
        elif kind in (dict, types.MappingProxyType):
            mutable.add_mapping(obj)
        elif kind is types.CellType:
            mutable.cells.append(obj)
        elif issubclass(kind, type):
            if any(obj is cls for cls, *_ in pickler.updates):  # by value
                mutable.classes.append(obj)
                mutable.add_mapping(vars(obj))
                if (versions := identity.records[obj].versions) is not None:
                    mutable.add_mapping(versions)
        elif kind is types.FunctionType:
            if not pickler.is_by_name(obj):
                mutable.functions.append(obj)
                mutable.add_mapping(vars(obj))
                mutable.add_globals(obj.__globals__, extract_code_globals(obj.__code__))
                if is_single_dispatch(obj):
                    mutable.add_mapping(obj.registry)
        elif issubclass(kind, types.ModuleType):
            if not pickler.is_by_name(obj):
                mutable.add_mapping(vars(obj))
                mutable.add_globals(vars(obj), list(vars(obj)))
        elif kind not in _IMMUTABLE and kind.__module__ not in _IMMUTABLE_MODULES:
            if hasattr(kind, "__del__") or weakref.getweakrefcount(obj):
                raise TypeError(kind)  # holding it would delay a finalizer, such as that of an actor's proxy
            self._others.append(obj)

    def _hashed(self) -> tuple[Any, ...]:
        """Return the hash of the other objects, followed by the global state that affects cloudpickle's output."""
        others = fingerprint(self._others, id) if self._others else None
        by_value = cloudpickle.list_registry_pickle_by_value(), copied_modules.thread.names
        return others, len(sys.modules), by_value, abc.get_cache_token()

    def is_current(self) -> bool:
        """Return whether pickling the class again would give the same result."""
        now = self._mutable.objects()
        if len(now) != len(self._objects) or not all(map(operator.is_, now, self._objects, strict=False)):
            return False
        return self._mutable.sizes() == self._sizes and self._hashed() == self._context

    def prime(self, pickler: Any, file: io.BytesIO) -> None:
        """Put a new pickler and its file into the state that they would have after pickling the class."""
        file.write(self._bytes)
        pickler.memo = self._memo
        pickler.globals_ref = dict(self._globals)


class _SmallFile(io.BytesIO):
    def write(self, data: Any) -> int:
        if self.tell() + memoryview(data).nbytes > _MAX_SIZE:
            raise OverflowError
        return super().write(data)


class _Contents:
    """Lists what some mutable objects hold directly. Each call of an actor needs that, so most of it runs in C."""

    def __init__(self) -> None:
        #: Lists, sets, and the live views of dictionaries.
        self.containers: list[Collection[Any]] = []
        self.functions: list[types.FunctionType] = []
        self.cells: list[types.CellType] = []
        self.classes: list[type] = []
        self._scopes: list[dict[str, Any]] = []
        self._names: list[str] = []

    def add_mapping(self, mapping: Mapping[Any, Any]) -> None:
        views = mapping.keys(), mapping.values()
        # A `MappingProxyType` may wrap a mapping that returns copies, which would not show later changes.
        if not all(isinstance(view, MappingView) for view in views):
            raise TypeError(mapping)
        self.containers += views

    def add_globals(self, scope: dict[str, Any], names: Iterable[str]) -> None:
        for holder, name in global_slots(scope, names):
            self._scopes.append(holder)
            self._names.append(name)

    def sizes(self) -> list[int]:
        """Return the lengths of the containers. `objects` does not show that an item has moved to the next one."""
        return list(map(len, self.containers))

    def objects(self) -> list[Any]:
        found = gc.get_referents(*self.functions)  # their code, defaults, names and annotations
        found += chain.from_iterable(self.containers)
        found += map(dict.get, self._scopes, self._names, repeat(_MISSING))
        for cell in self.cells:
            found += gc.get_referents(cell) or [_MISSING]
        for cls in self.classes:
            found += cls.__name__, cls.__bases__, identity.records[cls].versions
        return found


def _current(cls: type, kind: type, new_pickler: NewPickler) -> ClassPickle | None:
    """Return a class's current pickle. It is cached from the second use, unless the class keeps changing."""
    return _cached(identity.registry().pickles, (cls, kind), cls, new_pickler, misses=0)


def _cached(
    cache: _Cache, key: Any, cls: type, new_pickler: NewPickler, *, misses: int
) -> ClassPickle | None:
    if len(cache) > _MAX_CLASSES:
        cache.clear()
    known, misses = cache.get(key, (None, misses))
    if known is not None and known.is_current():
        misses = 0
    else:
        known = None
        if 0 < misses < _MAX_MISSES:
            try:
                known = ClassPickle(cls, new_pickler)
            except Exception as error:  # the caller's own attempt reports an unpicklable class
                raise_if_interrupt(error)
                misses = _MAX_MISSES
    cache[key] = known, misses + 1
    return known


class CodeWatch:
    """Detects changes to what a checkpoint stores with classes, functions and modules, such as their globals."""

    def __init__(self) -> None:
        self._cache: _Cache = {}
        #: The latest check from `watch`. One that has just found no change can serve the next call too.
        self.latest: Callable[[], bool] = lambda: False

    def watch(self, objects: Iterable[Any]) -> Callable[[], bool]:
        """Return a function that returns whether the code among these objects is certainly unchanged."""
        distinct = {obj for obj in objects if issubclass(type(obj), _CODE)}  # a shard names its class twice
        pickles = [
            _cached(self._cache, code, code, _new_code_pickler, misses=1)
            for code in distinct
            if not copied_modules.is_by_name(code)
        ]
        self.latest = lambda: all(known is not None and known.is_current() for known in pickles)
        return self.latest

    def skip(self) -> None:
        """Note a call that is not watched. It counts as a hit, or rare changes would seem to be consecutive."""
        for code, (known, _) in list(self._cache.items()):
            if known is not None:
                self._cache[code] = known, 1


class _Restart(BaseException):
    """Carries a `ClassPickle`, which only a new pickler can continue from."""


def dump_reusing(
    value: Any, new_pickler: NewPickler, buffers: Any, callback: Any, first: type | None = None
) -> tuple[bytes, Any]:
    """Return the pickle of a value, and its pickler; the buffer `callback` puts large arrays into `buffers`.

    `first` is the first class in the value, if that is known and not its own.
    """
    first = first or type(value)
    file = io.BytesIO()
    pickler = new_pickler(file, buffer_callback=callback)
    kind = type(pickler)

    def restart(cls: type) -> None:
        # Only while the pickler has written less than a frame.
        if file.tell() or buffers:
            return
        if known := _current(cls, kind, new_pickler):
            raise _Restart(known)

    if first not in identity.records or pickler.is_by_name(first):
        pickler.before_first_class = restart
    elif known := _current(first, kind, new_pickler):  # no restart needed
        known.prime(pickler, file)
    try:
        pickler.dump(value)
    except _Restart as restarted:
        file = io.BytesIO()
        pickler = new_pickler(file, buffer_callback=callback)
        restarted.args[0].prime(pickler, file)
        pickler.dump(value)
    return file.getvalue(), pickler
