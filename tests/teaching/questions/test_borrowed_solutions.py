"""`q.use` does not repeat a check that has just failed, and a debugger names the worked solution that it runs."""

import sys
from unittest.mock import Mock

import pytest
from IPython.core.interactiveshell import InteractiveShell

from superlearner.otp import GenServer
from superlearner.teaching import Progress, Questions
from superlearner.teaching.definition.lesson import find_lesson
from superlearner.teaching.grading import kernel_history
from superlearner.teaching.questions import exercises
from superlearner.testing import VirtualCluster
from tests.support.teaching.judge_solution import LESSONS

pytestmark = pytest.mark.slow


class Voter(GenServer):
    def init(self, me, peers):
        raise ValueError


@pytest.fixture
def q(monkeypatch):
    monkeypatch.setattr(kernel_history.NOTEBOOK, "_memories", {})
    with VirtualCluster() as cluster:
        yield Questions(find_lesson("15", LESSONS), Progress(), cluster)


@pytest.mark.parametrize(
    ("cells", "checks"),
    [
        (['q.use("votes", Voter)'], 1),
        (["TIMEOUT = 2", 'q.use("votes", Voter)'], 2),
        (['q.use("votes", type("Voter", (Voter,), {}))'], 2),
    ],
)
def test_a_failure_is_reused_until_another_cell_has_run(q, monkeypatch, cells, checks):
    monkeypatch.setitem(sys.modules, "__main__", sys.modules["__main__"])  # the shell replaces it
    shell = InteractiveShell(user_ns={"q": q, "Voter": Voter})
    shell.events.register("post_run_cell", kernel_history.NOTEBOOK._cell_ended)
    monkeypatch.setattr(kernel_history, "ipython_shell", lambda: shell)
    run_solution = Mock(wraps=exercises.run_solution)
    monkeypatch.setattr(exercises, "run_solution", run_solution)
    for cell in ('shown = q.check("votes", Voter)', *cells):
        shell.run_cell(cell).raise_error()
    assert run_solution.call_count == checks


def test_the_debugger_says_that_it_runs_the_worked_solution(q):
    run = q.network("votes", q.use("votes", Voter)).run()
    for text in (repr(run), run.trace.note, run.retry().trace.note):
        assert "worked solution" in text
    assert not q.network("votes", Voter).run().trace.note
