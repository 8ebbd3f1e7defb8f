"""Carries the class attributes and globals that a sandbox has changed over a reload, such as a list on the class.

A value stays if its definition is unedited. Otherwise the edit and the data conflict, and the reload is refused.
"""

import time
from collections import deque
from collections.abc import Callable, Iterable, Iterator, Mapping
from typing import Any, NamedTuple

from superlearner.pickling.classes import identity
from superlearner.pickling.classes.class_state import Values, Variable, content_hash, find_variables
from superlearner.pickling.classes.fingerprints import SCALARS, is_library_code
from superlearner.pickling.classes.reloads import Reload
from superlearner.pickling.classes.versions import CHANGED, COMPUTED, Version, same_origin
from superlearner.pickling.conversion.doubtful_edits import Doubt
from superlearner.pickling.objects.durable_dict import DurableDict

_CONTAINERS = (list, tuple, dict, set, frozenset, deque, bytearray, DurableDict)


class Change(NamedTuple):
    """A variable that the sandbox has changed."""

    #: The new class that should get it.
    successor: type
    path: str
    value: Any
    version: Version

    @property
    def is_attribute(self) -> bool:
        return self.path.isidentifier()

    @property
    def title(self) -> str:
        if self.is_attribute:
            return f"{self.successor.__name__}.{self.path}"
        return f"the global {self.path.removeprefix('__main__:').replace(':', '.')}"


class ClassData:
    """The changed variables of the old classes in `successors`, and others that are `known`.

    Create it before the reload is applied.
    """

    def __init__(self, reload: Reload, successors: Mapping[type, type], known: Iterable[Change] = ()) -> None:
        #: Of several versions of a class's variables, the first one counts.
        self._sent: dict[type, Values] = {cls: values for cls, _, values in reversed(reload.updates)}
        self._changes = [
            Change(new, path, variable.value, variable.version)
            for old, new in successors.items()
            if new in self._sent and old in identity.records
            for path, variable in find_variables(old).items()
            if _is_changed(old, path, variable)
        ]
        self._changes += known
        self._kept: list[Variable] = []

    def carry_over(self) -> Iterator[Doubt]:
        """Give the new classes the values whose definitions are unedited, and yield a doubt for the other data."""
        for change in self._changes:
            if change.version.origin == b"" and change.path not in self._sent[change.successor]:
                if change.is_attribute:  # no code defines it
                    setattr(change.successor, change.path, change.value)
                    self._keep(change.successor, change)
                continue

            cls = self._defining_class(change)
            if cls is not None and _is_unedited(change.version, *self._sent[cls][change.path]):
                self._keep(cls, change)
            elif is_data(change.value) and not self._loses_nothing(cls, change):
                edit = "no longer defines" if cls is None else "has another initial value for"
                yield Doubt(
                    change.successor.__name__,
                    f"the new code {edit} {change.title}, so the sandbox's changes to it would be dropped",
                    f"Keep the definition of {change.title} as it was. To move its value into the state, copy it in "
                    "a new __setstate__ or code_change, and accept the edit in a later reload.",
                )

    def _defining_class(self, change: Change) -> type | None:
        """Return the new class that has a variable; an attribute may have moved to a base, a global to any class."""
        candidates = [*change.successor.__mro__, *([] if change.is_attribute else reversed(self._sent))]
        return next((cls for cls in candidates if change.path in self._sent.get(cls, ())), None)

    def _loses_nothing(self, cls: type | None, change: Change) -> bool:
        value = content_hash(change.value)
        is_initial = same_origin(value, change.version.origin)
        return is_initial or (cls is not None and value == content_hash(self._sent[cls][change.path][1]))

    def _keep(self, cls: type, change: Change) -> None:
        if (variable := find_variables(cls).get(change.path)) is not None:
            version = variable.version if variable.key in variable.versions else change.version
            self._kept.append(_assign(variable, change.value, version))

    def __bool__(self) -> bool:
        return bool(self._kept)

    def convert(self, convert: Callable[[Any], Any]) -> None:
        """Give the objects in the kept values their new classes."""
        values = convert([variable.value for variable in self._kept])
        for variable, value in zip(self._kept, values, strict=True):
            _assign(variable, value, variable.version)


def _assign(variable: Variable, value: Any, version: Version) -> Variable:
    """Set a variable, as a change by the sandbox."""
    variable.assign(value)
    assigned = variable._replace(value=value)
    assigned.record(version._replace(source=COMPUTED, since=time.time_ns()))
    return assigned


def _is_changed(cls: type, path: str, variable: Variable) -> bool:
    # What a function has in its closure or attributes, such as a decorator's cache, belongs to that function's code.
    if "/" in path or variable.name.startswith("__") or variable.is_definition():
        return False
    if variable.key not in variable.versions:  # it has appeared since the last checkpoint
        if variable.owner is not cls or not variable.versions:
            return False
        variable.record(Version(b"", COMPUTED, time.time_ns()))
    return variable.version.source == COMPUTED or variable.is_edited()


def _is_unedited(own: Version, packed: tuple[Any, ...], value: Any) -> bool:
    """Return whether a reload brings the value that the sandbox began with."""
    sent = Version(*packed)
    if own.origin is None:
        return True
    # A notebook keeps the origin of a global when its cell is edited.
    if same_origin(sent_hash := content_hash(value), own.origin) or sent_hash == own.assigned:
        return True
    # Whenever the program changed it: a busy sandbox always has the later change.
    return same_origin(sent.origin, own.origin) and sent.source != CHANGED


def is_data(value: Any) -> bool:
    """Return whether a value is the application's, unlike a random generator, which starts differently in each run."""
    kind = type(value)
    return kind in SCALARS or issubclass(kind, _CONTAINERS) or not is_library_code(kind)
