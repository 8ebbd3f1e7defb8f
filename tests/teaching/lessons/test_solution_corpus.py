"""The checks give the right verdict on the solutions in solutions/, and on mutants of the worked solutions."""

import ast
import os
import tomllib
from functools import cache
from itertools import cycle, product

import pytest

from superlearner.core.checking.operations import Operation
from superlearner.teaching.definition.lesson import find_lessons
from superlearner.teaching.grading.failure_explanation import explained
from superlearner.teaching.grading.verdicts import judge
from tests.support.rotation import current_turn
from tests.support.teaching.failure_standard import assert_explains_itself
from tests.support.teaching.judge_solution import (
    FAILED,
    LESSONS,
    SOLUTIONS,
    cell_in,
    corpus,
    exercises,
    is_expected,
    main,
    named_mistake,
    observed,
    verdict_on,
)
from tests.support.teaching.lesson_kit import refresh_advice
from tests.support.teaching.mutants import equivalent, mutants, mutants_of

#: On a slow machine, lesson 19's correct_causal_history.py takes about as long as the default timeout.
pytestmark = [pytest.mark.slow, pytest.mark.corpus, pytest.mark.timeout(300)]

COURSE = {lesson.name: lesson for lesson in find_lessons(LESSONS)}
FILES = corpus()
PROTOCOL_LESSONS = ("15", "16", "19", "20", "21", "22", "23", "24", "25", "design")
#: The two largest designs have 300 mutants, which would not fit into the full run. Their corpus has planted flaws.
MUTATED = [name for name in COURSE if name not in ("design_stream", "design_failover")]
#: Mistakes that need a schedule which a random search seldom draws. They join the rotation below.
SUBTLE = (
    "20_spread_the_word-set-wrong_keeps_a_guest_on_both_sides",
    "21_replicate_a_log-append-wrong_never_acknowledges",
    "21_replicate_a_log-commit-wrong_acknowledges_its_length",
    "21_replicate_a_log-commit-wrong_term_and_length",
    "24_all_or_nothing-recovery-wrong_presumed_abort_not_saved",
    "design_failover-correct-wrong_backup_joins_too_early",
    "design_seats-correct-wrong_gift_returns_after_many_attempts",
)
#: One wrong solution of each exercise, by the exercise's folder.
ONE_WRONG_OF_EACH = {path.parent: path for path in FILES if path.name.startswith("wrong_")}
#: The scheduled CI run takes this many weeks to judge all of these.
TURNS = 6


def name_of(path):
    return "-".join(path.with_suffix("").parts[-3:])


def standard(turn):
    """Return the files that the standard CI run judges in a turn of the rotation."""
    sample = [path for path in FILES if path in ONE_WRONG_OF_EACH.values() or name_of(path) in SUBTLE]
    return sample[turn % TURNS :: TURNS]


STANDARD = standard(current_turn())


def under_other_seeds(prefix, lessons, seeds):
    """Parametrize a test: the solutions take the seeds in turn, or each takes all of them on request."""
    paths = [path for lesson in lessons for path in corpus(lesson) if path.name.startswith(prefix)]
    pairs = (
        product(paths, seeds) if os.environ.get("SUPERLEARNER_TEST_ALL_SEEDS") else zip(paths, cycle(seeds))
    )
    cases = [pytest.param(path, seed, id=f"{name_of(path)}-{seed}") for path, seed in pairs]
    return pytest.mark.parametrize(("path", "seed"), cases)


@cache
def mutants_in(lesson):
    return mutants_of(COURSE[lesson])


def pytest_generate_tests(metafunc):
    """List the mutants only if they may be run, because that takes seconds."""
    if "mutant" in metafunc.fixturenames:
        lessons = () if "not full" in metafunc.config.option.markexpr else MUTATED
        cases = [
            pytest.param(lesson, id, name, id=f"{lesson}-{id}-{number}")
            for lesson in lessons
            for id, cells in mutants_in(lesson).items()
            for number, name in enumerate(cells)
        ]
        metafunc.parametrize(("lesson", "id", "mutant"), cases)


def test_each_file_names_an_exercise_and_a_verdict():
    for path in FILES:
        lesson, id, name = path.relative_to(SOLUTIONS).parts
        assert id in exercises(COURSE[lesson]), f"{path} has no exercise. {refresh_advice(lesson)}"
        assert name.startswith(("correct_", "wrong_")), path
    assert set(SUBTLE) <= set(map(name_of, FILES))


def test_each_file_gives_a_cell_of_its_own():
    cells = [(path.parent, ast.dump(ast.parse(cell_in(path)))) for path in FILES]
    assert [path for path, cell in zip(FILES, cells, strict=True) if cells.count(cell) > 1] == []


@pytest.mark.parametrize(
    "lesson", ["21_replicate_a_log", "22_a_store_that_survives", "24_all_or_nothing", "25_two_clerks"]
)
def test_each_mistake_is_also_planted_in_another_correct_solution(lesson):
    planted = {
        (path.parent.name, named_mistake(path))
        for path in corpus(lesson)
        if path.suffix == ".toml" and tomllib.loads(path.read_text("utf-8"))["base"].startswith("correct_")
    }
    first_stages = {}
    for id, exercise in exercises(COURSE[lesson]).items():
        for mistake in exercise.mistakes:
            own_id = mistake.id.removeprefix("commit-")  # lesson 24 renames those that it reuses
            first_stages.setdefault((own_id, mistake.message), (id, mistake.id))
    assert set(first_stages.values()) - planted == set()


def test_every_exercise_has_a_wrong_solution_in_the_standard_run():
    judged = {path.parts[-3:-1] for turn in range(TURNS) for path in standard(turn)}
    for name, lesson in COURSE.items():
        assert [id for id in exercises(lesson) if (name, id) not in judged] == [], refresh_advice(name)


@pytest.mark.parametrize(
    "path",
    [
        pytest.param(path, id=name_of(path), marks=() if path in STANDARD else pytest.mark.full)
        for path in FILES
    ],
)
def test_a_solution_gets_the_verdict_in_its_name(path):
    lesson, id = COURSE[path.parts[-3]], path.parts[-2]
    exercise, seen = exercises(lesson)[id], observed(lesson, id, cell_in(path))
    assert is_expected(path, verdict := judge(exercise, seen)), verdict
    if path.name.startswith("wrong_"):
        assert_explains_itself(exercise, seen)
    else:
        assert seen.findings == ()
        assert "Warning:" not in explained(exercise, seen).message


@pytest.mark.full
@under_other_seeds("correct_", PROTOCOL_LESSONS, seeds=range(1, 5))
def test_a_correct_protocol_passes_without_a_warning_under_other_seeds(path, seed, monkeypatch):
    monkeypatch.setattr("superlearner.teaching.grading.seeds.private", seed)
    verdict = verdict_on(COURSE[path.parts[-3]], path.parent.name, cell_in(path))
    assert verdict.outcome == "passed", verdict
    assert "Warning:" not in verdict.message


@pytest.mark.full
@under_other_seeds("wrong_", ("15", "16"), seeds=range(1, 10))
def test_a_wrong_protocol_fails_under_other_seeds(path, seed, monkeypatch):
    monkeypatch.setattr("superlearner.teaching.grading.seeds.private", seed)
    verdict = verdict_on(COURSE[path.parts[-3]], path.parent.name, cell_in(path))
    assert verdict.outcome in FAILED


def test_command_fails_if_the_verdict_contradicts_the_file_name(tmp_path, capsys):
    path = tmp_path / "wrong_counter.py"
    path.write_text(COURSE["01_a_process_that_dies"].solution("counter"))
    assert main(["01", "counter", str(path)]) == 1
    assert "[passed]" in capsys.readouterr().out
    assert main(["01", "counter", str(path.rename(tmp_path / "correct_counter.py"))]) == 0


def test_only_the_solution_blocks_of_a_cell_are_mutated():
    cell = "a = 1\n### BEGIN SOLUTION\nb = a < c\n### END SOLUTION\n### BEGIN STARTER\n# b = ...\n### END STARTER"
    assert mutants(cell) == {
        "1 b = a < c -> 1 pass": "a = 1\npass",
        "a < -> a <=": "a = 1\nb = a <= c",
        "a < -> a >": "a = 1\nb = a > c",
    }


@pytest.mark.parametrize("lesson", COURSE)
def test_each_equivalent_mutant_exists_and_has_a_reason(lesson):
    for id, listed in equivalent(COURSE[lesson]).items():
        assert listed.keys() <= mutants_in(lesson)[id].keys(), refresh_advice(lesson)
        assert all(listed.values())


@pytest.mark.full
def test_a_mutant_fails_unless_it_is_listed_as_equivalent(lesson, id, mutant):
    verdict = verdict_on(COURSE[lesson], id, mutants_in(lesson)[id][mutant])
    listed = equivalent(COURSE[lesson]).get(id, {})
    assert (verdict.outcome == "passed") == (mutant in listed), verdict


def test_the_record_of_lesson_10_names_only_epochs_that_its_notes_carry():
    lesson = COURSE["10_slow_is_not_dead"]
    [path] = [path for path in corpus("10") if path.stem == "wrong_one_per_hall"]
    evidence = verdict_on(lesson, "board", cell_in(path)).evidence
    notes = {item.argument["epoch"] for item in evidence if isinstance(item, Operation)}
    halls = [item for item in evidence if getattr(item, "kind", "") == "sandbox_restarted"]
    assert notes
    assert {item.epoch for item in halls if item.sandbox == "hall"} <= notes
