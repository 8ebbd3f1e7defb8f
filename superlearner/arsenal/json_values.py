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
    words: list[str] = []
    return JsonValue(_convert(value, "$", _DEEPEST, words, set() if attributes else None), words[:_MOST])


def _convert(value: Any, place: str, depth: int, words: list[str], opened: set[int] | None) -> Any:
    """Convert one value. `opened` has the ids of the objects shown so far, to end cycles; None: show none."""
    kind = type(value)
    if depth == 0:
        return _describe(value, place, words)
    if value is None or kind is bool or kind is int or (kind is float and math.isfinite(value)):
        return value
    if kind is str and value.isascii():
        return value
    if kind is str:
        try:
            value.encode()
        except UnicodeEncodeError:  # half a surrogate pair
            return _describe(value, place, words)
        return value
    if kind is list or kind is tuple:
        items = [_convert(item, f"{place}[{n}]", depth - 1, words, opened) for n, item in enumerate(value)]
        return items if kind is list else {TUPLE: items}
    if kind is dict and all(type(key) is str for key in value) and not _reads_as_tuple(value):
        return {
            key: _convert(item, f"{place}.{key}", depth - 1, words, opened) for key, item in value.items()
        }
    if opened is not None and id(value) not in opened and (found := object_attributes(value)):
        opened.add(id(value))
        words.append(place[:200])
        return _convert(found, place, depth, words, opened)
    return _describe(value, place, words)


def _reads_as_tuple(value: dict[str, Any]) -> bool:
    return set(value) == {TUPLE} and type(value[TUPLE]) is list


def _describe(value: Any, place: str, words: list[str]) -> str:
    words.append(place[:200])
    return clean_text(one_line(value)).encode(errors="backslashreplace").decode()
