"""Converts user values to JSON and back: a tuple becomes ``{"tuple": [...]}``, other Python objects text. Pure."""

from __future__ import annotations

import math
from dataclasses import field
from typing import Any

from superlearner._util.immutable import immutable
from superlearner.arsenal.error_responses import clean_text
from superlearner.otp.messages import one_line
from superlearner.sandbox.host.state_tree import object_attributes

#: The only key of an object that stands for a tuple.
TUPLE = "tuple"
#: Maximum depth of a value, and maximum number of places listed that became text.
_DEEPEST = 64
_MOST = 20
#: JSON has no references, so a shared container is written out each time, up to about this many items in all.
_MOST_REPEATED = 1_000_000

#: The description of parameters that contain user values.
SPELLING = (
    'Any JSON. An object of the form {"tuple": [...]} represents a tuple, at any depth: '
    '{"tuple": ["add", 5]} is ("add", 5).'
)
#: The description of results that contain user values.
AS_JSON = 'As JSON; a tuple becomes {"tuple": [...]}, and values without a JSON form become strings.'


def from_json_value(value: Any) -> Any:
    """Return the value that a JSON value stands for.

    >>> from_json_value({"tuple": ["add", {"tuple": []}, {"by": [1, 2]}]})
    ('add', (), {'by': [1, 2]})
    """
    if isinstance(value, list):
        return [from_json_value(item) for item in value]
    if isinstance(value, dict):
        if set(value) == {TUPLE} and isinstance(value[TUPLE], list):
            return tuple(from_json_value(item) for item in value[TUPLE])
        return {key: from_json_value(item) for key, item in value.items()}
    return value


@immutable
class JsonValue:
    """A value converted to JSON."""

    value: Any
    #: Places without a JSON form, such as ``$.log[0]``; if there are none, `from_json_value` restores the value.
    in_words: list[str] = field(default_factory=list)


def to_json_value(value: Any, *, attributes: bool = False) -> JsonValue:
    """Convert a value to JSON values. With `attributes`, an object becomes its attributes instead of text.

    >>> to_json_value({"pair": (1, 2), "set": {3}})
    JsonValue(value={'pair': {'tuple': [1, 2]}, 'set': '{3}'}, in_words=['$.set'])
    """
    conversion = _Conversion(attributes=attributes)
    return JsonValue(conversion.convert(value, "$", _DEEPEST), conversion.words[:_MOST])


class _Conversion:
    """One pass over a value, which may have cycles and shared parts."""

    def __init__(self, *, attributes: bool) -> None:
        self.words: list[str] = []
        self._attributes = attributes
        #: The containers and objects opened so far, by id. Holding them keeps their ids unique.
        self._opened: dict[int, Any] = {}
        self._ancestors: set[int] = set()
        self._repeated = 0

    def convert(self, value: Any, place: str, depth: int) -> Any:
        kind = type(value)
        if depth == 0:
            return _describe(value, place, self.words)
        if value is None or kind is bool or kind is int or (kind is float and math.isfinite(value)):
            return value
        if kind is str and value.isascii():
            return value
        if kind is str:
            try:
                value.encode()
            except UnicodeEncodeError:  # half a surrogate pair
                return _describe(value, place, self.words)
            return value
        if kind in (list, tuple, dict):
            return self._container(value, place, depth)
        if self._attributes and id(value) not in self._opened and (found := _copied_attributes(value)):
            self._opened[id(value)] = value
            self.words.append(place[:200])
            return self.convert(found, place, depth)
        return _describe(value, place, self.words)

    def _container(self, value: Any, place: str, depth: int) -> Any:
        kind = type(value)
        if value and id(value) in self._opened:
            if id(value) in self._ancestors or self._repeated > _MOST_REPEATED:
                self.words.append(place[:200])
                return f"<the same {kind.__name__} again>"
            self._repeated += len(value)
        self._opened[id(value)] = value
        if kind is dict and (any(type(key) is not str for key in value) or _reads_as_tuple(value)):
            return _describe(value, place, self.words)
        self._ancestors.add(id(value))
        try:
            if kind is dict:
                return {key: self.convert(item, f"{place}.{key}", depth - 1) for key, item in value.items()}
            items = [self.convert(item, f"{place}[{n}]", depth - 1) for n, item in enumerate(value)]
            return items if kind is list else {TUPLE: items}
        finally:
            self._ancestors.remove(id(value))


def _copied_attributes(value: Any) -> dict[str, Any] | None:
    """Return an unpickled object's attributes; None if it may be one of this process's own, as a logger is."""
    kind: Any = type(value)
    is_copy = kind.__reduce__ is object.__reduce__ and kind.__reduce_ex__ is object.__reduce_ex__
    return object_attributes(value) if is_copy else None


def _reads_as_tuple(value: dict[str, Any]) -> bool:
    return set(value) == {TUPLE} and type(value[TUPLE]) is list


def _describe(value: Any, place: str, words: list[str]) -> str:
    words.append(place[:200])
    return clean_text(one_line(value)).encode(errors="backslashreplace").decode()
