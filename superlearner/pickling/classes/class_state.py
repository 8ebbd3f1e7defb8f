"""Finds the variables of a class that is pickled by value, and keeps a `Version` for each.

They are its attributes, and the globals and closure variables that its code uses. Each has a *path*, which is the same
in every process: ``rate`` for an attribute, ``__main__:RATE`` for a global, ``price/0/rate`` for a closure variable of
the first function in the attribute ``price``.
"""

import sys
import time
from collections.abc import Callable, Container, Iterable, Iterator
from contextlib import contextmanager
from enum import Enum
from types import CellType, FunctionType, ModuleType
from typing import Any, NamedTuple, cast

from superlearner.pickling.classes import identity, models
from superlearner.pickling.classes.cloudpickle_compat import class_setstate, extract_code_globals
from superlearner.pickling.classes.enum_members import fill_members
from superlearner.pickling.classes.fingerprints import (
    CACHED,
    SCALARS,
    attributes,
    cells,
    fingerprint,
    functions_in,
    is_library_code,
    is_salted,
    is_single_dispatch,
    module_of,
)
from superlearner.pickling.classes.graph_hash import graph_hash
from superlearner.pickling.classes.identity import ClassRecord, identify
from superlearner.pickling.classes.lazy_imports import import_globals
from superlearner.pickling.classes.versions import CHANGED, COMPUTED, INITIAL, RELOADED, Version

#: The packed version and the value of each variable, by path.
Values = dict[str, tuple[tuple[Any, ...], Any]]
#: A class, its state as cloudpickle has it, and its variables.
Update = tuple[type, Any, Values]
#: The global that holds the versions of a module's variables, which its classes share.
_VERSIONS = "__superlearner_versions__"
#: A key that is added to a class's versions once all its variables have one. A variable that appears later is a change.
_USED = ""
#: After the key of a variable: the key of its previous version.
_PREVIOUS = " before"


class GlobalVersions(dict[str, Any]):
    """By the name of a global: its version, and the fingerprint that its value then had."""

    def __init__(self) -> None:
        #: If these globals were separated from a module's: by name, the module's globals and the value last seen there.
        self.sources: dict[str, tuple[dict[str, Any], Any]] = {}

    def follow_source(self, scope: dict[str, Any], name: str) -> None:
        """Update a global in `scope`, which was separated from a module, if the module's has changed since."""
        if name not in self.sources:
            return
        source, last_seen = self.sources[name]
        value = source.get(name, last_seen)
        if value is last_seen:
            return
        self.sources[name] = source, value
        versions = source.get(_VERSIONS, {})
        if identity.registry().sandbox and name in self and name in versions:
            is_sent = not Variable(source, name, value, versions, name).has_own_change()
            if is_sent and Variable(scope, name, scope[name], self, name).has_own_change():
                return
            self[name] = versions[name]  # or a sender's change would count as the sandbox's own
        scope[name] = value

    def __reduce__(self) -> tuple[Any, ...]:
        return dict, ()  # in a module that is pickled by value


class Variable(NamedTuple):
    """A variable with the value that it had when it was found."""

    #: A class, a cell or a dict.
    owner: Any
    name: str
    value: Any
    #: ``versions[key]`` is its version, and the fingerprint that its value then had.
    versions: dict[str, Any]
    key: str

    @property
    def version(self) -> Version:
        version, _ = self.versions[self.key]
        return cast("Version", version)

    def is_edited(self) -> bool:
        """Return whether its value has changed since it got its version."""
        _, recorded = self.versions[self.key]
        return bool(self.fingerprint() != recorded)

    def has_own_change(self) -> bool:
        """Return whether the sandbox that holds it has changed its value, rather than received it."""
        return self.version.is_own or self.is_edited()

    def is_definition(self) -> bool:
        """Return whether it is code, or was generated along with the code of a model class."""
        return is_code(self.value) or models.is_generated(self.name, self.value)

    def fingerprint(self) -> Any:
        """Return what changes with the value; it keeps no class alive."""
        kind = type(self.value)
        value = self.value
        if kind in SCALARS:
            is_nan = value != value  # noqa: PLR0124
            return kind, None if is_nan else value
        if kind is FunctionType and not (value.__defaults__ or value.__kwdefaults__ or vars(value)):
            return value.__code__
        if self.name.startswith("__") and not is_code(value):
            return None  # generated from the definition, such as the fields of a dataclass
        return _refer(value) if issubclass(kind, type) else fingerprint(value, _refer)

    def assign(self, value: Any) -> None:
        """Set it. Its previous value gets its version back, so that an undo does not count as a change."""
        previous = self.versions.get(self.key + _PREVIOUS)
        if previous is not None and previous[1] == self._replace(value=value).fingerprint():
            self.versions[self.key] = self.versions.pop(self.key + _PREVIOUS)
            identity.registry().merged.clear()
        if type(self.owner) is dict:
            self.owner[self.name] = value
        elif type(self.owner) is CellType:
            self.owner.cell_contents = value
        else:
            setattr(self.owner, self.name, value)

    def record(self, version: Version) -> Version:
        if self.key in self.versions:
            self.versions[self.key + _PREVIOUS] = self.versions[self.key]
        self.versions[self.key] = version, self.fingerprint()
        identity.registry().merged.clear()
        return version


def is_code(value: Any) -> bool:
    return isinstance(value, type | ModuleType) or bool(functions_in(value))


def _refer(obj: Any) -> Any:
    """Return what stands for a class or function in the fingerprint of a value."""
    if is_library_code(obj):
        return f"{module_of(obj)}.{obj.__qualname__}"
    if isinstance(obj, type):
        return str(identify(obj).id)
    implementations = list(obj.registry.items()) if is_single_dispatch(obj) else []
    return obj.__code__, obj.__defaults__, obj.__kwdefaults__, implementations


def content_hash(value: Any, refer: Callable[[Any], Any] = _refer) -> bytes:
    """Return a hash that is the same for equal values in every process, however their classes were pickled."""
    sets: list[Any] = []
    outline = fingerprint(value, refer, portable=True, sets=sets)
    # Appended rather than combined, so that `legacy_hash` can recover what checkpoints contain.
    return outline + graph_hash(sets, refer) if sets else outline


def hash_by_names(value: Any) -> bytes:
    """Return a `content_hash` in which a class counts only by its name, which outlasts an edit and a new Python."""
    return content_hash(
        value, lambda obj: f"{module_of(obj)}.{obj.__qualname__}" if isinstance(obj, type) else _refer(obj)
    )


def find_variables(cls: type, by_name: Callable[[Any], bool] = is_library_code) -> dict[str, Variable]:
    """Return the variables of a class by path; other classes, and code that is pickled `by_name`, are not entered."""
    return _Search(cls, by_name).run()


class _Search:
    """Follows the attributes of a class to its functions, and these to the variables that they use."""

    def __init__(self, cls: type, by_name: Callable[[Any], bool]) -> None:
        record = identity.records[cls]
        if record.versions is None:
            record.versions = {}
        #: The versions of all its variables except the globals.
        self.versions = record.versions
        self.found: dict[str, Variable] = {}
        self._cls = cls
        self._by_name = by_name
        self._entered: set[int] = set()

    def run(self) -> dict[str, Variable]:
        for name, value in attributes(self._cls).items():
            self.add(name, Variable(self._cls, name, value, self.versions, name))
        return self.found

    def add(self, path: str, variable: Variable) -> None:
        value = variable.value
        if path in self.found or value is self._cls:
            return
        self.found[path] = variable

        if type(value) in SCALARS:
            return
        if type(value) is CACHED and self._by_name(sys.modules.get(value.__module__, value.__wrapped__)):
            return
        parts: tuple[ModuleType | FunctionType, ...] = (
            (value,) if type(value) is ModuleType else functions_in(value)
        )
        for number, part in enumerate(parts):
            # A dispatcher's closure is not sent.
            if id(part) in self._entered or self._by_name(part) or is_single_dispatch(part):
                continue
            self._entered.add(id(part))
            if isinstance(part, ModuleType):
                self._enter_module(part)
            else:
                self._enter_function(f"{path}/{number}", part)

    def _enter_module(self, module: ModuleType) -> None:
        scope = vars(module)
        names = [name for name in list(scope) if not name.startswith("__")]
        self._add_globals(scope, names, separator=".")

    def _enter_function(self, path: str, function: FunctionType) -> None:
        scope = function.__globals__
        names = [name for name in extract_code_globals(function.__code__) if name in scope]
        for name, cell in cells(function):
            key = f"{path}/{name}"
            self.add(key, Variable(cell, name, cell.cell_contents, self.versions, key))
        for name, value in vars(function).copy().items():
            if not name.startswith("__"):
                key = f"{path}.{name}"
                self.add(key, Variable(vars(function), name, value, self.versions, key))
        self._add_globals(scope, names, separator=":")

    def _add_globals(self, scope: dict[str, Any], names: list[str], separator: str) -> None:
        module = scope.get("__name__", "").replace("__mp_main__", "__main__")
        import_globals(scope, names)
        for name in names:
            versions = scope.get(_VERSIONS)
            if type(versions) is not GlobalVersions:
                versions = GlobalVersions()
                scope[_VERSIONS] = versions
            versions.follow_source(scope, name)
            self.add(f"{module}{separator}{name}", Variable(scope, name, scope[name], versions, name))


def global_slots(scope: dict[str, Any], names: Iterable[str]) -> Iterator[tuple[dict[str, Any], str]]:
    """Yield each dict and key that determines the value or the version of one of these globals."""
    versions = scope.get(_VERSIONS)
    for name in names:
        yield scope, name
        if type(versions) is GlobalVersions:
            source, _ = versions.sources.get(name, (scope, None))
            yield versions, name
            yield source, name


def is_received(cls: type, owner: Any, name: str) -> bool:
    """Return whether a variable of a class still has the value that a program or a reload has sent.

    `owner` is the class for an attribute, and the dict of its function for a global.
    """
    record = identity.records.get(cls)
    if record is None or record.defined_here:
        return False
    if owner is cls:
        value = vars(cls).get(name)
        versions = record.versions
    else:
        value = owner.get(name)
        versions = owner.get(_VERSIONS)
    if not versions or name not in versions:
        return False
    variable = Variable(owner, name, value, versions, name)
    version = variable.version
    return version.origin is not None and version.source != COMPUTED and not variable.is_edited()


def is_in_program(record: ClassRecord) -> bool:
    """Return whether a class is a client's own, rather than a copy or a sandbox's."""
    return record.defined_here and not identity.registry().sandbox


def versioned_variables(
    cls: type, by_name: Callable[[Any], bool] = is_library_code, only: Container[str] | None = None
) -> dict[str, Variable]:
    """Return the attributes of a class and its other variables, or `only` some; give each a version if it has none."""
    program = is_in_program(identity.records[cls])
    # Only the search's versions are used: in a Dask worker, each arriving task replaces those of the record.
    search = _Search(cls, by_name)
    used = _USED in search.versions
    variables = search.run()
    if only is not None:
        variables = {path: one for path, one in variables.items() if path in only or one.owner is cls}

    for variable in variables.values():
        if variable.key in variable.versions:
            continue
        if used and (variable.owner is cls or not program):  # it has appeared since the first use
            variable.record(Version(b"", CHANGED if program else COMPUTED, time.time_ns()))
        elif cls in identity.foreign and identity.registry().sandbox:  # from a checkpoint without versions
            variable.record(Version(None, RELOADED, 0))
        else:
            variable.record(Version(content_hash(variable.value), INITIAL, time.time_ns()))
    search.versions[_USED] = True
    return variables


@contextmanager
def versions_kept(classes: Iterable[type]) -> Iterator[None]:
    """Let the block pickle these classes without dating the changes of their variables, which that would do."""
    variables = [variable for cls in classes for variable in find_variables(cls).values()]
    before = [(one, one.versions[one.key]) for one in variables if one.key in one.versions]
    try:
        yield
    finally:
        for variable, entry in before:
            variable.versions[variable.key] = entry


def assignable(cls: type, state: Any) -> Any:
    """Return a class's state without the aliases of an enum, and without a salted hash that stored keys depend on."""
    fixed = [*cls.__members__] if issubclass(cls, Enum) else []
    if any(is_salted(function.__code__) for function in functions_in(vars(cls).get("__hash__"))):
        fixed.append("__hash__")
    namespace, slot_state = state
    return {name: value for name, value in namespace.items() if name not in fixed}, slot_state


def replace_attributes(cls: type, state: Any) -> None:
    """Set the attributes of a class from cloudpickle's `state`, and forget their versions."""
    class_setstate(cls, assignable(cls, state))
    fill_members(cls, state)
    identity.records[cls].versions = None
    identity.registry().merged.clear()


def record_versions(cls: type, values: Values) -> None:
    """Give the variables of a class the versions that came with them."""
    for path, variable in find_variables(cls).items():
        if path in values:
            packed, _ = values[path]
            variable.record(Version(*packed))
    cast("Any", identity.records[cls].versions)[_USED] = True
