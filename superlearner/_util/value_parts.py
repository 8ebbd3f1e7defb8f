"""Reads the parts of any value, and describes those that have none, in bounded time and size.

No code of the application runs: no property, ``__repr__``, ``__len__``, ``__iter__`` or ``__getattr__``. So containers
are read through the methods of their built-in base, and `isinstance`, which reads ``__class__``, is avoided.
"""

import enum
import sys
from collections import OrderedDict, deque
from collections.abc import Callable, Iterable
from contextlib import suppress
from itertools import chain, islice
from types import (
    BuiltinFunctionType,
    FunctionType,
    GetSetDescriptorType,
    MemberDescriptorType,
    ModuleType,
    NoneType,
)
from typing import Any

#: Maximum characters of a value without parts.
MAX_TEXT = 100
#: How to view the items of each kind of mapping; `DurableDict` adds itself.
MAPPINGS: dict[type, Callable[[Any], Iterable[tuple[Any, Any]]]] = {dict: dict.items}
_COLLECTIONS = (list, tuple, set, frozenset, deque)


# -- Values with parts


def container_base(value: Any) -> Any:
    """Return the class through which a container is read; None for other values."""
    known = (*MAPPINGS, *_COLLECTIONS)
    return next((one for base in type(value).__mro__ for one in known if base is one), None)


def extends_plain_data(value: Any) -> bool:
    """Tell whether a value's class is the application's or a library's subclass of a container or a string.

    Such a value counts as an object: its items may be its attributes, or its ``repr`` may mask them.
    """
    cls = type(value)
    package, _, _ = library_name(cls).partition(".")
    if package in ("builtins", "collections", "numpy", "superlearner") or issubclass(cls, enum.Enum):
        return False
    return container_base(value) is not None or issubclass(cls, (str, bytes, bytearray))


def namespaces(value: Any) -> list[dict[Any, Any]]:
    """Return an object's ``__dict__`` and its slots."""
    if type(value) is container_base(value):
        return []
    own: dict[Any, Any] = {}
    slots = {}
    for cls in type(value).__mro__:
        members = vars(cls)
        if type(members.get("__dict__")) in (GetSetDescriptorType, MemberDescriptorType):
            own = members["__dict__"].__get__(value)
        if members.get("__slots__"):
            for name, member in list(members.items()):
                if type(member) is MemberDescriptorType:
                    with suppress(AttributeError):  # not assigned yet
                        slots[name] = member.__get__(value)
    return [own, slots] if issubclass(type(own), dict) else [slots]


def first_attributes(value: Any, limit: int) -> list[tuple[Any, Any]]:
    """Return the first attributes that are stored in an object, with their names."""
    return _first(limit, *map(dict.items, namespaces(value)))


def first_items(collection: Any, limit: int) -> list[Any]:
    """Return the first items of a container that is not a mapping."""
    iterators = map(container_base(collection).__iter__, [collection])
    return list(islice(chain.from_iterable(iterators), limit))  # one step, as in `_first`


def first_pairs(mapping: Any, limit: int) -> list[tuple[Any, Any]]:
    """Return the first keys of a mapping, with their values."""
    pairs = _first(limit, MAPPINGS[container_base(mapping)](mapping))
    # Following an OrderedDict's own order hashes its keys, which for other types may run the application's code.
    if type(mapping) is OrderedDict and all(type(key) in (str, int) for key, _ in pairs):
        return _first(limit, mapping.items())
    return pairs


def _first(limit: int, *views: Iterable[Any]) -> list[Any]:
    # `chain` creates the iterators within the call of `list`, so the actor's thread cannot invalidate them in between.
    return list(islice(chain(*views), limit))


def exception_arguments(error: BaseException) -> tuple[Any, ...]:
    """Return an exception's ``args``."""
    return tuple(vars(BaseException)["args"].__get__(error))


def class_attribute(cls: type, name: str) -> Any:
    """Return what a class or its bases define under a name, or None."""
    return next((vars(base)[name] for base in cls.__mro__ if name in vars(base)), None)


def field_names(cls: type) -> tuple[str, ...]:
    """Return the fields of a named tuple; none for other tuples."""
    names = class_attribute(cls, "_fields")
    return names if type(names) is tuple and all(type(name) is str for name in names) else ()


# -- Values without parts


def shortened(text: str, limit: int = MAX_TEXT) -> str:
    """Return at most `limit` characters of a string, with lone surrogates escaped."""
    start = text if len(text) <= limit else f"{text[: limit - 1]}…"
    return start.encode(errors="backslashreplace").decode()


def library_name(cls: type) -> str:
    """Return a class's name with its top-level package, by which it is recognised without an import."""
    package, _, _ = str(cls.__module__).partition(".")
    return f"{package}.{cls.__name__}"


def leaf_text(value: Any) -> str | None:
    """Return the text for a value that is shown whole; None for containers and other objects."""
    cls = type(value)
    if issubclass(cls, enum.Enum):
        return shortened(f"{cls.__name__}.{dict(first_attributes(value, sys.maxsize)).get('_name_')}")
    name = library_name(cls)
    package, _, _ = name.partition(".")
    describe = _LIBRARIES.get(name)
    if describe is not None:
        return shortened(describe(value))
    for base in cls.__mro__:
        if type(base) is type and base in _BUILT_IN:
            return shortened(_BUILT_IN[base](value))
    if package == "numpy" and issubclass(cls, (sys.modules[package].number, sys.modules[package].bool_)):
        return str(value)
    return None


def _string(base: Any, unit: str) -> Callable[[Any], str]:
    def describe(value: Any) -> str:
        length = base.__len__(value)
        text = repr(base.__getitem__(value, slice(MAX_TEXT)))
        return text if len(text) <= MAX_TEXT else f"{text[: MAX_TEXT // 2]}… ({length:,} {unit})"

    return describe


def _integer(value: int) -> str:
    bits = int.bit_length(value)
    return int.__repr__(value) if bits <= 3 * MAX_TEXT else f"int, {bits:,} bits"


def _time(value: Any) -> str:
    zone = type(value.tzinfo)
    if zone.__module__ in ("builtins", "datetime", "zoneinfo"):
        return str(value)
    return f"{value.replace(tzinfo=None)} {zone.__name__}"


def _shape(value: Any) -> str:
    return f"{type(value).__name__} {value.shape}"


#: By built-in base. Functions, classes and modules are code rather than state, so they cannot be expanded.
_BUILT_IN: dict[type, Callable[[Any], str]] = {
    NoneType: repr,
    bool: repr,
    int: _integer,
    float: float.__repr__,
    complex: complex.__repr__,
    range: lambda value: f"range({', '.join(map(_integer, (value.start, value.stop, value.step)))})",
    str: _string(str, "characters"),
    bytes: _string(bytes, "bytes"),
    bytearray: _string(bytearray, "bytes"),
    type: lambda value: f"class {value.__name__}",
    FunctionType: lambda value: f"function {value.__qualname__}",
    BuiltinFunctionType: lambda value: f"function {value.__name__}",
    ModuleType: lambda _: "module",
}
#: By package and class, so that nothing is imported. Subclasses, which may override anything, count as other objects.
_LIBRARIES: dict[str, Callable[[Any], str]] = {
    "array.array": lambda value: f"array, {len(value):,} items",
    "datetime.date": str,
    "datetime.datetime": _time,
    "datetime.time": _time,
    "datetime.timedelta": str,
    "decimal.Decimal": lambda value: repr(value) if sys.getsizeof(value) < 10 * MAX_TEXT else "Decimal",
    "numpy.datetime64": str,
    "numpy.memmap": _shape,
    "numpy.ndarray": lambda value: f"{_shape(value)} {value.dtype.name}",
    "pandas.DataFrame": _shape,
    "pandas.DatetimeIndex": _shape,
    "pandas.Index": _shape,
    "pandas.NAType": str,
    "pandas.NaTType": str,
    "pandas.Period": str,
    "pandas.Series": _shape,
    "pandas.Timedelta": str,
    "pandas.Timestamp": _time,
    "pathlib.PosixPath": repr,
    "pathlib.WindowsPath": repr,
    "polars.DataFrame": _shape,
    "polars.Series": _shape,
    "superlearner.Actor": repr,
    "superlearner.Collection": repr,
    "superlearner.Done": repr,
    "superlearner.Entity": repr,
    "superlearner.Pid": repr,
    "superlearner.PrivateCaller": repr,
    "superlearner.PrivateExit": repr,
    "superlearner.Ref": repr,
    "superlearner.Timer": repr,
    "uuid.UUID": repr,
}
