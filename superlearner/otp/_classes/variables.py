"""Pickles a class by value, and merges its variables into the class that the receiver already has.

The variables of a class are its attributes, and the globals and closure variables that its code uses. Each travels with
a `Version`, from which the receiver decides whether to take it. A restore and a reload take all of them.
"""

from __future__ import annotations

import sys
import time
from collections.abc import Callable, Container, Iterable, Iterator, Mapping
from contextlib import contextmanager
from enum import Enum
from types import CellType, FunctionType, ModuleType
from typing import Any, Literal, NamedTuple, cast

from superlearner._util.moved_modules import pickled_as_released
from superlearner.otp._classes import identity, models, virtual_subclasses
from superlearner.otp._classes.cloudpickle_compat import class_setstate, extract_code_globals
from superlearner.otp._classes.fingerprints import (
    CACHED,
    SCALARS,
    attributes,
    cells,
    fingerprint,
    functions_in,
    is_installed,
    is_salted,
    is_single_dispatch,
    module_of,
)
from superlearner.otp._classes.identity import ClassId, ClassRecord, identify, thread

#: Where a value comes from: a program's first use of the class, a reload, a program's later change, a sandbox's change.
INITIAL, RELOADED, CHANGED, COMPUTED = range(4)


class Version(NamedTuple):
    """Where the value of a variable comes from."""

    #: The hash of its initial value; None if that is unknown.
    origin: bytes | None
    source: int
    #: When it got its value, in nanoseconds.
    since: int
    #: The origins that reloads have replaced. A program that still starts with one of them is out of date.
    superseded: tuple[bytes, ...] = ()

    def packed(self) -> tuple[Any, ...]:
        """Return the plain tuple that messages and checkpoints contain."""
        return tuple(self) if self.superseded else self[:3]


#: The packed version and the value of each variable, by path.
Values = dict[str, tuple[tuple[Any, ...], Any]]
#: A class, its state as cloudpickle has it, and its variables.
Update = tuple[type, Any, Values]
#: The global that holds the versions of a module's variables, which its classes share.
_VERSIONS = "__superlearner_versions__"
#: Among the versions of a class once all its variables have one; a variable that appears later is a change.
_USED = ""
#: The key of `ClassRecord.released_id` in the ``extra`` argument of cloudpickle's constructors, which ignore it.
_RELEASED_ID = "released_id"
#: How many earlier origins a variable remembers; some values differ with every reload.
_MAX_SUPERSEDED = 16


def accepts(new: Version, own: Version, *, edited: bool, in_program: bool) -> bool:
    """Return whether a receiver takes the value of a variable.

    `edited`: it has changed its value since `own`. `in_program`: the variable is a client's, not a copy.
    """
    untouched = own.source == INITIAL and not edited
    if in_program:
        return new.source == COMPUTED and (new.since > own.since or (untouched and new.origin == own.origin))
    sender_changed_it = new.source in (CHANGED, COMPUTED)
    if not sender_changed_it and (own.origin in (new.origin, None) or new.origin in own.superseded):
        return False
    return new.since > own.since or untouched


class _Versions(dict[str, Any]):
    """By variable: its version, and the fingerprint that its value then had."""

    def __init__(self) -> None:
        #: If these globals were separated from a module's: by name, the module's globals and the value last seen there.
        self.sources: dict[str, tuple[dict[str, Any], Any]] = {}

    def __reduce__(self) -> tuple[Any, ...]:
        return dict, ()  # in a module that is pickled by value


class _Variable(NamedTuple):
    #: A class, a cell or a dict.
    owner: Any
    name: str
    value: Any
    versions: dict[str, Any]
    key: str

    @property
    def version(self) -> Version:
        return cast("Version", self.versions[self.key][0])

    def is_edited(self) -> bool:
        return bool(self.fingerprint() != self.versions[self.key][1])

    def is_definition(self) -> bool:
        """Return whether it is code, or was generated along with the code of a model class."""
        return _is_code(self.value) or models.is_generated(self.name, self.value)

    def fingerprint(self) -> Any:
        """Return what changes with the value; it keeps no class alive."""
        kind = type(self.value)
        value = self.value
        if kind in SCALARS:
            return kind, value if value == value else None  # noqa: PLR0124 - NaN
        if kind is FunctionType and not (value.__defaults__ or value.__kwdefaults__ or vars(value)):
            return value.__code__
        if self.name.startswith("__") and not _is_code(value):
            return None  # generated from the definition, such as the fields of a dataclass
        return _refer(value) if issubclass(kind, type) else fingerprint(value, _refer)

    def assign(self, value: Any) -> None:
        if type(self.owner) is dict:
            self.owner[self.name] = value
        else:
            setattr(self.owner, "cell_contents" if type(self.owner) is CellType else self.name, value)

    def record(self, version: Version) -> Version:
        self.versions[self.key] = version, self.fingerprint()
        identity.registry().merged.clear()
        return version


def _is_code(value: Any) -> bool:
    return isinstance(value, type | ModuleType) or bool(functions_in(value))


def _refer(obj: Any) -> Any:
    if is_installed(obj):
        return f"{module_of(obj)}.{obj.__qualname__}"
    if isinstance(obj, type):
        return str(identify(obj).id)
    implementations = list(obj.registry.items()) if is_single_dispatch(obj) else []
    return obj.__code__, obj.__defaults__, obj.__kwdefaults__, implementations


def content_hash(value: Any) -> bytes:
    """Return a hash that is the same for equal values in every process, however their classes were pickled."""
    return fingerprint(value, _refer, portable=True)


def _variables(cls: type, by_name: Callable[[Any], bool] = is_installed) -> dict[str, _Variable]:
    """Return the variables of a class by a path that is the same in every process; other classes have their own."""
    record = identity.records[cls]
    own = record.versions = {} if record.versions is None else record.versions
    found: dict[str, _Variable] = {}
    seen: set[int] = set()

    def add(path: str, owner: Any, name: str, value: Any, versions: dict[str, Any] = own) -> None:
        if path in found or value is cls:
            return
        found[path] = _Variable(owner, name, value, versions, path if versions is own else name)
        if type(value) in SCALARS:
            return
        if type(value) is CACHED and by_name(sys.modules.get(value.__module__, value.__wrapped__)):
            return
        for number, part in enumerate((value,) if type(value) is ModuleType else functions_in(value)):
            # A dispatcher's closure is not sent.
            if id(part) not in seen and not by_name(part) and not is_single_dispatch(part):
                seen.add(id(part))
                enter(f"{path}/{number}", part)

    def enter(path: str, part: Any) -> None:
        if isinstance(part, ModuleType):
            scope = vars(part)
            kind = "."
            names = [name for name in list(scope) if not name.startswith("__")]
        else:
            scope = part.__globals__
            kind = ":"
            names = [name for name in extract_code_globals(part.__code__) if name in scope]
            for name, cell in cells(part):
                add(f"{path}/{name}", cell, name, cell.cell_contents)
            for name, value in vars(part).copy().items():
                if not name.startswith("__"):
                    add(f"{path}.{name}", vars(part), name, value)
        module = scope.get("__name__", "").replace("__mp_main__", "__main__")
        for name in names:
            if type(versions := scope.get(_VERSIONS)) is not _Versions:
                versions = scope[_VERSIONS] = _Versions()
            source, last = versions.sources.get(name, (scope, scope[name]))
            if (value := source.get(name, last)) is not last:
                scope[name], versions.sources[name] = value, (source, value)
            add(f"{module}{kind}{name}", scope, name, scope[name], versions)

    for name, value in attributes(cls).items():
        add(name, cls, name, value)
    # The two closures form a cycle, which would keep a pickler, and all that it has pickled, alive through `by_name`.
    add = enter = None  # type: ignore[assignment]  # noqa: F811
    return found


def global_slots(scope: dict[str, Any], names: Iterable[str]) -> Iterator[tuple[dict[str, Any], str]]:
    """Yield each dict and key that determines the value or the version of one of these globals."""
    for name in names:
        yield scope, name
        if type(versions := scope.get(_VERSIONS)) is _Versions:
            yield from ((versions, name), (versions.sources.get(name, (scope,))[0], name))


def is_received(cls: type, owner: Any, name: str) -> bool:
    """Return whether a variable of a class still has the value that a program or a reload has sent.

    `owner` is the class for an attribute, and the dict of its function for a global.
    """
    record = identity.records.get(cls)
    if record is None or record.defined_here:
        return False
    if owner is cls:
        value, versions = vars(cls).get(name), record.versions
    else:
        value, versions = owner.get(name), owner.get(_VERSIONS)
    if not versions or name not in versions:
        return False
    variable = _Variable(owner, name, value, versions, name)
    version = variable.version
    return version.origin is not None and version.source != COMPUTED and not variable.is_edited()


def _in_program(record: ClassRecord) -> bool:
    return record.defined_here and not identity.registry().sandbox


def _versions(
    cls: type, by_name: Callable[[Any], bool] = is_installed, only: Container[str] | None = None
) -> dict[str, _Variable]:
    """Return the attributes of a class and its other variables, or `only` some; give each a version if it has none."""
    record = identity.records[cls]
    used = _USED in (record.versions or ())
    program = _in_program(record)
    variables = {
        p: v for p, v in _variables(cls, by_name).items() if only is None or p in only or v.owner is cls
    }
    for variable in variables.values():
        if variable.key in variable.versions:
            continue
        if used and (variable.owner is cls or not program):
            variable.record(Version(b"", CHANGED if program else COMPUTED, time.time_ns()))
        elif cls in identity.foreign and identity.registry().sandbox:  # from a checkpoint without versions
            variable.record(Version(None, RELOADED, 0))
        else:
            variable.record(Version(content_hash(variable.value), INITIAL, time.time_ns()))
    cast("Any", record.versions)[_USED] = True
    return variables


def reduce_class(
    cls: type, reduced: tuple[Any, ...], updates: list[Update], by_name: Callable[[Any], bool]
) -> tuple[Any, ...]:
    """Add the id to cloudpickle's reduction of a class; append what `apply_updates` needs to `updates`."""
    make, (*arguments, _random_id, _annotation), state, *_ = reduced
    record = identify(cls)
    values = {}
    for path, variable in _versions(cls, by_name).items():
        if variable.owner is cls and path not in state[0]:
            continue  # inherited
        version = variable.version
        if variable.is_edited():
            source = CHANGED if _in_program(record) else COMPUTED
            version = variable.record(
                version._replace(source=source, since=max(time.time_ns(), version.since + 1))
            )
        values[path] = version.packed(), variable.value
    state = virtual_subclasses.with_registrations(cls, state, by_name)
    updates.append((cls, state, values))
    extra = None if record.released_id is None else {_RELEASED_ID: tuple(record.released_id)}
    return _load_class, (tuple(record.id), make, *arguments, None, extra), state, None, None, _fill_class


def constants(update: Update) -> Iterator[tuple[int, tuple[Any, ...]]]:
    """Yield the id and the reduction of each unchanged variable that is compared by identity."""
    cls, _, values = update
    for path, ((origin, source, *_), value) in values.items():
        kind: Any = type(value)
        if (
            source <= RELOADED
            and kind is not FunctionType
            and kind.__eq__ is object.__eq__
            and _is_plain(kind)
        ):
            arguments = tuple(identity.records[cls].id), path, origin, kind
            yield (
                id(value),
                (_load_constant, arguments, getattr(value, "__dict__", {}), None, None, _fill_constant),
            )


def _is_plain(kind: type) -> bool:
    """Return whether an object of this class is no more than its ``__dict__``."""
    special = {"__new__", "__slots__", "__reduce__", "__reduce_ex__", "__getstate__", "__setstate__"}
    return (
        type(kind) is type
        and kind is not type
        and not any(is_installed(base) or special & vars(base).keys() for base in kind.__mro__[:-1])
    )


class Reload:
    """The classes that a reload brings. Those that the sandbox already has stay unchanged until `apply`."""

    def __init__(self) -> None:
        self.updates: list[Update] = []
        self._before: dict[type, tuple[dict[str, Any], dict[Any, Any] | None]] = {}

    @property
    def classes(self) -> list[type]:
        """The classes, the application's own first."""
        return [cls for cls, *_ in self.updates]

    def apply(self) -> None:
        """Replace the attributes, and with them the globals, of all the classes."""
        for cls, state, values in self.updates:
            if cls not in self._before:
                self._before[cls] = attributes(cls), identity.records[cls].versions
                reloaded = _reloaded_versions(cls, values)
                _replace(cls, state)
                _record(cls, reloaded)

    def undo(self) -> None:
        while self._before:
            cls, (before, versions) = self._before.popitem()
            for name in attributes(cls).keys() - before.keys():
                delattr(cls, name)
            _replace(cls, (before, {}))
            identity.records[cls].versions = versions


def _reloaded_versions(cls: type, values: Values) -> Values:
    """Return `values` with the versions that they have once a reload has replaced the variables of a class."""
    before = _variables(cls)
    reloaded = {}
    for path, ((origin, *_), value) in values.items():
        earlier = _earlier_origins(before[path]) if path in before else []
        superseded = tuple(old for old in dict.fromkeys(earlier) if old and old != origin)[-_MAX_SUPERSEDED:]
        reloaded[path] = Version(origin, RELOADED, time.time_ns(), superseded).packed(), value
    return reloaded


def _earlier_origins(variable: _Variable) -> list[bytes | None]:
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
def reloading() -> Iterator[Reload]:
    """Make the classes of the yielded reload the sandbox's own, unless the block fails."""
    own = identity.registry()
    own.reload = reload = Reload()
    try:
        yield reload
        reload.apply()
        own.current.update({identify(cls).id[:2]: cls for cls in reversed(reload.classes)})
    except BaseException:
        reload.undo()
        raise
    finally:
        own.reload = None


@contextmanager
def unpickling(purpose: Reload | Literal["restore"]) -> Iterator[None]:
    """Unpickle a checkpoint or a new application within the block, instead of a message."""
    before = thread.purpose
    thread.purpose = purpose
    try:
        yield
    finally:
        thread.purpose = before


# -- Unpickling. Checkpoints refer to these functions by name.


@pickled_as_released
def _load_class(id: tuple[Any, ...], make: Callable[..., type], *arguments: Any) -> type:
    extra = arguments[-1]
    released_id = ClassId(*extra[_RELEASED_ID]) if extra else None
    return identity.resolve(ClassId(*id), lambda: make(*arguments), released_id)


def _is_replaced(record: ClassRecord) -> bool:
    return not record.complete or (thread.purpose == "restore" and not _in_program(record))


@pickled_as_released
def _fill_class(cls: type, state: Any) -> None:
    if _is_replaced(identity.records[cls]):
        _replace(cls, state)


@pickled_as_released
def _load_constant(id: tuple[Any, ...], path: str, origin: bytes, kind: type) -> Any:
    """Return the receiver's own object for a constant such as ``MISSING = object()``, or a new, empty one."""
    cls = identity.find(ClassId(*id))
    own = (
        _versions(cls, only=[path]).get(path) if cls is not None and identity.records[cls].complete else None
    )
    if own is not None and type(own.value) is kind and own.version.origin == origin:
        return own.value
    return object.__new__(kind)


@pickled_as_released
def _fill_constant(obj: Any, state: dict[str, Any]) -> None:
    if state and not vars(obj):
        vars(obj).update(state)


@pickled_as_released
def apply_updates(value: Any, updates: list[Update]) -> Any:
    """Merge the variables of the classes in `value`, now that all its objects are complete; return it."""
    for cls, state, values in updates:
        virtual_subclasses.register(cls, state)
        if _is_replaced(record := identity.records[cls]):
            identity.upgrade(cls)
            _record(cls, values)
            record.complete = True
        elif not isinstance(thread.purpose, Reload):
            merged = identity.registry().merged
            versions = [version for version, _ in values.values()]
            if merged.get(id(cls)) != versions:
                _merge(cls, state, values)
                merged[id(cls)] = versions
    if isinstance(thread.purpose, Reload):
        thread.purpose.updates += updates
    return value


def assignable(cls: type, state: Any) -> Any:
    """Return a class's state without the aliases of an enum, and without a salted hash that stored keys depend on."""
    fixed = [*cls.__members__] if issubclass(cls, Enum) else []
    if any(is_salted(function.__code__) for function in functions_in(vars(cls).get("__hash__"))):
        fixed.append("__hash__")
    return {name: value for name, value in state[0].items() if name not in fixed}, state[1]


def _replace(cls: type, state: Any) -> None:
    class_setstate(cls, assignable(cls, state))
    identity.records[cls].versions = None
    identity.registry().merged.clear()


def _record(cls: type, values: Values) -> None:
    for path, variable in _variables(cls).items():
        if path in values:
            variable.record(Version(*values[path][0]))
    cast("Any", identity.records[cls].versions)[_USED] = True


def _merge(cls: type, state: Any, values: Values) -> None:
    """Take the variables of a message's class that are newer than the receiver's."""
    record = identity.records[cls]
    own = _versions(cls, only=values)
    if _declares_otherwise(cls, state[0], values, own):
        if thread.conflicts is not None:
            thread.conflicts.append((record.id, record.id))
        return

    taken: dict[str, _Change] = {}
    for path, (packed, value) in values.items():
        version = Version(*packed)
        if path in own:
            variable = own[path]
            wanted = _wants(variable, version, in_program=_in_program(record))
            version = version._replace(superseded=variable.version.superseded)
        else:
            variable = _Variable(cls, path, None, cast("Any", record.versions), path)
            wanted = path in state[0] and _wants_new(variable, version, in_program=_in_program(record))
        keeps_own = models.is_generated(variable.name, value) or (record.defined_here and _is_code(value))
        if wanted and not keeps_own:
            taken[path] = _Change(variable, version, value)

    if all(change.applies_in_place(cls) for change in taken.values()):
        for variable, version, value in taken.values():
            variable.assign(value)
            variable._replace(value=value).record(version)
    else:
        versions = values | {path: (change.version.packed(), change.value) for path, change in taken.items()}
        _take_code(cls, state, versions, own, taken)


class _Change(NamedTuple):
    """A value that a variable takes from a message."""

    variable: _Variable
    version: Version
    value: Any

    def applies_in_place(self, cls: type) -> bool:
        """Return False for new code, and for the globals of another program or sandbox."""
        return not _is_code(self.value) and (self.variable.owner is cls or self.version.source == CHANGED)


def _declares_otherwise(
    cls: type, sent: Mapping[str, Any], values: Values, own: dict[str, _Variable]
) -> bool:
    """Return whether the attributes that were `sent` are those of a model with other defaults or validators."""
    shared = [name for name in models.DECLARING if name in values and name in own]
    if all(Version(*values[name][0]).origin == own[name].version.origin for name in shared):
        return False
    # The origins also cover details that differ between two runs of one definition.
    current = vars(cls)
    if not (models.is_resolved(current) and models.is_resolved(sent)):
        return False
    declared = models.declarations({**current, **sent})  # cloudpickle leaves out what a base class has too
    return content_hash(declared) != content_hash(models.declarations(current))


def _wants(variable: _Variable, version: Version, *, in_program: bool) -> bool:
    known = variable.version
    if version[:3] == known[:3]:
        return False
    # Detecting an edit is slow, and can only rule the value out.
    if not accepts(version, known, edited=False, in_program=in_program):
        return False
    return accepts(version, known, edited=variable.is_edited(), in_program=in_program)


def _wants_new(attribute: _Variable, version: Version, *, in_program: bool) -> bool:
    """Return whether a class takes an attribute that it does not have."""
    if in_program and version.source != COMPUTED:
        return False
    was_deleted = attribute.key in attribute.versions
    return not was_deleted or version.since > attribute.version.since


def _take_code(
    cls: type, state: Any, values: Values, own: dict[str, _Variable], taken: Container[str]
) -> None:
    """Give a class the functions of a message, whose globals are separate from the rest of the module.

    The variables in `own` that were not `taken` keep their values.
    """
    kept = {
        path
        for path, variable in own.items()
        if not variable.is_definition() or variable.version.source != INITIAL or variable.is_edited()
    }
    _replace(cls, state)
    _record(cls, values)
    for path, new in _variables(cls).items():
        old = own.get(path)
        if old is None:
            continue
        if path in kept and path not in taken:
            new.assign(old.value)
            new.versions[new.key] = old.versions[old.key]
        if type(new.versions) is type(old.versions) is _Versions and new.owner is not old.owner:
            new.versions.sources[new.name] = old.versions.sources.get(old.name, (old.owner, old.value))
