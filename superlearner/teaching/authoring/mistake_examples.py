"""Removes the examples of mistakes from a lesson's modules: they quote the worked solution."""

import ast
from collections.abc import Collection, Iterator, Mapping

from superlearner._util.source_replacements import with_replacements
from superlearner.teaching.authoring.source_edits import (
    arguments_of,
    constant_value,
    constants_of,
    without_unused,
)
from superlearner.teaching.definition.check import Exercise, Mistake
from superlearner.teaching.definition.lesson import Lesson


def mistakes_with_examples(lesson: Lesson) -> list[Mistake]:
    """Return the mistakes of a lesson that have an example."""
    questions = lesson.questions().values()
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
    tree = ast.parse(source, filename)
    constants = constants_of(tree)
    arguments = set(arguments_of(tree, Mistake, "example"))

    def found(node: ast.AST) -> Iterator[tuple[ast.expr, str]]:
        if isinstance(node, ast.expr):
            value = constant_value(node, constants)
            if node in arguments or (isinstance(value, str | dict) and value in examples):
                yield node, "{}" if isinstance(value, dict) else '""'
                return
        for child in ast.iter_child_nodes(node):
            yield from found(child)

    return with_replacements(source, dict(found(tree)))
