"""Static checks of a lesson's code cells: syntax, question ids and choices."""

import ast
import re
from collections.abc import Collection, Iterator, Mapping

from superlearner.teaching.definition.check import ChartQuestion, Exercise, Prediction, Puzzle, Question
from superlearner.teaching.definition.lesson import InvalidLesson, Lesson
from superlearner.teaching.definition.lesson_text import Cell
from superlearner.teaching.definition.walkthroughs import walkthroughs_of

#: The methods of `q` that take a question's id, and the kinds of question that they accept.
_ASKS: Mapping[str, tuple[type[Question], ...]] = {
    "predict": (Prediction,),
    "experiment": (Prediction,),
    "ask": (ChartQuestion,),
    "puzzle": (Puzzle,),
    "check": (Exercise,),
    "use": (Exercise,),
    "finale": (Exercise,),
    "solution": (Exercise,),
}
#: IPython-only syntax.
_MAGIC = re.compile(r"\s*[%!?]|.*\?\s*$")


def cell_problems(lesson: Lesson, cells: list[Cell], questions: Mapping[str, Question]) -> Iterator[str]:
    """Yield the problems of a lesson's code cells, each with its line. Their markers must be valid."""
    try:
        walkthroughs = walkthroughs_of(lesson)
    except InvalidLesson as error:
        yield str(error)
        return
    for cell in cells:
        if cell.kind != "code" or any(_MAGIC.match(line) for line in cell.source.splitlines()):
            continue
        for solution in (True, False):
            try:
                tree = ast.parse(lesson.cut(cell, solution=solution))
            except SyntaxError as error:
                which = "" if solution else ", as the learner gets it,"
                line = (error.text or "").strip()
                offset = next((n for n, text in enumerate(cell.source.splitlines()) if line in text), 0)
                yield f"{_place(lesson, cell, offset)}: this cell{which} is not valid Python: {error.msg} in {line!r}."
                break
            if solution:
                wrong_calls = _calls(lesson, tree, questions, walkthroughs)
                yield from (f"{_place(lesson, cell)}: {wrong}" for wrong in wrong_calls)
            exercise = questions.get(cell.exercise or "")
            if isinstance(exercise, Exercise) and exercise.defines:
                yield from (
                    f"{_place(lesson, cell)}: {wrong}" for wrong in _defined(exercise, tree, solution)
                )


def _place(lesson: Lesson, cell: Cell, offset: int = 0) -> str:
    return f"{lesson.name}/lesson.md:{cell.line + offset}"


def _calls(
    lesson: Lesson, tree: ast.AST, questions: Mapping[str, Question], walkthroughs: Collection[str]
) -> Iterator[str]:
    for node in ast.walk(tree):
        match node:
            case ast.Call(
                func=ast.Attribute(value=ast.Name("sl"), attr="lesson"), args=[ast.Constant(str(name)), *_]
            ) if name != lesson.name:
                yield f"sl.lesson({name!r}) is another lesson: this one is {lesson.name!r}."
            case ast.Call(
                func=ast.Attribute(value=ast.Name("q"), attr="walkthrough"), args=[ast.Constant(str(id))]
            ) if id not in walkthroughs:
                there = f"; there are: {', '.join(walkthroughs)}" if walkthroughs else ""
                yield f"q.walkthrough({id!r}): check.py has no such walkthrough{there}."
            case ast.Call(
                func=ast.Attribute(value=ast.Name("q"), attr=method), args=[ast.Constant(str(id)), *more]
            ) if method in _ASKS:
                known = {id: one for id, one in questions.items() if isinstance(one, _ASKS[method])}
                if id not in known:
                    there = f"; there are: {', '.join(known)}" if known else ""
                    yield f"q.{method}({id!r}): check.py has no such question{there}."
                    continue
                choices = getattr(known[id], "choices", {})
                match more:
                    case [ast.Constant(str(choice)), *_] if choices and choice not in choices:
                        yield f"q.{method}({id!r}, {choice!r}): the choices are {', '.join(choices)}."


def _defined(exercise: Exercise, tree: ast.Module, solution: bool) -> Iterator[str]:
    """Yield why the cell of an exercise cannot be checked."""
    names = {
        name
        for one in tree.body
        for name in (
            [one.name]
            if isinstance(one, ast.ClassDef | ast.FunctionDef | ast.AsyncFunctionDef)
            else [target.id for target in ast.walk(one) if isinstance(target, ast.Name)]
        )
    }
    if exercise.defines not in names:
        yield f"the exercise {exercise.id} must define {exercise.defines}, but this cell does not."
    has_blank = any(isinstance(node, ast.Constant) and node.value is ... for node in ast.walk(tree))
    if not (solution or has_blank or exercise.starter_mistake):
        yield f"the starter of {exercise.id} has no ..., so an untouched starter would look like a wrong answer."
