"""Passing an exercise also earns the earlier one that it includes: in progress, and in every kind of marking."""

import json
from dataclasses import replace
from itertools import product

import pytest
from click.testing import CliRunner

from superlearner.cli.app import main
from superlearner.teaching import Lesson, Progress, Questions
from superlearner.teaching.authoring.lint import problems
from superlearner.teaching.submissions.credit import with_credit
from superlearner.teaching.submissions.grader import Grade, Grader
from superlearner.teaching.submissions.gradescope import grade_upload
from superlearner.testing import VirtualCluster

CELL = """\
```{{code-cell}} ipython3
:tags: [exercise-{0}]

def {0}():
    ### BEGIN SOLUTION
    return 1
    ### END SOLUTION
    ### BEGIN STARTER
    # return ...
    ### END STARTER
```
"""
CHECK = """\
from superlearner.teaching import Exercise

def stage(id, **options):
    return Exercise(id, id.title(), lambda seen: () if seen.answers["result"] == 1 else None, "Right.", defines=id,
                    script=lambda trial: trial.answers.update(result=trial.given()), hints=("One?",), **options)

QUESTIONS = (stage("correct"), stage("budget", includes="correct"))
"""
ONLY_BUDGET = "def correct():\n    return 0\n\ndef budget():\n    return 1\n"


@pytest.fixture
def lesson(tmp_path):
    folder = tmp_path / "lessons" / "stages"
    folder.mkdir(parents=True)
    (folder / "lesson.md").write_text("\n".join(["# Stages\n", *map(CELL.format, ["correct", "budget"])]))
    (folder / "check.py").write_text(CHECK)
    return Lesson(folder)


def run_command(command, lesson, *arguments):
    words = ["lessons", command, lesson.folder, *arguments, "--json"]
    result = CliRunner().invoke(main, list(map(str, words)))
    assert result.exit_code == 0, result.output
    return json.loads(result.stdout)


def test_a_pass_is_saved_for_both_and_the_first_try_is_kept(lesson, tmp_path):
    progress = Progress(tmp_path / "progress.json")
    with VirtualCluster(1) as cluster:
        q = Questions(lesson, progress, cluster)
        q.check("correct", lambda: 0)
        q.check("budget", lambda: 0)
        assert progress.entry("stages", "correct").outcome == "wrong"
        assert "also counts as a pass of “Correct”" in q.check("budget", lambda: 1).text
        assert "also counts" not in q.check("budget", lambda: 1).text
    entry = progress.entry("stages", "correct")
    assert (entry.outcome, entry.first, entry.tries) == ("passed", "wrong", 1)


@pytest.mark.parametrize(("first", "second"), list(product(["passed", "wrong", "not tried"], repeat=2)))
def test_only_a_pass_replaces_a_grade_and_only_a_failed_one(lesson, first, second):
    stages = lesson.questions()
    grades = [
        Grade.unchecked(stages["correct"], first, "A."),
        Grade.unchecked(stages["budget"], second, "B."),
    ]
    final = list(with_credit(stages, grades))
    if second == "passed" and first != "passed":
        assert [(one.id, one.outcome) for one in final] == [("correct", "passed"), ("budget", "passed")]
    else:
        assert final == grades
    assert list(with_credit(stages, grades[:1])) == grades[:1]


def test_credit_reaches_past_another_exercise_into_gradescopes_results(lesson, tmp_path, monkeypatch):
    outcomes = iter(["crashed", "wrong", "passed"])
    monkeypatch.setattr(
        Grader, "_grade_exercise", lambda _, one, *__: Grade.unchecked(one, next(outcomes), "")
    )
    grader = Grader(lesson, seed=0, timeout=60)
    correct, budget = grader.exercises.values()
    grader.exercises = {"correct": correct, "other": replace(correct, id="other"), "budget": budget}
    file = tmp_path / "ann.py"
    file.write_text(ONLY_BUDGET)
    results = tmp_path / "results.json"
    list(grade_upload(grader, file, results, {"correct": 1, "other": 2, "budget": 4}))
    assert [one["score"] for one in json.loads(results.read_text())["tests"]] == [1, 0, 4]


def test_only_an_earlier_exercise_can_be_included(lesson):
    (lesson.folder / "check.py").write_text(CHECK.replace('includes="correct"', 'includes="budget"'))
    assert any("includes 'budget', which is not an earlier exercise" in one for one in problems(lesson))


@pytest.mark.slow
def test_a_graded_file_earns_both(lesson, tmp_path):
    file = tmp_path / "ann.py"
    file.write_text(ONLY_BUDGET)
    results = tmp_path / "results.json"
    assert run_command("grade", lesson, file, "--gradescope", results)["passed"] == 2
    assert json.loads(results.read_text())["score"] == 2


def test_a_class_mark_earns_both_even_if_the_later_exercise_is_retried(lesson, tmp_path, monkeypatch):
    results = [("wrong", "No."), ("crashed", "Does a loop in your code never end?"), ("passed", "Right.")]
    monkeypatch.setattr(Grader, "_grade_exercise", lambda _, one, *__: Grade.unchecked(one, *results.pop(0)))
    folder = tmp_path / "class"
    folder.mkdir()
    (folder / "ann.py").write_text(ONLY_BUDGET)
    [student] = run_command("grade", lesson, folder)["students"]
    assert (student["total"], results) == (2, [])
