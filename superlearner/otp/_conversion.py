"""Converts the objects in a state to other classes: after a reload, or to unify the copies in an old checkpoint."""

from __future__ import annotations

import asyncio
import copy
import copyreg
import dataclasses
import enum
import gc
import logging
import threading
import types
from collections import defaultdict
from collections.abc import Callable, Iterable, Mapping
from typing import Any

from superlearner.otp import _class_identity as identity
from superlearner.otp._class_data import current_reload
from superlearner.otp._fingerprints import SCALARS, module_of

#: Returns the class that takes the place of a class, which may be that class itself.
Successor = Callable[[type], type]
#: Code and running work, which keep the classes that they have.
_OPAQUE = (
    type, types.ModuleType, types.FunctionType, types.MethodType, types.BuiltinFunctionType, types.FrameType,
    types.GeneratorType, types.CoroutineType, types.AsyncGeneratorType, types.TracebackType,
    threading.Thread, asyncio.AbstractEventLoop, asyncio.Future, asyncio.Handle, logging.Logger,
)  # fmt: skip


class ConversionError(TypeError):
    """A stored object does not fit the new version of its class."""


def reloaded_class(cls: type) -> type:
    """Return the class of the same name that a reload brings."""
    own, arrived = identity.registry(), current_reload().classes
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
    return _copy(state, objects, holders, classes) if classes else state


def _copy(
    state: Any, objects: Mapping[int, Any], holders: Mapping[int, list[int]], classes: Mapping[type, type]
) -> Any:
    stale = [key for key, obj in objects.items() if _class_of(obj) in classes]
    affected = set(stale)
    while stale:
        new = set(holders[stale.pop()]) - affected
        affected |= new
        stale += new
    memo = {key: obj for key, obj in objects.items() if key not in affected}
    memo |= {id(old): new for old, new in classes.items()}
    members = (objects[key] for key in affected if isinstance(objects[key], enum.Enum))
    memo |= {id(member): _member(member, classes.get(type(member), type(member))) for member in members}
    try:
        result = copy.deepcopy(state, memo)
    except Exception as error:
        raise ConversionError(f"stored objects do not fit the new {_names(classes)}: {error!r}") from error
    for key in affected & memo.keys():
        _finish(objects[key], memo[key], classes)
    if left := _survey(result, lambda cls: classes.get(cls, cls))[2]:
        raise ConversionError(f"{_names(left)} is stored inside an object that does not copy its contents")
    return result


def converted_object(state: Any, cls: type) -> Any:
    """Return a copy of an actor's object as one of `cls`, whose ``__setstate__`` gets the converted attributes."""
    current_reload().apply()
    old = type(state)
    objects, holders, classes = _survey(state, lambda other: cls if other is old else reloaded_class(other))
    if classes.keys() - {old} or holders[id(state)] or sum(type(obj) is old for obj in objects.values()) > 1:
        return _copy(state, objects, holders, classes | {old: cls})
    make, args, *rest = state.__reduce_ex__(4)
    if make in (copyreg.__newobj__, copyreg.__newobj_ex__):  # type: ignore[attr-defined]
        args = (cls, *args[1:])
    result = copy.copy(_Reduced(make, args, *rest))
    if type(result) is not cls:  # its own __reduce__ has named a class
        result.__class__ = cls
    return result


class _Reduced:
    def __init__(self, *reduced: Any) -> None:
        self._reduced = reduced

    def __reduce__(self) -> tuple[Any, ...]:
        return self._reduced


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
    objects, pending = {id(state): state}, [state]
    holders: dict[int, list[int]] = defaultdict(list)
    while pending:
        holder = pending.pop()
        for obj in _contents(holder):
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
    if isinstance(old, dict | set | frozenset) and len(new) < len(old):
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
