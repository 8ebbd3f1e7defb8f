"""Pickles enums, named tuples and slotted dataclasses with their names, so that other versions of them load.

Pickle alone stores a member's value, which `enum.auto` shifts, and most of these fields by position. Here, a pickle
also has a `Layout` for each such class: the names that it had then. The layout rebuilds objects for the class that it
finds, or raises `Mismatch`. A class that is pickled by value needs none, as it travels with its objects.

A new name in the place of a missing one is taken for a rename, as pickle would take it. It may be a replacement
instead, so that is reported, as is a dropped field. Such guesses exist only to keep loading what release 0.5.0 loaded.
So a checkpoint makes none for the enums of library code, and a message drops only a frozen dataclass's fields.

Stored data refers to `_layout` and `_combine` by name, and depends on the arguments with which a layout is called.
"""

from __future__ import annotations

import copyreg
import dataclasses
import enum
import functools
import operator
import pickle
import struct
import warnings
import zlib
from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager, suppress
from contextvars import ContextVar
from typing import Any, ClassVar

from superlearner.otp._classes import identity
from superlearner.otp._classes.copied_modules import is_by_name
from superlearner.otp._classes.fingerprints import SCALARS, fingerprint, is_library_code
from superlearner.otp._classes.models import is_model
from superlearner.otp._state.model_upgrade import Mismatch, Upgrade, field_names, has_own_setstate
from superlearner.otp._state.reduction import Reducer, default_reducer

_CACHED_LAYOUTS = 512
#: The methods by which a class decides what pickle stores, and the modules of their standard versions.
_HOOKS = ("__reduce_ex__", "__reduce__", "__getstate__", "__getnewargs__", "__getnewargs_ex__")
_STANDARD = (("__getnewargs__", "collections"), ("__getstate__", "dataclasses"))
#: Hashes of a member's name and value. Each message has them for all members, and an enum may have hundreds.
_MEMBER = struct.Struct("<II")


class Layout:
    """The `names` that `cls` had when an object was pickled; None stands for its present ones.

    Unpickling calls the layout for each object.
    """

    kind: ClassVar[str]

    def __init__(self, cls: Any, names: Any) -> None:
        self.cls = cls
        current = self._current_names()
        self.names = current if names is None else names
        #: Whether the class still has these names.
        self.is_current: bool = self.names == current

    def __reduce__(self) -> tuple[Any, ...]:
        return _layout, (self.kind, self.cls, self.names)

    def _current_names(self) -> Any:
        """Return the names that the class has now; raise `Mismatch` if it cannot take the objects of this kind."""
        raise NotImplementedError

    def reduce(self, obj: Any) -> tuple[Any, ...]:
        """Reduce an object of the class."""
        raise NotImplementedError


class _EnumLayout(Layout):
    kind = "enum"

    def __init__(self, cls: Any, names: bytes | None) -> None:
        super().__init__(cls, names)
        self._members = cls.__members__
        self._aliases: dict[str, list[str]] = {}
        for name, member in self._members.items():
            if name != member._name_:
                self._aliases.setdefault(member._name_, []).append(name)

    def _current_names(self) -> bytes:
        if not issubclass(self.cls, enum.Enum):
            raise Mismatch(f"{_title(self.cls)} was an enum, but is not one here")
        return b"".join(_MEMBER.pack(*_hashes(*item)) for item in self.cls.__members__.items())

    def reduce(self, obj: Any) -> tuple[Any, ...]:
        name = getattr(obj, "_name_", "")  # what `_missing_` makes may have no name, or that of a member
        is_named = self._members.get(name) is obj
        if isinstance(obj, enum.Flag):
            flags, unnamed = split_flags(obj)
            # A name such as ALL may later stand for more flags.
            if not is_named or (len(flags) != 1 and not unnamed):
                return _combine, (self.cls, unnamed, *flags)
        if not is_named:  # made by `_missing_`
            return self.cls, (obj._value_,)
        value = obj._value_ if type(obj._value_) in SCALARS else None  # others may not be picklable
        return self, (value, name, *self._aliases.get(name, ()))

    def __call__(self, value: Any, name: str, *aliases: str) -> Any:
        if name in self._members:
            return self._members[name]
        member = self._aliased(name, aliases)
        if member is not None:
            return member

        member = self._renamed.get(_name_hash(name))
        if member is None:
            member = self._fallback(value)
        if member is None or (_is_restoring() and is_library_code(self.cls)):
            raise Mismatch(
                f"{_title(self.cls)} has no member {name}; keep it, or make it an alias of another one"
            )
        _report(self.cls, f"has no member {name}, so it was loaded as {member._name_}")
        return member

    def _aliased(self, name: str, aliases: Sequence[str]) -> Any:
        """Return the member that an alias in either version makes of a missing one; None unless there is just one."""
        assigned = getattr(self.cls, name, None)  # an alias from outside the class's body
        if isinstance(assigned, self.cls):
            return assigned
        # A name that is an alias on both sides, such as LATEST, may stand for different members.
        found = [member for member in self.cls if member._name_ in aliases]
        return found[0] if len(found) == 1 else None

    @functools.cached_property
    def _renamed(self) -> dict[int, Any]:
        """The new members that have the values of old ones, by the hash of the old name."""
        old = dict(_MEMBER.iter_unpack(self.names))
        added: dict[int, list[Any]] = {}
        for name, member in self._members.items():
            name_hash, value_hash = _hashes(name, member)
            if old.get(name_hash, value_hash) != value_hash:
                return {}  # the values have shifted, so they identify nothing
            if name_hash not in old and name == member._name_:
                added.setdefault(value_hash, []).append(member)
        return {name: added[value][0] for name, value in old.items() if len(added.get(value, ())) == 1}

    def _fallback(self, value: Any) -> Any:
        """Return what the class's ``_missing_`` makes of a value that no member has; None if it refuses."""
        if value is None or issubclass(self.cls, enum.Flag):  # an unnamed bit could become any later flag
            return None
        with suppress(ValueError):
            if all(member._value_ != value for member in self.cls):
                return self.cls(value)
        return None


def _name_hash(name: str) -> int:
    return zlib.crc32(name.encode())


def _hashes(name: str, member: enum.Enum) -> tuple[int, int]:
    value = fingerprint(member._value_, operator.attrgetter("__qualname__"), portable=True)
    return _name_hash(name), zlib.crc32(value)


def split_flags(combination: enum.Flag) -> tuple[list[enum.Flag], int]:
    """Return the named flags in a combination, and its other bits."""
    flags = [flag for flag in type(combination) if flag in combination]
    return flags, combination._value_ & ~sum(flag._value_ for flag in flags)


def _combine(cls: Any, unnamed: int, *flags: enum.Flag) -> Any:
    return cls(functools.reduce(operator.or_, (flag._value_ for flag in flags), unnamed))


class _TupleLayout(Layout):
    kind = "tuple"

    def _current_names(self) -> tuple[str, ...]:
        if not _is_named_tuple(self.cls):
            raise Mismatch(f"{_title(self.cls)} was a named tuple, but is not one here")
        return tuple(self.cls._fields)

    def reduce(self, obj: Any) -> tuple[Any, ...]:
        return self, tuple(obj), obj.__getstate__()

    def __call__(self, *values: Any) -> Any:
        cls = self.cls
        if self.is_current:
            return cls.__new__(cls, *values)

        targets = _match_fields(cls, self.names, cls._fields, may_rename=True, may_drop=_is_restoring())
        fields = {
            targets[name]: value for name, value in zip(self.names, values, strict=True) if name in targets
        }
        try:
            if tuple(fields) == cls._fields[: len(fields)]:  # a subclass may name its parameters differently
                return cls.__new__(cls, *fields.values())
            return cls.__new__(cls, **fields)
        except TypeError as error:
            raise Mismatch(f"{_title(cls)} has other fields ({error}); give new fields a default") from None


class _DataclassLayout(Layout):
    """Keeps the state that pickle would store, which is what a ``__setstate__`` of any version expects."""

    kind = "dataclass"

    def __init__(self, cls: Any, names: tuple[str, ...] | None) -> None:
        super().__init__(cls, names)
        self._has_own_setstate = has_own_setstate(cls)
        self._fits = self.is_current and _is_slotted_dataclass(cls)
        self._fields = self._current_names() if is_model(cls) else self.names

    def _current_names(self) -> tuple[str, ...]:
        if dataclasses.is_dataclass(self.cls):  # pydantic's own list omits some fields that pickle stores
            return tuple(field.name for field in dataclasses.fields(self.cls))
        return tuple(field_names(self.cls))

    def reduce(self, obj: Any) -> tuple[Any, ...]:
        make, args, state, items, pairs = default_reducer(obj)
        # The layout sets the state. Pickle would skip that for None, and leave new fields without their defaults.
        return make, args, {} if state is None else state, items, pairs, self

    def __call__(self, obj: Any, state: Any) -> None:
        if self._has_own_setstate:
            if state != {}:
                obj.__setstate__(state)
        elif type(state) is list:  # the fields of a frozen class
            self._set_frozen(obj, state)
        elif type(state) is tuple:
            self._set_mutable(obj, *state)
        else:
            self._set_mutable(obj, state, {})

    def _set_frozen(self, obj: Any, values: list[Any]) -> None:
        fields = zip(self.names, values, strict=True)
        if not self._fits:
            self._upgrade(obj, dict(fields), was_frozen=True)
            return
        for name, value in fields:
            object.__setattr__(obj, name, value)

    def _set_mutable(self, obj: Any, attributes: dict[str, Any] | None, slots: dict[str, Any]) -> None:
        is_frozen_now = hasattr(self.cls, "__setstate__")
        if not self._fits or is_frozen_now:
            self._upgrade(obj, (attributes or {}) | slots, was_frozen=False)
            return
        if attributes:
            vars(obj).update(attributes)
        for name, value in slots.items():
            setattr(obj, name, value)

    def _upgrade(self, obj: Any, values: dict[str, Any], *, was_frozen: bool) -> None:
        # Pickle matches a frozen class's fields by position, and ignores extra ones. It matches others by name.
        may_drop = was_frozen or _is_restoring()
        targets = _match_fields(self.cls, self.names, self._fields, may_rename=was_frozen, may_drop=may_drop)
        dropped = self.names - targets.keys()
        kept = {targets.get(name, name): value for name, value in values.items() if name not in dropped}
        _upgrade_from(tuple(targets.values()), self.cls).set_state(obj, [kept])


@functools.lru_cache(_CACHED_LAYOUTS)
def _upgrade_from(names: tuple[str, ...], cls: type) -> Upgrade:
    # It would drop a field that pydantic does not list; as a mere attribute, that keeps its value.
    return Upgrade(object, cls, tuple(name for name in field_names(cls) if name in names))


def _match_fields(
    cls: type, old: Sequence[str], new: Sequence[str], *, may_rename: bool, may_drop: bool
) -> dict[str, str]:
    """Return the new name of each old field that is kept."""
    kept = [name for name in old if name in new]
    removed = [name for name in old if name not in new]
    added = [name for name in new if name not in old]
    if not (removed and added):
        for name in removed:
            if not may_drop:
                raise Mismatch(f"{_title(cls)} has no field {name}")
            _report(cls, f"has no field {name}, so its values were dropped")
        return {name: name for name in kept}

    targets = dict(zip(old, new, strict=False))
    if not may_rename or len(new) < len(old) or any(targets[name] != name for name in kept):
        raise Mismatch(
            f"{_title(cls)} would lose the field {removed[0]} and gain {added[0]}; rename, add and remove fields in "
            "separate upgrades, or convert a dataclass in __setstate__"
        )
    for name in removed:
        _report(cls, f"has no field {name}, so it was loaded as {targets[name]}")
    return targets


def _title(cls: type) -> str:
    return f"{cls.__module__}.{cls.__qualname__}"


# -- Reporting what was renamed or dropped

_changes: ContextVar[set[str]] = ContextVar("changes")


@contextmanager
def collecting_changes() -> Iterator[set[str]]:
    """Load a checkpoint within the block: collect what is renamed or dropped, instead of warning about it."""
    changes: set[str] = set()
    token = _changes.set(changes)
    try:
        yield changes
    finally:
        _changes.reset(token)


def _is_restoring() -> bool:
    return _changes.get(None) is not None


def _report(cls: type, predicate: str) -> None:
    change = f"{_title(cls)} {predicate}"
    if _is_restoring():
        _changes.get().add(change)
        return
    conflicts = identity.thread.conflicts
    if conflicts is not None:
        conflict = identity.PackageConflict(_title(cls), change)
        if conflict not in conflicts:
            conflicts.append(conflict)
        return
    # The caller may be the connection's thread, so its stack says nothing.
    warnings.warn(
        f"A value came from another version of its package: {change}. Install the same version on clients and nodes.",
        stacklevel=1,
    )


# -- Finding a class's layout

_KINDS: dict[str, type[Layout]] = {"enum": _EnumLayout, "tuple": _TupleLayout, "dataclass": _DataclassLayout}


def _layout(kind: str, cls: type, names: Any) -> Layout:
    return _cached_layout(kind, cls, names)


@functools.lru_cache(_CACHED_LAYOUTS)
def _cached_layout(kind: str, cls: type, names: Any) -> Layout:
    return _KINDS[kind](cls, names)


def reducer_with_names(cls: type) -> Reducer | None:
    """Return the reducer of a class that has a layout; None for a class that is left to pickle."""
    if issubclass(cls, enum.Enum):
        kind = "enum"
    elif str(cls.__module__).startswith("superlearner."):  # the protocol's version and migrations cover these
        return None
    elif _is_named_tuple(cls):
        kind = "tuple"
    elif _is_slotted_dataclass(cls):
        kind = "dataclass"
    else:
        return None
    # Not cached: it depends on the thread, and the cache would keep a notebook's classes alive.
    return _reducer(kind, cls) if is_by_name(cls) else None


@functools.lru_cache(_CACHED_LAYOUTS)
def _reducer(kind: str, cls: type) -> Reducer | None:
    return None if _customises_pickling(cls) else _layout(kind, cls, _KINDS[kind](cls, None).names).reduce


def _is_named_tuple(cls: type) -> bool:
    return issubclass(cls, tuple) and isinstance(getattr(cls, "_fields", None), tuple)


def _is_slotted_dataclass(cls: type) -> bool:
    return dataclasses.is_dataclass(cls) and ("__slots__" in vars(cls) or bool(getattr(cls, "__slots__", ())))


def _customises_pickling(cls: type) -> bool:
    """Return whether a class decides what pickle stores. A ``__setstate__`` alone does not, and is still called."""
    if issubclass(cls, enum.Enum):
        return cls.__reduce_ex__ not in (enum.Enum.__reduce_ex__, enum.Flag.__reduce_ex__)
    for name in _HOOKS:
        hook = getattr(cls, name, None)
        module = getattr(hook, "__module__", None)
        if hook is not getattr(object, name, None) and (name, module) not in _STANDARD:
            return True
    return False


class _Reducers(dict[type, Reducer]):
    """The ``dispatch_table`` for one pickle. Further objects of a class without a layout add no Python call."""

    __slots__ = ()

    def __missing__(self, cls: type) -> Reducer:
        reducer = copyreg.dispatch_table.get(cls)
        if reducer is None:
            if issubclass(cls, type):
                raise KeyError(cls)  # a class with a metaclass, which is pickled by name
            reducer = reducer_with_names(cls) or default_reducer
        self[cls] = reducer
        return reducer


def pickler_with_names(file: Any, buffer_callback: Callable[[Any], Any] | None = None) -> pickle.Pickler:
    """Return a pickler that differs from the standard one only for the classes that have a layout."""
    pickler = pickle.Pickler(file, 5, buffer_callback=buffer_callback)
    pickler.dispatch_table = _Reducers()
    return pickler
