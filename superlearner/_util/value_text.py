"""Writes any value as one short line, without running code of the application.

This is the formatter for everything that observes a live process. The debugger's, which uses a class's own ``repr``, is
in `superlearner.testing.repr_text`. Both omit parts, so equal texts never show that two values are equal.
"""

import re
from collections import deque
from collections.abc import Callable, Iterable
from dataclasses import Field
from io import TextIOWrapper
from types import NoneType
from typing import Any, NamedTuple

from superlearner._util.cpython_compat.stdlib import DATACLASS_FIELDS
from superlearner._util.value_parts import (
    MAPPINGS,
    class_attribute,
    container_base,
    exception_arguments,
    extends_plain_data,
    field_names,
    first_attributes,
    first_items,
    first_pairs,
    leaf_text,
    shortened,
)

#: How many keys, set members or attributes are read, of which the first are shown.
_MAX_READ = 1000
_BRACKETS = {list: "[]", deque: "[]", tuple: "()"}
_NUMBER = re.compile(r"(?<!\w)-?\d+(?:[.,]\d+)*(?:e[-+]?\d+)?")
_PLAIN_DATA = (NoneType, bool, int, float, str, bytes, list, tuple, set, frozenset, dict)


def cut(text: str, length: int) -> str:
    """Return at most `length` characters. A number is never cut, since its start would read as another number.

    >>> cut("open=True, sold=1480", 19)
    'open=True, sold=…'
    """
    if len(text) > length:
        end = length - 1
        numbers = _NUMBER.finditer(text, 0, 2 * length)
        end = next((number.start() for number in numbers if number.start() < end < number.end()), end)
        text = f"{text[:end]}…"
    return shortened(text, length)


class ValueText(NamedTuple):
    """How much of a value to write.

    >>> from collections import Counter
    >>> ValueText(length=40, depth=2, items=3).of([Counter(tea=2), {3, 1}, None, 4])
    "[Counter({'tea': 2}), {1, 3}, None, ...]"
    """

    #: Maximum characters, levels of nesting, and parts of each value.
    length: int
    depth: int
    items: int
    #: Whether the name of a class surrounds its content. The fields of a nested object always have it.
    class_names: bool = True
    #: Without them, an object is only the name of its class.
    attributes: bool = True
    #: Returns the text for values that the caller knows better, and None for others.
    special: Callable[[Any], str | None] = lambda _: None

    def of(self, value: Any) -> str:
        """Return the line. This never raises, so observing a value cannot change the outcome of a call."""
        try:
            return cut(self._text(value, self.depth), self.length)
        except Exception:  # a class may pose as a library's
            return cut(type(value).__name__, self.length)

    def _text(self, value: Any, depth: int) -> str:
        if type(value) is str:
            return self.special(value) or repr(cut(value, self.length))
        if type(value) is bytes:
            return repr(value[: self.length])
        if not self.attributes and extends_plain_data(value):
            return type(value).__name__
        if (text := self.special(value) or leaf_text(value)) is not None:
            return text
        base = container_base(value)
        if base is not None and not (base is tuple and field_names(type(value))):
            return self._container(value, base, depth)
        # A text file stores only its mode, which is not its content.
        if depth <= 0 or not self.attributes or type(value) is TextIOWrapper:
            return type(value).__name__
        if issubclass(type(value), BaseException):
            return self._exception(value, depth)
        return self._object(value, depth)

    def _container(self, value: Any, base: Any, depth: int) -> str:
        size = base.__len__(value)
        name = type(value).__name__
        if not size and base in (set, frozenset):
            return f"{name}()"
        inside = _listed(self._parts(value, base, depth - 1) if depth > 0 else [], size)
        if base is tuple and size == 1 and depth > 0:
            inside += ","
        opening, closing = tuple(_BRACKETS.get(base, "{}"))
        text = f"{opening}{inside}{closing}"
        has_literal = type(value) is base and base in (dict, list, set, tuple)
        return f"{name}({text})" if self.class_names and not has_literal else text

    def _parts(self, value: Any, base: Any, depth: int) -> list[str]:
        if base in MAPPINGS:
            pairs = first_pairs(value, _MAX_READ)
            if type(value) is dict and _can_sort(key for key, _ in pairs):
                pairs.sort(key=lambda pair: pair[0])
            return [
                f"{self._text(key, depth)}: {self._text(item, depth)}" for key, item in pairs[: self.items]
            ]
        if base in _BRACKETS:
            return [self._text(item, depth) for item in first_items(value, self.items)]
        # The order of a set differs between OS processes.
        members = first_items(value, _MAX_READ)
        if _can_sort(members):
            return [self._text(member, depth) for member in sorted(members)[: self.items]]
        return sorted(self._text(member, depth) for member in members[: self.items])

    def _exception(self, error: BaseException, depth: int) -> str:
        cls = type(error)
        arguments = exception_arguments(error)
        if cls.__name__ == "Exit" and cls.__module__.startswith("superlearner."):
            return f"Exit({self._reason(arguments[0], depth - 1)})"
        return f"{cls.__name__}({_listed(self._parts(arguments, tuple, depth - 1), len(arguments))})"

    def _reason(self, reason: Any, depth: int) -> str:
        """Write an exit reason as the event log does. A crash may have arrived as its text."""
        if type(reason) is str:
            return cut(reason, self.length)
        arguments = exception_arguments(reason) if issubclass(type(reason), BaseException) else ()
        if len(arguments) == 1 and type(arguments[0]) is str and type(reason) is not KeyError:
            return f"{type(reason).__name__}: {cut(arguments[0], self.length)}"
        return self._text(reason, depth)

    def _object(self, value: Any, depth: int) -> str:
        fields = public_fields(value)
        parts = [f"{name}={self._text(part, depth - 1)}" for name, part in fields[: self.items]]
        inside = _listed(parts, len(fields))
        name = type(value).__name__
        if self.class_names:
            return f"{name}({inside})"
        is_nested = depth < self.depth  # its bare fields would read as those of its owner
        return f"{name}({inside})" if inside and is_nested else inside or name


def _listed(parts: list[str], size: int) -> str:
    return ", ".join([*parts, "..."] if size > len(parts) else parts)


def _can_sort(keys: Iterable[Any]) -> bool:
    kinds = list(map(type, keys))
    return all(kind is str for kind in kinds) or all(kind is int for kind in kinds)


def _is_public(name: Any) -> bool:
    return type(name) is str and not name.startswith("_")


def class_defaults(value: Any) -> list[tuple[str, Any]]:
    """Return the plain data that an object gets from its classes, because it has not assigned those attributes.

    >>> class Tickets:
    ...     sold = 0
    ...     LIMIT = 9
    ...     def sell(self): ...
    >>> class_defaults(Tickets())
    [('sold', 0)]
    """
    cls = type(value)
    if class_attribute(cls, DATACLASS_FIELDS) is not None:  # it assigns its defaults
        return []
    stored = {name for name, _ in first_attributes(value, _MAX_READ) if type(name) is str}
    inherited = {
        name: part for base in reversed(cls.__mro__) for name, part in vars(base).items() if _is_public(name)
    }
    return [
        (name, part)
        for name, part in inherited.items()
        if name not in stored and not name.isupper() and type(part) in _PLAIN_DATA
    ]


def public_fields(value: Any) -> list[tuple[str, Any]]:
    """Return an object's attributes, except private ones and those that a dataclass keeps out of its ``repr``."""
    cls = type(value)
    if issubclass(cls, tuple):
        return list(zip(field_names(cls), first_items(value, _MAX_READ), strict=False))
    stored = first_attributes(value, _MAX_READ)
    public = {name: part for name, part in stored if _is_public(name)}
    declared = class_attribute(cls, DATACLASS_FIELDS)
    if type(declared) is not dict:
        return list(public.items())
    names = [name for name, field in declared.items() if type(field) is Field and field.repr]
    names += [name for name in public if name not in declared]
    return [(name, public[name]) for name in names if name in public]
