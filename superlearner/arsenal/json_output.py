"""Converts results to JSON: models, snapshots, and exit reasons, which may be any object."""

from typing import Any

import pydantic_core
from pydantic import BaseModel

from superlearner._util.clean_text import clean_text
from superlearner.core.history import Event
from superlearner.core.plain_data import to_plain
from superlearner.errors import NotSerializable, in_words


def to_json(result: BaseModel) -> bytes:
    """Return a result as JSON; values without a JSON form, such as an exception in an exit reason, become text."""
    return result.model_dump_json(fallback=plain_text).encode()


def plain_text(value: Any) -> str:
    """Return a readable text for a value, without paths and tracebacks."""
    return clean_text(in_words(value))


def event_json(event: Event) -> dict[str, Any]:
    """Return an event as JSON values, without paths and tracebacks.

    >>> event_json(Event("node_lost", node="beta", reason="it has left"))["reason"]
    'it has left'
    """
    clean: dict[str, Any] = to_plain(event.as_dict(), _redact)
    return clean


def _redact(value: Any) -> Any:
    if isinstance(value, str):
        return clean_text(value)
    if isinstance(value, dict):
        return {key: item for key, item in value.items() if key != "traceback"}
    return value if isinstance(value, int | float | list | tuple | None) else plain_text(value)


def as_json(value: Any, what: str = "the reply") -> Any:
    """Convert a user's value to JSON values; raise `NotSerializable` if that is impossible.

    >>> as_json({"pair": (1, 2)})
    {'pair': [1, 2]}
    >>> as_json(object())
    Traceback (most recent call last):
        ...
    superlearner.errors.NotSerializable: Could not serialise the reply: JSON cannot represent object; the request...
    """
    try:
        return pydantic_core.from_json(
            pydantic_core.to_json(value, fallback=_refuse, inf_nan_mode="constants")
        )
    except (ValueError, TypeError, RecursionError) as error:
        raise NotSerializable(what, str(error).rpartition(": ")[2]) from None


def _refuse(value: Any) -> Any:
    raise TypeError(f"JSON cannot represent {type(value).__name__}")
