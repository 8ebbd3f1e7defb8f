"""Makes cloudpickle, which Dask uses for tasks and their results, send the ids of `superlearner.otp._classes.identity`.

cloudpickle overwrites the variables of a class whenever it unpickles it. So its id also covers their initial values:
the tasks of two programs with different settings get separate copies, as they do without superlearner.
"""

# ruff: noqa: SLF001 - cloudpickle has no public interface for this

from __future__ import annotations

import functools
from contextlib import suppress
from typing import Any
from weakref import WeakSet

from cloudpickle import cloudpickle

from superlearner.otp._classes import identity
from superlearner.otp._classes.identity import ClassId
from superlearner.otp._classes.variables import assignable, initial_values

_PREFIX = "superlearner"
_new_id = cloudpickle._get_or_create_tracker_id
_track = cloudpickle._lookup_class_or_track
_set_state = cloudpickle._class_setstate
#: Classes of this process that stand in for one that is being unpickled, and keep their own variables.
_standing_in: WeakSet[type] = WeakSet()


def install() -> None:
    """Replace the functions of cloudpickle that track classes; the pickles still load without superlearner."""
    replacements: dict[Any, Any] = {_new_id: _id_of, _track: _class_for, _set_state: _fill}
    for original, new in replacements.items():
        setattr(cloudpickle, original.__name__, functools.wraps(original)(new))


def _id_of(cls: Any) -> Any:
    if isinstance(cls, type) and cls not in cloudpickle._DYNAMIC_CLASS_TRACKER_BY_CLASS:
        with suppress(Exception):  # an unusual class keeps a random id
            record = identity.identify(cls)
            values = initial_values(cls) if record.defined_here else ""
            id = "\n".join(map(str, (_PREFIX, values, *record.id)))
            cloudpickle._DYNAMIC_CLASS_TRACKER_BY_CLASS[cls] = id
            cloudpickle._DYNAMIC_CLASS_TRACKER_BY_ID[id] = cls
    return _new_id(cls)


def _class_for(tracked: str | None, new: Any) -> Any:
    if tracked is None or not isinstance(new, type):
        return _track(tracked, new)
    identity.discarded.add(new)
    if not tracked.startswith(_PREFIX):
        if (cls := _track(tracked, new)) is new:
            identity.discarded.remove(new)
            identity.foreign[new] = None
        return cls
    _, values, module, qualname, definition, number = tracked.split("\n")
    id = ClassId(module, qualname, definition, int(number))
    if tracked not in cloudpickle._DYNAMIC_CLASS_TRACKER_BY_ID:
        own = identity.resolve(id, lambda: new)
        if identity.records[own].defined_here and not values:  # a task received it from an actor
            _standing_in.add(own)
            return own
        if _id_of(own).split("\n")[1:2] in ([values], [""]):
            new = own
        else:
            identity.adopt(new, id)
    cls = _track(tracked, new)
    if not (record := identity.identify(cls)).defined_here:
        record.complete = True
        record.versions = None
        identity.registry().classes[id] = cls  # an actor's replies use the copy of the latest task
    return cls


def _fill(cls: type, state: Any) -> Any:
    if cls in _standing_in:
        _standing_in.discard(cls)
        return cls
    return _set_state(cls, assignable(cls, state))
