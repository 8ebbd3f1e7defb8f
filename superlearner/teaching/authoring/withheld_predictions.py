"""Removes the answers to predictions from a lesson's modules, and finds the text that may still give them away."""

import ast
import re
from collections.abc import Collection, Iterator, Mapping

from superlearner._util.source_replacements import with_replacements
from superlearner.teaching.authoring.lint import place_in_checks
from superlearner.teaching.authoring.source_edits import (
    arguments_of,
    constant_value,
    constants_of,
    without_unused,
)
from superlearner.teaching.authoring.written_solutions import written_solutions
from superlearner.teaching.definition.check import Prediction
from superlearner.teaching.definition.lesson import Lesson
from superlearner.teaching.definition.lesson_text import prose

#: The options that give an answer away, each with its empty value. ``repaired`` does so by ruling out choices.
WITHHELD = {"why": '""', "repaired": "()"}
_EXPERIMENT = re.compile(r"""\bq\.(?:experiment|check)\(\s*(?:about\s*=\s*)?["']([^"']+)""")


def predictions_of(lesson: Lesson) -> list[Prediction]:
    """Return a lesson's predictions."""
    return [one for one in lesson.questions().values() if isinstance(one, Prediction)]


def without_answers(modules: Mapping[str, str], predictions: Collection[Prediction]) -> dict[str, str]:
    """Return the sources of `modules` without the `WITHHELD` options, and the definitions that only those used.

    An option is found as an argument of `Prediction`, or else by its value, as an argument of a helper.
    """
    trees = {name: ast.parse(source, name) for name, source in modules.items()}
    constants = {name: constants_of(tree) for name, tree in trees.items()}
    replacements: dict[str, dict[ast.expr, str]] = {name: {} for name in modules}
    for option, empty in WITHHELD.items():
        left = [value for one in predictions if (value := getattr(one, option))]
        for name, tree in trees.items():
            for argument in arguments_of(tree, Prediction, option):
                replacements[name][argument] = empty
                if (value := constant_value(argument, constants[name])) in left:
                    left.remove(value)
        for name, tree in trees.items():
            for argument in _arguments(tree) if left else ():
                if constant_value(argument, constants[name]) in left:
                    replacements[name][argument] = empty
    sources = {name: with_replacements(source, replacements[name]) for name, source in modules.items()}
    return without_unused(sources, before=modules)


def _arguments(tree: ast.AST) -> Iterator[ast.expr]:
    for node in ast.walk(tree):
        if isinstance(node, ast.Call):
            yield from node.args
            yield from (keyword.value for keyword in node.keywords)


def remaining_answers(lesson: Lesson) -> Iterator[str]:
    """Yield a warning for the author's text that may answer a prediction, and stays in an assignment."""
    predictions = predictions_of(lesson)
    for one in predictions:
        if one.hints:
            yield (
                f"Warning: {place_in_checks(lesson, one.id)}: students can read the hints of the prediction "
                f"{one.id!r}. Make sure that they do not state its answer."
            )
    if places := list(_after_experiments(lesson, {one.id for one in predictions})):
        yield (
            f"Warning: {lesson.name}/lesson.md: students can read the text after the experiment {', '.join(places)}. "
            "If it states the result, put it between <!-- BEGIN SOLUTION --> and <!-- END SOLUTION -->."
        )


def _after_experiments(lesson: Lesson, ids: Collection[str]) -> Iterator[str]:
    """Yield each experiment that is followed by unmarked text in its section, with the line of that text."""
    hidden = written_solutions(lesson)
    shown = [(number, line) for number, line in prose(lesson.text()) if line.strip() and number not in hidden]
    for cell in lesson.cells():
        following = next((one for one in shown if one[0] > cell.line), None)
        if cell.kind != "code" or following is None:
            continue
        number, line = following
        if not line.startswith("#"):
            yield from (f"{id!r} (line {number})" for id in _EXPERIMENT.findall(cell.source) if id in ids)
