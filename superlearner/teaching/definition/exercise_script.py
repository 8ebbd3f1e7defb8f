"""One exercise of a lesson as a standalone program."""

import ast
import linecache
import re
from collections.abc import Callable, Mapping
from typing import Any

from superlearner.teaching.definition.check import Exercise
from superlearner.teaching.definition.lesson import InvalidLesson, Lesson, NoWorkedSolution, solved, starter

_DEFINITIONS = (ast.Import, ast.ImportFrom, ast.ClassDef, ast.FunctionDef, ast.AsyncFunctionDef)


def standalone(lesson: Lesson, exercise: str, *, solution: bool = True, cell: str | None = None) -> str:
    """Return an exercise's cell, solved or as its starter, as a program; `cell` replaces its source.

    It is preceded only by the lesson's imports, definitions and earlier solutions, so running it touches no cluster.
    """
    parts: list[str] = []
    for one in lesson.cells():
        if one.kind != "code":
            continue
        if one.exercise == exercise:
            own = solved(one.source) if solution else starter(one.source)
            return "\n\n".join([*parts, plain(own if cell is None else cell)]) + "\n"
        source = plain(solved(one.source))
        if one.exercise is not None:
            parts.append(source)
        else:
            parts += [ast.unparse(part) for part in ast.parse(source).body if isinstance(part, _DEFINITIONS)]
    raise InvalidLesson(f"No cell of {lesson.name} is tagged exercise-{exercise}.")


def worked_solution(lesson: Lesson, exercise: Exercise, classes: Mapping[str, type] | None = None) -> Any:
    """Run an exercise's worked solution, and return what it defines. `classes` replace the lesson's own.

    Raises
    ------
    NoWorkedSolution
        If the lesson was shared without its solutions.
    InvalidLesson
        If the solution cannot be run.
    """
    if not lesson.has_solutions:
        raise NoWorkedSolution(
            f"{lesson.name} comes without worked solutions, so this needs your own {exercise.defines}. "
            "Run the cell that defines it first."
        )
    source = standalone(lesson, exercise.id)
    try:
        with lesson.importing():
            return run_source(source, f"<the worked {exercise.defines}>", classes)[exercise.defines]
    except Exception as error:
        place = lesson.locate(error) or lesson.place("lesson.md", f"exercise-{exercise.id}")
        raise InvalidLesson(
            f"{place}: the worked {exercise.defines} cannot be defined: {type(error).__name__}: {error}. "
            "Its cell runs with only the lesson's imports, classes, functions and earlier exercises."
        ) from error


def solutions_for(lesson: Lesson, of: str | None, invalid: Callable[[str], InvalidLesson]) -> list[Any]:
    """Return the arguments of a figure or a walkthrough: the worked solution of the exercise `of`, if there is one."""
    if of is None:
        return []
    exercise = lesson.questions().get(of)
    if not isinstance(exercise, Exercise) or not exercise.defines:
        raise invalid(f"has of={of!r}, which is not an exercise that defines a name")
    return [worked_solution(lesson, exercise)]


def plain(source: str) -> str:
    r"""Return a cell without IPython-only syntax: ``%matplotlib inline``, ``!pip``, ``%%time``, ``help?``.

    >>> plain("%%time\nx = 1\n%matplotlib inline\n  !ls\nx?")
    '\nx = 1\n\n\n'
    >>> plain("%%bash\necho 1")
    ''
    """
    if re.match(r"%%(?!time\b|timeit\b|capture\b|prun\b)", source):
        return ""  # another language
    return re.sub(r"^[ \t]*([%!]{1,2}\w.*|[\w.]+\?{1,2}[ \t]*)$", "", source, flags=re.MULTILINE)


def run_source(source: str, filename: str, classes: Mapping[str, type] | None = None) -> dict[str, Any]:
    """Run a program as a notebook would, and return its namespace. `classes` replace its definitions of them."""
    # What a cell defines belongs to __main__; the line cache lets a traceback show its lines.
    namespace: dict[str, Any] = {"__name__": "__main__"}
    linecache.cache[filename] = (len(source), None, source.splitlines(keepends=True), filename)
    program: str | ast.Module = source
    if classes:
        namespace.update(classes)
        body = ast.parse(source, filename).body
        kept = [one for one in body if not (isinstance(one, ast.ClassDef) and one.name in classes)]
        program = ast.Module(kept, [])
    exec(compile(program, filename, "exec"), namespace)  # noqa: S102 - a lesson's own source
    return namespace
