"""Pickles the sentinels, ``type`` aliases and ``NewType`` objects of a script by value, and keeps their identity.

pickle stores only their names, which a sandbox cannot look up. Here, a program gets its own object back, and any other
process keeps one copy for each name. A new copy replaces it if the definition has changed.

Stored applications and checkpoints refer to the module-level functions here by name.
"""

import pickle
import pkgutil
import sys
from collections.abc import Callable, Mapping
from typing import Any, NewType, TypeAliasType

from superlearner.errors.phrases import UNNAMED_SENTINEL
from superlearner.pickling.classes import identity, type_parameters
from superlearner.pickling.classes.class_state import content_hash
from superlearner.pickling.classes.fingerprints import SENTINEL, lookup, module_of
from superlearner.pickling.classes.identity import Name


def reduce(obj: Any, is_by_name: Callable[[Any], bool]) -> Any:
    """Return the reduction of one of `superlearner.pickling.classes.fingerprints.NAMED_OBJECTS`."""
    for name, (definition, copy) in list(identity.registry().named_objects.items()):
        if copy is obj:
            return _by_value(obj, name, definition)

    module = sys.modules.get(obj.__module__)
    path = obj.__name__ if lookup(obj.__module__, obj.__name__) is obj else _path_of(obj, _names_in(module))
    if path is None and type(obj) is SENTINEL:  # a copy would silently fail every test with `is`
        raise pickle.PicklingError(f"the sentinel {obj!r} {UNNAMED_SENTINEL}")
    if path is not None and module_of(obj) != "__main__" and is_by_name(module):
        return path if path == obj.__name__ else (pkgutil.resolve_name, (f"{obj.__module__}:{path}",))
    return _by_value(obj, (module_of(obj), path or obj.__name__), content_hash(obj))


def _names_in(owner: Any) -> Mapping[str, Any]:
    return dict(getattr(owner, "__dict__", {}))


def _path_of(obj: Any, names: Mapping[str, Any], prefix: str = "") -> str | None:
    """Return the name of a global or a class attribute that holds an object, whose own name may be any string."""
    for name, value in names.items():
        if value is obj:
            return prefix + name
        is_defined_here = issubclass(type(value), type) and value.__qualname__ == prefix + name
        if is_defined_here and (path := _path_of(obj, _names_in(value), f"{prefix}{name}.")):
            return path
    return None


def _by_value(obj: Any, name: Name, definition: bytes) -> tuple[Any, ...]:
    reduced: tuple[Any, ...]
    if type(obj) is TypeAliasType:
        reduced = type_parameters.reduce_alias(obj)
    elif type(obj) is SENTINEL:
        reduced = _new_sentinel, (module_of(obj), obj.__name__, repr(obj))
    else:
        reduced = _new_type, (module_of(obj), obj.__qualname__, obj.__supertype__)
    make, arguments, *rest = reduced
    return _load, (name, definition, make, *arguments), *rest


# -- Unpickling


def _load(name: Name, definition: bytes, make: Callable[..., Any], *arguments: Any) -> Any:
    registry = identity.registry()
    new = make(*arguments)
    own = None if registry.sandbox else lookup(*name)
    if type(own) is type(new) and content_hash(own) == definition:
        return own
    known, copy = registry.named_objects.setdefault(name, (definition, new))
    if known == definition:
        return copy
    registry.named_objects[name] = definition, new
    return new


def _new_sentinel(module: str, name: str, text: str) -> Any:
    new = SENTINEL(name, repr=text)
    new.__module__ = module
    return new


def _new_type(module: str, qualname: str, supertype: Any) -> Any:
    make: Any = NewType
    new = make(qualname, supertype)
    new.__module__ = module
    return new
