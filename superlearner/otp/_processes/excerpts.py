"""A small stand-in for a value, whose ``repr`` begins like the value's own and can omit the attributes of objects."""

from collections import Counter, OrderedDict, defaultdict, deque
from dataclasses import fields
from typing import Any

from superlearner._util.value_parts import (
    MAPPINGS,
    container_base,
    extends_plain_data,
    field_names,
    first_items,
    first_pairs,
    leaf_text,
)
from superlearner._util.value_text import cut
from superlearner.otp.messages import (
    ABSENT,
    Down,
    Exit,
    ExitSignal,
    Ignore,
    NoReply,
    Reply,
    Stop,
    Timeout,
    one_line,
)

_MAX_DEPTH = 20
#: The characters that are kept of each part of an exit reason.
_MAX_REASON = 10_000
#: The runtime's own wrappers around the application's values.
_WRAPPERS = (Down, ExitSignal, Ignore, NoReply, Reply, Stop, Timeout)
#: The packages whose values without parts are plain data.
_PLAIN_PACKAGES = frozenset({"builtins", "datetime", "decimal", "pathlib", "superlearner", "uuid"})


def excerpt(value: Any, length: int, *, attributes: bool) -> Any:
    """Return enough of a value for `length` characters. Without `attributes`, an object is the name of its class.

    >>> from types import SimpleNamespace
    >>> excerpt({1: [SimpleNamespace(password="moonlight"), "open"]}, 80, attributes=False)
    {1: [SimpleNamespace, 'open']}
    """
    return _Excerpt(length, attributes=attributes).of(value, _MAX_DEPTH)


def public_repr(value: Any, length: int = 80) -> str:
    """Return a short ``repr`` without the attributes of objects, for a text that readers see. This never raises."""
    try:
        return cut(repr(excerpt(value, length, attributes=False)), length)
    except Exception:  # a class may pose as a library's
        return type(value).__name__


def public_reason(reason: Any) -> Any:
    """Return an exit reason with each object as the name of its class. Exceptions keep their texts. This never raises.

    >>> from types import SimpleNamespace
    >>> public_reason(("refused", SimpleNamespace(password="moonlight"), KeyError("tea")))
    ('refused', SimpleNamespace, KeyError('tea'))
    """
    kind = type(reason)
    if reason is None or kind is str:
        return reason
    try:
        if kind is tuple:
            return tuple(map(public_reason, reason))
        if kind is Exit and (inner := public_reason(reason.reason)) is not reason.reason:
            return Exit(inner, reason.traceback)
        return reason if issubclass(kind, BaseException) else excerpt(reason, _MAX_REASON, attributes=False)
    except Exception:  # a class may pose as a library's
        return kind.__name__


class _Text:
    """Appears as it is, without quotes."""

    def __init__(self, text: str) -> None:
        self._text = text

    def __repr__(self) -> str:
        return self._text


class _Excerpt:
    """One pass over a value. Each part takes at least a character, so `length` parts are enough."""

    def __init__(self, length: int, *, attributes: bool) -> None:
        self._length = length
        self._room = length
        self._attributes = attributes

    def of(self, value: Any, depth: int) -> Any:
        kind = type(value)
        self._room -= 1
        if self._room < 0 or depth == 0:
            return _Text("...")
        if kind in (str, bytes, bytearray):
            return value[: self._length + 1]
        if kind in _WRAPPERS:
            return kind(*(self.of(getattr(value, field.name), depth - 1) for field in fields(kind)))
        base = container_base(value)
        if extends_plain_data(value):
            if not self._attributes:
                return _Text(kind.__name__)
            if base is None or base.__len__(value) <= self._length:
                return value  # with its own repr
        if base is not None and not field_names(kind):
            return self._container(value, base, depth - 1)
        if self._attributes or _is_plain(value):
            return value
        if issubclass(kind, BaseException):
            return _Text(one_line(value))
        return _Text(leaf_text(value) or kind.__name__)

    def _container(self, value: Any, base: Any, depth: int) -> Any:
        kind = type(value)
        parts: Any
        if base in MAPPINGS:
            pairs = first_pairs(value, self._room)
            parts = {self.of(key, depth): self.of(item, depth) for key, item in pairs}
        else:
            parts = [self.of(item, depth) for item in first_items(value, self._room)]
        if kind in (dict, list, tuple, set, frozenset, Counter, OrderedDict):
            return kind(parts)
        if kind is deque:
            return deque(parts, value.maxlen)
        if kind is defaultdict:
            return _Text(f"defaultdict({self.of(value.default_factory, depth)!r}, {parts!r})")
        return _Text(f"{kind.__name__}({parts!r})")


def _is_plain(value: Any) -> bool:
    """Tell whether a value's own ``repr`` shows no object of the application."""
    if leaf_text(value) is None:
        return value is ABSENT
    package, _, _ = str(type(value).__module__).partition(".")
    return not value.dtype.hasobject if package == "numpy" else package in _PLAIN_PACKAGES
