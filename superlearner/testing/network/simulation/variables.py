"""Shows a member's state as named variables, whatever its type."""

from __future__ import annotations

import asyncio
import dataclasses
import enum
import inspect
import re
import reprlib
from collections.abc import Mapping
from itertools import islice
from typing import Any

from superlearner._util.cpython_compat import event_loops
from superlearner.core.checking.protocol_trace import EffectKind
from superlearner.core.childspec import ChildSpec, SupervisorSpec
from superlearner.otp.lowlevel import Deadlines, Kernel
from superlearner.otp.messages import ABSENT, NoReply, Reply, Stop
from superlearner.testing.guard import acts_for_user

#: The most variables of one member that a search compares, and the most that the debugger lists.
_MAX_VARIABLES = 40
_MAX_SHOWN = 500
#: The most characters of one value.
_MAX_TEXT = 400
#: How many items the debugger shows of each end of a long list or dict.
_END = 12


class _Text(reprlib.Repr):
    """A ``repr`` that is bounded, the same in every interpreter, and looks inside the user's objects."""

    def __init__(self) -> None:
        super().__init__()
        self.maxlevel = 5
        self.maxstring = 80
        self.maxother = 120
        self.maxdict = self.maxlist = self.maxtuple = self.maxset = self.maxfrozenset = self.maxdeque = 30

    def repr_float(self, x: float, _level: int) -> str:
        return repr(round(x, 3))

    def repr_dict(self, x: dict[Any, Any], level: int) -> str:
        if level <= 0:
            return "{...}" if x else "{}"
        items = [
            f"{self.repr1(k, level - 1)}: {self.repr1(v, level - 1)}"
            for k, v in islice(x.items(), self.maxdict)
        ]
        if len(x) > self.maxdict:
            items.append("...")
        return "{" + ", ".join(items) + "}"

    def repr_instance(self, x: Any, level: int) -> str:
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


class _Ends(_Text):
    """Leaves out the middle of a long list or dict, since a log changes at its end."""

    def repr_list(self, x: list[Any], level: int) -> str:
        if len(x) <= self.maxlist or level <= 0:
            return super().repr_list(x, level)
        head = super().repr_list(x[:_END], level)
        tail = super().repr_list(x[-_END:], level)
        return f"{head[:-1]}, …{len(x) - 2 * _END} more…, {tail[1:]}"

    def repr_dict(self, x: dict[Any, Any], level: int) -> str:
        if len(x) <= self.maxdict or level <= 0:
            return super().repr_dict(x, level)
        items = list(x.items())
        head = super().repr_dict(dict(items[:_END]), level)
        tail = super().repr_dict(dict(items[-_END:]), level)
        return f"{head[:-1]}, …{len(x) - 2 * _END} more…, {tail[1:]}"


class _Listed(_Ends):
    """Leaves out memory addresses, and the options of this package's values that a lesson's code rarely sets."""

    def repr_instance(self, x: Any, level: int) -> str:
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
        return re.sub(r" at 0x\w+", "", super().repr_instance(x, level))


_text = _Text()
_ends = _Ends()
_listed = _Listed()


def text_of(value: Any) -> str:
    """Return a value as one line of bounded length.

    >>> text_of({"b": {3, 1}, "a": 0.12345}), text_of(object())
    ("{'b': {1, 3}, 'a': 0.123}", '<object>')
    """
    text = _written(_text, value)
    return text if len(text) <= _MAX_TEXT else f"{text[: _MAX_TEXT - 1]}…"


def shown_text(value: Any, limit: int = _MAX_TEXT) -> str:
    """Return a value as the debugger shows it: a long one with both its ends.

    >>> shown_text(list(range(100)), 21)
    '[0, 1, 2, …7, 98, 99]'
    """
    text = _written(_ends, value)
    half = (limit - 1) // 2
    return text if len(text) <= limit else f"{text[:half]}…{text[-half:]}"


def listed_text(value: Any) -> str:
    """Return a value for a listing of the lines that ran, which shortens it further.

    >>> listed_text(Reply(len, None))
    'Reply(value=<function len>, state=None)'
    """
    return _written(_listed, value)


def _written(writer: _Text, value: Any) -> str:
    try:
        return writer.repr(value)
    except Exception:  # the user's __repr__ may raise anything
        return f"<{type(value).__name__}>"


def timer_effects(callback: Any, args: tuple[Any, ...]) -> list[tuple[EffectKind, str]]:
    """Return what to record for a timer that is about to fire: the calls that it times out, or else the timer."""
    owner = getattr(callback, "__self__", None)
    if isinstance(owner, Deadlines):  # calls with the default timeout share a timer, which outlives them
        targets = owner.overdue()
    elif getattr(callback, "__name__", "") == "_expire" and callback.__module__ == Kernel.__module__:
        reply, target, _ = args
        targets = [] if reply.done() else [target]
    else:
        return [("timer", _timer_text(callback, args))]
    if not targets:
        return [("timer", "left over from a finished call")]
    return [("timeout", str(target)) for target in targets]


def _timer_text(callback: Any, args: tuple[Any, ...]) -> str:
    """Describe a timer of the event loop: its message, or what has waited for it."""
    match getattr(callback, "__name__", ""):
        case "_fire" if isinstance(getattr(callback, "__self__", None), Kernel):
            return text_of(callback.__self__.delayed[args[0]])
        case "_on_silence":
            return "Timeout()"
        case event_loops.SLEEP_CALLBACK:
            return "sleep"
        case "<lambda>":
            return "callback"
        case _:
            return "timeout"


@acts_for_user
def fields_of(state: Any) -> Mapping[str, Any] | None:
    """Return the named parts of a state; None if it has none."""
    if isinstance(state, dict):
        is_record = 0 < len(state) <= _MAX_VARIABLES and all(type(key) is str for key in state)
        return state if is_record else None
    if isinstance(state, type | enum.Enum):
        return None
    if attributes := getattr(state, "__dict__", None):
        return dict(attributes)
    names = getattr(state, "_fields", None) or getattr(state, "__slots__", ())
    return {name: getattr(state, name, None) for name in names} or None


def variables_of(process: Any) -> dict[str, str]:
    """Return the first variables of a server's process as text."""
    return {name: text_of(value) for name, value in islice(_variables(process).items(), _MAX_VARIABLES)}


def shown_variables(process: Any) -> dict[str, str]:
    """Return the variables of a server's process as text. If there are too many, the last entry says so."""
    variables = _variables(process)
    shown = {name: shown_text(value) for name, value in islice(variables.items(), _MAX_SHOWN)}
    if len(variables) > _MAX_SHOWN:
        shown["…"] = f"{len(variables) - _MAX_SHOWN} more variables are omitted"
    return shown


def _variables(process: Any) -> dict[str, Any]:
    """Return the parts of a server's state, and its own attributes."""
    variables = dict(fields_of(process.state) or {"state": process.state})
    server = getattr(process, "server", None)
    for name, value in getattr(server, "__dict__", {}).items():
        variables[f"self.{name}"] = value
    return variables
