"""Converts the objects in a state to other classes: after a reload, or to unify the copies in an old checkpoint."""

from __future__ import annotations

import asyncio
import dataclasses
import enum
import gc
import io
import logging
import pickle
import threading
import types
from collections import defaultdict
from collections.abc import Callable, Iterable, Mapping
from typing import Any

import cloudpickle

from superlearner._util.moved_modules import pickled_as_released
from superlearner.otp._classes import identity
from superlearner.otp._classes.fingerprints import CACHED, SCALARS, is_installed, module_of
from superlearner.otp._classes.variables import current_reload
from superlearner.otp._state.durable_dict import DurableDict

#: Returns the replacement of a class, possibly the class itself.
Successor = Callable[[type], type]
#: Code and running work, which keep their classes.
_OPAQUE = (
    type, types.ModuleType, types.FunctionType, types.MethodType, types.BuiltinFunctionType, types.FrameType,
    types.GeneratorType, types.CoroutineType, types.AsyncGeneratorType, types.TracebackType,
    threading.Thread, asyncio.AbstractEventLoop, asyncio.Future, asyncio.Handle, logging.Logger, CACHED,
)  # fmt: skip
_CONTAINERS = (object, dict, list, set, tuple, bytearray, DurableDict)
_DATA_PACKAGES = ("abc", "collections", "numpy", "pandas", "typing")


@pickled_as_released
class ConversionError(TypeError):
    """A stored object does not fit the new version of its class."""


def reloaded_class(cls: type) -> type:
    """Return the reloaded class of the same name."""
    own = identity.registry()
    arrived = current_reload().classes
    if not own.sandbox:
        return identity.defined(module_of(cls), cls.__qualname__) or cls
    if cls in arrived or (cls not in identity.records and cls not in identity.foreign):
        return cls
    id = identity.identify(cls).id
    found = [new for new in arrived if identity.identify(new).id[:2] == id[:2]]
    # Several classes of one factory stay distinct.
    unambiguous = not id.number or (len(found) == 1 and own.current.get(id[:2]) is cls)
    return found[0] if found and unambiguous else cls


def converted(state: Any, successor: Successor = reloaded_class) -> Any:
    """Return a state whose objects have their new classes, without changing `state`.

    Only those objects, and the ones that contain them, are copied. Raises `ConversionError` if data would be lost.
    """
    objects, holders, classes = _survey(state, successor)
    return _copy(state, objects, holders, classes, live=successor is reloaded_class) if classes else state


def _copy(
    state: Any,
    objects: Mapping[int, Any],
    holders: Mapping[int, list[int]],
    classes: Mapping[type, type],
    *,
    live: bool = True,
) -> Any:
    """Copy the objects of `classes` and their holders through pickle, which also runs their hooks; share the rest.

    A ``__setstate__`` may change what it is given and then fail. If there is one, a `live` state's data is copied.
    """
    stale = [key for key, obj in objects.items() if _class_of(obj) in classes]
    affected = set(stale)
    while stale:
        new = set(holders[stale.pop()]) - affected
        affected |= new
        stale += new
    if live and any(map(_has_setstate, classes.values())):
        data = set(filter(_is_data, set(map(type, objects.values()))))
        affected |= {key for key, obj in objects.items() if type(obj) in data}
    copied: dict[int, Any] = {}
    shared: list[Any] = []

    class Copier(pickle.Pickler):
        dispatch_table = cloudpickle.Pickler.dispatch_table

        def persistent_id(self, obj: Any) -> int | None:
            kind = type(obj)
            if issubclass(kind, type):
                obj = classes.get(obj, obj)
            elif issubclass(kind, enum.Enum):
                obj = _member(obj, classes[kind]) if kind in classes else obj
            elif id(obj) in affected and (obj is state or not issubclass(kind, _OPAQUE)):
                copied[id(obj)] = obj
                if kind.__dictoffset__:
                    affected.add(id(vars(obj)))  # __setstate__ may change it
                return None
            elif id(obj) not in objects and not issubclass(kind, _OPAQUE):
                return None  # a scalar, or made by __reduce__
            shared.append(obj)
            return len(shared) - 1

    class Loader(pickle.Unpickler):
        def persistent_load(self, pid: int) -> Any:
            return shared[pid]

    try:
        copier = Copier(file := io.BytesIO(), 5)
        copier.dump(state)
        copier.dump(originals := list(copied.values()))
        file.seek(0)
        loader = Loader(file)
        result, copies = loader.load(), loader.load()
    except Exception as error:
        if isinstance(error, ConversionError) or not classes.keys() - {type(state)}:
            raise
        raise ConversionError(f"stored objects do not fit the new {_names(classes)}: {error!r}") from error
    for old, new in zip(originals, copies, strict=True):
        _finish(old, new, classes)
    return result


def _has_setstate(cls: type) -> bool:
    hook = getattr(cls, "__setstate__", None)
    return isinstance(hook, types.FunctionType) and hook.__module__ != "dataclasses"


def _is_data(cls: type) -> bool:
    """Return whether a copy can replace an object of this class, unlike a lock, a connection or a sentinel."""
    if cls is object or hasattr(cls, "__del__") or cls.__name__ == "memmap":
        return False
    return all(
        base in _CONTAINERS or module_of(base).partition(".")[0] in _DATA_PACKAGES or not is_installed(base)
        for base in cls.__mro__
    )


def converted_object(state: Any, cls: type) -> Any:
    """Return a copy of an actor's object as one of `cls`, whose ``__setstate__`` gets the converted attributes."""
    current_reload().apply()
    objects, holders, classes = _survey(state, reloaded_class)
    return _copy(state, objects, holders, classes | {type(state): cls})


def unified(state: Any, on_failure: Callable[[str], None]) -> Any:
    """Return a restored state with one class for each definition; earlier releases stored one for each client."""
    ids = {cls: identity.identify(cls).id for cls in list(identity.foreign)}
    first = {cls: identity.registry().classes[id] for cls, id in ids.items()}
    if not (copies := {cls: kept for cls, kept in first.items() if kept is not cls}):
        return state
    in_place = hasattr(state, "__dict__") and type(state) not in copies and type(state) in identity.records
    try:
        result = converted(vars(state) if in_place else state, lambda cls: copies.get(cls, cls))
    except Exception as error:
        for cls in copies:
            identity.records[cls].id = identity.unused(ids[cls])
        on_failure(f"it holds several copies of {_names(copies)}, which were kept apart: {error}")
        return state
    if in_place:
        vars(state).update(result)
    return state if in_place else result


def _class_of(obj: Any) -> type:
    return obj if issubclass(type(obj), type) else type(obj)


def _survey(
    state: Any, successor: Successor
) -> tuple[dict[int, Any], dict[int, list[int]], dict[type, type]]:
    """Return the objects in a state and their holders, both by id, and the classes among them that have a successor."""
    objects = {id(state): state}
    pending = [state]
    holders: dict[int, list[int]] = defaultdict(list)
    while pending:
        holder = pending.pop()
        # An actor may be a thread.
        for obj in (
            gc.get_referents(holder)
            if holder is state and isinstance(state, threading.Thread)
            else _contents(holder)
        ):
            if type(obj) not in SCALARS:
                holders[id(obj)].append(id(holder))
                if id(obj) not in objects:
                    objects[id(obj)] = obj
                    pending.append(obj)
    classes = {cls: successor(cls) for cls in set(map(_class_of, objects.values()))}
    return objects, holders, {old: new for old, new in classes.items() if new is not old}


def _contents(obj: Any) -> Iterable[Any]:
    kind = type(obj)
    if issubclass(kind, (*_OPAQUE, enum.Enum)):
        return ()
    if kind is DurableDict:  # without its records
        return obj._references()  # type: ignore[no-any-return] # noqa: SLF001
    if kind.__name__ == "ndarray":  # it hides its objects from the garbage collector
        return obj.flat if obj.dtype.kind == "O" else ()
    return (part for part in gc.get_referents(obj) if part is not kind)


def _member(old: Any, cls: Any) -> Any:
    if isinstance(old, enum.Flag) and old.name not in type(old).__members__:
        combined = cls(0)
        for flag in old:
            combined |= _member(flag, cls)
        return combined
    if not isinstance(member := getattr(cls, old.name, None), cls):
        raise ConversionError(
            f"the state holds {cls.__name__}.{old.name}, which the new {cls.__name__} lacks"
        )
    return member


def _finish(old: Any, new: Any, classes: Mapping[type, type]) -> None:
    """Check a copy, and give it its new class if its own ``__reduce__`` has named the old one."""
    if new is not old and type(new) in classes:
        object.__setattr__(new, "__class__", classes[type(new)])
    if isinstance(old, dict | set | frozenset | DurableDict) and len(new) < len(old):
        raise ConversionError(f"{len(old)} keys of a {type(old).__name__} would become {len(new)}")
    if type(old) in classes and dataclasses.is_dataclass(new):
        for field in dataclasses.fields(new):
            if field.init and not hasattr(new, field.name):
                name = f"{type(new).__name__}.{field.name}"
                raise ConversionError(
                    f"stored objects lack {name}; give it a default, or set it in __setstate__"
                )


def _names(classes: Iterable[type]) -> str:
    return ", ".join(sorted({cls.__name__ for cls in classes}))
