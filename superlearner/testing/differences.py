"""Says where the two sides of a failed ``assert a == b`` differ, which their shortened texts may hide."""

import ast
import dataclasses
import inspect
import linecache
from collections import deque
from collections.abc import Mapping
from contextlib import suppress
from types import FrameType
from typing import Any

from superlearner.testing.repr_text import ReprText

#: The most lines of an ``assert``, and how many characters of a string are shown from its first difference on.
_MAX_LINES = 20
_EXCERPT = 30
_EXACT = ReprText(ends=True, rounds=False)


def exact_text(value: Any) -> str:
    """Return a value for the report of a failure."""
    return _EXACT.of(value, 160)


def explain_assertion(frame: FrameType, line: int) -> list[str]:
    """Return a line on the first difference; none if that adds nothing, or a side would have to run again."""
    match _statement(frame.f_code.co_filename, line):
        case ast.Assert(test=ast.Compare(left=left, ops=[ast.Eq()], comparators=[right])):
            names = {**frame.f_globals, **frame.f_locals}
            with suppress(Exception):  # a side cannot be looked up, or the user's __eq__ raises
                if found := first_difference(_value(left, names), _value(right, names)):
                    return [f"    first difference{found}"]
    return []


def _statement(file: str, line: int) -> ast.stmt | None:
    source = linecache.getline(file, line).lstrip()
    if source.startswith("assert"):
        for following in range(line + 1, line + _MAX_LINES):
            with suppress(SyntaxError):
                return ast.parse(source).body[0]
            source += linecache.getline(file, following)
    return None


def _value(node: ast.expr, names: Mapping[str, Any]) -> Any:
    """Return a literal, a variable, or a stored part of one; raise for anything that would run code."""
    match node:
        case ast.Name(id=name):
            return names[name]
        case ast.Attribute(value=owner, attr=name):
            stored = inspect.getattr_static(_value(owner, names), name)
            if not hasattr(type(stored), "__get__"):
                return stored
        case ast.Subscript(value=owner, slice=key):
            container = _value(owner, names)
            if type(container) in (dict, list, tuple):
                return container[_value(key, names)]
    return ast.literal_eval(node)


def first_difference(left: Any, right: Any, path: str = "") -> str:
    """Return the path to the first unequal parts, and these; empty if the values differ as a whole.

    >>> first_difference({"log": [1, 2]}, {"log": [1, 3]})
    " at ['log'][1]: 2 != 3"
    """
    place = f" at {path}" if path else ""
    if isinstance(left, set | frozenset) and isinstance(right, set | frozenset) and left != right:
        side = "left" if left - right else "right"
        return f"{place}: only the {side} side has {exact_text((left - right) or (right - left))}"
    if isinstance(left, str | bytes) and type(left) is type(right) and len(left) > _EXCERPT and left != right:
        start = next(n for n in range(len(left) + 1) if left[n : n + 1] != right[n : n + 1])
        end = start + _EXCERPT
        return f" at {path}[{start}:{end}]: {left[start:end]!r} != {right[start:end]!r}"
    if type(left) is type(right) or (isinstance(left, Mapping) and isinstance(right, Mapping)):
        ours = _parts(left)
        theirs = _parts(right)
        for key in ours | theirs:
            is_shared = key in ours and key in theirs
            if is_shared and (ours[key] is theirs[key] or ours[key] == theirs[key]):
                continue
            inner = f"{path}.{key}" if dataclasses.is_dataclass(left) else f"{path}[{exact_text(key)}]"
            if is_shared:
                return first_difference(ours[key], theirs[key], inner)
            side = "left" if key in ours else "right"
            return f" at {inner}: only the {side} side has {exact_text((ours | theirs)[key])}"
    return f"{place}: {exact_text(left)} != {exact_text(right)}" if path else ""


def _parts(value: Any) -> dict[Any, Any]:
    if isinstance(value, Mapping):
        return dict(value)
    if isinstance(value, list | tuple | deque):
        return dict(enumerate(value))
    if dataclasses.is_dataclass(value):
        return {one.name: getattr(value, one.name) for one in dataclasses.fields(value) if one.compare}
    return {}
