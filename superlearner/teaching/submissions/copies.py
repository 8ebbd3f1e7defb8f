"""Recognises a solution that equals the worked one."""

import ast
import copy
from collections.abc import Iterable

from superlearner.teaching.definition.check import Exercise
from superlearner.teaching.definition.lesson import Lesson
from superlearner.teaching.loader.source import Statement, needed_by, statements

_DOCUMENTED = (ast.FunctionDef, ast.AsyncFunctionDef, ast.ClassDef)


def equals_worked_solution(lesson: Lesson, exercise: Exercise, definitions: Iterable[Statement]) -> bool:
    """Return whether `definitions` include all that the worked solution adds to the starter.

    Comments, docstrings, layout and the names of top-level definitions do not count. Nor does a function that only
    returns a constant, such as the letter of a choice: every right answer is the same.
    """
    if not exercise.flags_copies:
        return False
    cells = {number: cell for number, cell in enumerate(lesson.cells(), 1) if cell.exercise == exercise.id}
    worked = statements({number: lesson.cut(cell, solution=True) for number, cell in cells.items()})
    starter = statements({number: lesson.cut(cell, solution=False) for number, cell in cells.items()})
    needed = needed_by([exercise.defines], worked)
    telling = (one for one in worked if one.binds & needed and not _returns_a_constant(one))
    added = _shapes(telling) - _shapes(starter)
    return bool(added) and added <= _shapes(definitions)


def _returns_a_constant(statement: Statement) -> bool:
    match statement.node:
        case ast.FunctionDef(body=[ast.Return(value=ast.Constant())]):
            return True
    return False


def _shapes(program: Iterable[Statement]) -> set[str]:
    return {_shape(one.node) for one in program if one.node is not None and not one.is_import}


def _shape(statement: ast.stmt) -> str:
    statement = copy.deepcopy(statement)
    if isinstance(statement, _DOCUMENTED):
        statement.name = ""
    for node in ast.walk(statement):
        body = getattr(node, "body", None)
        if isinstance(body, list):  # a docstring, or the starter's ``...``
            body[:] = [one for one in body if not _is_constant(one)]
    return ast.dump(statement)


def _is_constant(statement: ast.stmt) -> bool:
    return isinstance(statement, ast.Expr) and isinstance(statement.value, ast.Constant)
