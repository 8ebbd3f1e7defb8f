"""Cuts code out of a lesson's modules, and leaves the rest as its author wrote it. Pure."""

from __future__ import annotations

import ast
from collections.abc import Collection, Iterator, Mapping
from dataclasses import fields
from pathlib import PurePath
from typing import Any, NamedTuple

from superlearner._util.garbage import parse

_FUNCTIONS = (ast.FunctionDef, ast.AsyncFunctionDef, ast.Lambda)


class _Global(NamedTuple):
    """A module's name for something. Another module may use the same name for something else."""

    #: Only the last part of a dotted name, so that relative imports need no resolving.
    module: str
    name: str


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


def without_unused(
    sources: dict[str, str], *, before: Mapping[str, str], keep: Collection[str] = ()
) -> dict[str, str]:
    """Return modules without the definitions that were used `before` an edit and no longer are, except `keep`."""
    imports = _imports(before)
    used = _used(before, imports, keep)
    while True:
        unused = used - _used(sources, imports, keep)
        unused |= {name for name in imports if _definition(name, imports) in unused}
        reduced = {}
        for file, source in sources.items():
            names = {one.name for one in unused if one.module == _module_name(file)}
            reduced[file] = _without_definitions(source, names)
        if reduced == sources:
            return sources
        sources = reduced


def _module_name(file: str) -> str:
    path = PurePath(file)
    return path.parent.name if path.stem == "__init__" else path.stem


def _imported_by(statement: ast.ImportFrom, file: str) -> dict[str, _Global]:
    """Return what each name that a statement binds stands for."""
    origin = statement.module.rpartition(".")[2] if statement.module else PurePath(file).parent.name
    return {one.asname or one.name: _Global(origin, one.name) for one in statement.names}


def _imports(modules: Mapping[str, str]) -> dict[_Global, _Global]:
    """Return the origin of each name that a module imports at its top level."""
    return {
        _Global(_module_name(file), name): origin
        for file, source in modules.items()
        for statement in parse(source).body
        if isinstance(statement, ast.ImportFrom)
        for name, origin in _imported_by(statement, file).items()
    }


def _definition(name: _Global, imports: Mapping[_Global, _Global]) -> _Global:
    """Follow a name through imports to the module that defines it."""
    # A lesson's check.py may import from the package's check.py, which looks like a cycle.
    remaining = dict(imports)
    while name in remaining:
        name = remaining.pop(name)
    return name


def _used(
    modules: Mapping[str, str], imports: Mapping[_Global, _Global], keep: Collection[str]
) -> set[_Global]:
    """Return the definitions that are read, or imported in a way that `_without_definitions` would not remove."""
    names = set()
    of_any_module = set(keep)
    for file, source in modules.items():
        module = _module_name(file)
        tree = parse(source)
        for node in ast.walk(tree):
            match node:
                case ast.Name(name, ast.Load()) if _Global(module, "*") not in imports:
                    names.add(_Global(module, name))
                case ast.Name(name, ast.Load()) | ast.Attribute(attr=name):
                    of_any_module.add(name)
                case ast.ImportFrom() if node not in tree.body:
                    names.update(_imported_by(node, file).values())
    names |= {_Global(_module_name(file), name) for file in modules for name in of_any_module}
    return {_definition(name, imports) for name in names}


def _without_definitions(source: str, names: Collection[str]) -> str:
    """Return a module without its imports, constants and functions of these names, and the comments above them."""
    lines = source.encode().splitlines(keepends=True)
    for statement in reversed(parse(source).body):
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
