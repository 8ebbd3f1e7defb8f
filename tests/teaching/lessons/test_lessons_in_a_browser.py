"""The lessons on the simulated cluster, as in a browser: they get the verdicts that a real one gives."""

import ast
import linecache
import time
from dataclasses import replace
from pathlib import Path
from types import SimpleNamespace

import pytest

import superlearner as sl
from superlearner.teaching.authoring.selftest import cases
from superlearner.teaching.definition.challenge import Challenge
from superlearner.teaching.definition.course import REAL_ONLY
from superlearner.teaching.definition.lesson import find_lessons
from superlearner.teaching.grading.kernel_history import NOTEBOOK
from superlearner.teaching.grading.verdicts import judge
from superlearner.testing import VirtualCluster
from superlearner.testing.virtual import browser
from superlearner.views.panels.panel import Panel
from tests.support.teaching.failure_standard import assert_explains_itself
from tests.support.teaching.lesson_kit import cells_of, to_try, untouched_verdicts, verdicts

COURSE = find_lessons(Path(__file__).parents[3] / "lessons")
LESSONS = [lesson for lesson in COURSE if lesson.part and lesson.name not in REAL_ONLY]
each_lesson = pytest.mark.parametrize("lesson", LESSONS, ids=lambda lesson: lesson.name)


#: Each exercise's starter and worked solution, and one wrong solution for each of its mistakes.
CASES = [
    pytest.param(case, id=f"{lesson.name}-{case.exercise.id}-{case.name}")
    for lesson in COURSE
    for case in cases(lesson)
]


#: A hall of lesson 9 keeps an open file in its state, and here it is in this interpreter.
pytestmark = [
    pytest.mark.slow,
    pytest.mark.full,
    pytest.mark.filterwarnings(
        "ignore:Exception ignored (in.|while finalizing file) <_io.FileIO:pytest.PytestUnraisableExceptionWarning"
    ),
]


@pytest.fixture(scope="module")
def cluster():
    with VirtualCluster() as cluster:
        yield cluster


@pytest.mark.corpus
@pytest.mark.parametrize("case", CASES)
def test_solution_gets_expected_verdict(case, cluster):
    unshrunk = replace(case.exercise, simpler=lambda _steps: ())  # it takes longer; the corpus is shrunk
    seen = replace(case, exercise=unshrunk).observe(cluster)
    assert case.complaint(judge(case.exercise, seen)) is None
    if case.mistake and not isinstance(case.exercise, Challenge):  # an attack breaks no requirement
        assert_explains_itself(case.exercise, seen)


@pytest.fixture
def play(monkeypatch, capsys):
    """Run cells in this interpreter; return each with its output and the text of its result."""
    monkeypatch.setattr(sl, "connect", browser.connect)
    monkeypatch.setattr(NOTEBOOK, "_memories", {})  # each is a new notebook
    panels = set()

    def run(sources: list[str]) -> list[tuple[str, str]]:
        names, played = {"__name__": "__main__"}, []
        for number, source in enumerate(sources):
            file = f"<cell {number}>"  # the checks look for the learner's lines
            linecache.cache[file] = (len(source), None, source.splitlines(keepends=True), file)
            cell = ast.parse(source)
            has_result = cell.body and isinstance(cell.body[-1], ast.Expr)
            result = cell.body.pop().value if has_result else ast.Constant(None)
            exec(compile(cell, file, "exec"), names)
            shown = ast.fix_missing_locations(ast.Expression(result))
            value = eval(compile(shown, file, "eval"), names)
            played.append((source, f"{capsys.readouterr().out}\n{value}"))
            panels.update(one for one in (value, *names.values()) if isinstance(one, Panel))
        if "panel" in names:
            names["panel"].close()
        return played

    yield run
    for panel in panels:  # a notebook keeps them open until its kernel ends
        panel.close()
    browser.connect().close()


@each_lesson
def test_a_solved_lesson_passes_all_its_checks(lesson, play):
    played = play(cells_of(lesson, solution=True))
    said = "\n".join(text for _, text in played if "[passed]" not in text)
    assert verdicts(played) == [(id, "passed") for id in to_try(lesson)], said


def test_a_prediction_counts_after_the_simulated_clock_has_fallen_behind(play, monkeypatch):
    browser.connect()
    an_hour_later = SimpleNamespace(time=lambda: time.time() + 3600)
    monkeypatch.setattr("superlearner.teaching.questions.predictions.time", an_hour_later)
    (lesson,) = (one for one in COURSE if one.name == "16_replicate_a_register")
    played = play(cells_of(lesson, solution=True)[:3])
    assert verdicts(played) == [("clocks", "passed")]


@each_lesson
def test_untouched_lesson_completes_without_a_pass(lesson, play):
    assert verdicts(play(cells_of(lesson, solution=False))) == untouched_verdicts(lesson)
