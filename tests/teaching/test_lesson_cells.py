"""What holds for the cells and questions of all lessons; nothing runs on a cluster here."""

from __future__ import annotations

import inspect
from collections import Counter
from importlib import import_module
from pathlib import Path
from types import SimpleNamespace

import pytest

from superlearner._util.garbage import parse
from superlearner.teaching.definition.check import Exercise, Prediction, Puzzle
from superlearner.teaching.definition.exercise_script import plain, run_source, standalone
from superlearner.teaching.definition.lesson import find_lessons
from superlearner.teaching.grading.missing_await import missing_awaits
from superlearner.teaching.grading.solution_source import definitions
from superlearner.teaching.ui.choices import arranged
from tests.support.teaching.lesson_kit import STAGES, cells_of

LESSONS = find_lessons(Path(__file__).parents[2] / "lessons")
EXERCISES = [
    (lesson, one) for lesson in LESSONS for one in lesson.questions().values() if isinstance(one, Exercise)
]


def right_places(lesson) -> list[tuple[int, int]]:
    """Return each question's number of choices, and the index of the correct one."""
    found = []
    for question in lesson.questions().values():
        if not isinstance(question, Exercise | Puzzle):
            right = lesson.usual_choice(question.id) if isinstance(question, Prediction) else question.right
            found.append(
                (len(question.choices), list(arranged(question.question, question.choices)).index(right))
            )
    return found


def test_choice_position_does_not_reveal_answer():
    places = {lesson.name: right_places(lesson) for lesson in LESSONS}
    of_three = Counter(place for found in places.values() for number, place in found if number == 3)
    assert all(0.2 < of_three[place] / of_three.total() < 0.5 for place in range(3)), of_three
    for name, found in places.items():
        assert len(found) < 3 or len({place for _, place in found}) > 1, name


def parses(source: str) -> bool:
    try:
        parse(plain(source))
    except SyntaxError:
        return False
    return True


@pytest.mark.slow_after(3)
@pytest.mark.parametrize("lesson", LESSONS, ids=lambda lesson: lesson.name)
def test_commented_code_runs_when_uncommented(lesson):
    for cell in cells_of(lesson, solution=False):
        lines = cell.splitlines()
        for place, line in enumerate(lines):
            code = line.strip().removeprefix("#").strip()
            if line.strip().startswith("#") and code and ("(" in code or code[0] == "%") and parses(code):
                freed = [*lines[:place], line.replace("#", "", 1), *lines[place + 1 :]]
                assert parses("\n".join(freed)), f"Write {code!r} right behind its #."


@pytest.mark.parametrize("module", [module for module, _ in STAGES])
def test_shop_can_be_opened_repeatedly(module):
    source = inspect.getsource(import_module(f"superlearner.examples.{module}"))
    notebook, opened = (
        run_source(source, f"<{module}>"),
        SimpleNamespace(id="hall", call=lambda *_, **__: "seat 1"),
    )
    notebook["start"] = lambda *_, **__: opened
    for _ in range(2):
        exec("shop = open_shop(start)", notebook)
    assert opened in (notebook["shop"], *([] if notebook["shop"] is opened else notebook["shop"]))


@pytest.mark.slow
@pytest.mark.parametrize(
    ("lesson", "exercise"), EXERCISES, ids=lambda one: getattr(one, "name", "") or one.id
)
def test_a_forgotten_await_is_found_in_every_exercise(lesson, exercise):
    source, own = standalone(lesson, exercise.id), lesson.solution(exercise.id)
    assert list(missing_awaits(definitions(run_source(source, "<solved>")[exercise.defines]))) == []
    for line in own.splitlines():
        if "await call(" in line:
            forgetful = source.replace(line, line.replace("await ", "", 1))
            given = run_source(forgetful, "<forgetful>")[exercise.defines]
            assert next(missing_awaits(definitions(given))).line == line.replace("await ", "", 1).strip()
