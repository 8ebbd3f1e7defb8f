"""Finds the class attributes and globals that a sandbox had changed, for the reload's `ClassData` to carry over."""

import enum
from collections.abc import Iterator, Mapping
from typing import Any

from superlearner.pickling.classes import identity, models
from superlearner.pickling.classes.class_state import Values, Variable, content_hash, is_code
from superlearner.pickling.classes.fingerprints import functions_in, is_library_code, module_of
from superlearner.pickling.classes.reloads import Reload
from superlearner.pickling.classes.versions import COMPUTED, Version, same_origin
from superlearner.pickling.conversion.class_data import Change, ClassData, is_data
from superlearner.pickling.conversion.doubtful_edits import Doubt
from superlearner.pickling.other_python.stored_classes import StoredClass, StoredFunction
from superlearner.pickling.savepoints.variables import UNBOUND

#: The origin of a variable that no code defines, and one that equals no other.
_NO_ORIGIN = b""
_OTHER_ORIGIN = b"?"
#: The classes of these modules have the same names, and pickle alike, in every Python.
_STABLE_MODULES = ("builtins", "collections", "superlearner")


class StoredVariables:
    """The variables in one state. `classes` has the stored form of each successor."""

    def __init__(self, classes: Mapping[type, StoredClass], functions: Mapping[Any, StoredFunction]) -> None:
        self._classes = classes
        self._functions = functions
        #: By class: the variables as they were at the checkpoint, with their versions.
        self.at_checkpoint: dict[type, Values] = {}
        #: By class and path: a namespace with the value before the method that was running then, if there was one.
        self._earlier: dict[tuple[type, str], dict[str, Any]] = {}

    def earlier(self, cls: type, path: str) -> Variable:
        """Return a variable to which a savepoint can assign the earlier value."""
        return Variable(self._earlier.setdefault((cls, path), {}), path, None, {}, path)

    def carry_over(self, new: Reload) -> tuple[list[Any], list[Doubt]]:
        """Give the successors the changed values; return those, and the doubts about them."""
        sent = {cls: values for cls, _, values in new.updates}
        changes = []
        doubts = []
        for change in self._changes():
            initial = _initial(change, sent)
            origin = self._origin(change, initial) if change.successor in sent else _OTHER_ORIGIN
            if origin is None and is_data(change.value):
                if content_hash(change.value) == content_hash(initial):
                    continue
                doubts.append(_about_unknown_origin(change))
            elif origin is None:
                continue
            changes.append(change._replace(version=change.version._replace(origin=origin)))
        doubts += ClassData(new, {}, changes).carry_over()
        return [change.value for change in changes], doubts

    def _changes(self) -> Iterator[Change]:
        for cls, stored in self._classes.items():
            values = (
                self.at_checkpoint.get(cls, {}) if stored.id.definition else self._unversioned(cls, stored)
            )
            for path, (packed, latest) in values.items():
                value = self._earlier.get((cls, path), {path: latest}).get(path, UNBOUND)
                name = path.rpartition(":")[2]
                if value is UNBOUND or "/" in path or name.startswith("__"):
                    continue
                if is_code(value) or models.is_generated(name, value):
                    continue
                version = Version(*packed)
                if version.source == COMPUTED or (
                    value is not latest and content_hash(value) != content_hash(latest)
                ):
                    yield Change(cls, path, value, version)

    def _unversioned(self, cls: type, stored: StoredClass) -> Values:
        """Return the variables of a class that release 0.2.0 or earlier has stored. Any of them may have changed."""
        attributes = {} if issubclass(cls, enum.Enum | tuple) else stored.attributes or {}
        found = {
            name: value
            for name, value in attributes.items()
            if not (name.startswith("_abc_") or (name == "version" and hasattr(cls, "code_change")))
        }
        pending = list(attributes.values())
        while pending:
            for function in filter(None, map(self._functions.get, functions_in(pending.pop()))):
                module, _ = function.name
                for name, value in function.state.get("__globals__", {}).items():
                    if f"{module}:{name}" not in found:
                        found[f"{module}:{name}"] = value
                        pending.append(value)
        return {path: (Version(None, COMPUTED, 0).packed(), value) for path, value in found.items()}

    def _origin(self, change: Change, initial: Any) -> bytes | None:
        """Return the origin of a variable as this Python would hash it; None if that is unknown."""
        origin = change.version.origin
        if initial is UNBOUND:
            return _NO_ORIGIN if origin is None else origin
        if not origin:
            return origin
        is_comparable = True

        def refer(obj: Any) -> Any:
            nonlocal is_comparable
            is_comparable &= module_of(obj).partition(".")[0] in _STABLE_MODULES
            if is_library_code(obj):
                return f"{module_of(obj)}.{obj.__qualname__}"
            if obj in self._classes:
                return str(self._classes[obj].id)
            return str(identity.identify(obj).id) if isinstance(obj, type) else None

        if same_origin(content_hash(initial, refer), origin):  # with the ids that the classes had then
            return content_hash(initial)
        return origin if is_comparable else None


def _initial(change: Change, sent: Mapping[type, Values]) -> Any:
    """Return the value that the new code gives a variable."""
    candidates = [*change.successor.__mro__, *([] if change.is_attribute else sent)]
    return next(
        (sent[cls][change.path][1] for cls in candidates if change.path in sent.get(cls, ())), UNBOUND
    )


def _about_unknown_origin(change: Change) -> Doubt:
    risk = f"{change.title} would keep its stored value, even if you have edited its definition"
    return Doubt(change.successor.__name__, risk, f"Check that the definition of {change.title} is unedited.")
