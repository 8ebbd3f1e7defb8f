"""Gives a class that is pickled by value an id from its definition, so that it is one class in every process.

A class that its module holds by name is *named*: running the same definition again, in another program or in a notebook
cell, gives the same id. Other classes, such as those of a factory, are numbered in the order of their creation.
"""

from __future__ import annotations

import functools
import gc
import itertools
import threading
from collections import defaultdict
from collections.abc import Callable, Iterable, Iterator
from dataclasses import dataclass, field
from typing import Any, NamedTuple
from weakref import WeakKeyDictionary, WeakSet, WeakValueDictionary

from superlearner._util.moved_modules import pickled_as_released
from superlearner.otp._classes.fingerprints import (
    attributes,
    definition,
    functions_in,
    is_installed,
    lookup,
    module_of,
)
from superlearner.otp._classes.models import is_model


@pickled_as_released
class ClassId(NamedTuple):
    """The identity of a class; checkpoints contain it as a plain tuple."""

    module: str
    qualname: str
    definition: str
    #: 0 for a named class.
    number: int = 0


#: Two conflicting definitions of one name.
Conflict = tuple[ClassId, ClassId]


@dataclass
class ClassRecord:
    id: ClassId
    #: False for a copy that was unpickled.
    defined_here: bool
    #: Whether it has its attributes; a copy is created empty.
    complete: bool = True
    #: The versions of its attributes, for `superlearner.otp._classes.variables`; None before the first use.
    versions: dict[Any, Any] | None = None


@dataclass
class Registry:
    """The classes of one process, by id."""

    #: A sandbox keeps the classes that it has; any other process prefers the class that a name refers to now.
    sandbox: bool = False
    #: Whether it shares the interpreter, whose classes are then not its own.
    simulated: bool = False
    classes: WeakValueDictionary[ClassId, type] = field(default_factory=WeakValueDictionary)
    #: By name: the class that a sandbox's application uses, or else the first to arrive.
    current: WeakValueDictionary[tuple[str, str], type] = field(default_factory=WeakValueDictionary)
    #: The changed classes whose older version was found to be in use.
    confirmed: set[ClassId] = field(default_factory=set)
    #: The versions of the variables in each class's latest message, until any variable gets a new version.
    merged: dict[int, list[Any]] = field(default_factory=dict)
    #: The cache of `superlearner.otp._classes.pickle_cache`.
    pickles: dict[Any, Any] = field(default_factory=dict)
    #: The `superlearner.otp._classes.variables.Reload` in progress.
    reload: Any = None


class _Thread(threading.local):
    #: Collects the conflicts of the message that is being unpickled, if its receiver reports them.
    conflicts: list[Conflict] | None = None
    #: What is being unpickled: a message, a checkpoint (``"restore"``), or the application of a `Reload`.
    purpose: Any = "message"


thread = _Thread()
records: WeakKeyDictionary[type, ClassRecord] = WeakKeyDictionary()
#: Copies that came with a random id, in order: from an earlier release, or from a Dask client without superlearner.
foreign: WeakKeyDictionary[type, None] = WeakKeyDictionary()
#: Empty classes that were created for unpickling, but not needed.
discarded: WeakSet[type] = WeakSet()
_numbers: defaultdict[ClassId, Iterator[int]] = defaultdict(functools.partial(itertools.count, 1))
_registry = Registry()


def registry() -> Registry:
    """Return the registry of this process; a simulation replaces this function."""
    return _registry


def identify(cls: type) -> ClassRecord:
    """Return the record of a class. Its id is computed once, so later changes to the class do not affect it."""
    if cls not in records:
        if _is_named(cls):
            _record(cls)
        else:
            _record_namesakes(cls, also=cls)
    record = records[cls]
    registry().classes.setdefault(record.id, cls)
    return record


def _qualname(cls: type) -> str:
    """Return the qualified name, which cloudpickle's copies keep only in their methods."""
    if cls in foreign:
        for name, value in attributes(cls).items():
            for function in functions_in(value):
                if function.__qualname__.endswith(f".{cls.__name__}.{name}"):
                    return function.__qualname__.removesuffix(f".{name}")
        for outer in foreign:
            if outer is not cls and vars(outer).get(cls.__name__) is cls and "." not in cls.__qualname__:
                return f"{outer.__name__}.{cls.__name__}"
    return cls.__qualname__


def _is_named(cls: type) -> bool:
    if cls in foreign:
        return "<locals>" not in _qualname(cls)
    return lookup(cls.__module__, cls.__qualname__) is cls


def _record(cls: type) -> None:
    named = _is_named(cls)
    own = registry()
    bases = [base.__name__ if is_installed(base) else str(identify(base).id) for base in cls.__bases__]
    id = ClassId(module_of(cls), _qualname(cls), definition(cls, bases, with_data=not named))
    if not named:
        id = unused(id)
    own.classes.setdefault(records.setdefault(cls, ClassRecord(id, cls not in foreign)).id, cls)
    own.current.setdefault(id[:2], cls)


def unused(id: ClassId) -> ClassId:
    """Return an id of the same definition with a number that no class of this process has had."""
    numbered = (id._replace(number=number) for number in _numbers[id])
    return next(new for new in numbered if new not in registry().classes)


def _record_namesakes(like: type, also: type | None = None) -> None:
    """Identify the classes with the name and the first base of `like`, in the order of their creation."""
    siblings: list[type] = type.__subclasses__(like.__bases__[0])
    for cls in siblings:
        namesake = cls.__name__ == like.__name__ and module_of(cls) == module_of(like)
        if namesake and cls not in records and (cls is also or cls not in discarded):
            _record(cls)


def defined(module: str, qualname: str) -> type | None:
    """Return the class that a name refers to in this process, unless it is that of an installed package."""
    cls = None if registry().simulated else lookup(module, qualname)
    return cls if isinstance(cls, type) and cls.__qualname__ == qualname and not is_installed(cls) else None


def find(id: ClassId) -> type | None:
    """Return this process's class with an id, if it has been used before or has a name."""
    own = registry()
    cls = None if id.number or (own.sandbox and id in own.classes) else defined(id.module, id.qualname)
    # A Dask worker that has imported the client's script prefers the copies that come with the tasks.
    if cls is not None and identify(cls).id == id and cls.__module__ != "__mp_main__":
        own.classes[id] = cls
    return own.classes.get(id)


def resolve(id: ClassId, new_class: Callable[[], type]) -> type:
    """Return this process's class with an id; if there is none, an empty one from `new_class`."""
    own = registry()
    if (cls := find(id)) is None:
        discarded.add(new := new_class())
        if not own.simulated:
            _record_namesakes(new)
        if (cls := own.classes.setdefault(id, new)) is new:
            adopt(new, id)
    if not id.number and thread.conflicts is not None:
        _compare_with_current(own, id, cls, thread.conflicts)
    return cls


def adopt(copy: type, id: ClassId) -> None:
    """Make an empty class this process's copy of the class with an id."""
    copy.__qualname__ = id.qualname
    records[copy] = ClassRecord(id, defined_here=False, complete=False)
    registry().classes[id] = copy
    registry().current.setdefault(id[:2], copy)


def _compare_with_current(own: Registry, id: ClassId, cls: type, conflicts: list[Conflict]) -> None:
    def current_id() -> ClassId:
        current = own.current.setdefault(id[:2], cls) if own.sandbox else defined(*id[:2]) or cls
        return identify(current).id

    if current_id().definition != id.definition:
        if own.sandbox and id not in own.confirmed:
            own.confirmed.add(id)
            own.pickles.clear()
            gc.collect()  # a class that only an earlier argument has used is in a reference cycle
        if (other := current_id()).definition != id.definition:
            conflicts.append((id, other))


def changed_here(ids: Iterable[ClassId]) -> list[type]:
    """Return this process's classes with the names in `ids` if one has changed, as the others may refer to it.

    Otherwise return only the model classes, whose defaults and validators can change while their ids stay the same.
    """
    found = {id: cls for id in ids if not id.number and (cls := defined(id.module, id.qualname)) is not None}
    if any(identify(cls).id != id for id, cls in found.items()):
        return list(found.values())
    return list(filter(is_model, found.values()))
