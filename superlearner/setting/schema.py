"""Validate settings against the subset of JSON Schema that their schema uses, with readable messages."""

from collections.abc import Callable, Iterator, Mapping
from typing import Any

_TYPES: dict[str, Callable[[Any], bool]] = {
    "integer": lambda value: isinstance(value, int) and not isinstance(value, bool),
    "number": lambda value: isinstance(value, int | float) and not isinstance(value, bool),
    "string": lambda value: isinstance(value, str),
    "boolean": lambda value: isinstance(value, bool),
    "object": lambda value: isinstance(value, Mapping),
    "null": lambda value: value is None,
}
_LIMITS: dict[str, tuple[str, Callable[[float, float], bool]]] = {
    "minimum": ("at least", lambda value, limit: value >= limit),
    "exclusiveMinimum": ("more than", lambda value, limit: value > limit),
    "maximum": ("at most", lambda value, limit: value <= limit),
    "exclusiveMaximum": ("less than", lambda value, limit: value < limit),
}


def wrong(value: Any, schema: Mapping[str, Any], name: str) -> Iterator[str]:
    """Yield a sentence for each setting below `name` whose value its schema does not allow.

    >>> schema = {"type": "object", "properties": {"nodes": {"type": "integer", "minimum": 1}}}
    >>> list(wrong({"nodes": 0}, schema, "superlearner"))
    ['superlearner.nodes is 0, but must be at least 1.']
    """
    types = schema.get("type", ())
    types = [types] if isinstance(types, str) else types
    if types and not any(_TYPES[one](value) for one in types):
        yield f"{name} is {value!r}, but must be of type {' or '.join(types)}."
        return
    if "enum" in schema and value not in schema["enum"]:
        yield f"{name} is {value!r}, but must be one of {', '.join(map(str, schema['enum']))}."
    if _TYPES["number"](value):
        for word, (words, holds) in _LIMITS.items():
            if word in schema and not holds(value, schema[word]):
                yield f"{name} is {value!r}, but must be {words} {schema[word]}."
    if isinstance(value, Mapping):
        properties = schema.get("properties", {})
        others = schema.get("additionalProperties")
        for key, inner in value.items():
            below = properties.get(key, others)
            if isinstance(below, Mapping):
                yield from wrong(inner, below, f"{name}.{key}")


def unknown(value: Any, schema: Mapping[str, Any], name: str) -> Iterator[str]:
    """Yield the full name of each setting below `name` that its schema does not know.

    >>> list(unknown({"nodse": 3}, {"properties": {"nodes": {}}, "additionalProperties": False}, "superlearner"))
    ['superlearner.nodse']
    """
    if not isinstance(value, Mapping):
        return
    for key, inner in value.items():
        if key in schema.get("properties", {}):
            yield from unknown(inner, schema["properties"][key], f"{name}.{key}")
        elif schema.get("additionalProperties") is False:
            yield f"{name}.{key}"
