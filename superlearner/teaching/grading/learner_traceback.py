"""The line of the learner's own code that raised, without a frame of anybody else's."""

from __future__ import annotations

import ast
import inspect
import linecache
import re
import traceback
from collections.abc import Iterator
from types import CodeType, FunctionType
from typing import Any

from superlearner.core.history import Event

#: The file of code that was sent by value.
_SENT = "<dynamic-code>"
FRAME = re.compile(r'File "([^"]*)", line (\d+), in (\S+)')


def line_of_error(error: BaseException, given: Any) -> str:
    """Return the learner's line in which `error`, raised in this process, has begun; empty if there is none."""
    files = {code.co_filename for code in _codes(given)}
    frames = [frame for frame in traceback.extract_tb(error.__traceback__) if frame.filename in files]
    return frames[-1].line or "" if frames else ""


def line_of_event(event: Event, given: Any) -> str:
    """Return the learner's line that made a process exit, found in what they handed in.

    >>> class Hall:
    ...     def handle_call(self):
    ...         return self.seats
    >>> place = Hall.handle_call.__code__.co_firstlineno + 1
    >>> trace = f'File "<dynamic-code>", line {place}, in handle_call'
    >>> line_of_event(Event("process_exited", detail={"traceback": trace}), Hall)
    'return self.seats'
    """
    for file, number, function in reversed(FRAME.findall(str(event.detail.get("traceback", "")))):
        for code in set(_codes(given)):
            lines = [line for *_, line in code.co_lines() if line]
            same = code.co_name == function and file in (_SENT, code.co_filename)
            if same and lines and min(lines) <= int(number) <= max(lines):
                return linecache.getline(code.co_filename, int(number)).strip()
    return ""


def blank_line(given: Any) -> str:
    """Return the first line in which the starter's ``...`` is still an answer; empty if there is none.

    Searched are a class or function and those beside it that it uses.

    >>> def double(n):
    ...     return ...
    >>> blank_line(double), blank_line(len)
    ('return ...', '')
    """
    for code in _codes(given):
        lines = linecache.getlines(code.co_filename)
        for part in ast.walk(statement_of(code)):
            if isinstance(part, ast.Constant) and part.value is ...:
                return lines[part.lineno - 1].strip()
    return ""


def statement_of(code: CodeType) -> ast.AST:
    """Return the statement at the top level of its file that has made `code`; an empty one where it is not known."""
    try:
        tree = ast.parse("".join(linecache.getlines(code.co_filename)))
    except SyntaxError:  # another program's file
        return ast.Pass()
    for made in tree.body:
        begins = min(part.lineno for part in (made, *getattr(made, "decorator_list", ())))
        if begins <= code.co_firstlineno <= (made.end_lineno or begins):
            return made
    return ast.Pass()


def functions(value: Any) -> list[FunctionType]:
    """Return a function, or the methods of a class, with those beside them that they name."""
    found: dict[int, Any] = {}

    def visit(one: Any) -> None:
        if id(one) in found:
            return
        if inspect.isclass(one):
            found[id(one)] = one
            for member in vars(one).values():
                visit(member)
        elif isinstance(one, FunctionType):
            found[id(one)] = one
            for name in one.__code__.co_names:
                beside = one.__globals__.get(name)
                if getattr(beside, "__module__", None) == one.__module__:
                    visit(beside)

    visit(value)
    return [one for one in found.values() if isinstance(one, FunctionType)]


def _codes(value: Any) -> Iterator[CodeType]:
    """Yield the code of `functions`, and of those inside them."""
    for function in functions(value):
        yield function.__code__
        yield from (part for part in function.__code__.co_consts if isinstance(part, CodeType))
