"""Puts back only the attributes that a call has changed, because other code holds parts of the object.

The variables stay as they are. An undo replaces objects by copies, so this must not part what was shared.
"""

from collections import ChainMap
from collections.abc import Collection, Mapping
from typing import Any

from superlearner._util.value_parts import namespaces
from superlearner.pickling.savepoints.pickler import pickles_alike
from superlearner.pickling.savepoints.savepoint import Savepoint
from superlearner.pickling.savepoints.sharing import mutable_parts


def attributes_of(obj: Any) -> dict[str, Any]:
    """Return the ``__dict__`` of an object; an empty one if it has only slots."""
    try:
        attributes: dict[str, Any] = object.__getattribute__(obj, "__dict__")
    except AttributeError:
        return {}
    return attributes


def parts_by_name(before: Savepoint, obj: Any, attributes: Mapping[str, Any]) -> dict[str, set[int]]:
    """Return the ids of the mutable objects in each attribute of an object, besides those that a savepoint keeps."""
    besides = {id(obj), *map(id, before.references)}
    return {name: mutable_parts([value], besides) for name, value in attributes.items()}


def would_split(before: Savepoint, live: Mapping[str, Any], pinned: Collection[str] = ()) -> bool:
    """Return whether `restore_changes` would copy a `pinned` attribute, or an object that a variable also holds."""
    if not (before.has_data or pinned):
        return False
    copy = before.copy()
    parts = parts_by_name(before, copy.value, ChainMap(*namespaces(copy.value)))
    changed = parts.keys() - _unchanged(before, copy.value, live)
    in_variables = mutable_parts(copy.variable_data, {id(copy.value), *map(id, before.references)})
    return any(name in pinned or not in_variables.isdisjoint(parts[name]) for name in changed)


def restore_changes(before: Savepoint, obj: Any, live: Mapping[str, Any]) -> Any:
    """Return the restored object, in place if possible. It keeps the `live` attributes that are unchanged or not saved.

    A thread or task may be waiting on those.
    """
    restored = before.restore(into=obj, with_variables=False)
    attributes = attributes_of(restored)
    unsaved = [name for name in live if attributes.get(name) is None]
    attributes.update({name: live[name] for name in (*unsaved, *_unchanged(before, restored, live))})
    return restored


def unchanged_attributes(before: Savepoint, live: Mapping[str, Any]) -> dict[str, Any]:
    """Return those of an object's `live` attributes that can take the place of their copies in a savepoint."""
    return {name: live[name] for name in _unchanged(before, before.copy().value, live)} if live else {}


def _unchanged(before: Savepoint, restored: Any, live: Mapping[str, Any]) -> set[str]:
    """Return the attributes that equal their copies in `restored`, and share no object with one that does not."""
    attributes = ChainMap(*namespaces(restored))
    parts = parts_by_name(before, restored, attributes)
    unchanged = {
        name
        for name in parts.keys() & live.keys()
        if parts[name] and pickles_alike(attributes[name], live[name], before.constants)
    }
    while True:
        replaced = set[int]().union(*(parts[name] for name in parts.keys() - unchanged))
        sharing = {name for name in unchanged if not replaced.isdisjoint(parts[name])}
        if not sharing:
            return unchanged
        unchanged -= sharing
