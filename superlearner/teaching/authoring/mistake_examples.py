"""Removes the examples of mistakes from a lesson's modules: they quote the worked solution."""

from __future__ import annotations

import ast
from collections.abc import Collection, Iterator, Mapping
from dataclasses import fields
from typing import Any

from superlearner._util.garbage import parse
from superlearner._util.source_replacements import with_replacements
from superlearner.teaching.authoring.source_edits import without_unused
from superlearner.teaching.definition.check import Exercise, Mistake
from superlearner.teaching.definition.lesson import Lesson

_POSITION = [field.name for field in fields(Mistake)].index("example")
_FUNCTIONS = (ast.FunctionDef, ast.AsyncFunctionDef, ast.Lambda)


def mistakes_with_examples(lesson: Lesson) -> list[Mistake]:
    """Return the mistakes of a lesson that have an example."""
    questions = (*lesson.questions().values(), *lesson.earlier_questions().values())
    exercises = (question for question in questions if isinstance(question, Exercise))
    return [mistake for exercise in exercises for mistake in exercise.mistakes if mistake.example]


def without_examples(modules: Mapping[str, str], examples: Collection[object]) -> dict[str, str]:
    r"""Return the sources of `modules` without `examples`, and without the definitions that only those used.

    An example is found by its value, wherever it is built from constants, or else as an argument of `Mistake`.

    >>> source = "RIGHT = 'n + 1'\nSLIP = slip('off', {RIGHT: 'n'})\n"
    >>> without_examples({"check.py": source}, [{"n + 1": "n"}])
    {'check.py': "SLIP = slip('off', {})\n"}
    """
    sources = {name: _emptied(name, source, examples) for name, source in modules.items()}
    return without_unused(sources, before=modules)


def _emptied(filename: str, source: str, examples: Collection[object]) -> str:
    """Return a module in which each example is empty."""
    tree = parse(source, filename)
    constants: dict[str, Any] = {}
    for statement in tree.body:
        match statement:
            case ast.Assign([ast.Name(name)], value) | ast.AnnAssign(ast.Name(name), _, ast.expr() as value):
                if (constant := _value(value, constants)) is not None:
                    constants[name] = constant
    arguments = set(_example_arguments(tree))

    def found(node: ast.AST) -> Iterator[tuple[ast.expr, str]]:
        if isinstance(node, ast.expr):
            value = _value(node, constants)
            if node in arguments or (isinstance(value, str | dict) and value in examples):
                yield node, "{}" if isinstance(value, dict) else '""'
                return
        for child in ast.iter_child_nodes(node):
            yield from found(child)

    return with_replacements(source, dict(found(tree)))


def _value(node: ast.expr, constants: Mapping[str, Any]) -> Any:
    """Return the value of an expression that needs only `constants`; None if it needs more."""
    try:
        code = compile(ast.Expression(node), "<constant>", "eval")
        return eval(code, {**constants, "__builtins__": {}})  # noqa: S307 - a lesson's own source
    except Exception:
        return None


def _example_arguments(node: ast.AST) -> Iterator[ast.expr]:
    """Yield the example of each call of `Mistake` outside functions, where it may be only a parameter."""
    match node:
        case ast.Call(ast.Name("Mistake") | ast.Attribute(attr="Mistake"), arguments, keywords):
            yield from arguments[_POSITION:]
            yield from (keyword.value for keyword in keywords if keyword.arg == "example")
        case _ if not isinstance(node, _FUNCTIONS):
            for child in ast.iter_child_nodes(node):
                yield from _example_arguments(child)
