"""Recognises a message from the browser by its declaration, so that mypy checks the keys that are then read."""

from collections.abc import Mapping
from functools import cache
from typing import (
    Any,
    Literal,
    NotRequired,
    Required,
    TypeGuard,
    get_args,
    get_origin,
    get_type_hints,
)


def is_message[Message: Mapping[str, object]](content: object, kind: type[Message]) -> TypeGuard[Message]:
    """Return whether `content` has the fields of a ``TypedDict``; further ones are ignored.

    A field may be a plain class, a ``Literal`` or a list, and may be optional. A whole number counts as a ``float``.

    >>> from superlearner.views.live.payloads import Reconnected
    >>> is_message({"reconnected": 7}, Reconnected), is_message({"reconnected": "7"}, Reconnected)
    (True, False)
    """
    return isinstance(content, Mapping) and all(
        _has_type(content[key], hint) if key in content else _is_optional(kind, key)
        for key, hint in _fields(kind).items()
    )


@cache
def _fields(kind: Any) -> dict[str, Any]:
    return get_type_hints(kind, include_extras=True)


def _is_optional(kind: Any, key: str) -> bool:
    # With postponed annotations, ``__optional_keys__`` reflects only ``total``.
    origin = get_origin(_fields(kind)[key])
    return origin is NotRequired or (origin is not Required and key in kind.__optional_keys__)


def _has_type(value: object, hint: Any) -> bool:
    origin = get_origin(hint)
    arguments = get_args(hint)
    if origin in (Required, NotRequired):
        return _has_type(value, arguments[0])
    if origin is Literal:
        return any(type(value) is type(one) and value == one for one in arguments)
    if origin is list:
        return isinstance(value, list) and all(_has_type(item, arguments[0]) for item in value)
    if hint is float:
        return type(value) in (int, float)  # JavaScript writes 1.0 as 1
    return isinstance(value, hint)
