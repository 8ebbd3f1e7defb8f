"""Carries ``ABC.register`` to other processes.

cloudpickle sends an ABC's registrations only with the ABC, and they last only as long as the registered copies do. So a
class also names the ABCs that it is registered with, in a part of its state that cloudpickle leaves empty.
"""

import abc
import importlib
from collections.abc import Callable, Hashable, Iterable
from contextlib import suppress
from typing import Any
from weakref import WeakKeyDictionary, WeakSet

from superlearner._util.cpython_compat.stdlib import registered_subclasses
from superlearner.pickling.classes import identity
from superlearner.pickling.classes.fingerprints import lookup
from superlearner.pickling.classes.identity import ClassId

_KEY = "registered_with"
#: The ABCs that messages have named.
_named: WeakSet[type] = WeakSet()


def with_registrations(cls: type, state: Any, by_name: Callable[[Any], bool]) -> Any:
    """Return cloudpickle's state of a class, with the name or the id of each ABC that it is registered with."""
    bases = _registrations().get(cls)
    if not bases:
        return state
    references = [
        (base.__module__, base.__qualname__) if by_name(base) else tuple(identity.identify(base).id)
        for base in bases
    ]
    namespace, slot_state = state
    return namespace, {**slot_state, _KEY: sorted(references)}


def register(cls: type, state: Any) -> None:
    """Repeat the registrations in the state of a class that has arrived: with other ABCs, and with itself."""
    namespace, slot_state = state
    for subclass in namespace.get("_abc_impl", ()):
        _register(cls, subclass)
    for reference in slot_state.get(_KEY, ()):
        _register(_find(reference), cls)


def _find(reference: tuple[Any, ...]) -> Any:
    """Return an ABC; None if it is not here. One that is pickled by value brings its registrations when it arrives."""
    if len(reference) == len(ClassId._fields):
        return identity.find(ClassId(*reference))
    module, qualname = reference
    with suppress(ImportError):
        importlib.import_module(module)
    return lookup(module, qualname)


def _register(base: Any, subclass: type | None) -> None:
    """Register a class, unless both are a program's own: only that program decides how they are related."""
    if not isinstance(base, abc.ABCMeta) or subclass is None:
        return
    records = filter(None, map(identity.records.get, (base, subclass)))
    if identity.registry().sandbox or any(not record.defined_here for record in records):
        _named.add(base)
        base.register(subclass)


def _registrations() -> WeakKeyDictionary[type, WeakSet[type]]:
    """Return the ABCs of each registered class; they are collected again after any registration."""
    registry = identity.registry()
    token = abc.get_cache_token()
    if registry.registrations is None or registry.registrations[0] != token:
        found: WeakKeyDictionary[type, WeakSet[type]] = WeakKeyDictionary()
        # Visiting all classes would make a host copy the memory that it shares with its fork server.
        for base in _exchanged_classes() if registry.sandbox else _all_classes():
            if isinstance(base, abc.ABCMeta) and isinstance(base, Hashable):
                for subclass in _registered(base):
                    found.setdefault(subclass, WeakSet()).add(base)
        registry.registrations = token, found
    return registry.registrations[1]


def _registered(base: type) -> list[type]:
    with suppress(AttributeError):  # another thread is still creating it
        return registered_subclasses(base)
    return []


def _exchanged_classes() -> list[Any]:
    return [*_named, *(reference() for reference in identity.records.keyrefs())]


def _all_classes() -> Iterable[type]:
    found: dict[int, type] = {}
    pending: list[type] = [object]
    while pending:
        cls = pending.pop()
        if id(cls) not in found:
            found[id(cls)] = cls
            pending += type.__subclasses__(cls)
    return found.values()
