"""Converts user values to JSON: a tuple becomes ``{"tuple": [...]}``, other Python objects text.

A state is converted in its sandbox. Unpickling it elsewhere would load its model there, and later run its ``__del__``.
"""

import math
import re
import sys
from collections.abc import Callable
from dataclasses import field
from typing import Any

from superlearner._util.clean_text import MAX_TEXT, clean_text
from superlearner._util.immutable import immutable
from superlearner.core.durability.shards import Key
from superlearner.errors import MessageTooLarge, NotSerializable
from superlearner.otp.lowlevel import ClassHost, excerpt
from superlearner.otp.messages import one_line, safe_repr
from superlearner.sandbox.actors.entities.entity_queries import between_calls, entity_of
from superlearner.sandbox.actors.shard import Shard
from superlearner.sandbox.host.reports.state_tree import object_attributes

#: The only key of an object that stands for a tuple.
TUPLE = "tuple"
#: Maximum depth of a value, and maximum number of places listed that became text.
_MAX_DEPTH = 64
_MAX_PLACES = 20
#: JSON has no references, so a shared container is written out each time, up to about this many items in all.
_MAX_REPEATED_ITEMS = 1_000_000
_SURROGATE = re.compile(r"[\ud800-\udfff]")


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
    return _Conversion(_stored_attributes if attributes else None).of(value)


def state_as_json(process: Any, *, attributes: bool, limit: int, key: Key | None = None) -> JsonValue:
    """Convert a live state of at most `limit` bytes. Without `attributes`, an object is the name of its class.

    The state of a shard is its entities, or the one with this `key`.
    """
    state = process.state if key is None else entity_of(process, key)
    if not attributes and isinstance(getattr(process, "server", None), ClassHost):
        return JsonValue(process.behaviour, ["$"])  # even if the actor is a container
    try:
        if type(process.state) is Shard:
            state = between_calls(process, key)
        return _Conversion(_saved_attributes if attributes else None, reprs=attributes, limit=limit).of(state)
    except MessageTooLarge:
        raise
    except BaseException as error:  # from the application's code; reading must not stop its process
        raise NotSerializable("the state", one_line(error)) from None


class _Conversion:
    """One pass over a value, which may have cycles and shared parts.

    `contents` returns what stands for an object, or None if it becomes text: with `reprs` its own, else its class name.
    """

    def __init__(
        self, contents: Callable[[Any], Any] | None, *, reprs: bool = True, limit: int = sys.maxsize
    ) -> None:
        self._contents = contents
        self._reprs = reprs
        self._limit = limit
        self._words: list[str] = []
        #: The containers and objects opened so far, by id. Holding them keeps their ids unique.
        self._opened: dict[int, Any] = {}
        self._ancestors: set[int] = set()
        self._repeated = 0
        #: The items so far; each takes at least a byte.
        self._items = 0

    def of(self, value: Any) -> JsonValue:
        return JsonValue(self._convert(value, "$", _MAX_DEPTH), self._words)

    def _convert(self, value: Any, place: str, depth: int) -> Any:
        if depth == 0:
            return self._describe(value, place)
        if _is_scalar(value):
            return value
        if type(value) in (list, tuple, dict):
            return self._container(value, place, depth)
        if self._contents and id(value) not in self._opened and (found := self._contents(value)) is not None:
            self._opened[id(value)] = value
            self._note(place)
            return self._convert(found, place, depth)
        return self._describe(value, place)

    def _container(self, value: Any, place: str, depth: int) -> Any:
        kind = type(value)
        if value and id(value) in self._opened:
            if id(value) in self._ancestors or self._repeated > _MAX_REPEATED_ITEMS:
                self._note(place)
                return f"<the same {kind.__name__} again>"
            self._repeated += len(value)
        self._opened[id(value)] = value
        if kind is dict and (set(map(type, value)) - {str} or _reads_as_tuple(value)):
            return self._describe(value, place)
        self._items += len(value)
        if self._items > self._limit:
            raise MessageTooLarge("the state", self._items, self._limit)

        # Copied in one step, because a thread of the application may be changing it.
        parts: Any = dict(value) if kind is dict else list(value)
        self._ancestors.add(id(value))
        for key, item in parts.items() if kind is dict else enumerate(parts):
            if not _is_scalar(item):
                inner = f"{place}.{key}" if kind is dict else f"{place}[{key}]"
                parts[key] = self._convert(item, inner, depth - 1)
        self._ancestors.remove(id(value))
        return {TUPLE: parts} if kind is tuple else parts

    def _describe(self, value: Any, place: str) -> str:
        self._note(place)
        text = safe_repr(value, self._excerpt)
        return clean_text(text).encode(errors="backslashreplace").decode()

    def _excerpt(self, value: Any) -> str:
        return one_line(excerpt(value, MAX_TEXT, attributes=self._reprs))

    def _note(self, place: str) -> None:
        if len(self._words) < _MAX_PLACES and place[:200] not in self._words:
            self._words.append(place[:200])


def _is_scalar(value: Any) -> bool:
    """Tell whether JSON represents a value as it is."""
    kind = type(value)
    if kind is str:
        return value.isascii() or not _SURROGATE.search(value)
    return value is None or kind is bool or kind is int or (kind is float and math.isfinite(value))


def _stored_attributes(value: Any) -> dict[str, Any] | None:
    """Return an object's attributes; None if it has none, or is not pickled as them, like a logger."""
    kind: Any = type(value)
    if kind.__reduce__ is not object.__reduce__ or kind.__reduce_ex__ is not object.__reduce_ex__:
        return None
    return object_attributes(value) or None


def _saved_attributes(value: Any) -> Any:
    """Return what a checkpoint would keep of a live object, which its ``__getstate__`` decides."""
    stored = _stored_attributes(value)
    getstate: Any = type(value).__getstate__
    # That of a frozen dataclass with slots keeps all fields, but not their names.
    if (
        stored is None
        or getstate is object.__getstate__
        or getattr(getstate, "__module__", "") == "dataclasses"
    ):
        return stored
    match value.__getstate__():
        case {"__dict__": dict(own), **others}:  # a pydantic model
            return own | others
        case (dict() | None as own, dict(slots)) if hasattr(type(value), "__slots__"):
            return (own or {}) | slots
        case saved:
            return {} if saved is None else saved


def _reads_as_tuple(value: dict[str, Any]) -> bool:
    return len(value) == 1 and type(value.get(TUPLE)) is list
