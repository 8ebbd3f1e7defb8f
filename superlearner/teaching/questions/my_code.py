"""Keeps the code that a check has judged, gives it back, and compares it with the worked solution."""

from datetime import datetime
from typing import Any

from superlearner.teaching.definition.check import Exercise, Outcome
from superlearner.teaching.grading.judged_source import source_of
from superlearner.teaching.learner.checked_code import CheckedCode, Version, last_pass
from superlearner.teaching.questions.context import LessonContext
from superlearner.teaching.ui.code_comparison import side_by_side
from superlearner.teaching.ui.feedback import Shown, show_note
from superlearner.views.text.numbers import count


def keep(context: LessonContext, exercise: Exercise, given: Any, outcome: Outcome) -> str:
    """Keep the source of a judged solution; return a message for the learner if that fails."""
    if not exercise.defines or given is None:
        return ""
    lesson = context.lesson
    given_cells = {lesson.cut(cell, solution=False).strip() for cell in lesson.cells()}
    names = {one.defines for one in context.questions.values() if isinstance(one, Exercise)}
    source = source_of(
        given, exercise.defines, other_names=names - {exercise.defines}, given_cells=given_cells
    )
    # Running a fresh copy must not make its starter the learner's latest version.
    if not source or source in given_cells:
        return ""
    try:
        CheckedCode(context.progress).keep(lesson.name, exercise.id, outcome, source)
    except OSError as error:
        return f"(A copy of your code could not be kept: {error}.)"
    return ""


def offer(context: LessonContext, exercise: Exercise) -> str | None:
    """Say how to get back a version that has passed, if there is one."""
    if last_pass(_readable_versions(context, exercise)) is None:
        return None
    return f'An earlier version of your code passed: q.my_code("{exercise.id}") shows it.'


def show(context: LessonContext, about: str | None = None, version: int | None = None) -> Shown:
    """See `Questions.my_code`."""
    exercise = context.questions.get(about or context.memory.last or "")
    if not isinstance(exercise, Exercise) or not exercise.defines:
        return _show_exercises(context, about)
    title = f"Your code: {exercise.title}"
    try:
        versions = CheckedCode(context.progress).versions(context.lesson.name, exercise.id)
    except OSError as error:
        return show_note(title, f"It could not be read: {error}.")
    if not versions:
        return _show_starter(context, exercise, title)
    if version is None:
        version = versions.index(last_pass(versions) or versions[-1]) + 1
    if type(version) is not int or not 1 <= version <= len(versions):
        kept = count(len(versions), "version")
        return show_note(title, f"There is no version {version!r}. You have {kept}, numbered from 1.")
    return _show_version(title, versions, version)


def _show_exercises(context: LessonContext, asked: str | None) -> Shown:
    """List the exercises whose code has been kept."""
    exercises = (one for one in context.questions.values() if isinstance(one, Exercise))
    items = [f'{one.title}: q.my_code("{one.id}")' for one in exercises if _readable_versions(context, one)]
    if items:
        text = "Your code has been kept for these exercises:"
    else:
        text = "No code of yours has been kept for this lesson. It is kept whenever you run a check."
    if asked:
        text = f'"{asked}" is not an exercise, so it has no code of yours. {text}'
    return show_note("Your code", text, items=items)


def _show_starter(context: LessonContext, exercise: Exercise, title: str) -> Shown:
    text = "No code of yours has been kept for this exercise. It is kept whenever you run the check."
    for cell in context.lesson.cells():
        if cell.exercise == exercise.id:
            starter = context.lesson.cut(cell, solution=False)
            return show_note(title, f"{text} The exercise began like this:", code=starter)
    return show_note(title, text)


def _show_version(title: str, versions: list[Version], number: int) -> Shown:
    shown = versions[number - 1]
    checked = datetime.fromtimestamp(shown.at / 1000).astimezone()
    outcome = "unfinished" if shown.outcome == "not tried" else shown.outcome
    text = (
        f"Version {number} of {len(versions)}: {outcome}, checked on {checked:%Y-%m-%d at %H:%M %Z}. "
        "To use it, copy it into a cell."
    )
    if len(versions) > 1:
        other = len(versions) if number < len(versions) else number - 1
        text += f' For another version, pass its number: `q.my_code("{shown.exercise}", {other})`.'
    return show_note(title, text, code=shown.source)


def has_worked_solution(context: LessonContext, exercise: Exercise) -> bool:
    """Return whether the lesson has a worked solution of this exercise that it may show."""
    lesson = context.lesson
    return lesson.has_solutions and any(cell.exercise == exercise.id for cell in lesson.cells())


def compare(context: LessonContext, exercise: Exercise) -> Shown:
    """Show the worked solution beside the learner's last pass. After a pass, that does not count as revealing it."""
    passed = last_pass(_readable_versions(context, exercise))
    columns = {"Your solution": passed.source} if passed else {}
    return side_by_side(columns | {"A worked solution": context.lesson.solution(exercise.id)})


def _readable_versions(context: LessonContext, exercise: Exercise) -> list[Version]:
    try:
        return CheckedCode(context.progress).versions(context.lesson.name, exercise.id)
    except OSError:
        return []  # `keep` reports the error
