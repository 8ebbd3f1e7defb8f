"""Short summaries of process states, cheap to compute for any state."""

from __future__ import annotations

import reprlib
from itertools import islice
from typing import Any

#: Maximum number of characters in a summary.
LENGTH = 40
#: How many attributes of an object are shown.
_MAX_ATTRIBUTES = 3
#: How many keys of a dict or a set are considered: `reprlib` sorts all that it is given.
_MAX_SORTED = 1000


class _Brief(reprlib.Repr):
    """A short ``repr`` that never calls code of the value's class."""

    def __init__(self) -> None:
        super().__init__()
        self.maxlevel = 2
        self.maxdict = 3
        self.maxlist = self.maxtuple = self.maxset = self.maxfrozenset = 4
        self.maxstring = self.maxlong = LENGTH // 2

    def repr1(self, x: Any, level: int) -> str:
        if type(x) in {set, frozenset, dict} and len(x) > _MAX_SORTED:
            x = type(x)(islice(x.items() if type(x) is dict else x, _MAX_SORTED))
        known = type(x) in {int, str, list, tuple, set, frozenset, dict}
        if known:
            return super().repr1(x, level)
        return repr(x) if type(x) in {bool, float, type(None)} else self.repr_instance(x, level)

    def repr_instance(self, x: Any, level: int) -> str:
        """Return the first plain attributes of any other object, or its class name."""
        attributes = getattr(x, "__dict__", {})
        plain = ((name, value) for name, value in attributes.items() if not name.startswith("_"))
        parts = [f"{name}={self.repr1(value, 0)}" for name, value in islice(plain, _MAX_ATTRIBUTES)]
        return ", ".join(parts) if parts and level > 0 else type(x).__name__


def brief(value: Any) -> str:
    """Return a value in at most 40 characters; empty for None.

    >>> brief(41), brief("open"), brief(None), brief({"a": [1, 2, 3, 4, 5]})
    ('41', 'open', '', "{'a': [1, 2, 3, 4, ...]}")
    """
    if value is None:
        return ""
    return _cut(value if type(value) is str else _short.repr(value))


def head(message: Any) -> str:
    """Return what a message asks for, in at most 40 characters, without its arguments: these may be secret.

    >>> head("open"), head(("log in", "ann", "moonlight")), head({"password": "moonlight"})
    ("'open'", "('log in', …)", 'dict')
    """
    match message:
        case str() | int() | None:
            return _cut(_short.repr(message))
        case (str(what), _, *_):
            return f"({_cut(_short.repr(what))}, …)"
    return type(message).__name__


def _cut(text: str) -> str:
    return text if len(text) <= LENGTH else f"{text[: LENGTH - 1]}…"


_short = _Brief()
