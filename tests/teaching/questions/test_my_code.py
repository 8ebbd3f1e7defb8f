"""Any code that a check has judged can be got back, and after a pass it can be compared with the worked solution."""

import json
import os
import runpy
import stat
import sys
from textwrap import dedent

import pytest
from click.testing import CliRunner
from IPython.core.interactiveshell import InteractiveShell

from superlearner.cli import main
from superlearner.teaching import Lesson, Progress, Questions
from superlearner.teaching.definition.lesson import find_lesson
from superlearner.teaching.grading.kernel_history import NOTEBOOK
from superlearner.teaching.learner import checked_code
from superlearner.teaching.learner.checked_code import CheckedCode
from superlearner.testing import VirtualCluster
from tests.support.teaching.judge_solution import LESSONS

FIRST = find_lesson("01", LESSONS)
[STARTER] = [FIRST.cut(cell, solution=False) for cell in FIRST.cells() if cell.exercise == "counter"]
RIGHT = """\
class Counter(GenServer):  # <mine> é
    def init(self, start=0):
        return start

    def handle_call(self, request, sender, state):
        state += request == "increment"
        return Reply(state, state)"""
WRONG = RIGHT.replace("+=", "-=")
CHECK = 'shown = q.check("counter", Counter)'
OFFER = 'q.my_code("counter")'
COMPARE = "Compare with a worked solution"


@pytest.fixture
def kernel(monkeypatch):
    """Return a function that starts a new kernel with lesson 1, and returns a function that runs its cells."""
    monkeypatch.setitem(sys.modules, "__main__", sys.modules["__main__"])  # the shell replaces it

    def start():
        InteractiveShell.clear_instance()
        shell = InteractiveShell.instance()
        for name, value in vars(type(NOTEBOOK)()).items():
            monkeypatch.setattr(NOTEBOOK, name, value)
        monkeypatch.setattr("superlearner.cluster.client.sandboxes.handle.call_observers", [])
        shell.user_ns["q"] = Questions(FIRST, Progress(), cluster)

        def run(*cells):
            for cell in cells:
                shell.run_cell(cell, store_history=True)
            return shell.user_ns.get("shown")

        run("from superlearner.otp import GenServer, Reply")
        return run

    with VirtualCluster() as cluster:
        yield start
    InteractiveShell.clear_instance()


def kept():
    return [(one.outcome, one.source) for one in CheckedCode(Progress()).versions(FIRST.name, "counter")]


def test_a_new_kernel_lists_the_exercises_that_have_code(kernel):
    assert "No code of yours" in kernel()("shown = q.my_code()").text
    kernel()(WRONG, CHECK)
    for call in ("q.my_code()", 'q.my_code("conter")'):
        _, _, *listed = kernel()(f"shown = {call}").text.splitlines()
        assert [line.rpartition(": ")[2] for line in listed] == [OFFER]


def test_a_syntax_error_is_not_also_called_unchanged_code(kernel):
    run = kernel()
    run(WRONG, CHECK)
    text = run(WRONG.replace("def init(self, start=0):", "def init(self, start=0)"), CHECK).text
    assert "There is nothing new to check." in text
    assert "has not changed" not in text


def press(shown, name):
    _, buttons, returned, *_ = shown.widget.children
    next(button for button in buttons.children if button.description == name).click()
    return returned.outputs[0]["data"]


def test_the_last_pass_is_offered_after_a_failure_and_survives_the_kernel(kernel, progress_file):
    run = kernel()
    assert OFFER not in run(WRONG, CHECK).text
    assert OFFER not in run(RIGHT, CHECK, CHECK).text
    failed = run(WRONG, CHECK)
    assert OFFER in failed.text
    assert "state +=" in press(failed, "My last pass")["text/plain"]
    assert kept() == [("wrong", WRONG), ("passed", RIGHT), ("wrong", WRONG)]
    assert "<mine>" not in progress_file.read_text()

    run = kernel()
    assert OFFER in run(STARTER, CHECK).text
    shown = run(f"shown = {OFFER}")
    assert "Version 2 of 3: passed" in shown.text
    assert dedent(shown.text.partition("\n\n")[2]) == RIGHT
    assert "&lt;mine&gt;" in shown.html
    assert "state -=" in run('shown = q.my_code("counter", 3)').text
    for number in (0, 4, "'2'", True):
        assert "You have 3 versions" in run(f'shown = q.my_code("counter", {number})').text


def test_a_deleted_cell_is_offered_back(kernel, capsys):
    run = kernel()
    run(CHECK)
    assert OFFER in capsys.readouterr().out
    assert "The exercise began like this" in run(f"shown = {OFFER}").text
    assert "not an exercise" in run('shown = q.my_code("process")').text


HELPER = "def step(request):\n    return request == 'increment'"
WITH_HELPER = RIGHT.replace('request == "increment"', "step(request)")
CONSTANT = "STEP = 1"
WITH_CONSTANT = RIGHT.replace('request == "increment"', 'STEP * (request == "increment")')
RENAMED = RIGHT.replace("Counter", "Base")
USE = 'Counter = q.use("counter", Counter)'


@pytest.mark.parametrize(
    ("cells", "source"),
    [
        ([WRONG, f"{RIGHT}\n{CHECK}"], f"{RIGHT}\n{CHECK}"),
        ([RIGHT, "Old = Counter", WRONG, 'q.check("counter", Old)'], RIGHT),
        ([HELPER, WITH_HELPER, CHECK], f"{HELPER}\n\n\n{WITH_HELPER}"),
        (["STEP = 2", WITH_CONSTANT, CONSTANT, CHECK], f"{WITH_CONSTANT}\n\n\n{CONSTANT}"),
        ([RENAMED, 'q.check("counter", Base)'], RENAMED),
        ([RENAMED, "class Counter(Base): pass", CHECK], f"{RENAMED}\n\n\nclass Counter(Base): pass"),
        ([RIGHT, USE], RIGHT),
        ([RIGHT, CHECK, USE, CHECK], RIGHT),
        ([RIGHT, CHECK, "class Counter(", CHECK], RIGHT),
        ([RIGHT, CHECK, STARTER, CHECK, USE, CHECK], RIGHT),
    ],
    ids=[
        "same cell",
        "alias",
        "helper",
        "constant",
        "renamed",
        "base",
        "only used",
        "used",
        "syntax error",
        "borrowed",
    ],
)
def test_exactly_the_judged_code_is_kept(kernel, cells, source):
    kernel()(*cells)
    assert kept() == [("passed", source)]


def test_the_code_of_a_script_is_kept(tmp_path):
    script = tmp_path / "mine.py"
    script.write_text(f"from superlearner.otp import GenServer, Reply\n{RIGHT}\n{CHECK}", "utf-8")
    with VirtualCluster() as cluster:
        runpy.run_path(str(script), {"q": Questions(FIRST, Progress(), cluster)}, "__main__")
    assert kept() == [("passed", script.read_text("utf-8"))]


def test_a_module_is_kept_as_it_was_last_imported(kernel, tmp_path, monkeypatch):
    monkeypatch.syspath_prepend(tmp_path)
    monkeypatch.setattr(sys, "dont_write_bytecode", True)
    monkeypatch.setitem(sys.modules, "my_counter", None)  # so that it is removed after the test
    del sys.modules["my_counter"]
    file = tmp_path / "my_counter.py"
    wrong = f"from superlearner.otp import GenServer, Reply\n{WRONG}"
    right = f"from superlearner.otp import GenServer, Reply\n{RIGHT}\n# fixed"
    check = 'q.check("counter", my_counter.Counter)'
    run = kernel()
    file.write_text(wrong, "utf-8")
    run("import importlib, my_counter", check)
    file.write_text(right, "utf-8")
    run("importlib.reload(my_counter)", check)
    file.write_text(wrong, "utf-8")
    run(check)
    assert kept() == [("wrong", wrong), ("passed", right)]


@pytest.mark.slow
def test_the_file_that_a_learner_grades_is_kept(tmp_path):
    file = tmp_path / "mine.py"
    file.write_text(f"from superlearner.otp import GenServer, Reply\n{RIGHT}", "utf-8")
    assert CliRunner().invoke(main, ["lessons", "grade", "01", str(file)]).exit_code == 0
    assert kept() == [("passed", file.read_text("utf-8"))]


def test_the_worked_solution_is_fetched_by_a_click_and_is_not_counted(kernel, monkeypatch):
    run = kernel()
    passed = run(RIGHT, CHECK)
    worked = "match request"
    assert worked in FIRST.solution("counter")
    states = [part.get_state() for part in passed.widget.children]
    assert worked not in repr([passed._repr_mimebundle_(), states])
    compared = press(passed, COMPARE)["text/html"]
    assert worked in compared
    assert "&lt;mine&gt;" in compared
    assert worked not in repr(passed._repr_mimebundle_())
    assert not Progress().entry(FIRST.name, "counter").revealed

    assert COMPARE not in repr(run(WRONG, CHECK).widget)
    monkeypatch.setattr(Lesson, "has_solutions", False)
    assert COMPARE not in repr(run(RIGHT, CHECK).widget)


def test_a_verdict_says_when_the_code_could_not_be_kept(kernel, progress_file):
    progress_file.parent.mkdir()
    CheckedCode(Progress()).folder.touch()
    run = kernel()
    shown = run(RIGHT, CHECK)
    assert shown.outcome == "passed"
    assert "could not be kept" in shown.text
    assert "could not be read" in run(f"shown = {OFFER}").text


def test_damaged_lines_and_a_clock_that_is_set_back_lose_nothing(monkeypatch):
    code = CheckedCode(Progress())
    code.keep(FIRST.name, "counter", "passed", "first")
    [path] = code.folder.iterdir()
    assert os.name == "nt" or stat.S_IMODE(path.stat().st_mode) == 0o600
    far = json.dumps({"exercise": "counter", "outcome": "passed", "at": 10**30, "source": "far"})
    path.write_bytes(path.read_bytes() + f'\n[]\n{far}\n{{"exercise": "cou'.encode() + b"\xff")
    monkeypatch.setattr(checked_code.time, "time_ns", lambda: 0)
    code.keep(FIRST.name, "counter", "passed", "second")
    assert kept() == [("passed", "first"), ("passed", "second")]


def test_progress_files_in_one_folder_share_no_code(tmp_path):
    CheckedCode(Progress(tmp_path / "one.json")).keep(FIRST.name, "counter", "passed", RIGHT)
    assert CheckedCode(Progress(tmp_path / "other.json")).contents() == {}
