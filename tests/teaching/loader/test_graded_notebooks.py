"""A graded notebook gets the verdict that its author saw, and so does a leftover ``...``."""

import json
import sys
from dataclasses import replace
from functools import partial

import pytest

import superlearner
from superlearner.teaching import Progress, Questions
from superlearner.teaching.authoring.assignment import without_solutions
from superlearner.teaching.authoring.new_lesson import create_lesson
from superlearner.teaching.definition.exercise_script import run_source, standalone
from superlearner.teaching.definition.lesson import Lesson, all_lessons, find_lesson
from superlearner.teaching.grading.kernel_history import NOTEBOOK
from superlearner.teaching.grading.learner_traceback import untouched_line
from superlearner.teaching.loader.loading import Loader, NotAvailable
from superlearner.teaching.loader.selection import select
from superlearner.teaching.loader.source import statements
from superlearner.teaching.submissions.grader_main import check
from superlearner.teaching.submissions.starter import exercises
from superlearner.testing import VirtualCluster

pytestmark = pytest.mark.slow

IMPORTS = "from superlearner.otp import GenServer, Reply\n"
HALL = f"""{IMPORTS}
class SmallHall(GenServer):
    SEATS = 3

    def init(self):
        return 0

    def handle_call(self, request, sender, sold):
        return Reply("sold out", sold) if sold == self.SEATS else Reply(sold + 1, sold + 1)
"""
WRONG = HALL.replace("SEATS = 3", "SEATS = 2")
RENAMED = HALL.replace("SmallHall", "Mine")
CHECK = 'q.check("hall", SmallHall)'


@pytest.fixture
def lesson(tmp_path, monkeypatch) -> Lesson:
    """The template, whose exercise is a hall with three seats."""
    monkeypatch.chdir(tmp_path)
    monkeypatch.delenv("SUPERLEARNER_LESSONS", raising=False)
    return Lesson(create_lesson("Seats").absolute())


@pytest.fixture
def grade(lesson, tmp_path, monkeypatch):
    """Grade cells in this process."""
    monkeypatch.setitem(sys.modules, "__main__", sys.modules["__main__"])
    monkeypatch.setattr(sys, "path", list(sys.path))
    monkeypatch.setattr(superlearner, "Cluster", VirtualCluster)
    monkeypatch.setattr(NOTEBOOK, "_memories", {})

    def grade(*cells: str, of: Lesson = lesson, id: str = "hall", failed=()):
        file = tmp_path / "work.ipynb"
        file.write_text(json.dumps({"cells": [{"cell_type": "code", "source": cell} for cell in cells]}))
        return check(of, exercises(of)[id], file, 600, failed)

    return grade


@pytest.mark.parametrize(
    ("cells", "judged"),
    [
        pytest.param([WRONG, RENAMED, 'q.check("hall", Mine)'], "3, as defined in cell 2", id="renamed"),
        pytest.param([WRONG, "SmallHall.SEATS = 3", CHECK], "3, as defined in cells 1 and 2", id="attribute"),
        pytest.param(
            [WRONG, "def fix(): setattr(SmallHall, 'SEATS', 3)\nfix()", CHECK],
            "3, as",
            id="changed by a call",
        ),
        pytest.param([HALL, CHECK, WRONG], "2, as defined in cell 1", id="experiment below"),
        pytest.param([f"{HALL}\n{CHECK}\nSmallHall.SEATS = 9"], "1, as defined in cell 1", id="one cell"),
        pytest.param([WRONG, f"{CHECK}.assert_passed()", HALL, CHECK], "4, as defined in cell 3", id="last"),
        pytest.param([HALL, f"print({CHECK}.assert_passed())"], "2, as", id="wrapped"),
        pytest.param([RENAMED, "q.check(about='hall', given=Mine, thorough=True)"], "2, as", id="keywords"),
        pytest.param([HALL, "q.check('hall')"], "2, as defined in cell 1", id="by its name"),
        pytest.param([HALL, "mine = q.use('hall', SmallHall)", "q.check('hall', mine)"], "3, as", id="used"),
        pytest.param([HALL, CHECK, "def again():\n    q.check('hall', None)"], "2, as", id="never called"),
    ],
)
def test_what_the_last_check_receives_is_judged(cells: list[str], judged: str, grade, capsys):
    one = grade(*cells)
    assert one.outcome == "passed"
    assert f"Judged: what q.check receives in cell {judged}" in one.feedback
    assert capsys.readouterr().out == ""


@pytest.mark.parametrize(
    ("cells", "said"),
    [
        ([WRONG, CHECK, HALL], "does not yet do what was asked"),
        ([HALL, HALL.replace("def init(self):", "def init(self)"), CHECK], "Cell 2, line 6: SyntaxError"),
        ([HALL, "q.check('hall', Typo)"], "q.check received nothing. Cell 2, line 1: NameError"),
        ([HALL, "q.check('hall', q.use('hall'))"], "worked solution of 'hall' is not available"),
    ],
)
def test_a_check_that_failed_for_the_author_fails(cells: list[str], said: str, grade):
    one = grade(*cells)
    assert one.outcome == "wrong"
    assert said in one.message


def test_without_a_check_the_last_definition_is_judged(grade):
    one = grade(WRONG, HALL, "SmallHall.SEATS = 9")
    assert one.outcome == "passed"
    assert "Judged: SmallHall as defined in cell 2, since no q.check of it was found." in one.feedback


def test_a_notebook_exported_as_a_script_is_judged_as_the_notebook(grade, lesson, tmp_path, capsys):
    script = tmp_path / "work.py"
    start = "import superlearner as sl\ncluster = sl.connect()\nq = sl.lesson('50_seats', cluster)\n"
    script.write_text(f"{start}{RENAMED}\nq.check('hall', Mine)\n{WRONG}\nq.progress()")
    one = check(lesson, exercises(lesson)["hall"], script, 600, ())
    assert (one.outcome, capsys.readouterr().out) == ("passed", "")
    assert "Judged: what q.check receives in line 15." in one.feedback


@pytest.mark.parametrize(
    "cells",
    [
        [HALL, "undefined\nSmallHall.SEATS = 9"],
        [f"undefined\n{HALL}"],
        [WRONG, "import not_on_the_teachers_machine\nSmallHall.SEATS = 3"],
        [HALL, "text = '\ud83d'"],
        [HALL, "x = " + "+".join("1" * 20_000)],
    ],
    ids=["ends its cell", "above the solution", "import", "surrogate", "nested"],
)
def test_an_error_outside_the_solution_costs_no_mark(cells: list[str], grade):
    assert grade(*cells, CHECK).outcome == "passed"


@pytest.mark.parametrize(
    "cell",
    [
        "if True:\n    !echo > ran\n{}",
        "\n\n! echo \\\n > ran\n{}",
        "files = !echo > ran\nfor file in files: pass\n{}",
        "%%capture\n%time !echo > ran\n?print\n{}",
        "%sx echo > ran\n%time {}",
        "%pwd\nassert (7\n%4) == 3 and '''\n!é'''.strip()\n{}",
    ],
)
def test_ipython_syntax_costs_no_mark_and_runs_no_command(cell: str, grade, tmp_path):
    assert grade("%%sh\necho > ran", WRONG, cell.format("SmallHall.SEATS = 3"), CHECK).outcome == "passed"
    assert not (tmp_path / "ran").exists()


def test_a_starter_whose_method_was_replaced_is_run(grade, lesson):
    [cell] = [cell for cell in lesson.cells() if cell.exercise]
    method = "def sell(self, request, sender, n):\n    return Reply('sold out', n) if n == 3 else Reply(n + 1, n + 1)"
    starter = lesson.cut(cell, solution=False)
    assert grade(IMPORTS, starter, method, "SmallHall.handle_call = sell", CHECK).outcome == "passed"


def test_unrelated_cell_is_reported_only_if_it_fails(grade, capsys):
    one = grade("print('noise')\n1 / 0", f"{HALL}\nprint('mine')", f"{IMPORTS}oops(", CHECK)
    assert one.outcome == "passed"
    assert capsys.readouterr().out.splitlines() == [
        "mine",
        "Cell 1, line 2: ZeroDivisionError: division by zero",
        "Cell 3, line 2: SyntaxError: '(' was never closed",
    ]


def test_experiments_and_what_depends_on_them_are_skipped(grade, capsys):
    cells = [
        "import superlearner as sl\ncluster = sl.connect(1 / 0)\nq = sl.lesson('50', cluster)",
        HALL,
        "box = 'stale'\nbox = q.start(SmallHall)\nbox.call('SmallHall', 'buy')\ncluster.nodes()",
        "def search():\n    explore(1 / 0)\nsearch()\npanel = sweep(1 / 0)\npanel.close()",
        "q.finale('hall', 1 / 0)\nq.check('killed').assert_passed()",
        CHECK,
    ]
    assert grade(*cells).outcome == "passed"
    assert capsys.readouterr().out == ""


def test_a_renamed_stage_reaches_the_next_through_use(grade, capsys):
    lesson = find_lesson("16")
    cells = [
        "def mine(): return 'own'",
        "ask_majority = q.use('majority', mine)",
        "class Client:\n    print(ask_majority.__name__)",
        "q.check('versions', Client)",
    ]
    grade(*cells, of=lesson, id="versions")
    assert capsys.readouterr().out == "mine\n"
    grade(*cells, of=lesson, id="versions", failed=["majority"])
    assert capsys.readouterr().out.endswith("the worked solution stands in for it.\nask_majority\n")


def test_a_lesson_without_solutions_is_graded_on_the_students_code_alone(grade, lesson, tmp_path):
    assignment = without_solutions(lesson, tmp_path / "assignments")
    one = grade(IMPORTS + lesson.solution("hall"), CHECK, of=assignment)
    assert (one.outcome, one.equals_worked) == ("passed", False)


def test_without_solutions_a_failed_stage_is_not_replaced(grade, tmp_path, capsys):
    assignment = without_solutions(find_lesson("16"), tmp_path / "assignments")
    cells = [
        "def mine(): return 'own'",
        "ask_majority = q.use('majority', mine)",
        "class Client:\n    print(ask_majority.__name__)",
        "q.check('versions', Client)",
    ]
    grade(*cells, of=assignment, id="versions", failed=["majority"])
    assert capsys.readouterr().out == "mine\n"


def use_own(exercise, about, mine=None):
    if mine is None and about == exercise.id:
        raise NotAvailable(about)
    return mine


@pytest.mark.full_after(3)
@pytest.mark.parametrize("name", [lesson.name for lesson in all_lessons() if lesson.part])
def test_a_solved_notebook_loads_without_errors(name: str):
    lesson = find_lesson(name)
    cells = [cell for cell in lesson.cells() if cell.kind == "code" and "proof" not in cell.tags]
    program = statements({place: lesson.cut(cell, solution=True) for place, cell in enumerate(cells, 1)})
    for exercise in exercises(lesson, ["challenge"]).values():
        names = {"__name__": "__main__", "display": print}
        loader = Loader(select(program, exercise), names, 60)
        given = loader.solution(exercise, "work.ipynb", partial(use_own, exercise))
        assert (given, loader.errors) == (names[exercise.defines], {})


def test_worked_solution_is_recognised_after_cosmetic_changes(grade, lesson):
    worked = IMPORTS + lesson.solution("hall")
    disguised = worked.replace("SmallHall(GenServer):", 'Mine(GenServer):  # mine\n    """All mine."""\n')
    disguised = disguised.replace('("sold out", sold)', "(\n'sold out',sold,\n)")
    one = grade(disguised, "q.check('hall', Mine)")
    assert (one.outcome, one.equals_worked) == ("passed", True)
    assert not grade(worked, HALL, CHECK).equals_worked


@pytest.mark.parametrize(
    ("source", "outcome", "line"),
    [
        (HALL.replace("        return Reply(", "        ...\n        return Reply("), "passed", ""),
        (WRONG.replace("        return Reply(", "        ...\n        return Reply("), "wrong", ""),
        (WRONG.replace("def init(self):", "def init(self) -> tuple[int, ...]:"), "wrong", ""),
        (f"{HALL}\n    def unused(self):\n        ...", "passed", ""),
        (HALL.replace("SEATS = 3", "SEATS = ..."), "not tried", "SEATS = ..."),
        (HALL.replace("return 0", "..."), "not tried", "..."),
    ],
    ids=["leftover", "leftover in wrong code", "type", "unused", "value", "empty method"],
)
def test_only_a_blank_that_does_harm_is_not_tried(
    source: str, outcome: str, line: str, grade, lesson, tmp_path
):
    with VirtualCluster(1) as cluster:
        q = Questions(lesson, Progress(tmp_path / "progress.json"), cluster)
        verdict = q.check("hall", run_source(source, "<a cell>")["SmallHall"]).verdict
    assert (verdict.outcome, verdict.line) == (outcome, line)
    assert grade(source, CHECK).outcome == outcome


def test_a_starter_is_not_run(lesson, tmp_path):
    [cell] = [cell for cell in lesson.cells() if cell.exercise]
    given = run_source(f"{IMPORTS}# my notes\n{lesson.cut(cell, solution=False)}", "<a cell>")["SmallHall"]
    q = Questions(lesson, Progress(tmp_path / "progress.json"))
    q._context.questions["hall"] = replace(q._context.questions["hall"], script=pytest.fail)
    verdict = q.check("hall", given).verdict
    assert (verdict.outcome, verdict.line) == ("not tried", "return Reply(..., sold)")


def test_the_starter_of_an_operation_is_recognised_without_running_it():
    starter = standalone(find_lesson("18"), "operation", solution=False)
    assert untouched_line(run_source(starter, "<a cell>")["evacuate"], starter) == "..."
    edited = f"{starter}\n    return Evacuated(moved=[])"
    assert untouched_line(run_source(edited, "<another cell>")["evacuate"], starter) == ""
