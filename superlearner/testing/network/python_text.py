"""Writes values and remarks into Python source, in such a way that no text in them becomes code."""

from dataclasses import fields, is_dataclass
from enum import Enum
from math import isfinite
from typing import Any

from superlearner.errors import InvalidSpec

_MAX_COMMENT = 100


def comment(text: str) -> str:
    r"""Return text as a comment of one line.

    >>> print(comment("two\nlines"))
    # two\nlines
    """
    line = "".join(one if one.isprintable() else repr(one)[1:-1] for one in text)
    return f"# {line}" if len(line) <= _MAX_COMMENT else f"# {line[: _MAX_COMMENT - 1]}…"


def expression(value: Any) -> str:
    """Return an expression for a value, without calling a user's ``__repr__``; raise `InvalidSpec` if there is none.

    >>> print(expression({"seats": (7,), "until": float("inf")}))
    {"seats": (7,), "until": float("inf")}
    """
    cls = type(value)
    if cls is str and not {"'", '"'} & set(value):
        return f'"{repr(value)[1:-1]}"'
    if cls is float and not isfinite(value):
        return f'float("{value}")'
    if value is None or cls in (bool, int, float, str, bytes):
        return repr(value)
    if cls is dict:
        return "{" + ", ".join(f"{expression(key)}: {expression(item)}" for key, item in value.items()) + "}"
    if cls in (list, tuple, set, frozenset):
        return _collection(value)
    return _instance(value)


def _collection(value: Any) -> str:
    items = ", ".join(map(expression, value))
    if isinstance(value, list):
        return f"[{items}]"
    if isinstance(value, tuple):
        return f"({items},)" if len(value) == 1 else f"({items})"
    return f"{type(value).__name__}([{items}])"


def _instance(value: Any) -> str:
    name = type(value).__qualname__.rpartition("<locals>.")[2]
    if all(part.isidentifier() for part in name.split(".")):
        if isinstance(value, Enum):
            return f"{name}({expression(value.value)})"
        if isinstance(value, tuple) and hasattr(value, "_fields"):
            return f"{name}({', '.join(map(expression, value))})"
        if is_dataclass(value):
            given = (
                f"{one.name}={expression(getattr(value, one.name))}" for one in fields(value) if one.init
            )
            return f"{name}({', '.join(given)})"
    raise InvalidSpec(
        f"A request contains an instance of {name!r}, which cannot be written as Python; nothing was copied. "
        "Make requests of literals, dataclasses, named tuples and enums."
    )
