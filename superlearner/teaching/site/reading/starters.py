"""Finds the cells that use a blank starter, by the global names that each statement reads and binds."""

import ast
import dis
from collections.abc import Iterable

from superlearner.teaching.loader.source import Statement, needed_by, statements
from superlearner.teaching.site.reading.parts import Code


def using_starters(codes: Iterable[Code]) -> set[Code]:
    """Return the exercises, and the cells that use what they define, directly or through other names."""
    found = set()
    blank: set[str] = set()
    # A function or a class reads its global names when it is used, not where it is defined.
    definitions: dict[str, Statement] = {}
    for code in codes:
        for statement in statements({1: code.source}):
            reads = needed_by(_reads(statement) - _assigned_first(statement), list(definitions.values()))
            is_starter = code.cell.exercise is not None and not statement.is_import
            is_function = isinstance(statement.node, ast.FunctionDef | ast.AsyncFunctionDef)
            if is_starter or (reads & blank and not is_function):
                found.add(code)
                blank |= statement.binds | statement.changes
            else:
                blank -= statement.binds
            definitions = {name: one for name, one in definitions.items() if name not in statement.binds}
            if statement.is_definition:
                definitions |= dict.fromkeys(statement.binds, statement)
    return found


def _assigned_first(statement: Statement) -> set[str]:
    """Return the names that a block assigns before it reads them, such as the variable of a loop."""
    if isinstance(statement.code, SyntaxError) or not isinstance(statement.node, ast.With | ast.For):
        return set()
    first: dict[str, str] = {}
    for instruction in dis.get_instructions(statement.code):
        if instruction.opname in ("LOAD_NAME", "STORE_NAME"):
            first.setdefault(instruction.argval, instruction.opname)
    return {name for name, operation in first.items() if operation == "STORE_NAME"}


def _reads(statement: Statement) -> frozenset[str]:
    """Return the names that a statement reads, except to offer them to ``q.use``, which returns a worked solution."""
    if statement.node is None or "use" not in statement.mentions:
        return statement.reads
    tree = ast.parse(ast.unparse(statement.node))
    for node in ast.walk(tree):
        match node:
            case ast.Call(ast.Attribute(ast.Name("q"), "use")):
                node.args, node.keywords = [], []
    (rewritten,) = statements({1: ast.unparse(tree)})
    return rewritten.reads
