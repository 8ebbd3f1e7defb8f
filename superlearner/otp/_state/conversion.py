"""Converts the objects in a state to other classes: after a reload, or to unify the copies in an old checkpoint."""

from __future__ import annotations

import asyncio
import enum
import gc
import io
import logging
import pickle
import threading
import traceback
import types
from collections import defaultdict
from collections.abc import Callable, Iterable, Iterator, Mapping
from contextlib import contextmanager
from typing import Any, NamedTuple

import cloudpickle

from superlearner._util.moved_modules import pickled_as_released
from superlearner.otp._classes import identity
from superlearner.otp._classes.fingerprints import CACHED, SCALARS, is_installed, module_of
from superlearner.otp._classes.models import is_model, is_pydantic
from superlearner.otp._classes.reloads import current_reload
from superlearner.otp._state.durable_dict import DurableDict, any_exist
from superlearner.otp._state.model_upgrade import (
    FieldMismatch,
    Upgrade,
    has_own_setstate,
    is_outdated,
    reduce_named_tuple,
)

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


class _Survey(NamedTuple):
    """What a state contains."""

    objects: dict[int, Any]
    #: By an object's id: the ids of the objects that refer to it.
    holders: dict[int, list[int]]
    #: The successor of each class whose objects need converting, which may be the class itself.
    classes: dict[type, type]


def reloaded_class(cls: type) -> type:
    """Return the reloaded class of the same name."""
    own = identity.registry()
    arrived = current_reload().classes
    if not own.sandbox:
        return identity.defined(module_of(cls), cls.__qualname__) or cls
    if cls in arrived or (cls not in identity.records and cls not in identity.foreign):
        return cls
    id = identity.identify(cls).id
    found = [new for new in arrived if identity.identify(new).id.name == id.name]
    # Several classes of one factory stay distinct.
    unambiguous = not id.number or (len(found) == 1 and own.current.get(id.name) is cls)
    return found[0] if found and unambiguous else cls


def converted(state: Any, successor: Successor = reloaded_class) -> Any:
    """Return a state whose objects have their new classes, without changing `state`.

    Only those objects, and the ones that contain them, are copied. Raises `ConversionError` if data would be lost.
    """
    with _releasing_copies():
        return _copy(state, _survey(state, successor), live=successor is reloaded_class)


@contextmanager
def _releasing_copies() -> Iterator[None]:
    """Keep the traceback of a failed conversion from referring to the state; see `collect_discarded`."""
    try:
        yield
    except Exception as error:
        for raised in (error, error.__context__):
            if raised is not None:
                traceback.clear_frames(raised.__traceback__)
        raise


def collect_discarded() -> None:
    """Free the state that a reload has discarded, which may be in a reference cycle.

    It shares objects with the state in use, and every checkpoint pickles the shared values of a `DurableDict`.
    """
    if any_exist():
        gc.collect()


def _copy(state: Any, survey: _Survey, *, live: bool = True) -> Any:
    """Copy the objects that have a new class, and their holders, through pickle, which also runs their hooks.

    Everything else is shared with `state`. But a ``__setstate__`` may change what it is given and then fail, so if
    there is one, all the data of a `live` state is copied.
    """
    objects, _, classes = survey
    if not classes:
        return state
    affected = _stale_and_holders(survey)
    if live and any(map(_has_setstate, classes.values())):
        data_classes = set(filter(_is_data, set(map(type, objects.values()))))
        affected |= {key for key, obj in objects.items() if type(obj) in data_classes}

    try:
        file = io.BytesIO()
        copier = _Copier(file, state, survey, affected)
        copier.dump(state)
        originals = list(copier.copied.values())
        copier.dump(originals)  # only references to the first pickle, which pair each original with its copy

        file.seek(0)
        loader = _Loader(file, copier.shared)
        result = loader.load()
        copies = loader.load()
        for old, new in zip(originals, copies, strict=True):
            _finish(old, new, classes, copier.upgrades)
    except FieldMismatch as error:
        raise ConversionError(str(error)) from None
    except Exception as error:
        if isinstance(error, ConversionError) or not classes.keys() - {type(state)}:
            raise
        raise ConversionError(f"stored objects do not fit the new {_names(classes)}: {error!r}") from error
    return result


def _stale_and_holders(survey: _Survey) -> set[int]:
    """Return the ids of the objects that have a new class, and of all that contain one of them."""
    pending = [key for key, obj in survey.objects.items() if _class_of(obj) in survey.classes]
    found = set(pending)
    while pending:
        holders = set(survey.holders[pending.pop()]) - found
        found |= holders
        pending += holders
    return found


class _Copier(pickle.Pickler):
    """Pickles the objects whose ids are in `affected`; refers to the others, and to new classes, by their index."""

    dispatch_table = cloudpickle.Pickler.dispatch_table

    def __init__(self, file: io.BytesIO, state: Any, survey: _Survey, affected: set[int]) -> None:
        super().__init__(file, protocol=5)
        self._state = state
        self._objects = survey.objects
        self._classes = survey.classes
        self._affected = affected
        self.copied: dict[int, Any] = {}
        self.shared: list[Any] = []
        self.upgrades = {
            old: Upgrade(old, new) for old, new in survey.classes.items() if is_model(old) or is_model(new)
        }

    def persistent_id(self, obj: Any) -> int | None:
        kind = type(obj)
        if issubclass(kind, type):
            obj = self._classes.get(obj, obj)
        elif issubclass(kind, enum.Enum):
            obj = _member(obj, self._classes[kind]) if kind in self._classes else obj
        elif id(obj) in self._affected and (obj is self._state or not issubclass(kind, _OPAQUE)):
            self.copied[id(obj)] = obj
            if kind.__dictoffset__:
                self._affected.add(id(vars(obj)))  # __setstate__ may change it
            return None
        elif id(obj) not in self._objects and not issubclass(kind, _OPAQUE):
            return None  # a scalar, or made by __reduce__
        self.shared.append(obj)
        return len(self.shared) - 1

    def reducer_override(self, obj: Any) -> Any:
        old = type(obj)
        if old not in self._classes or old in self.dispatch_table:
            return NotImplemented
        if old in self.upgrades:
            return self.upgrades[old].reduce(obj)
        return reduce_named_tuple(obj, self._classes[old])


class _Loader(pickle.Unpickler):
    def __init__(self, file: io.BytesIO, shared: list[Any]) -> None:
        super().__init__(file)
        self._shared = shared

    def persistent_load(self, pid: int) -> Any:
        return self._shared[pid]


def _has_setstate(cls: type) -> bool:
    """Return whether application code runs when an object of this class is loaded."""
    return isinstance(getattr(cls, "__setstate__", None), types.FunctionType) and has_own_setstate(cls)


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
    with _releasing_copies():
        return _copy(state, _survey(state, reloaded_class, also={type(state): cls}))


def unified(state: Any, on_failure: Callable[[str], None]) -> Any:
    """Return a restored state with one class for each definition; earlier releases stored one for each client."""
    ids = {cls: identity.identify(cls).id for cls in list(identity.foreign)}
    first = {cls: identity.registry().classes[id] for cls, id in ids.items()}
    copies = {cls: kept for cls, kept in first.items() if kept is not cls}
    if not copies:
        return state

    in_place = hasattr(state, "__dict__") and type(state) not in copies and type(state) in identity.records
    try:
        result = converted(vars(state) if in_place else state, lambda cls: copies.get(cls, cls))
    except Exception as error:
        for cls in copies:
            identity.records[cls].id = identity.unused(ids[cls])
        on_failure(f"it holds several copies of {_names(copies)}, which were kept apart: {error}")
        return state
    if not in_place:
        return result
    vars(state).update(result)
    return state


def _class_of(obj: Any) -> type:
    return obj if issubclass(type(obj), type) else type(obj)


def _survey(state: Any, successor: Successor, also: Mapping[type, type] | None = None) -> _Survey:
    """Return what a state contains; `also` adds successors, even if they are the classes themselves."""
    objects = {id(state): state}
    pending = [state]
    holders: dict[int, list[int]] = defaultdict(list)
    while pending:
        holder = pending.pop()
        is_thread_actor = holder is state and isinstance(state, threading.Thread)
        contents = gc.get_referents(holder) if is_thread_actor else _contents(holder)
        for obj in contents:
            if type(obj) not in SCALARS:
                holders[id(obj)].append(id(holder))
                if id(obj) not in objects:
                    objects[id(obj)] = obj
                    pending.append(obj)
    classes = {cls: successor(cls) for cls in set(map(_class_of, objects.values()))}
    changed = {old: new for old, new in classes.items() if new is not old}
    updated = {cls: cls for cls in _updated_in_place(objects.values())}
    return _Survey(objects, holders, {**updated, **changed, **(also or {})})


def _updated_in_place(objects: Iterable[Any]) -> set[type]:
    """Return the classes that the current reload keeps, but that some of these objects no longer fit."""
    models = set(filter(is_pydantic, current_reload().classes))
    if not models:
        return set()
    return {type(obj) for obj in objects if type(obj) in models and is_outdated(obj)}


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
    member = getattr(cls, old.name, None)
    if not isinstance(member, cls):
        raise ConversionError(
            f"the state holds {cls.__name__}.{old.name}, which the new {cls.__name__} lacks"
        )
    return member


def _finish(old: Any, new: Any, classes: Mapping[type, type], upgrades: Mapping[type, Upgrade]) -> None:
    """Check a copy, and give it its new class if its own ``__reduce__`` has named the old one."""
    if new is not old and type(new) in classes:
        object.__setattr__(new, "__class__", classes[type(new)])
    if isinstance(old, dict | set | frozenset | DurableDict) and len(new) < len(old):
        raise ConversionError(f"{len(old)} keys of a {type(old).__name__} would become {len(new)}")
    if type(old) in upgrades and type(new) is classes[type(old)]:
        upgrades[type(old)].add_defaults(new)


def _names(classes: Iterable[type]) -> str:
    return ", ".join(sorted({cls.__name__ for cls in classes}))
