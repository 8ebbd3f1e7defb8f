"""Explains a `NameError` in a solution by how its source uses the name."""

import ast
import builtins
import sys

import superlearner
from superlearner import otp
from superlearner.errors import did_you_mean
from superlearner.teaching.grading.solution_source import Definition


def about_name(name: str, source: list[Definition], *, is_lesson_string: bool) -> str:
    """Return advice about an undefined name; empty if the source suggests nothing."""
    user = next((one for one in source if one.uses_of(name) and name not in _variables(one)), None)
    if user is None:
        return ""
    if spelling := _longer_spelling(name, user, source):
        return f"Did you mean {spelling}?"
    for other in source:
        if name in _variables(other):
            scope = f"{name} is a variable of {other.node.name}, so {user.node.name} cannot see it."
            return f"{scope} {did_you_mean(name, _variables(user))}".rstrip()
    use = user.uses_of(name)[0]
    if isinstance(user.parents[use], ast.Attribute) and name in sys.stdlib_module_names:
        return f"If you mean the module, it needs an import: import {name}."
    if is_lesson_string and _may_be_string(use, user.parents[use]):
        return f'If you mean the string, it needs quotes: "{name}".'
    known = vars(builtins) | user.function.__globals__
    needs_function = _is_called(use, user.parents[use])
    visible = [one for one, value in known.items() if callable(value) == needs_function]
    if same_letters := [one for one in visible if one != name and one.lower() == name.lower()]:
        return f"Did you mean {same_letters[0]!r}?"
    for module in (otp, superlearner):
        if name in module.__all__:
            return f"If you mean the library's, it needs an import: from {module.__name__} import {name}."
    return did_you_mean(name, visible if needs_function else _variables(user))


def _variables(definition: Definition) -> set[str]:
    """Return the parameters and local variables of a function, and of those inside it."""
    names = set(definition.function.__code__.co_varnames)
    for node in definition.parents:
        match node:
            case ast.arg(arg=name) | ast.Name(id=name, ctx=ast.Store()):
                names.add(name)
    return names


def _longer_spelling(name: str, user: Definition, source: list[Definition]) -> str:
    """Return the attribute or entry of this name that `user` can reach, such as ``state['wait']``; empty if none."""
    if user.owner is not None and hasattr(user.owner, name):
        return f"self.{name}"
    variables = _variables(user)
    for node in (node for one in source for node in one.parents):
        match node:
            case ast.Attribute(ast.Name(owner), key) | ast.Subscript(ast.Name(owner), ast.Constant(str(key))):
                if key == name and owner in variables:
                    return ast.unparse(node)
    return ""


def _is_called(use: ast.Name, parent: ast.AST) -> bool:
    return isinstance(parent, ast.Call) and parent.func is use


def _may_be_string(use: ast.Name, parent: ast.AST) -> bool:
    if isinstance(parent, ast.Subscript):
        return parent.slice is use
    return not (_is_called(use, parent) or isinstance(parent, ast.Attribute | ast.BinOp | ast.FormattedValue))
