"""Converts dataclasses to and from plain data, for JSON and msgpack.

Fields with their default values are omitted. Fields that another version has added are ignored, and missing ones get
their defaults.
"""

from collections.abc import Callable, Mapping
from dataclasses import MISSING, fields, is_dataclass
from functools import cache, partial
from types import NoneType, UnionType
from typing import Any, Union, get_args, get_origin, get_type_hints

_PLAIN = (str, int, float, bool, NoneType)
Read = Callable[[Any], Any]


def from_plain[T](dataclass: type[T], plain: Mapping[str, Any]) -> T:
    """Rebuild a dataclass from the output of `to_plain`."""
    readers = _field_readers(dataclass)  # type: ignore[arg-type]
    return dataclass(**{name: readers[name](item) for name, item in plain.items() if name in readers})


def to_plain(value: Any, adapt: Callable[[Any], Any] | None = None) -> Any:
    """Convert dataclasses, mappings and sequences to dictionaries and lists, and other objects to strings.

    `adapt` may replace the value, and each value nested in it, before it is converted.

    >>> to_plain({"pair": (1, 2j)}), to_plain([1, [2j]], lambda item: None if item == 2j else item)
    ({'pair': [1, '2j']}, [1, [None]])
    """
    if adapt is not None:
        value = adapt(value)
    if isinstance(value, _PLAIN):
        return value
    if is_dataclass(value) and not isinstance(value, type):
        found = ((name, getattr(value, name), default) for name, default in _defaults(type(value)))
        return {name: to_plain(item, adapt) for name, item, default in found if item != default}
    if isinstance(value, Mapping):
        return {str(key): to_plain(item, adapt) for key, item in value.items()}
    if isinstance(value, list | tuple | set | frozenset):
        return [to_plain(item, adapt) for item in value]
    return str(value)


@cache
def _defaults(of: type) -> tuple[tuple[str, Any], ...]:
    """Return the fields of a dataclass with their defaults; those without one are always written."""
    return tuple(
        (field.name, field.default_factory() if field.default_factory is not MISSING else field.default)
        for field in fields(of)
    )


@cache
def _reader(hint: Any) -> Read:
    """Return the function that turns plain data into a value of this type."""
    origin = get_origin(hint)
    args = get_args(hint)
    if isinstance(hint, type) and is_dataclass(hint):
        return partial(from_plain, hint)
    if origin in {Union, UnionType}:
        (inner,) = [_reader(arg) for arg in args if arg is not NoneType][:1]
        return lambda plain: None if plain is None else inner(plain)
    if origin is tuple:
        item = _reader(args[0])
        return lambda plain: tuple(map(item, plain))
    if isinstance(origin, type) and issubclass(origin, Mapping) and args[1] is not Any:
        row = _reader(args[1])
        return lambda plain: {key: row(item) for key, item in plain.items()}
    return lambda plain: plain


@cache
def _field_readers(dataclass: type) -> dict[str, Read]:
    hints = get_type_hints(dataclass)
    return {field.name: _reader(hints[field.name]) for field in fields(dataclass)}
