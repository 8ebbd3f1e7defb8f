"""Finds the line of the learner's own code that raised."""

import ast
import inspect
import linecache
import re
import traceback
from collections.abc import Iterator
from types import CodeType, FunctionType
from typing import Any

from superlearner._util.code_parts import named_globals
from superlearner.core.history import Event

#: The file name of code that was pickled by value.
_SENT = "<dynamic-code>"
FRAME = re.compile(r'File "([^"]*)", line (\d+), in (\S+)')


def line_of_error(error: BaseException, given: Any) -> str:
    """Return the learner's line that raised `error` here, or in a sandbox that was called; empty if there is none."""
    files = {code.co_filename for code in _codes(given)}
    for file, number, function in reversed(FRAME.findall("".join(traceback.format_exception(error)))):
        if file in files:
            return linecache.getline(file, int(number)).strip()
        if line := line_at(given, file, int(number), function):
            return line
    return ""


def line_of_event(event: Event, given: Any) -> str:
    """Return the line of the learner's solution that made a process exit.

    >>> class Hall:
    ...     def handle_call(self):
    ...         return self.seats
    >>> place = Hall.handle_call.__code__.co_firstlineno + 1
    >>> trace = f'File "<dynamic-code>", line {place}, in handle_call'
    >>> line_of_event(Event("process_exited", detail={"traceback": trace}), Hall)
    'return self.seats'
    """
    for file, number, function in reversed(FRAME.findall(str(event.detail.get("traceback", "")))):
        if line := line_at(given, file, int(number), function):
            return line
    return ""


def line_at(given: Any, file: str, number: int, function: str) -> str:
    """Return the line of a solution at a place that a sandbox has reported; empty if it is elsewhere."""
    for code in set(_codes(given)):
        lines = [line for *_, line in code.co_lines() if line]
        same = code.co_name == function and file in (_SENT, code.co_filename)
        if same and lines and min(lines) <= number <= max(lines):
            return linecache.getline(code.co_filename, number).strip()
    return ""


def blank_line(given: Any) -> str:
    """Return the first line of a solution or its helpers where ``...`` stands for missing code; empty if none does.

    That is a value or a whole block, but not a line beside other statements, or a part of a type.

    >>> def double(n):
    ...     return ...
    >>> def halve(n) -> tuple[int, ...]:
    ...     ...
    ...     return divmod(n, 2)
    >>> blank_line(double), blank_line(halve), blank_line(len)
    ('return ...', '', '')

    The code that a library adds to a class does not count:

    >>> from typing import NamedTuple
    >>> class Config(NamedTuple):
    ...     term: int
    >>> blank_line(Config)
    ''
    """
    for code in _codes(given):
        statement = statement_of(code)
        leftovers = set(_leftovers(statement))
        for blank in _blanks(statement):
            if blank not in leftovers:
                return linecache.getline(code.co_filename, blank.lineno).strip()
    return ""


def untouched_line(given: Any, starter: str) -> str:
    """Return the first line with a ``...`` of a solution that is still the `starter`; empty if it has been edited."""
    try:
        originals = {_name_of(one): ast.dump(one) for one in ast.parse(starter).body}
    except SyntaxError:
        return ""
    if _has_assigned_method(given):
        return ""
    lines = []
    for code in _codes(given):
        statement = statement_of(code)
        if name := _name_of(statement):
            if name in originals and originals[name] != ast.dump(statement):
                return ""
            blanks = _blanks(statement) if name in originals else ()
            lines += [linecache.getline(code.co_filename, blank.lineno).strip() for blank in blanks]
    return lines[0] if lines else ""


def _has_assigned_method(given: Any) -> bool:
    """Return whether a class has received a method from outside its body, as in ``Hall.init = init``."""
    members = vars(given).values() if inspect.isclass(given) else ()
    own = [one for one in members if isinstance(one, FunctionType) and one.__module__ == given.__module__]
    return any(not one.__qualname__.startswith(f"{given.__qualname__}.") for one in own)


def _name_of(statement: ast.AST) -> str | None:
    return getattr(statement, "name", None)


def _blanks(tree: ast.AST) -> list[ast.Constant]:
    blanks = [part for part in ast.walk(tree) if isinstance(part, ast.Constant) and part.value is ...]
    return sorted(blanks, key=lambda blank: blank.lineno)


def _leftovers(tree: ast.AST) -> Iterator[ast.AST]:
    """Yield each ``...`` that is in a subscript, or is a statement of its own in a block with real ones."""
    for part in ast.walk(tree):
        if isinstance(part, ast.Subscript):
            yield from _blanks(part.slice)
        for block in (getattr(part, name, None) for name in ("body", "orelse", "finalbody")):
            if isinstance(block, list):
                values = [one.value for one in block if isinstance(one, ast.Expr)]
                constants = [one for one in values if isinstance(one, ast.Constant)]
                yield from constants if len(constants) < len(block) else ()


def statement_of(code: CodeType) -> ast.AST:
    """Return the top-level statement that defines `code`; ``pass`` if it is unknown."""
    try:
        tree = ast.parse("".join(linecache.getlines(code.co_filename)))
    except SyntaxError:  # another program's file
        return ast.Pass()
    for statement in tree.body:
        if first_line(statement) <= code.co_firstlineno <= (statement.end_lineno or statement.lineno):
            return statement
    return ast.Pass()


def first_line(statement: ast.stmt) -> int:
    """Return the line on which a statement begins, with its decorators."""
    return min(part.lineno for part in (statement, *getattr(statement, "decorator_list", ())))


def functions(value: Any) -> list[FunctionType]:
    """Return a function (also an operation's) or the methods of a class, with their helpers of the same module.

    `value` may also be a tuple of those.
    """
    found: dict[int, Any] = {}

    def visit(one: Any) -> None:
        if id(one) in found:
            return
        if inspect.isclass(one):
            found[id(one)] = one
            for member in vars(one).values():
                # Skip the methods that a library adds, as `NamedTuple` and `Enum` do.
                if getattr(member, "__module__", None) == one.__module__:
                    visit(member)
        elif isinstance(one, FunctionType):
            found[id(one)] = one
            for helper in named_globals(one).values():
                if getattr(helper, "__module__", None) == one.__module__:
                    visit(helper)

    # `Operation` is not imported, because a browser lacks its dependencies.
    for one in value if isinstance(value, tuple) else (value,):
        visit(one.execute if type(one).__module__ == "superlearner.arsenal.operation" else one)
    return [one for one in found.values() if isinstance(one, FunctionType)]


def _codes(value: Any) -> Iterator[CodeType]:
    """Yield the code of `functions`, and of those inside them."""
    for function in functions(value):
        yield function.__code__
        yield from (part for part in function.__code__.co_consts if isinstance(part, CodeType))
