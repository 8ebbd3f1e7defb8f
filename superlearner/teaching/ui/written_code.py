"""Tells the functions that a learner has written for an exercise from those that were given, or checked before."""

import ast
import re
from collections.abc import Mapping

from superlearner.core.checking.protocol_trace import TracedSource
from superlearner.teaching.definition.check import Exercise
from superlearner.teaching.definition.exercise_script import plain
from superlearner.teaching.definition.lesson import Lesson, starter


def written_for(lesson: Lesson, exercise: Exercise, sources: Mapping[str, TracedSource]) -> list[str]:
    """Return the keys of the sources that are neither in the lesson's notebook nor part of another exercise."""
    given: set[str] = set()
    elsewhere = {one.defines for one in lesson.questions().values() if isinstance(one, Exercise)}
    for cell in lesson.cells():
        if cell.kind == "code":
            code = plain(starter(cell.source))
            given.update(_functions_in(code))
            if cell.exercise not in (None, exercise.id):
                elsewhere.update(re.findall(r"^class (\w+)", code, flags=re.MULTILINE))
    elsewhere.discard(exercise.defines)
    foreign = [source for source in sources.values() if source.name.partition(".")[0] in elsewhere]

    def is_written(source: TracedSource) -> bool:
        is_foreign = any(_encloses(other, source) for other in foreign)
        return not is_foreign and not given.issuperset(_functions_in("\n".join(source.lines)))

    return [key for key, source in sources.items() if is_written(source)]


def _encloses(outer: TracedSource, inner: TracedSource) -> bool:
    """Return whether a function is another one, or defines it."""
    offset = inner.first_line - outer.first_line
    if outer is inner or not inner.lines or not 0 < offset < len(outer.lines):
        return outer is inner
    return outer.lines[offset].strip() == inner.lines[0]


def _functions_in(code: str) -> list[str]:
    """Return each function in a form that ignores comments and layout."""
    try:
        tree = ast.parse(code)
    except SyntaxError:
        return []
    functions = (node for node in ast.walk(tree) if isinstance(node, ast.FunctionDef | ast.AsyncFunctionDef))
    return [ast.dump(function) for function in functions]
