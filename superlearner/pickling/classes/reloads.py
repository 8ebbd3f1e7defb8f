"""Replaces the variables of a sandbox's classes with those of a reload, and restores them if the reload fails.

If a program starts with a class attribute, global or helper function that a reload has replaced, the actor keeps the
reloaded value. For that, its checkpoints remember the last 16 replaced values of each variable.
"""

import asyncio
import time
from collections.abc import Iterator
from contextlib import contextmanager
from typing import Any

from superlearner.pickling.classes import identity, models
from superlearner.pickling.classes.class_state import (
    Update,
    Values,
    Variable,
    content_hash,
    find_variables,
    is_received,
    record_versions,
    replace_attributes,
)
from superlearner.pickling.classes.enum_members import with_members
from superlearner.pickling.classes.fingerprints import attributes
from superlearner.pickling.classes.identity import identify
from superlearner.pickling.classes.lazy_annotations import with_annotations
from superlearner.pickling.classes.versions import CHANGED, RELOADED, Version, same_origin

#: How many earlier origins a variable remembers; some values differ with every reload.
_MAX_SUPERSEDED = 16


class TrialPassed(Exception):
    """Undoes a reload that was only tried."""


class Reload:
    """The classes that a reload brings. Those that the sandbox already has stay unchanged until `apply`."""

    def __init__(self) -> None:
        self.updates: list[Update] = []
        #: What the names of the stored classes and functions refer to in the client; None in a rollback.
        self.definitions: dict[identity.Name, Any] | None = None
        #: In a rollback, the classes and functions that the sandbox had besides that version's application.
        self.earlier: dict[identity.Name, Any] = {}
        #: What the caller must be told, although the reload succeeds.
        self.warnings: list[str] = []
        #: The loop time until which it waits for busy processes; None outside a sandbox.
        self.deadline: float | None = None
        #: Whether it is only tried, and ends with `TrialPassed` where it would succeed.
        self.is_trial = False
        #: The concurrent calls of an actor that have made it fail.
        self.blocked_by: set[asyncio.Future[Any]] = set()
        #: The state of each class, in cloudpickle's form, and the versions of its variables.
        self._before: dict[type, tuple[tuple[dict[str, Any], Any], dict[Any, Any] | None]] = {}

    @property
    def classes(self) -> list[type]:
        """The classes, the application's own first."""
        return [cls for cls, *_ in self.updates]

    def old_attributes(self, cls: type) -> dict[str, Any]:
        """Return the attributes that a class had before `apply`."""
        if cls not in self._before:
            return dict(vars(cls))
        (namespace, _), _ = self._before[cls]
        return namespace

    def apply(self) -> None:
        """Replace the attributes, and with them the globals, of all the classes."""
        for cls, state, values in self.updates:
            if cls not in self._before:
                namespace = with_annotations(cls, attributes(cls))
                self._before[cls] = with_members(cls, (namespace, {})), identity.records[cls].versions
                reloaded = _reloaded_versions(cls, values)
                _delete_removed(cls, values)
                replace_attributes(cls, state)
                record_versions(cls, reloaded)

    def undo(self) -> None:
        """Give the classes the attributes that they had before `apply`."""
        while self._before:
            cls, (state, versions) = self._before.popitem()
            before, _ = state
            for name in attributes(cls).keys() - before.keys():
                delattr(cls, name)
            replace_attributes(cls, state)
            identity.records[cls].versions = versions


def _delete_removed(cls: type, values: Values) -> None:
    """Delete the attributes that the new code lacks, unless the sandbox has set them."""
    for name, value in attributes(cls).items():
        is_generated = name.startswith("__") or models.is_generated(name, value)
        # An application of the first releases has no values.
        if values and name not in values and not is_generated and is_received(cls, cls, name):
            delattr(cls, name)


def _reloaded_versions(cls: type, values: Values) -> Values:
    """Return `values` with the versions that they have once a reload has replaced the variables of a class."""
    before = find_variables(cls)
    reloaded = {}
    for path, (packed, value) in values.items():
        sent = Version(*packed)
        earlier = _earlier_origins(before[path]) if path in before else []
        replaced = [old for old in dict.fromkeys(earlier) if old and not same_origin(old, sent.origin)]
        superseded = tuple(replaced[-_MAX_SUPERSEDED:])
        version = Version(sent.origin, RELOADED, time.time_ns(), superseded, assigned=sent.assigned)
        reloaded[path] = version.packed(), value
    return reloaded


def _earlier_origins(variable: Variable) -> list[bytes | None]:
    """Return the initial values that programs have had for a variable, as hashes, oldest first."""
    if variable.key not in variable.versions or models.is_generated(variable.name, variable.value):
        return []
    version = variable.version
    origins = [*version.superseded, version.origin]
    if version.source in (RELOADED, CHANGED):  # a notebook's edit is the initial value of its next run
        origins.append(content_hash(variable.value))
    return origins


def current_reload() -> Reload:
    """Return the reload that this sandbox is executing, or else one without classes."""
    return identity.registry().reload or Reload()


@contextmanager
def reloading(reload: Reload | None = None) -> Iterator[Reload]:
    """Make the classes of the yielded reload the sandbox's own, unless the block fails."""
    own = identity.registry()
    reload = reload or Reload()
    own.reload = reload
    try:
        yield reload
        reload.apply()
        for cls in reversed(reload.classes):  # of several with one name, the first one counts
            name = identify(cls).id.name
            named = (reload.definitions or {}).get(name)
            own.current[name] = named if named in reload.classes and identify(named).id.name == name else cls
    except BaseException:
        reload.undo()
        raise
    finally:
        own.reload = None
