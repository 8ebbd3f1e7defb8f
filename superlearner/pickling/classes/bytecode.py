"""Describes compiled code without what depends on the layout of its source, or on the imports above it."""

import bisect
import dis
import inspect
import itertools
import re
from collections.abc import Iterator
from types import CodeType
from typing import Any, NamedTuple

_LAYOUT = frozenset({"NOP", "PUSH_NULL", "EXTENDED_ARG", "NOT_TAKEN"})
_FLAGS = inspect.CO_VARARGS | inspect.CO_VARKEYWORDS | inspect.CO_GENERATOR | inspect.CO_COROUTINE
_FUSED = re.compile(r"(LOAD_FAST|STORE_FAST)_(LOAD_FAST|STORE_FAST)")


class _Step(NamedTuple):
    offset: int
    name: str
    argument: Any
    jumps: bool


def outline(code: CodeType, *, legacy: bool) -> tuple[Any, ...]:
    """Return the parameters, local names, instructions and exception handlers of some code.

    With `legacy`, they are described as in release 0.3.0, which took fused instructions for different code.
    """
    steps = [
        _Step(step.offset, step.opname, step.argval, step.opcode in dis.hasjrel)
        for step in dis.get_instructions(code)
        if step.opname not in _LAYOUT
    ]
    if not legacy:
        steps = list(_without_first_line([part for step in steps for part in _unfused(step)]))
    offsets = [step.offset for step in steps]

    def position(offset: int) -> int:
        return bisect.bisect_left(offsets, offset)

    parameters = code.co_argcount, code.co_posonlyargcount, code.co_kwonlyargcount, code.co_flags & _FLAGS
    body = [(step.name, position(step.argument) if step.jumps else step.argument) for step in steps]
    entries = dis.Bytecode(code).exception_entries  # type: ignore[attr-defined]
    handlers = [(position(entry.start), position(entry.end), position(entry.target)) for entry in entries]
    return parameters, code.co_varnames, body, handlers


def _unfused(step: _Step) -> Iterator[_Step]:
    """Yield the instructions that one stands for. Whether Python borrows a reference depends on the fusing."""
    name = step.name.replace("LOAD_FAST_BORROW", "LOAD_FAST")
    fused = _FUSED.fullmatch(name)
    if fused is None:
        yield step._replace(name=name)
    else:
        for part, variable in zip(fused.groups(), step.argument, strict=True):
            yield step._replace(name=part, argument=variable)


def _without_first_line(steps: list[_Step]) -> Iterator[_Step]:
    """Leave out the line number that the body of a class stores, as when a method defines one."""
    for step, following in itertools.zip_longest(steps, steps[1:]):
        if following is None or (following.name, following.argument) != ("STORE_NAME", "__firstlineno__"):
            yield step
