"""The functions of a solution as syntax trees, in which a finding can be traced to its line."""

import ast
import builtins
import inspect
from functools import cached_property
from types import FunctionType
from typing import Any

from superlearner.otp.lowlevel import Finding
from superlearner.teaching.grading.learner_traceback import first_line, functions, statement_of

_Function = ast.FunctionDef | ast.AsyncFunctionDef


class Definition:
    """One function or method of a solution."""

    def __init__(self, function: FunctionType, node: _Function, owner: Any) -> None:
        self.function = function
        self.node = node
        #: The class of its ``self``; None if it has none.
        self.owner = owner

    @cached_property
    def parents(self) -> dict[ast.AST, ast.AST]:
        """The parent of each node."""
        return {child: node for node in ast.walk(self.node) for child in ast.iter_child_nodes(node)}

    def calls(self) -> list[ast.Call]:
        """Return its calls, also those in nested functions, in the order of their lines."""
        return sorted((one for one in self.parents if isinstance(one, ast.Call)), key=lambda one: one.lineno)

    def uses_of(self, name: str) -> list[ast.Name]:
        """Return the places that read a variable."""
        names = (node for node in self.parents if isinstance(node, ast.Name))
        return [node for node in names if node.id == name and isinstance(node.ctx, ast.Load)]

    def scope_of(self, node: ast.AST) -> ast.AST:
        """Return the innermost function around a node."""
        while not isinstance(node, _Function | ast.Lambda):
            node = self.parents[node]
        return node

    def is_async_at(self, node: ast.AST) -> bool:
        """Return whether a node is directly in an ``async def``."""
        return isinstance(self.scope_of(node), ast.AsyncFunctionDef)

    def resolve(self, node: ast.expr) -> Any:
        """Return what a name such as ``call``, ``asyncio.sleep`` or ``self.ask`` stands for; None if unknown."""
        code = self.function.__code__
        match node:
            case ast.Name(id="self"):
                return self.owner
            case ast.Name(id=name) if name not in (*code.co_varnames, *code.co_cellvars, *code.co_freevars):
                return self.function.__globals__.get(name, getattr(builtins, name, None))
            case ast.Attribute(value=value, attr=name):
                return inspect.getattr_static(self.resolve(value), name, None)
        return None

    def finding(self, text: str, node: ast.expr | ast.stmt) -> Finding:
        """Return a finding at a node's line."""
        return Finding.at(text, self.function.__code__, node.lineno)


def definitions(given: Any) -> list[Definition]:
    """Return the functions of a solution and its helpers whose source is known."""
    found = []
    for function in functions(given):
        code = function.__code__
        class_name, _, _ = function.__qualname__.rpartition(".")
        is_own = class_name == getattr(given, "__qualname__", None)
        owner = given if is_own else function.__globals__.get(class_name)
        found += [
            Definition(function, node, owner)
            for node in ast.walk(statement_of(code))
            if isinstance(node, _Function)
            and (node.name, first_line(node)) == (code.co_name, code.co_firstlineno)
        ]
    return found
