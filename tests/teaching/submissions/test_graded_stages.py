"""Grading one stage of a lesson: when a worked solution stands in, is recognised as a copy, or is withheld."""

import json
import sys

import pytest

import superlearner
from superlearner.teaching import Lesson
from superlearner.teaching.grading.kernel_history import NOTEBOOK
from superlearner.teaching.submissions.grader_main import check
from superlearner.testing import VirtualCluster

CELL = """\
```{{code-cell}} ipython3
:tags: [exercise-{0}]

def {0}():
    ### BEGIN SOLUTION
    return {1}
    ### END SOLUTION
    ### BEGIN STARTER
    # return ...
    ### END STARTER
```
"""
USE = '```{code-cell} ipython3\nfirst = q.use("first", first)\n```\n'
CHECK = """\
from superlearner.teaching import Exercise

def stage(id):
    return Exercise(id, id.title(), lambda seen: () if seen.answers["result"] == 1 else None, "Right.", defines=id,
                    script=lambda trial: trial.answers.update(result=trial.given()), hints=("One?",))

QUESTIONS = (stage("first"), stage("second"), stage("third"))
"""


@pytest.fixture
def grade(tmp_path, monkeypatch):
    """Grade cells in this process. Each stage must return 1, and the notebook replaces only the first."""
    monkeypatch.setitem(sys.modules, "__main__", sys.modules["__main__"])
    monkeypatch.setattr(sys, "path", list(sys.path))
    monkeypatch.setattr(superlearner, "Cluster", VirtualCluster)
    monkeypatch.setattr(NOTEBOOK, "_memories", {})
    monkeypatch.setattr(NOTEBOOK, "lessons", {})
    folder = tmp_path / "stages"
    folder.mkdir()
    cells = [CELL.format("first", 1), USE, CELL.format("second", "3 - 2"), CELL.format("third", 1)]
    (folder / "lesson.md").write_text("\n".join(["# Stages\n", *cells]))
    (folder / "check.py").write_text(CHECK)
    lesson = Lesson(folder)

    def grade(id: str, *sources: str, failed=()):
        file = tmp_path / "work.ipynb"
        file.write_text(json.dumps({"cells": [{"cell_type": "code", "source": one} for one in sources]}))
        return check(lesson, lesson.questions()[id], file, 600, failed)

    return grade


def rewrite_use(tmp_path, line: str) -> None:
    text = tmp_path / "stages" / "lesson.md"
    text.write_text(text.read_text("utf-8").replace('first = q.use("first", first)', line), "utf-8")


@pytest.mark.parametrize(
    ("used", "failed", "outcome"),
    [("first", "first", "passed"), ("first", "second", "wrong"), ("second", "second", "wrong")],
)
def test_a_failed_stage_is_replaced_only_where_the_notebook_does_so(used, failed, outcome, grade):
    one = grade("third", f"def {used}(): return 0", f"def third(): return {used}()", failed=[failed])
    assert one.outcome == outcome


def test_a_notebook_that_never_borrows_a_stage_is_graded_as_it_ran(grade):
    cells = ["def first(): return 0", "def third(): return first() + 1", "q.check('third', third)"]
    assert grade("third", *cells, failed=["first"]).outcome == "passed"


@pytest.mark.parametrize("line", ['first = q.use("first", first)', "first = q.use('first', first)"])
def test_a_deleted_use_cell_costs_no_point(line, grade, tmp_path, capsys):
    rewrite_use(tmp_path, line)
    cells = ["def first(): return 0", "def second(): return first()", "q.check('second', second)"]
    assert grade("second", *cells, failed=["first"]).outcome == "passed"
    assert "the worked solution stands in" in capsys.readouterr().out


@pytest.mark.parametrize(
    ("line", "own", "failed"),
    [
        ('base = q.use("first", first)', 1, []),
        ('base = q.use("first", first)', 0, ["first"]),
        ('base = q.use("first")', 0, ["first"]),
    ],
)
def test_a_name_from_a_deleted_use_cell_is_defined(line, own, failed, grade, tmp_path):
    rewrite_use(tmp_path, line)
    cells = [f"def first(): return {own}", "def second(one=base): return one()", "q.check('second', second)"]
    assert grade("second", *cells, failed=failed).outcome == "passed"


def test_a_deleted_use_cell_earns_no_point(grade):
    cells = ["def first(): return 0", "def second(): return 5 * first()", "q.check('second', second)"]
    assert grade("second", *cells, failed=["first"]).outcome == "wrong"


@pytest.mark.slow_after(1)
@pytest.mark.parametrize(
    ("arguments", "failed", "passes"),
    [
        ("'first'", [], True),
        ("'first', lambda: 0", ["first"], True),
        ("'first', lambda: 0", [], False),
        ("'second'", [], False),
        ("'third'", [], False),
    ],
)
def test_only_an_earlier_worked_solution_can_be_borrowed(arguments, failed, passes, grade):
    cells = [f"used = q.use({arguments})", "def second(): return used()", "q.check('second', second)"]
    assert (grade("second", *cells, failed=failed).outcome == "passed") == passes


@pytest.mark.parametrize(
    ("id", "body", "is_copy"),
    [
        ("second", "'Mine.'; return (3-2)", True),
        ("second", "return 2 - 1", False),
        ("first", "return 1", False),
    ],
)
def test_a_copy_is_noted_unless_every_right_answer_is_the_same(id, body, is_copy, grade):
    one = grade(id, f"def mine(): {body}", f"q.check('{id}', mine)")
    assert (one.outcome, one.equals_worked) == ("passed", is_copy)


@pytest.mark.parametrize(
    ("above", "below", "is_noted"),
    [
        ("def first(): return ...", "def first():\n    return 1", True),
        ("pass", "first = lambda: 1", True),
        ("def first(): return 1", "def first(): return 2", False),
        ("def first(): return 2", "first = q.use('first', first)", False),
    ],
)
def test_a_failure_points_out_a_definition_below_the_check(above, below, is_noted, grade):
    one = grade("first", above, "q.check('first', first)", below)
    assert ("Cell 3, line 1 defines first below its check" in one.doubt) == is_noted


@pytest.mark.slow_after(1)
@pytest.mark.parametrize(
    ("code", "outcome", "doubt"),
    [
        ("def first(): return 0", "wrong", ""),
        ("def first(): raise SystemExit", "crashed", ""),
        ("def other(): return 1", "not tried", "The file does not define first."),
        ("import not_handed_in\ndef first(): return 1", "passed", ""),
        ("import not_handed_in\ndef first(): return 0", "wrong", "An import failed"),
        ("from superlearner.opt import Reply\ndef first(): return Reply", "wrong", "An import failed"),
    ],
)
def test_a_failure_is_doubted_if_a_name_or_module_is_missing(code, outcome, doubt, grade):
    one = grade("first", code)
    assert one.judged
    assert (one.outcome, one.doubt.partition(" (")[0]) == (outcome, doubt)


@pytest.mark.slow_after(1)
@pytest.mark.parametrize(
    "code",
    [
        "import absent\ndef first(): return absent.ONE",
        "from absent.numbers import ONE\nMINE = ONE\ndef first(): return MINE",
        "from absent import *\ndef first(): return ONE",
        "def first(): import absent",
    ],
)
def test_a_solution_that_needs_a_missing_package_is_not_judged(code, grade):
    one = grade("first", code)
    assert not one.judged
    assert one.doubt.startswith("Not judged: the solution imports absent, ")


def test_a_submission_is_the_main_module_and_finds_the_modules_next_to_it(grade, tmp_path):
    (tmp_path / "handed_in.py").write_text("ONE = 1")
    cells = ["import __main__", "from handed_in import ONE", "def first(): return __main__.ONE"]
    try:
        assert grade("first", *cells).outcome == "passed"
    finally:
        sys.modules.pop("handed_in", None)
