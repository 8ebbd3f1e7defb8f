"""Pickles enums, named tuples and slotted dataclasses with their names, so that other versions of them load.

Pickle alone stores a member's value, which `enum.auto` shifts, and most of these fields by position. Here, a pickle
also has a `Layout` for each such class: the names that it had then. The layout rebuilds objects for the class that it
finds, or raises `Mismatch`. A class that is pickled by value needs none, as it travels with its objects.

A new name in the place of a missing one may be a rename or a replacement, so that is refused, as is a dropped field.
The class says which is meant: an enum by an alias, a named tuple by an attribute with the old name, and a dataclass by
its ``__setstate__``.

Stored data refers to `_layout` and `_combine` by name, and depends on the arguments with which a layout is called.
"""

import copyreg
import dataclasses
import enum
import functools
import operator
import pickle
import warnings
import zlib
from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager, suppress
from contextvars import ContextVar
from typing import Any, ClassVar

from superlearner._util.stored_names import stored_as
from superlearner.pickling.classes import identity
from superlearner.pickling.classes.copied_modules import is_by_name
from superlearner.pickling.classes.fingerprints import SCALARS
from superlearner.pickling.classes.models import is_model
from superlearner.pickling.objects.model_upgrade import Mismatch, Upgrade, field_names, has_own_setstate
from superlearner.pickling.objects.reduction import Reducer, default_reducer

__name__ = stored_as("otp._state.layouts")

_CACHED_LAYOUTS = 512
#: The methods by which a class decides what pickle stores, and the modules of their standard versions.
_HOOKS = ("__reduce_ex__", "__reduce__", "__getstate__", "__getnewargs__", "__getnewargs_ex__")
_STANDARD = (("__getnewargs__", "collections"), ("__getstate__", "dataclasses"))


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
        return zlib.crc32(" ".join(self.cls.__members__).encode()).to_bytes(
            4
        )  # each member brings its own name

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

        # A stored member would lose its name for good.
        member = None if _is_restoring.get() else self._fallback(value)
        if member is None:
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

    def _fallback(self, value: Any) -> Any:
        """Return what the class's ``_missing_`` makes of a value that no member has; None if it refuses."""
        if value is None or issubclass(self.cls, enum.Flag):  # an unnamed bit could become any later flag
            return None
        with suppress(ValueError):
            if all(member._value_ != value for member in self.cls):
                return self.cls(value)
        return None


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

        targets = self._targets
        fields = {
            targets[name]: value for name, value in zip(self.names, values, strict=True) if name in targets
        }
        try:
            if tuple(fields) == cls._fields[: len(fields)]:  # a subclass may name its parameters differently
                return cls.__new__(cls, *fields.values())
            return cls.__new__(cls, **fields)
        except TypeError as error:
            raise Mismatch(f"{_title(cls)} has other fields ({error}); give new fields a default") from None

    @functools.cached_property
    def _targets(self) -> dict[str, str]:
        """The new name of each old field that is kept."""
        cls = self.cls
        targets = {}
        for position, name in enumerate(self.names):
            marker = getattr(cls, name, NotImplemented)
            in_its_place = cls._fields[position] if position < len(cls._fields) else name
            if name in cls._fields:
                targets[name] = name
            elif isinstance(marker, property) and in_its_place not in self.names:
                targets[name] = in_its_place
            elif marker is not None:
                raise Mismatch(
                    f"{_title(cls)} has no field {name}; if the field was renamed in its place, keep {name} as a "
                    f"property, and to drop its values, give the class the attribute {name} = None"
                )
        return targets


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
            self._upgrade(obj, dict(fields))
            return
        for name, value in fields:
            object.__setattr__(obj, name, value)

    def _set_mutable(self, obj: Any, attributes: dict[str, Any] | None, slots: dict[str, Any]) -> None:
        is_frozen_now = hasattr(self.cls, "__setstate__")
        if not self._fits or is_frozen_now:
            self._upgrade(obj, (attributes or {}) | slots)
            return
        if attributes:
            vars(obj).update(attributes)
        for name, value in slots.items():
            setattr(obj, name, value)

    def _upgrade(self, obj: Any, values: dict[str, Any]) -> None:
        for name in self.names:
            if name not in self._fields:
                raise Mismatch(
                    f"{_title(self.cls)} has no field {name}; keep it, or move or drop its value in __setstate__"
                )
        _upgrade_from(self.names, self.cls).set_state(obj, [values])


@functools.lru_cache(_CACHED_LAYOUTS)
def _upgrade_from(names: tuple[str, ...], cls: type) -> Upgrade:
    # It would drop a field that pydantic does not list; as a mere attribute, that keeps its value.
    return Upgrade(object, cls, tuple(name for name in field_names(cls) if name in names))


def _title(cls: type) -> str:
    return f"{cls.__module__}.{cls.__qualname__}"


# -- Members that an enum's ``_missing_`` supplies

_is_restoring: ContextVar[bool] = ContextVar("is_restoring", default=False)


@contextmanager
def restoring() -> Iterator[None]:
    """Load a checkpoint within the block, instead of a message."""
    token = _is_restoring.set(True)
    try:
        yield
    finally:
        _is_restoring.reset(token)


def _report(cls: type, predicate: str) -> None:
    change = f"{_title(cls)} {predicate}"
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
