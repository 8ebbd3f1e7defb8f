"""Finds the line of a handler that has returned an invalid value. No traceback has it: the handler had finished."""

import ast
import re

from superlearner.otp import NoReply, Reply, Stop
from superlearner.teaching.grading.solution_source import Definition

_BAD_RETURN = re.compile(r"(\w+\.\w+) returned (.*?): return ")


def line_of_bad_return(error: str, source: list[Definition]) -> str:
    """Return the only line that can have caused the `BadReturn` in an error's text; empty if there is no such line."""
    if (found := _BAD_RETURN.search(error)) is None:
        return ""
    name, value = found.groups()
    handler = next((one for one in source if one.function.__qualname__ == name), None)
    if handler is None:
        return ""
    returns = [
        node
        for node in handler.parents
        if isinstance(node, ast.Return) and handler.scope_of(node) is handler.node
    ]
    if not returns:
        return handler.finding(error, handler.node).line
    if value == "None" and handler.node.body[-1] not in returns:
        return ""  # it may have reached its end
    suspects = [one for one in returns if _may_return(value, one, handler)]
    return handler.finding(error, suspects[0]).line if len(suspects) == 1 else ""


def _may_return(value: str, statement: ast.Return, handler: Definition) -> bool:
    """Return whether a statement can produce the value with this repr."""
    match statement.value:
        case None:
            return value == "None"
        case ast.Call(func=called) if any(handler.resolve(called) is one for one in (Reply, NoReply, Stop)):
            return value.startswith(f"{handler.resolve(called).__name__}(")
        case ast.Dict() | ast.DictComp():
            return value.startswith("{")
    return True
