"""The examples are the worked solutions of the lessons, with types and docstrings; their doctests run them."""

import ast
import inspect
from importlib import import_module
from pathlib import Path

import pytest

from superlearner import examples
from superlearner.teaching.definition.check import Exercise
from superlearner.teaching.definition.lesson import find_lesson
from tests.support.teaching.lesson_kit import STAGES

LESSONS = Path(__file__).parents[3] / "lessons"


class Bare(ast.NodeTransformer):
    """Removes types and docstrings."""

    def visit_arg(self, node):
        return ast.arg(node.arg)

    def visit_ClassDef(self, node):
        if ast.get_docstring(node):
            del node.body[0]
        return self.generic_visit(node)

    def visit_FunctionDef(self, node):
        node.returns = None
        return self.visit_ClassDef(node)

    def visit_AsyncFunctionDef(self, node):
        return self.visit_FunctionDef(node)


def definitions(source: str) -> dict[str, str]:
    """Return the bare code of each class and function."""
    kinds = (ast.ClassDef, ast.FunctionDef, ast.AsyncFunctionDef)
    return {
        node.name: ast.unparse(Bare().visit(node))
        for node in ast.parse(source).body
        if isinstance(node, kinds)
    }


def test_each_lesson_has_its_stage():
    modules = {path.stem for path in Path(examples.__file__).parent.glob("*.py")} - {"__init__", "catalog"}
    assert {module for module, _ in STAGES} == modules
    assert [int(number) for _, number in STAGES] == list(range(1, 13))


@pytest.mark.parametrize(("module", "number"), STAGES)
def test_a_worked_solution_and_its_example_are_the_same_code(module, number):
    lesson = find_lesson(f"{number:0>2}", LESSONS)
    exercise = next(question for question in lesson.questions().values() if isinstance(question, Exercise))
    solution = definitions(lesson.solution(exercise.id))
    example = definitions(inspect.getsource(import_module(f"superlearner.examples.{module}")))
    assert example[exercise.defines] == solution[exercise.defines]
    assert solution.items() - example.items() <= {("part", solution.get("part"))}, "it runs real parts"
