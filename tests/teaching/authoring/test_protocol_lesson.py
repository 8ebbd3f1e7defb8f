"""A teacher's protocol lesson: its template, and the check of its puzzles."""

from dataclasses import replace

import pytest
from click.testing import CliRunner

pytest.importorskip("anywidget")

from superlearner import teaching
from superlearner.cli.lessons import lessons
from superlearner.teaching.authoring.new_lesson import create_lesson
from superlearner.teaching.authoring.puzzle_check import puzzle_problems
from superlearner.teaching.definition.lesson import Lesson, find_lesson
from superlearner.teaching.definition.lesson_files import LESSONS_VARIABLE


@pytest.fixture
def folder(tmp_path, monkeypatch):
    monkeypatch.delenv(LESSONS_VARIABLE, raising=False)
    monkeypatch.chdir(tmp_path)
    return tmp_path


@pytest.fixture
def puzzle(folder):
    return Lesson(create_lesson("Replicas", protocol=True)).questions()["acknowledged"]


def run(*arguments):
    return CliRunner().invoke(lessons, arguments)


def test_the_names_of_a_protocol_lesson_are_public():
    for name in ("DirectedRun", "Finale", "Suite", "Trace", "broke", "exercise"):
        assert name in teaching.__all__
        assert getattr(teaching, name).__name__ == name


def test_a_sound_puzzle_has_no_problems(puzzle):
    assert not list(puzzle_problems(puzzle))


@pytest.mark.slow_after(1)
@pytest.mark.parametrize(
    ("change", "problem"),
    [
        ({"solution": ("No such button",)}, 'The buttons there: "Write: alpha".'),
        ({"solution": ("Restart: alpha",)}, "is not a button"),
        ({"solution": ("Write: alpha",)}, "breaks no property"),
        ({"fix": {"no such code": "other"}}, "which acknowledged.py does not contain"),
        ({"fix": {"Replica": "Member"}}, "also breaks the fixed protocol"),
    ],
)
def test_a_faulty_puzzle_is_reported(puzzle, change, problem):
    [found] = puzzle_problems(replace(puzzle, **change))
    assert problem in found


def test_a_solution_must_end_when_the_protocol_breaks(puzzle):
    [found] = puzzle_problems(replace(puzzle, solution=(*puzzle.solution, "Write: alpha")))
    assert f"breaks before step {puzzle.par + 1}" in found


def test_check_takes_a_number(folder):
    assert run("new", "--protocol", "Replicas").exit_code == 0
    assert "50_replicas.ipynb is out of date" in run("check", "50").output
    assert run("build").exit_code == 0
    assert run("check", "50").exit_code == 0


@pytest.mark.full
def test_the_puzzles_of_the_course_have_no_problems():
    for puzzle in find_lesson("break_it").questions().values():
        assert not list(puzzle_problems(puzzle)), puzzle.id


@pytest.mark.full
def test_the_template_runs_and_its_puzzle_is_played(folder):
    run("new", "--protocol", "Replicas")
    run("build")
    result = run("check", "50", "--run")
    assert result.exit_code == 0, result.output

    checks = folder / "lessons/50_replicas/check.py"
    checks.write_text(checks.read_text("utf-8").replace("Write: alpha", "No such button"), "utf-8")
    assert "in the puzzle 'acknowledged', step 1" in run("check", "50", "--run").output


@pytest.fixture
def partitioned(puzzle):
    puzzle.protocol.write_text(puzzle.source().replace("faults=[", 'faults=["partition", '))
    return puzzle


def test_a_solution_can_split_and_heal_the_network(partitioned):
    solution = ("Split: gamma, beta", "Heal", *partitioned.solution)
    assert not list(puzzle_problems(replace(partitioned, solution=solution)))


@pytest.mark.slow_after(1)
@pytest.mark.parametrize("first", ["Heal", "Split: nobody", "Split: alpha, beta, gamma", "Split: alpha"])
def test_a_partition_offers_only_the_buttons_that_apply(partitioned, first):
    [found] = puzzle_problems(replace(partitioned, solution=(first, *partitioned.solution)))
    assert "is not a button" in found
