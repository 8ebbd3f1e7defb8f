"""The debugger's formatter, which also writes the values in failures and verdicts.

Unlike `superlearner._util.value_text`, it uses a class's own ``repr``. It rounds and omits parts, so equal texts never
show that two values are equal.
"""

import asyncio
import dataclasses
import enum
import inspect
import re
import reprlib
from collections.abc import Mapping
from itertools import islice
from typing import Any

from superlearner.core.childspec import ChildSpec, SupervisorSpec
from superlearner.otp.messages import ABSENT, NoReply, Reply, Stop
from superlearner.testing.guard import acts_for_user

#: A dict with more keys than this is data, and not a record of variables.
MAX_FIELDS = 40
#: How many items are shown of each end of a long list or dict.
_END = 12


class ReprText(reprlib.Repr):
    """A ``repr`` that is bounded, the same in every interpreter, and looks inside the user's objects.

    With `ends`, it leaves out the middle of a long list or dict, since a log changes at its end. With `terse`, it
    leaves out memory addresses, and the options of this package's values that a lesson's code rarely sets.
    """

    def __init__(
        self, *, items: int = 30, ends: bool = False, terse: bool = False, rounds: bool = True
    ) -> None:
        super().__init__()
        self.maxlevel = 5
        self.maxstring = 80
        self.maxother = 120
        self.maxdict = self.maxlist = self.maxtuple = self.maxset = self.maxfrozenset = self.maxdeque = items
        self._ends = ends
        self._terse = terse
        self._rounds = rounds

    def of(self, value: Any, limit: int | None = None) -> str:
        """Return a value in at most `limit` characters."""
        try:
            text = self.repr(value)
        except Exception:  # the user's __repr__ may raise anything
            return f"<{type(value).__name__}>"
        if limit is None or len(text) <= limit:
            return text
        half = (limit - 1) // 2
        return f"{text[:half]}…{text[-half:]}" if self._ends else f"{text[: limit - 1]}…"

    def repr_float(self, x: float, _level: int) -> str:
        """Write a float, rounded unless it must be exact."""
        return repr(round(x, 3) if self._rounds else x)

    def repr_list(self, x: list[Any], level: int) -> str:
        """Write the start of a list, or both its ends."""
        if self._ends and len(x) > self.maxlist and level > 0:
            return self._both_ends(x[:_END], x[-_END:], len(x), level)
        return super().repr_list(x, level)

    def repr_dict(self, x: dict[Any, Any], level: int) -> str:
        """Write a dict in its own order."""
        if level <= 0:
            return "{...}" if x else "{}"
        if self._ends and len(x) > self.maxdict:
            pairs = list(x.items())
            return self._both_ends(dict(pairs[:_END]), dict(pairs[-_END:]), len(x), level)
        items = [
            f"{self.repr1(k, level - 1)}: {self.repr1(v, level - 1)}"
            for k, v in islice(x.items(), self.maxdict)
        ]
        if len(x) > self.maxdict:
            items.append("...")
        return "{" + ", ".join(items) + "}"

    def _both_ends(self, head: object, tail: object, size: int, level: int) -> str:
        return f"{self.repr1(head, level)[:-1]}, …{size - 2 * _END} more…, {self.repr1(tail, level)[1:]}"

    def repr_instance(self, x: Any, level: int) -> str:
        """Write any other value."""
        return self._terse_object(x, level) if self._terse else self._object(x, level)

    def _object(self, x: Any, level: int) -> str:
        if isinstance(x, enum.Enum):
            return f"{type(x).__name__}.{x.name}"
        if isinstance(x, dict):
            return self.repr_dict(x, level)

        has_repr = any("__repr__" in vars(cls) for cls in type(x).__mro__ if cls is not object)
        plain = not has_repr or dataclasses.is_dataclass(x)
        attributes = fields_of(x) if plain and level > 0 else None
        if attributes:
            inside = ", ".join(f"{name}={self.repr1(value, level - 1)}" for name, value in attributes.items())
            return f"{type(x).__name__}({inside})"
        if plain or isinstance(x, asyncio.Future):
            return f"<{type(x).__name__}>"
        return super().repr_instance(x, level)

    def _terse_object(self, x: Any, level: int) -> str:
        match x:
            case Reply() | NoReply() | Stop():
                fields = {name: value for name, value in (fields_of(x) or {}).items() if value is not ABSENT}
                if fields.get("timeout") is None:
                    fields.pop("timeout", None)
                inside = ", ".join(f"{name}={self.repr1(value, level - 1)}" for name, value in fields.items())
                return f"{type(x).__name__}({inside})"
            case SupervisorSpec():
                return f"<supervisor, {x.strategy}: {self.repr1(list(x.children), level - 1)}>"
            case ChildSpec():
                return f"<child {x.id!r}, {x.restart}>"
        if inspect.isroutine(x):
            return f"<function {x.__name__}>"
        return re.sub(r" at 0x\w+", "", self._object(x, level))


@acts_for_user
def fields_of(state: Any) -> Mapping[str, Any] | None:
    """Return the named parts of a state; None if it has none."""
    if isinstance(state, dict):
        is_record = 0 < len(state) <= MAX_FIELDS and all(type(key) is str for key in state)
        return state if is_record else None
    if isinstance(state, type | enum.Enum):
        return None
    if attributes := getattr(state, "__dict__", None):
        return dict(attributes)
    names = getattr(state, "_fields", None) or getattr(state, "__slots__", ())
    return {name: getattr(state, name, None) for name in names} or None
