"""The problems of part four accept different designs, and no starter passes by a change of its constants."""

import ast
import copy
import os
import re

import pytest

from superlearner.teaching import judge
from superlearner.teaching.definition.course import PART_FOUR
from superlearner.teaching.definition.exercise_script import run_source, standalone
from superlearner.teaching.definition.lesson import LessonNotFound, find_lesson, find_lessons
from superlearner.teaching.definition.walkthroughs import walkthroughs_of
from superlearner.teaching.submissions.platforms import Student
from tests.support.teaching.judge_solution import (
    FAILED,
    LESSONS,
    corpus,
    exercises,
    observed_program,
    verdict_on,
)

PART = [lesson for lesson in find_lessons(LESSONS) if lesson.part == 4]
pytestmark = pytest.mark.corpus

PROBLEMS = [lesson for lesson in PART if lesson.name != "design_review"]
#: Other tests use the notebooks' seed, and `test_solution_corpus` judges the other designs.
SEEDS = range(1, 5) if os.environ.get("SUPERLEARNER_TEST_ALL_SEEDS") else [1]
each_problem = pytest.mark.parametrize("lesson", PROBLEMS, ids=lambda lesson: lesson.name)
each_exercise = pytest.mark.parametrize("id", ["correct", "budget"])


def test_part_four_is_listed_in_the_order_in_which_it_is_taken():
    assert [lesson.name for lesson in PART] == list(PART_FOUR)


def test_the_shared_first_word_names_no_lesson():
    with pytest.raises(LessonNotFound, match="design_numbers, design_seats"):
        find_lesson("design", LESSONS)


def test_the_name_of_a_notebook_is_not_taken_for_a_student():
    assert Student("design_seats (1)").is_generic
    assert not Student("design_seats_ann").is_generic


@each_problem
def test_a_problem_has_all_its_parts(lesson):
    stages = exercises(lesson)
    assert list(stages) == ["correct", "budget"]
    assert stages["budget"].budget
    assert stages["budget"].includes == "correct"
    with_another_design = {one.parent.name for one in corpus(lesson.name) if one.match("correct_*.py")}
    assert with_another_design == set(stages)
    for stage in stages.values():
        assert stage.starter_mistake
    assert any(one.folded for one in walkthroughs_of(lesson).values())
    discussion = re.search(r"<summary>Discussion</summary>.*?</details>", lesson.text(), re.DOTALL)
    assert "](https://" in discussion[0]


@pytest.mark.slow
@pytest.mark.full
@each_problem
@each_exercise
@pytest.mark.parametrize("seed", SEEDS)
def test_a_worked_design_passes_under_other_seeds(lesson, id, seed, monkeypatch):
    monkeypatch.setattr("superlearner.teaching.grading.seeds.private", seed)
    verdict = verdict_on(lesson, id, lesson.solution(id))
    assert verdict.outcome == "passed", verdict
    assert "Warning:" not in verdict.message


def test_duplicates_between_kiosks_do_not_take_the_sequencer_past_the_bound():
    lesson = find_lesson("design_numbers", LESSONS)
    program = standalone(lesson, "correct", cell=lesson.solution("correct").replace("+= 1", "+= 10"))
    run = exercises(lesson)["correct"].network(run_source(program, "<sequencer>")["Kiosk"]).run()
    run.request("ann", "ticket", "beta")
    run.deliver_all(target="beta")
    for _ in range(60):
        run.duplicate(run.oldest("beta", "alpha"))
    run.deliver_all()
    run.request("ann", "ticket", "alpha")
    run.deliver_all()
    assert (run.history[-1].value, run.violation) == (620, None)


@pytest.mark.slow
def test_a_failure_quotes_a_requirement_that_begins_with_a_condition():
    lesson = find_lesson("design_seats", LESSONS)
    verdict = verdict_on(lesson, "correct", lesson.solution("correct").replace("self.SEATS", "0"))
    assert verdict.mismatch.requirement.startswith("Without faults, a customer gets a seat")


def other_values(value):
    if isinstance(value, bool):
        return [not value]
    smaller = value // 10 if isinstance(value, int) else value / 10
    return sorted({smaller, value + 1, 50 * value} - {value})


def with_other_constants(source):
    """Yield a program with one number or truth value changed, for each of them and several values."""
    tree = ast.parse(source)
    for node in ast.walk(tree):
        if isinstance(node, ast.Constant) and isinstance(node.value, int | float):
            for value in other_values(node.value):
                yield ast.unparse(copy.deepcopy(tree, {id(node): ast.Constant(value)}))


@pytest.mark.slow
@pytest.mark.full
@pytest.mark.timeout(600)
@each_problem
@each_exercise
def test_a_starter_fails_with_other_constants(lesson, id):
    starters = "\n\n".join(lesson.cut(cell, solution=False) for cell in lesson.cells() if cell.exercise)
    variants = list(with_other_constants(starters))
    assert variants
    for variant in variants:
        seen = observed_program(lesson, id, standalone(lesson, id, cell=variant))
        assert judge(exercises(lesson)[id], seen).outcome in FAILED, variant


@pytest.mark.slow
@pytest.mark.full
@pytest.mark.parametrize(
    ("name", "thrifty", "costs"),
    [
        ("design_numbers", False, [1200, 900]),
        ("design_numbers", True, [0, 18]),
        ("design_seats", False, [120, 400, 600]),
        ("design_seats", True, [0, 0, 28]),
    ],
)
def test_a_design_costs_what_the_discussion_says(name, thrifty, costs):
    lesson = find_lesson(name, LESSONS)
    seen = observed_program(lesson, "budget", standalone(lesson, "budget", solution=thrifty))
    assert list(exercises(lesson)["budget"].costs(seen).values()) == costs
