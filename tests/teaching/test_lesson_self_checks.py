"""In every lesson, starters count as not tried, solutions pass, and known mistakes get their own hints.

The exercises run in real local sandboxes, which record the same events as a cluster.
"""

from __future__ import annotations

import ast
import inspect
import re
from pathlib import Path

import pytest

from superlearner import LocalSandboxManager
from superlearner.teaching.authoring.selftest import cases
from superlearner.teaching.content.halls import Hall
from superlearner.teaching.definition.check import Exercise, Prediction, Recall
from superlearner.teaching.definition.course import BUILDS_ON, PART_FOUR
from superlearner.teaching.definition.exercise_script import run_source, standalone
from superlearner.teaching.definition.lesson import find_lesson, find_lessons
from superlearner.teaching.grading.schedules import run_solution
from superlearner.teaching.grading.verdicts import judge
from tests.support.teaching.judge_solution import SOLUTIONS

LESSONS = Path(__file__).parents[2] / "lessons"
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


@pytest.mark.parametrize("lesson", find_lessons(LESSONS), ids=lambda lesson: lesson.name)
def test_an_exercise_knows_at_least_three_wrong_answers(lesson):
    for question in lesson.questions().values():
        assert not isinstance(question, Exercise) or len(question.mistakes) >= 3, question.id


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
    ("05", "cards", {'state["wait"] * 2': '"2"'}, "cards died: InvalidSpec: seconds='2' must be a number"),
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


def each_lesson_of(part):
    lessons = [lesson for lesson in find_lessons(LESSONS) if lesson.part == part]
    return pytest.mark.parametrize("lesson", lessons, ids=[lesson.name for lesson in lessons])


@each_lesson_of(part=1)
def test_lesson_is_short_enough_and_complete(lesson):
    cells = [cell for cell in lesson.cells() if "proof" not in cell.tags]
    code = [cell.source for cell in cells if cell.kind == "code"]
    assert sum(len(cell.source.split()) for cell in cells) <= 1700
    assert len(code) <= 14
    assert "q.recall()" in code[0]
    assert sum(isinstance(question, Recall) for question in lesson.questions().values()) == 2
    assert re.search(r"watch\(|q\.experiment\(", "".join(code[:4])), "a live picture comes early"
    text = "\n".join(cell.source for cell in cells if cell.kind != "code")
    assert text.count("**Keep this:**") == text.count("<details") == text.count("It has happened: ") == 1
    assert re.search(r'<a href="https://.*</details>', text, re.DOTALL), "its source can be opened"


@each_lesson_of(part=2)
def test_a_lesson_of_part_two_has_stages_hints_and_costs(lesson):
    cells = [cell for cell in lesson.cells() if "proof" not in cell.tags]
    code = [cell.source for cell in cells if cell.kind == "code"]
    assert "q.recall()" in code[0]
    questions = lesson.questions().values()
    assert sum(isinstance(question, Recall) for question in questions) == 2
    assert any(isinstance(question, Prediction) for question in questions)
    stages = [question for question in questions if isinstance(question, Exercise)]
    assert len(stages) >= 2
    assert all(len(stage.hints) >= 2 for stage in stages)
    assert any(stage.costs for stage in stages)
    assert lesson.text().count("**Keep this:**") == lesson.text().count("## In practice") == 1


@each_lesson_of(part=3)
def test_a_lesson_of_part_three_has_all_its_parts(lesson):
    text, questions = lesson.text(), lesson.questions().values()
    assert sum(isinstance(question, Recall) for question in questions) == 2
    assert any(isinstance(question, Prediction) for question in questions)
    stages = [question for question in questions if isinstance(question, Exercise)]
    assert len(stages) in (3, 4)
    assert all(len(stage.hints) >= 2 and stage.costs for stage in stages)
    for stage in stages:
        assert len(list(SOLUTIONS.glob(f"{lesson.name}/{stage.id}/correct_*"))) >= 3
    for part in ("sweep(", "q.ask(", "q.finale(", "**Keep this:**", "## In practice"):
        assert part in text


def test_the_manual_lists_what_each_later_lesson_builds_on():
    manual = (LESSONS.parent / "docs" / "lessons.md").read_text("utf-8")
    for name, numbers in BUILDS_ON.items():
        assert find_lesson(name, LESSONS).part > 1
        assert name in PART_FOUR or max(numbers) < int(name[:2])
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
