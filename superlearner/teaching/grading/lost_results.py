"""Finds code that confuses changing a value with computing a new one."""

import ast
import dataclasses
import inspect
from collections.abc import Iterator

from superlearner.otp import NoReply, Reply, Stop
from superlearner.otp.lowlevel import Finding
from superlearner.otp.supervisor import is_subclass
from superlearner.teaching.grading.solution_source import Definition

#: The methods of built-in containers that change them and return None, and those that return a new one.
_IN_PLACE = ("add", "append", "clear", "discard", "extend", "insert", "remove", "reverse", "sort", "update")
_COPYING = ("difference", "intersection", "symmetric_difference", "union")
_UNUSED = (
    "This line computes a new value and discards it, so nothing changes. Assign the result, or return it."
)


def discarded_results(source: list[Definition]) -> Iterator[Finding]:
    """Yield the statements that only compute a value, such as ``count + 1`` or ``seen.union(news)``."""
    for definition in source:
        for node, parent in definition.parents.items():
            # In a ``try`` or a ``with``, the point may be whether it raises.
            if not isinstance(parent, ast.Expr) or isinstance(definition.parents[parent], ast.Try | ast.With):
                continue
            match node:
                case ast.Compare(ops=[ast.Eq()]):
                    yield definition.finding(
                        "== only compares, so nothing changes. To assign, write =.", node
                    )
                case ast.BinOp() | ast.Compare():
                    yield definition.finding(_UNUSED, node)
                case ast.BoolOp(values=[*_, ast.Compare() | ast.Call(func=ast.Name("all" | "any"))]):
                    yield definition.finding(_UNUSED, node)
                case ast.Name() | ast.Attribute() if inspect.isfunction(definition.resolve(node)):
                    yield definition.finding("Without parentheses, this function is not called.", node)
                case ast.Call(func=called) if is_subclass(definition.resolve(called), BaseException):
                    yield definition.finding(
                        "An exception has no effect unless it is raised. Add raise.", node
                    )
                case ast.Call(func=called):
                    function = definition.resolve(called)
                    is_pure = any(function is one for one in (max, min, sorted, dataclasses.replace))
                    if any(function is one for one in (Reply, NoReply, Stop)):
                        text = f"{function.__name__}(...) has no effect unless the handler returns it. Add return."
                        yield definition.finding(text, node)
                    elif is_pure or _foreign_method(node, definition, source) in _COPYING:
                        yield definition.finding(_UNUSED, node)


def kept_nones(source: list[Definition]) -> Iterator[Finding]:
    """Yield the calls such as ``seats.update(...)`` whose result takes the place of the container."""
    for definition in source:
        for call in definition.calls():
            method = _foreign_method(call, definition, source)
            if method in _IN_PLACE and _replaces_container(call, definition):
                text = (
                    f"{method}() changes a container in place and returns None, and your code keeps that None. "
                    "Call it on a line of its own, and then use the container."
                )
                yield definition.finding(text, call)


def _foreign_method(call: ast.Call, definition: Definition, source: list[Definition]) -> str:
    """Return the name of the called method; empty if it may be the solution's own, or is known to be a module's."""
    if not isinstance(call.func, ast.Attribute) or definition.resolve(call.func) is not None:
        return ""
    name = call.func.attr
    return "" if any(one.node.name == name for one in source) else name


def _replaces_container(call: ast.Call, definition: Definition) -> bool:
    """Return whether a method's result is assigned to its own object, or becomes a server's state."""
    match definition.parents[call]:
        case ast.Assign(targets=[target]):
            container, _, _ = ast.unparse(call.func).rpartition(".")
            return ast.unparse(target) == container
        case ast.Return():
            is_handler = definition.node.name in ("handle_cast", "handle_info")
            return is_handler and definition.scope_of(call) is definition.node
        case ast.Call(func=called, args=[_, state]) if state is call:
            return definition.resolve(called) is Reply
        case ast.Call(func=called, args=[state]) if state is call:
            return definition.resolve(called) is NoReply
        case ast.keyword(arg="state"):
            return True
    return False
