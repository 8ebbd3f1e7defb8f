"""Finds the objects in a state, and which of them a reload makes stale."""

# ruff: noqa: SLF001 - `_CONTENTS` is the dispatch table of `Survey`, which looks into objects

import asyncio
import contextvars
import enum
import functools
import gc
import logging
import sys
import threading
import types
import weakref
from collections import defaultdict
from collections.abc import Callable, Iterable, Mapping
from typing import Any, ParamSpec, TypeAliasType, TypeVar, TypeVarTuple

from superlearner._util.cpython_compat.stdlib import result_of
from superlearner.pickling.classes.fingerprints import CACHED, SCALARS
from superlearner.pickling.classes.successors import Successors, class_of, find_definition, has_name, name_of
from superlearner.pickling.objects.closures import Globals, function_contents
from superlearner.pickling.objects.durable_dict import DurableDict

FUNCTIONS = (types.FunctionType, CACHED)
_SUSPENDED = (types.GeneratorType, types.CoroutineType, types.AsyncGeneratorType)
#: What belongs to the OS process or to the code, rather than to a state.
_OUTSIDE = (
    types.ModuleType, types.CodeType, types.FrameType, types.TracebackType, contextvars.Context,
    threading.Thread, asyncio.AbstractEventLoop, asyncio.Future, asyncio.Handle, logging.Logger,
    TypeAliasType, TypeVar, TypeVarTuple, ParamSpec,
)  # fmt: skip
#: The prefixes of the runtime's modules, some of which have their stored names.
_RUNTIME = tuple(
    f"superlearner.{name}"
    for name in (
        *("cluster", "sandbox", "testing", "otp._process", "otp._runtime"),
        *("otp._blocking", "otp._gateway", "otp._supervision"),
    )
)
#: ``Py_TPFLAGS_HAVE_GC``
_SUPPORTS_GC = 1 << 14


def is_outside(cls: type) -> bool:
    """Return whether the objects of a class are not a part of the state that refers to them."""
    return issubclass(cls, _OUTSIDE) or (
        str(cls.__module__).startswith(_RUNTIME) and not issubclass(cls, tuple)
    )


def _is_opaque(cls: type) -> bool:
    """Return whether an extension type may hold objects that the garbage collector does not see, as an array does."""
    return any(base.__module__ != "builtins" and not base.__flags__ & _SUPPORTS_GC for base in cls.__mro__)


def _pickled_parts(obj: Any) -> list[Any]:
    """Return the objects that pickle would save with an object."""
    is_array = issubclass(type(obj), getattr(sys.modules.get("numpy"), "ndarray", ()))
    if is_array and not obj.dtype.hasobject:
        return []
    try:
        _, arguments, *state = obj.__reduce_ex__(5)
    except Exception:
        return []
    return [*arguments, *state]


class Survey:
    """The objects of a state, by their ids. `replaced` gives the successors of some classes and objects, by id."""

    def __init__(self, state: Any, successors: Successors, replaced: Mapping[int, Any] | None = None) -> None:
        self.state = state
        self.objects = {id(state): state}
        self.holders: dict[int, list[int]] = defaultdict(list)
        #: The objects that have to change, whatever they contain.
        self.stale: set[int] = set()
        #: The successor of each class whose objects need converting, which may be the class itself.
        self.classes: dict[type, type] = {}
        #: The classes and functions without a successor.
        self.orphans: list[Any] = []
        #: The globals of each function that keeps its code.
        self.globals: dict[int, Globals] = {}
        self.replaced = dict(replaced or {})
        self.successors = successors
        self._methods: dict[tuple[int, type], Any] = {}
        self._is_opaque: Callable[[type], bool] = functools.cache(_is_opaque)
        self._is_leaf: Callable[[type], bool] = functools.cache(
            lambda cls: is_outside(cls) or issubclass(cls, type | enum.Enum)
        )

        self._walk([state])
        functions = [obj for key in self.stale if type(obj := self.objects[key]) in FUNCTIONS]
        #: The functions that have no successor because another one has the same name.
        self.ambiguous = successors.ambiguous(functions)
        self.replaced |= {id(function): function for function in self.ambiguous}
        self._walk(list(self.ambiguous))
        self._find_classes()

    def _walk(self, pending: list[Any]) -> None:
        while pending:
            holder = pending.pop()
            self._add(holder, self._contents(holder), pending)

    def _add(self, holder: Any, parts: Iterable[Any], pending: list[Any]) -> None:
        for obj in parts:
            if type(obj) not in SCALARS:
                key = id(obj)
                self.holders[key].append(id(holder))
                if key not in self.objects:
                    self.objects[key] = obj
                    pending.append(obj)

    def add_parts(self, holder: Any, parts: list[Any]) -> None:
        """Add objects that one in the state holds without showing them."""
        pending: list[Any] = []
        self._add(holder, parts, pending)
        self._walk(pending)
        self._find_classes()

    def _find_classes(self) -> None:
        found = {}
        for cls in {class_of(obj) for key, obj in self.objects.items() if key not in self.replaced}:
            if id(cls) in self.replaced:
                found[cls] = self.replaced[id(cls)]
            elif (new := self.successors.of_class(cls)) is None:
                self.orphans.append(cls)
            elif new is not cls:
                found[cls] = new
        self.add_classes(found)

    def add_classes(self, classes: Mapping[type, type]) -> None:
        """Have the objects of these classes converted."""
        self.classes |= classes
        if classes:
            found = (obj for obj in self.objects.values() if class_of(obj) in classes)
            self.stale |= {id(obj) for obj in found if obj is self.state or not is_outside(type(obj))}

    def successor(self, definition: Any) -> Any:
        """Return what replaces a class or function, which may be the same one."""
        if id(definition) in self.replaced:
            return self.replaced[id(definition)]
        find = self.successors.of_class if isinstance(definition, type) else self.successors.of_function
        found = find(definition)
        return definition if found is None else found

    def method_successor(self, method: types.MethodType) -> Any:
        """Return the attribute of the new class that a bound method stands for, or None."""
        owner = method.__self__
        cls = class_of(owner)
        if id(owner) in self.replaced:
            return self.successors.of_method(method, class_of(self.replaced[id(owner)]))
        if is_outside(cls) and owner is not self.state:
            return method.__func__
        key = id(method.__func__), cls
        if key not in self._methods:
            self._methods[key] = self.successors.of_method(method, self.successor(cls))
        return self._methods[key]

    def _contents(self, obj: Any) -> Iterable[Any]:
        kind = type(obj)
        if id(obj) in self.replaced and kind not in FUNCTIONS:
            if self.replaced[id(obj)] is not obj:
                self.stale.add(id(obj))
            return ()
        if issubclass(kind, asyncio.Future):  # only its result is data
            return [result_of(obj)]
        if self._is_leaf(kind) and not (obj is self.state and isinstance(obj, threading.Thread)):
            return ()
        if kind in _CONTENTS:
            return _CONTENTS[kind](self, obj)
        parts = gc.get_referents(obj)
        if self._is_opaque(kind):
            parts += _pickled_parts(obj)
        return (part for part in parts if part is not kind)

    def _in_function(self, function: Any) -> Iterable[Any]:
        new = self.replaced.get(id(function)) or self.successors.of_function(function)
        if new is None:
            self.orphans.append(function)
        elif new is not function:
            self.stale.add(id(function))
            return ()
        elif has_name(function) and find_definition(name_of(function)) is function:
            return ()
        if type(function) is CACHED:
            return [function.__wrapped__]

        used = self.globals[id(function)] = Globals(function, self.successors)
        if used.successor is None:
            return [*function_contents(function), used]
        self.stale.add(id(function))
        return function_contents(function)

    def _in_method(self, method: types.MethodType) -> Iterable[Any]:
        new = self.method_successor(method)
        if new is None:
            return [method.__self__, method.__func__]
        if getattr(new, "__func__", new) is not method.__func__:
            self.stale.add(id(method))
        return [method.__self__]

    def _in_generator(self, generator: Any) -> Iterable[Any]:
        """Return its variables and, instead of its function, the globals of that."""
        parts = gc.get_referents(generator)
        own = next((part for part in parts if type(part) is types.FunctionType), None)
        return [Globals(part, self.successors) if own and part is own else part for part in parts]

    def _in_globals(self, used: Globals) -> Iterable[Any]:
        if used.replaced:
            self.stale.add(id(used))
        return used.kept.values()

    def with_holders(self, keys: Iterable[int]) -> set[int]:
        """Return these objects, and all that contain one of them."""
        return reachable(keys, self.holders.__getitem__)

    @functools.cached_property
    def parts(self) -> dict[int, list[int]]:
        """The objects that each one holds directly."""
        parts = defaultdict(list)
        for key, holders in self.holders.items():
            for holder in holders:
                parts[holder].append(key)
        return parts


_CONTENTS: dict[type, Callable[[Survey, Any], Iterable[Any]]] = {
    **dict.fromkeys(FUNCTIONS, Survey._in_function),
    **dict.fromkeys(_SUSPENDED, Survey._in_generator),
    types.MethodType: Survey._in_method,
    Globals: Survey._in_globals,
    weakref.WeakMethod: lambda _, reference: [reference()],
    DurableDict: lambda _, mapping: list(mapping._references()),  # without its records
}


def reachable(start: Iterable[int], neighbours: Callable[[int], Iterable[int]]) -> set[int]:
    """Return the nodes of a graph that can be reached from `start`, including those."""
    found = set(start)
    pending = list(found)
    while pending:
        new = set(neighbours(pending.pop())) - found
        found |= new
        pending += new
    return found
