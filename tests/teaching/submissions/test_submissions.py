"""``lessons starter`` and ``lessons grade``: exercises done in a Python file or a notebook."""

import json
import re
import sys
from pathlib import Path

import psutil
import pytest
from click.testing import CliRunner

import superlearner
from superlearner.cli import main
from superlearner.teaching import seeds
from superlearner.teaching.authoring.selftest import cases
from superlearner.teaching.definition.lesson import Lesson, all_lessons, find_lesson
from superlearner.teaching.learner.progress import Progress
from superlearner.teaching.loader.loading import Loader
from superlearner.teaching.loader.selection import Selection, select
from superlearner.teaching.loader.source import Unreadable, read_cells, statements
from superlearner.teaching.submissions import grader
from superlearner.teaching.submissions.grader_main import check
from superlearner.teaching.submissions.starter import as_text, exercises, starter_file
from superlearner.testing import VirtualCluster

pytestmark = pytest.mark.slow

each_lesson = pytest.mark.parametrize(
    "lesson", [lesson for lesson in all_lessons() if lesson.part], ids=lambda lesson: lesson.name
)


def run(*words):
    return CliRunner().invoke(main, ["lessons", *map(str, words)])


def solved_file(lesson: Lesson) -> str:
    text = starter_file(lesson)
    for cell in lesson.cells():
        if cell.exercise:
            text = text.replace(lesson.cut(cell, solution=False).strip(), lesson.cut(cell, solution=True))
    return text


@each_lesson
def test_a_starter_file_has_no_markup_and_no_folded_answer(lesson):
    text = starter_file(lesson)
    assert not re.search(r"</?(details|summary|b|a)\b|!\[.*\]\(", text)
    words = " ".join(word for word in text.split() if word != "#")
    for folded in re.findall(r"<details>.*?</summary>(.*?)</details>", lesson.text(), re.DOTALL):
        assert " ".join(word for word in folded.split() if word != "#") not in words


def test_a_starter_file_opens_a_fold_that_is_meant_for_print():
    fold = "<details data-print><summary><b>Rules</b></summary>\n\nOne vote.\n</details>"
    assert as_text(fold) == "**Rules**\n\nOne vote."


def notebook(*cells: str) -> str:
    return json.dumps({"cells": [{"cell_type": "code", "source": cell.splitlines(True)} for cell in cells]})


def solved_cells(lesson: Lesson) -> list[str]:
    return [lesson.cut(cell, solution=True) for cell in lesson.cells() if cell.kind == "code"]


def load(program, names: dict, seconds: float) -> dict:
    loader = Loader(Selection(program, frozenset()), names, seconds)
    loader.run()
    return loader.errors


@pytest.fixture
def graded(tmp_path):
    def grade(lesson: str, source: str, *options) -> list[dict]:
        (tmp_path / "work.py").write_text(source, encoding="utf-8")
        done = run("grade", lesson, tmp_path / "work.py", "--json", *options)
        report = json.loads(done.stdout)
        assert done.exit_code == (report["passed"] < report["total"])
        return report["exercises"]

    return grade


# -- Reading ----------------------------------------------------------------------------------------------------------


@pytest.mark.full_after(8)
@each_lesson
def test_a_solved_starter_and_a_solved_notebook_define_all_that_they_use(lesson: Lesson):
    blank = statements({0: run("starter", lesson.name).stdout})
    runs = all(exercise.starter_mistake for exercise in exercises(lesson).values())
    assert runs or "..." in "".join(one.source for one in blank)
    assert load(blank, {"__name__": "__main__"}, 60) == {}
    unchecked = [cell for cell in solved_cells(lesson) if not cell.startswith("q.check(")]
    for cells in ({0: solved_file(lesson)}, dict(enumerate(unchecked, 1))):
        for exercise in exercises(lesson).values():
            program, names = select(statements(cells), exercise).program, {"__name__": "__main__"}
            assert load(program, names, 60) == {}
            assert exercise.defines in names
            read = {name for one in program for name in one.reads} - {"__annotations__"}
            assert read <= {*names, *names["__builtins__"]}


@pytest.mark.parametrize(
    "data",
    [
        "\nname = 'Zoë'\n".encode("utf-8-sig"),
        "\r\nname = 'Zoë'\r\n".encode(),
        "\rname = 'Zoë'\r".encode(),
        "\r\nname = 'Zoë'\r\n".encode("utf-16"),
        "\nname = 'Zoë'\n".encode("utf-16-le"),
        "\nname = 'Zoë'\n".encode("utf-32"),
        notebook("\nname = 'Zoë'").encode("utf-16"),
        notebook("%time 1\r\nname = 'Zoë'").encode("utf-8-sig"),
    ],
)
def test_encodings_and_line_endings_are_understood(data: bytes, tmp_path: Path):
    (tmp_path / "work").write_bytes(data)
    *_, one = statements(read_cells(tmp_path / "work"))
    assert (one.line, one.source) == (2, "name = 'Zoë'")


@pytest.mark.parametrize(
    "data",
    [
        "# by Paweł\nanswer = 42  # źle?\n".encode("cp1250"),
        "# coding: shift_jis, 表\nanswer = 42\n".encode("shift_jis"),
        b"# coding: klingon\nanswer = 42\n",
        notebook("# Zoë\nanswer = 42").replace("\\u00eb", "ë").encode("cp1252"),
    ],
)
def test_a_comment_in_a_legacy_code_page_does_no_harm(data: bytes, tmp_path: Path):
    (tmp_path / "work").write_bytes(data)
    [one] = statements(read_cells(tmp_path / "work"))
    assert (one.line, one.binds, one.is_broken) == (2, {"answer"}, False)


def test_a_name_in_a_legacy_code_page_is_explained(tmp_path: Path):
    file = tmp_path / "work"
    file.write_bytes("błąd = 1\n".encode("cp1250"))
    [one] = statements(read_cells(file))
    assert "Save the file as UTF-8" in str(one.code)
    file.write_text("błąd = 1\n", "utf-8")
    assert [one.binds for one in statements(read_cells(file))] == [{"błąd"}]


@pytest.mark.parametrize(
    ("data", "said"),
    [
        (b"Rar!\x1a\x07\x00\xcf", "not a Python file or a notebook"),
        (b'{"worksheets": []}', "'cells' is missing"),
        (b'{"cells": [', "not a valid notebook"),
        (b'{"cells": [1]}', "not a valid notebook"),
        pytest.param(b'{"cells": ' + b"[" * 100_000, "not a valid notebook", id="nested"),
    ],
)
def test_an_unreadable_file_is_refused_with_the_reason(data: bytes, said: str, tmp_path: Path):
    (tmp_path / "work").write_bytes(data)
    with pytest.raises(Unreadable, match=said):
        read_cells(tmp_path / "work")


@pytest.mark.parametrize(
    ("broken", "said"),
    [
        ("def broken(:\n    pass", "SyntaxError"),
        ("def broken():\n    return (1,", "SyntaxError: '(' was never closed"),
        ("return 1", "SyntaxError: 'return' outside function"),
        ("raise SystemExit(0)", "SystemExit: 0"),
        ("while True:\n    pass", "Does a loop or a wait in your code never end?"),
    ],
)
def test_a_broken_statement_does_not_affect_the_others(broken: str, said: str):
    rest = "@staticmethod\ndef last():\n    return '''\ntext'''\ntry:\n    x = 1\nfinally:\n    y = 2\n"
    names = {}
    [error] = load(statements({0: f"first = 1\n{broken}\n{rest}"}), names, 0.3).values()
    assert re.match(r"Line [23]: ", error)
    assert said in error
    assert (names["first"], names["last"](), names["y"]) == (1, "\ntext", 2)


def test_of_a_notebook_without_a_check_only_the_needed_cells_run():
    cells = [
        "import math\nraise SystemExit",
        "TABLE = {}\nTABLE['step'] = 1",
        "q = not python at all",
        "def Counter(): return TABLE['step'] * math.inf",
        "Counter = q.use('counter', Counter)",
    ]
    program, names = statements(dict(enumerate(cells, 1))), {}
    [error] = load(select(program, exercises(find_lesson("01"))["counter"]).program, names, 60).values()
    assert error.startswith("Cell 3, line 1: SyntaxError")
    assert names["Counter"]() == float("inf")


def test_a_lesson_without_exercises_says_so():
    done = run("starter", "museum")
    assert (done.exit_code, done.stdout) == (1, "")
    assert "no exercise that can be done in a file" in done.stderr


@pytest.mark.parametrize("target", ["work.py", "other.ipynb", "missing/results.json"])
def test_a_report_cannot_replace_source_code(target: str, tmp_path: Path):
    (tmp_path / "work.py").write_text("x = 1")
    assert run("grade", "01", tmp_path / "work.py", "--html", tmp_path / target).exit_code == 2
    assert (tmp_path / "work.py").read_text("utf-8") == "x = 1"


@pytest.mark.parametrize(("number", "id"), [("10", "board"), ("13", "shutdown"), ("14", "budget")])
def test_a_private_seed_draws_other_schedules(number: str, id: str, monkeypatch):
    def drawn(seed: int) -> str:
        monkeypatch.setattr(seeds, "private", seed)
        return repr(exercises(find_lesson(number))[id].schedules)

    assert drawn(7) == drawn(7) != drawn(0)


# -- Grading ----------------------------------------------------------------------------------------------------------


def test_a_wrong_solution_gets_its_hint_in_every_report(graded, tmp_path: Path):
    lesson = find_lesson("01")
    mistake = exercises(lesson)["counter"].mistakes[0]
    results, page = tmp_path / "results.json", tmp_path / "page.html"
    source = next(case.source for case in cases(lesson) if case.mistake == mistake.id)
    [one] = graded("01", source, "--gradescope", results, "--html", page)
    assert (one["mistake"], one["message"]) == (mistake.id, mistake.message)
    assert mistake.hint in one["feedback"]
    [test] = json.loads(results.read_text("utf-8"))["tests"]
    assert (test["score"], test["status"], test["output"]) == (0, "failed", one["feedback"])
    assert "<div data-sl-replay=" in page.read_text("utf-8")
    assert Progress().entry(lesson.name, "counter").mistake == mistake.id


@pytest.mark.full
def test_the_page_has_the_chart_of_a_failed_run(graded, tmp_path: Path):
    pytest.importorskip("bokeh")
    source = next(case.source for case in cases(find_lesson("13")) if case.mistake == "no-trap")
    graded("13", source, "--html", tmp_path / "page.html")
    [chart] = re.findall(r'<iframe [^>]*srcdoc="([^"]*)"', (tmp_path / "page.html").read_text("utf-8"))
    assert "Observed: your supervisor" in chart
    assert "&lt;script src=" not in chart


def test_a_solved_notebook_passes_and_counts_as_progress(tmp_path: Path):
    lesson = find_lesson("01")
    (tmp_path / "work.ipynb").write_text(notebook("input()", *solved_cells(lesson)))
    done = run("grade", "01", tmp_path / "work.ipynb")
    assert (done.exit_code, done.stdout.splitlines()[-1]) == (0, "1 of 1 passed.")
    assert Progress().entry(lesson.name, "counter").outcome == "passed"


def test_a_broken_exercise_does_not_affect_the_others(graded):
    source = solved_file(find_lesson("13")).replace("def rest_for_one(", "def rest_for_one((")
    source = source.replace("def graceful(parent, children):", "def graceful(parent, children):\n    input()")
    first, second, third = graded("13", f"import sys\nsys.exit()\n{source}")
    assert (first["outcome"], third["outcome"]) == ("passed", "wrong")
    assert "Line 2: SystemExit" in first["feedback"]
    assert "EOFError" in second["feedback"]
    assert "rest_for_one could not be loaded" in third["message"]


def test_failed_stage_borrows_the_solution_as_the_notebook_does(tmp_path, monkeypatch, capsys):
    lesson, file = find_lesson("16"), tmp_path / "work.py"
    file.write_text("def ask_majority(:\nclass Client:\n    ask = ask_majority\n    def read(self): ...")
    monkeypatch.setitem(sys.modules, "__main__", sys.modules["__main__"])
    monkeypatch.setattr(sys, "path", list(sys.path))
    monkeypatch.setattr(superlearner, "Cluster", VirtualCluster)
    assert check(lesson, exercises(lesson)["versions"], file, 600, []).outcome == "wrong"
    assert check(lesson, exercises(lesson)["versions"], file, 600, ["majority"]).outcome == "not tried"
    assert "the worked solution stands in" in capsys.readouterr().out


@pytest.mark.parametrize(
    ("code", "said", "seconds"),
    [
        ("import os; os._exit(0)", "exited with code 0", 180),
        ("while True: print('x' * 9999)", "printed more than 8 MiB", 180),
        ("import time; big = b'x' * 400_000_000; time.sleep(60)", "more than 300 MiB of memory", 180),
        pytest.param("while True: pass\n" * 100, "within 2 s", 2, id="time"),
    ],
)
def test_a_submission_is_stopped_at_each_limit(code: str, said: str, seconds: int, graded, monkeypatch):
    monkeypatch.setattr(grader, "MEMORY_LIMIT", 300)
    [one] = graded("01", code, "--timeout", seconds)
    assert one["outcome"] == "crashed"
    assert said in one["message"]
    assert len(one["feedback"]) < 30_000


def test_processes_that_a_submission_starts_are_killed(graded):
    [one] = graded("01", "import subprocess\nprint('pid', subprocess.Popen(['sleep', '600']).pid)")
    assert one["message"] == "work.py does not define Counter."
    pid = int(re.search(r"pid (\d+)", one["feedback"])[1])
    for process in psutil.wait_procs([p for p in psutil.process_iter() if p.pid == pid], timeout=2)[1]:
        assert process.status() == psutil.STATUS_ZOMBIE


@pytest.mark.full
@pytest.mark.timeout(600)
def test_a_thorough_search_of_one_file_runs_on_a_real_cluster(graded):
    lesson = find_lesson("19")
    spy = "import psutil\nprint('has workers:', len(psutil.Process().children(recursive=True)) >= 3)\n"
    source = spy + solved_file(lesson).partition("# %% " + exercises(lesson)["vector"].title)[0]
    first = graded("19", source, "--thorough")[0]
    assert first["outcome"] == "passed"
    assert "20 times as long as usual" in first["feedback"]
    assert "has workers: True" in first["feedback"]


@pytest.mark.full
def test_the_feedback_on_a_failed_protocol_is_its_card(graded):
    source = solved_file(find_lesson("19")).replace("self.time = max", "time = max")
    first = graded("19", source)[0]
    assert "\n  ✕ " in first["feedback"]
    assert "\n  Hint: " in first["feedback"]
    assert "Required:" not in first["feedback"]
