"""In every lesson, starters count as not tried, solutions pass, and known mistakes get their own hints.

The exercises run in real local sandboxes, which record the same events as a cluster.
"""

import ast
import inspect
import re
from pathlib import Path

import pytest

from superlearner import LocalSandboxManager
from superlearner.teaching.authoring.selftest import cases
from superlearner.teaching.content.halls import Hall
from superlearner.teaching.definition.check import Exercise, Recall
from superlearner.teaching.definition.course import BUILDS_ON, PART_FOUR, SERVICE
from superlearner.teaching.definition.exercise_script import run_source, standalone
from superlearner.teaching.definition.lesson import find_lesson, find_lessons
from superlearner.teaching.grading.schedules import run_solution
from superlearner.teaching.grading.verdicts import judge
from tests.support.teaching.judge_solution import SOLUTIONS, exercises

LESSONS = Path(__file__).parents[3] / "lessons"
CASES = [
    pytest.param(case, id=f"{lesson.name}-{case.exercise.id}-{case.name}")
    for lesson in find_lessons(LESSONS)
    for case in cases(lesson)
    # A protocol runs on a simulated network, whichever manager its check is given.
    if not case.exercise.needs_cluster and not case.exercise.network
]


@pytest.fixture(scope="module")
def manager():
    with LocalSandboxManager() as manager:
        yield manager


@pytest.mark.full  # `test_lessons_in_a_browser` judges the same cases on the simulated cluster
@pytest.mark.parametrize("case", CASES)
def test_solution_gets_expected_verdict(case, manager):
    assert case.complaint(judge(case.exercise, case.observe(manager))) is None


@pytest.mark.slow_after(3)
@pytest.mark.parametrize("lesson", find_lessons(LESSONS), ids=lambda lesson: lesson.name)
def test_an_exercise_knows_wrong_answers(lesson):
    for question in lesson.questions().values():
        assert not isinstance(question, Exercise) or question.mistakes, question.id


@pytest.mark.slow_after(3)
@pytest.mark.parametrize("lesson", find_lessons(LESSONS), ids=lambda lesson: lesson.name)
def test_solution_options_are_named_in_the_lesson_or_hints(lesson):
    text = "\n".join(lesson.cut(cell, solution=False) for cell in lesson.cells())
    for exercise in lesson.questions().values():
        if isinstance(exercise, Exercise) and exercise.script:
            told = set(re.findall(r"\w+", " ".join([text, *exercise.hints])))
            options = re.findall(r"\b(\w+)=(?!=)", lesson.solution(exercise.id))
            assert set(options) <= told, exercise.id


#: Other wrong answers: the replacement in the solution, and the expected feedback.
WRONG = [
    ("02", "hall", {'held | {seat: "sold"}': '{seat: "sold"}'}, "It was given away."),
    ("03", "jobs", {'Stop("normal"': "Stop(normal"}, "NameError: name 'normal' is not defined"),
    ("03", "jobs", {'Stop("normal"': "Stop(..."}, "There is still a ... in the cell above."),
    ("04", "shop", {'part("seats"), ': ""}, "Nothing in your work has the name 'seats'."),
    ("05", "cards", {'self_(), "knock", state': '"knock", state'}, "TypeError: send_after() missing"),
    ("05", "cards", {'{**state, "wait"': '{"bank": state["bank"], "wait"'}, "cards died: KeyError: 'door'"),
    (
        "05",
        "cards",
        {'state["wait"] * random.uniform(0.5, 1.5)': '"two"'},
        "cards died: InvalidSpec: seconds='two' is not a valid",
    ),
    ("05", "cards", {'state["wait"] * 2': 'state["wait"] + 0.1'}, "retries too often"),
]


@pytest.mark.slow
@pytest.mark.full
@pytest.mark.parametrize(("number", "id", "replaced", "told"), WRONG)
def test_feedback_names_cause_rather_than_symptom(manager, number, id, replaced, told):
    lesson = find_lesson(number, LESSONS)
    source, exercise = standalone(lesson, id), lesson.questions()[id]
    for right, wrong in replaced.items():
        assert right in source
        source = source.replace(right, wrong)
    given = run_source(source, f"<{id}: {told}>")[exercise.defines]
    verdict = judge(exercise, run_solution(exercise, given, manager))
    assert told in verdict.message
    if died := re.search(r"(\w+) died: ", verdict.message):
        assert died[1] in [getattr(step, "name", None) for step in verdict.evidence]


def each_lesson_of(*parts):
    lessons = [lesson for lesson in find_lessons(LESSONS) if lesson.part in parts]
    return pytest.mark.parametrize("lesson", lessons, ids=[lesson.name for lesson in lessons])


@pytest.mark.slow_after(3)
@each_lesson_of(1, 2)
def test_a_lesson_asks_its_recall_questions(lesson):
    assert any(isinstance(question, Recall) for question in lesson.questions().values())
    assert "q.recall()" in lesson.text()


@each_lesson_of(2, 3)
def test_a_later_lesson_has_hints_and_reports_costs(lesson):
    stages = exercises(lesson).values()
    assert all(stage.hints for stage in stages)
    assert any(stage.costs for stage in stages)


@each_lesson_of(3)
def test_the_checks_of_part_three_are_tried_on_several_correct_solutions(lesson):
    for id in exercises(lesson):
        assert len(list(SOLUTIONS.glob(f"{lesson.name}/{id}/correct_*"))) >= 3


def test_the_manual_lists_what_each_later_lesson_builds_on():
    manual = (LESSONS.parent / "docs" / "lessons.md").read_text("utf-8")
    for name, numbers in BUILDS_ON.items():
        assert find_lesson(name, LESSONS).part > 1
        assert name in (SERVICE, *PART_FOUR) or max(numbers) < int(name[:2])
        assert f"| `{name}` | {', '.join(map(str, numbers))} |" in manual


def test_lesson_18_shows_the_code_that_the_halls_run():
    assert inspect.getsource(Hall) in find_lesson("18", LESSONS).text()


def test_the_rooms_of_the_museum_can_be_visited_in_any_order():
    cells = [
        ast.parse(cell.source).body for cell in find_lesson("museum", LESSONS).cells() if cell.kind == "code"
    ]
    defined = [
        node.name for body in cells for node in body if isinstance(node, (ast.ClassDef, ast.FunctionDef))
    ]
    assert sorted(defined) == sorted(set(defined)), "one room would change what another has defined"
