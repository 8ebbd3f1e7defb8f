"""Puts a lesson's ``q.use`` statements back into a notebook that lacks them, so that deleting one costs no point."""

import re
from collections.abc import Collection, Iterator
from dataclasses import replace

from superlearner.teaching.definition.check import Exercise
from superlearner.teaching.definition.lesson import Lesson
from superlearner.teaching.loader.selection import select
from superlearner.teaching.loader.source import Statement, statements

_USE = re.compile(r"""^\w+ = q\.use\(["']([^"']+)["'].*""", re.MULTILINE)
#: No cell of a submission has this number, so compiling a lesson's line replaces no source in `linecache`.
_NO_CELL = -1


def uses_in(lesson: Lesson, before: Exercise | None = None) -> Iterator[tuple[str, Statement]]:
    """Yield the exercise's id and the statement for each ``name = q.use(...)``, up to the cell of `before`."""
    for cell in lesson.cells():
        if before is not None and cell.exercise == before.id:
            return
        for line in _USE.finditer(cell.source) if cell.kind == "code" else ():
            use = statements({_NO_CELL: line[0]})[0]
            if not use.is_broken:
                yield line[1], use


def with_deleted_uses(
    program: list[Statement], lesson: Lesson, exercise: Exercise, failed: Collection[str]
) -> list[Statement]:
    """Return a notebook's statements, with each missing ``q.use`` that would change the solution of `exercise`.

    Such a statement replaces a stage that has `failed`, or defines a name that nothing else does.
    """
    for id, use in uses_in(lesson, before=exercise):
        selection = select(program, exercise)
        if selection.check is None or not use.binds & selection.needed:
            continue
        definitions = [one for one in selection.program if one.binds & use.binds]
        is_kept = any("q" in one.reads for one in definitions)
        replaces_stage = id in failed and lesson.has_solutions and use.binds <= use.reads
        if not definitions or (replaces_stage and not is_kept):
            place = _first_reader(program[: program.index(selection.check) + 1], use)
            restored = replace(use, cell=program[place].cell, line=program[place].line)
            program = [*program[:place], restored, *program[place:]]
    return program


def _first_reader(program: list[Statement], use: Statement) -> int:
    """Return the index of the first statement that needs the result of `use`, once its argument is defined."""
    arguments = use.reads - {"q"}
    defined = max((index for index, one in enumerate(program) if one.binds & arguments), default=-1)
    readers = (index for index, one in enumerate(program) if index > defined and one.reads & use.binds)
    return next(readers, len(program) - 1)
