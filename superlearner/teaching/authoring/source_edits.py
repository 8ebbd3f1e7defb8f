"""Cuts code out of a lesson's modules, and leaves the rest as its author wrote it. Pure."""

import ast
from collections.abc import Collection, Iterator, Mapping
from dataclasses import fields
from typing import Any

from superlearner._util.global_reads import global_reads
from superlearner.teaching.authoring.module_names import Global, Imports, imported_by, module_of

_FUNCTIONS = (ast.FunctionDef, ast.AsyncFunctionDef, ast.Lambda)


def constants_of(tree: ast.Module) -> dict[str, Any]:
    """Return the values of a module's names that are built only from constants."""
    constants: dict[str, Any] = {}
    for statement in tree.body:
        match statement:
            case ast.Assign([ast.Name(name)], value) | ast.AnnAssign(ast.Name(name), _, ast.expr() as value):
                if (constant := constant_value(value, constants)) is not None:
                    constants[name] = constant
    return constants


def constant_value(node: ast.expr, constants: Mapping[str, Any]) -> Any:
    """Return the value of an expression that needs only `constants`; None if it needs more."""
    try:
        code = compile(ast.Expression(node), "<constant>", "eval")
        return eval(code, {**constants, "__builtins__": {}})  # noqa: S307 - a lesson's own source
    except Exception:
        return None


def arguments_of(node: ast.AST, cls: Any, option: str) -> Iterator[ast.expr]:
    """Yield one option of each call of a dataclass outside functions, where it may be only a parameter."""
    match node:
        case ast.Call(ast.Name(name) | ast.Attribute(attr=name), arguments, keywords) if name == cls.__name__:
            position = [field.name for field in fields(cls)].index(option)
            yield from arguments[position : position + 1]
            yield from (keyword.value for keyword in keywords if keyword.arg == option)
        case _ if not isinstance(node, _FUNCTIONS):
            for child in ast.iter_child_nodes(node):
                yield from arguments_of(child, cls, option)


def without_unused(sources: dict[str, str], *, before: Mapping[str, str]) -> dict[str, str]:
    """Return modules without the definitions that were used `before` an edit and no longer are."""
    imports = Imports(before)
    used = imports.follow(_mentions(before))
    while True:
        needed = imports.follow(_mentions(sources))
        unused = used - needed
        # An import that was never used would fail without its definition.
        unused |= {name for name in imports.names - needed if imports.follow([name]) & unused}
        reduced = {
            file: _without_definitions(source, {one.name for one in unused if one.module == module_of(file)})
            for file, source in sources.items()
        }
        if reduced == sources:
            return sources
        sources = reduced


def _mentions(modules: Mapping[str, str]) -> set[Global]:
    """Return the names that are read, or imported in a way that `_without_definitions` would not remove."""
    names = set[Global]()
    attributes = set()
    words = set()
    for file, source in modules.items():
        tree = ast.parse(source)
        names.update(Global(module_of(file), name) for name in _globals_read(tree, file))
        for node in ast.walk(tree):
            match node:
                case ast.Attribute(attr=name):
                    attributes.add(name)
                case ast.alias(name) | ast.Name(name) | ast.Constant(str(name)):
                    words.update(name.split("."))
                case ast.ImportFrom() if node not in tree.body:
                    names.update(imported_by(node, file).values())
    # A module that is named as a whole can be passed around, so any attribute may be one of its own.
    whole = words.intersection(map(module_of, modules))
    whole |= attributes.intersection(module_of(file) for file in modules if "/" in file)  # package.module
    return names | {Global(module, name) for module in whole for name in attributes}


def _globals_read(tree: ast.Module, file: str) -> Iterator[str]:
    # With ``from __future__ import annotations``, the names in annotations would be compiled to text.
    body = [one for one in tree.body if not is_future_import(one)]
    flags = ast.PyCF_ALLOW_TOP_LEVEL_AWAIT
    return global_reads(compile(ast.Module(body, []), file, "exec", flags, dont_inherit=True, optimize=0))


def is_future_import(statement: ast.stmt) -> bool:
    """Return whether a statement imports from ``__future__``, which only the top of a module may."""
    return isinstance(statement, ast.ImportFrom) and statement.module == "__future__"


def _without_definitions(source: str, names: Collection[str]) -> str:
    """Return a module without its imports, constants and functions of these names, and the comments above them."""
    lines = source.encode().splitlines(keepends=True)
    for statement in reversed(ast.parse(source).body):
        start = statement.lineno - 1
        match statement:
            case (
                ast.Assign([ast.Name(name)])
                | ast.AnnAssign(ast.Name(name))
                | ast.FunctionDef(name, decorator_list=[])
            ) if name in names:
                while start and lines[start - 1].startswith(b"#"):
                    start -= 1
                del lines[start : statement.end_lineno]
            case ast.ImportFrom(names=aliases):
                statement.names = [one for one in aliases if (one.asname or one.name) not in names]
                if statement.names != aliases:
                    rest = f"{ast.unparse(statement)}\n" if statement.names else ""
                    lines[start : statement.end_lineno] = [rest.encode()]
    return b"".join(lines).decode()
