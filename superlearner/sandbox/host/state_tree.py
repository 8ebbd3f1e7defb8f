"""Summarises a state as rows of text, one level at a time, in bounded time and size.

No code of the application runs: no property, ``__repr__``, ``__len__``, ``__iter__`` or ``__getattr__``. So containers
are read through the methods of their built-in base, and `isinstance`, which reads ``__class__``, is avoided.

>>> for row in state_rows({"total": 39, "items": {"apple": 12, "pear": 27}}, expand={"'items'"}):
...     print("  " * row.depth + row.key, row.text)
'total' 39
'items' dict, 2 items
  'apple' 12
  'pear' 27
"""

from __future__ import annotations

import enum
import sys
from collections import Counter, OrderedDict, deque
from collections.abc import Callable, Container, Iterable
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

from superlearner.core.inspection import StateRow
from superlearner.otp.lowlevel import DurableDict, peek_items

#: The number of parts that opening a row adds.
PAGE = 50
#: Maximum number of values in a summary, their depth, and the characters of a key or a value.
MAX_ROWS = 300
MAX_DEPTH = 20
MAX_TEXT = 100
#: How many parts of a composite key are shown.
_KEY_PARTS = 4
_CONTAINERS: tuple[Any, ...] = (dict, list, tuple, set, frozenset, deque, DurableDict)

#: A label, and the value under it.
_Part = tuple[str, Any]


def state_rows(state: Any, expand: Container[str] = ()) -> tuple[StateRow, ...]:
    """Return the top level of a state, and the levels below the rows whose paths are in `expand`."""
    text, size = _summary(state)
    if not size:
        return (StateRow("", 0, "", text),)
    tree = _Tree(expand)
    tree.add_level(state, size, "", 0)
    return tuple(tree.rows)


class _Tree:
    """The rows of one summary."""

    def __init__(self, expand: Container[str]) -> None:
        self.rows: list[StateRow] = []
        self._expand = expand
        self._room = MAX_ROWS
        self._paths: Counter[str] = Counter()

    def add_level(self, parent: Any, size: int, prefix: str, depth: int) -> None:
        """Add the parts of `parent`, which has `size` of them."""
        wanted = PAGE
        while wanted < MAX_ROWS and f"{prefix}…{wanted}" in self._expand:
            wanted += PAGE
        parts = _parts(parent, min(wanted, self._room))
        self._room -= len(parts)  # before the levels below, which must not displace this one

        for key, value in parts:
            text, inner_size = _summary(value)
            path = self._unique(prefix + (key or text))
            expandable = inner_size > 0 and depth < MAX_DEPTH
            expanded = expandable and path in self._expand
            self.rows.append(StateRow(path, depth, key, text, expandable, expanded))
            if expanded:
                self.add_level(value, inner_size, f"{path}/", depth + 1)

        if size > len(parts):
            limit = "" if self._room else f"; at most {MAX_ROWS} values are shown"
            rest = f"{size - len(parts):,} more{limit}"
            self.rows.append(StateRow(f"{prefix}…{wanted}", depth, "…", rest, expandable=self._room > 0))

    def _unique(self, path: str) -> str:
        """Number the paths of different keys that look alike."""
        self._paths[path] += 1
        return path if self._paths[path] == 1 else f"{path}#{self._paths[path]}"


# -- Values with parts


def _summary(value: Any) -> tuple[str, int]:
    """Return the text for a value, and the number of its parts."""
    if (text := _leaf_text(value)) is not None:
        return text, 0
    name = shortened(type(value).__name__)
    attributes = sum(map(dict.__len__, _namespaces(value)))
    base = _container_base(value)
    if base is None:
        return name, attributes
    items = base.__len__(value)
    return f"{name}, {items:,} {'item' if items == 1 else 'items'}", attributes + items


def _container_base(value: Any) -> Any:
    return next((base for base in type(value).__mro__ if base in _CONTAINERS), None)


def _parts(value: Any, limit: int) -> list[_Part]:
    """Return the first attributes and items of a value."""
    found = _attributes(value, limit)
    return found + _items(value, limit - len(found))


def object_attributes(value: Any) -> dict[str, Any]:
    """Return all attributes of an object; none for a container, or for a value that is shown whole."""
    if _leaf_text(value) is not None or _container_base(value) is not None:
        return {}
    return dict(_attributes(value, sys.maxsize))


def _attributes(value: Any, limit: int) -> list[_Part]:
    """Return the first attributes that are stored in an object."""
    pairs = _first(limit, *map(dict.items, _namespaces(value)))
    return [(shortened(name) if type(name) is str else _key_text(name), part) for name, part in pairs]


def _namespaces(value: Any) -> list[dict[Any, Any]]:
    """Return an object's ``__dict__`` and its slots."""
    if type(value) in _CONTAINERS:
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


def _items(value: Any, limit: int) -> list[_Part]:
    base = _container_base(value)
    if base is None:
        return []
    if base in (dict, DurableDict):
        return [(_key_text(key), item) for key, item in _pairs(value, limit)]

    items = list(islice(chain.from_iterable(map(base.__iter__, [value])), limit))  # one step, as in `_first`
    if base in (set, frozenset):
        return [("", item) for item in items]
    fields = _field_names(type(value)) if base is tuple else ()
    return [(fields[index] if index < len(fields) else str(index), item) for index, item in enumerate(items)]


def _pairs(mapping: Any, limit: int) -> list[tuple[Any, Any]]:
    if type(mapping) is DurableDict:
        return _first(limit, peek_items(mapping))
    pairs = _first(limit, dict.items(mapping))
    # Following an OrderedDict's own order hashes its keys, which for other types may run the application's code.
    if type(mapping) is OrderedDict and all(type(key) in (str, int) for key, _ in pairs):
        return _first(limit, mapping.items())
    return pairs


def _first(limit: int, *views: Iterable[Any]) -> list[Any]:
    # `chain` creates the iterators within the call of `list`, so the actor's thread cannot invalidate them in between.
    return list(islice(chain(*views), limit))


def _field_names(cls: type) -> tuple[str, ...]:
    """Return the fields of a named tuple; none for other tuples."""
    fields = (vars(base).get("_fields") for base in cls.__mro__)
    return next((names for names in fields if type(names) is tuple), ())


def _key_text(key: Any) -> str:
    """Return a key with its first parts, because a key cannot be expanded."""
    text, size = _summary(key)
    if not size or _container_base(key) is dict:
        return text
    parts = [_summary(part)[0] for _, part in _parts(key, _KEY_PARTS)]
    name = "" if type(key) is tuple else type(key).__name__
    return shortened(f"{name}({', '.join(parts)}{', …' if size > _KEY_PARTS else ''})")


# -- Values without parts


def shortened(text: str, limit: int = MAX_TEXT) -> str:
    """Return at most `limit` characters of a string, with lone surrogates escaped."""
    start = text if len(text) <= limit else f"{text[: limit - 1]}…"
    return start.encode(errors="backslashreplace").decode()


def _leaf_text(value: Any) -> str | None:
    """Return the text for a value that is shown whole; None for containers and other objects."""
    cls = type(value)
    if issubclass(cls, enum.Enum):
        return shortened(f"{cls.__name__}.{dict(_attributes(value, PAGE)).get('_name_')}")
    for base in cls.__mro__:
        if type(base) is type and base in _BUILT_IN:
            return shortened(_BUILT_IN[base](value))
    package, _, _ = str(cls.__module__).partition(".")
    describe = _LIBRARIES.get(f"{package}.{cls.__name__}")
    if package == "numpy" and issubclass(cls, (sys.modules[package].number, sys.modules[package].bool_)):
        describe = str
    return None if describe is None else shortened(describe(value))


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
    "numpy.ndarray": lambda value: f"{_shape(value)} {value.dtype.name}",
    "pandas.DataFrame": _shape,
    "pandas.Series": _shape,
    "pandas.Timestamp": _time,
    "pathlib.PosixPath": repr,
    "pathlib.WindowsPath": repr,
    "superlearner.Actor": repr,
    "uuid.UUID": repr,
}
