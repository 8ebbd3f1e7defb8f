"""After a failed check, a hint lists the learner's lines that ran, with their values."""

import sys
import threading
from itertools import count

import pytest

import superlearner as sl
from superlearner.cluster.local.manager import LocalSandboxManager
from superlearner.otp import GenServer, Reply
from superlearner.teaching.definition.exercise_script import run_source, standalone
from superlearner.teaching.definition.lesson import find_lesson
from superlearner.teaching.grading.kernel_history import NOTEBOOK
from superlearner.testing import VirtualCluster

TITLE = "A sample of your code's calls in the failed check (simulated)"
INCREMENT = "return Reply(state + 1, state + 1)"
cells = count()


@pytest.fixture(autouse=True)
def new_notebook(monkeypatch, tmp_path):
    monkeypatch.setenv("SUPERLEARNER_PROGRESS", str(tmp_path / "progress.json"))
    monkeypatch.setattr(NOTEBOOK, "_memories", {})


@pytest.fixture
def cluster():
    with VirtualCluster() as cluster:
        yield cluster


def edited(number, id, old, new):
    """Return a worked solution with one replacement, whose further lines get the indentation of the first."""
    lesson = find_lesson(number)
    source = standalone(lesson, id)
    before, found, after = source.rpartition(old)
    assert found
    new = new.replace("\n", "\n" + before.rpartition("\n")[2])
    return run_source(before + new + after, f"<listed {next(cells)}>")[lesson.questions()[id].defines]


def failed(cluster, number, id, old, new):
    q = sl.lesson(number, cluster)
    assert q.check(id, edited(number, id, old, new)).outcome in ("wrong", "crashed")
    return q


def listing(q):
    """Return a hint's listing without line numbers and indentation."""
    _, _, text = q.hint().text.partition(TITLE)
    return "\n".join(line.lstrip(" 0123456789") for line in text.splitlines()[2:])


def test_a_wrong_value_is_shown_below_its_line_once_for_each_path(cluster):
    tracer = sys.gettrace()
    text = listing(failed(cluster, "01", "counter", INCREMENT, "return Reply(state + 1, +1)"))
    assert "handle_call, with request='increment', state=1\n" in text
    assert text.count("return Reply(state + 1, +1)\n→ returned Reply(value=2, state=1)") == 1
    assert "Not reached" not in text
    assert sys.gettrace() is tracer


@pytest.mark.slow
def test_a_hint_claims_neither_the_cause_nor_the_call_that_broke_a_requirement(cluster):
    def place(keys, servers):
        return dict.fromkeys(keys, servers[len(servers) // 2])

    q = sl.lesson("23", cluster)
    assert "when beta joins ['delta', 'alpha', 'zeta']" in q.check("ring", place).text
    hint, _, calls = q.hint().text.partition(TITLE)
    assert hint.startswith("A general hint")
    assert "sorted by position" in hint
    assert "servers=['delta', 'alpha', 'zeta', 'beta', 'gamma', 'epsilon']" in calls  # a later call
    assert "it may not be the one that went wrong" in calls


@pytest.mark.slow
def test_a_branch_that_was_never_taken_is_named(cluster):
    text = listing(failed(cluster, "01", "counter", '"increment":', '"incremnt":'))
    assert 'case "incremnt":\n→ returned None' in text
    assert text.endswith(f"Not reached in this case:\n{INCREMENT}")


@pytest.mark.slow
def test_an_else_branch_does_not_look_like_the_body_of_its_if(cluster):
    code = "if state:\n    state += 1\nelse:  # first\n    step = max(\n        state, 1\n    )\nreturn Reply(0, 0)"
    text = listing(failed(cluster, "01", "counter", INCREMENT, code))
    assert "if state:\nelse:  # first\nstep = max(\nstate, 1\n)\n→ step = 1\n" in text


@pytest.mark.slow
def test_a_swallowed_exception_is_shown_and_stays_text(cluster):
    code = "try:\n    state = int('<script>')\nexcept ValueError:\n    pass\nreturn Reply(state, state)"
    q = failed(cluster, "01", "counter", INCREMENT, code)
    assert "state = int('<script>')\n→ raised ValueError: invalid literal" in listing(q)
    assert "<script>" not in q.hint().html


@pytest.mark.slow
def test_pids_have_the_names_of_their_processes(cluster):
    text = listing(failed(cluster, "02", "hall", '{seat: "sold"}', '{"seat": "sold"}'))
    assert "'A4': <dan." in text
    assert "'seat': 'sold'" in text
    assert "check0" not in text


@pytest.mark.slow
def test_a_handler_continues_after_its_await(cluster):
    text = listing(failed(cluster, "05", "cards", "* 2", "* 0"))
    assert "→ then it waited" in text
    assert "handle_info continues, with state={'bank': 'bank/Bank'" in text
    assert "→ door = 'closed'" in text
    assert "StopIteration" not in text


@pytest.mark.slow
def test_a_protocol_lists_the_calls_of_its_counterexample(cluster):
    q = failed(cluster, "19", "lamport", "self.time = max", "time = max")
    assert "→ time = " in listing(q)
    assert "the debugger shows those" in q.hint().text


@pytest.mark.slow
def test_a_value_of_several_lines_is_listed_on_one(cluster):
    code = "import numpy\ngrid = numpy.eye(2)\nreturn Reply(0, 0)"
    text = listing(failed(cluster, "01", "counter", INCREMENT, code))
    assert "→ grid = array([[1., 0.], ⏎ [0., 1.]])\n" in text


@pytest.mark.slow
def test_methods_that_are_inherited_from_another_cell_are_listed(cluster):
    class Counter(edited("01", "counter", INCREMENT, "return Reply(0, 0)")):
        def init(self, start=0):
            return super().init(start)

    q = sl.lesson("01", cluster)
    q.check("counter", Counter)
    text = listing(q)
    assert "return Reply(0, 0)\n→ returned" in text
    assert "Not reached" not in text


@pytest.mark.slow
def test_code_that_ran_in_a_thread_is_not_called_unreached(cluster):
    class Counter(GenServer):
        def init(self, start=0):
            return start

        def work(self):
            pass

        def handle_call(self, request, sender, state):
            thread = threading.Thread(target=self.work)
            thread.start()
            thread.join()
            return Reply(0, 0)

    q = sl.lesson("01", cluster)
    q.check("counter", Counter)
    text = listing(q)
    assert "thread.join()" in text
    assert "Not reached" not in text


@pytest.mark.slow
def test_there_is_no_listing_if_a_recursion_has_ended_the_tracing(cluster):
    code = "def again():\n    again()\ntry:\n    again()\nexcept RecursionError:\n    return Reply(0, 0)"
    assert listing(failed(cluster, "01", "counter", INCREMENT, code)) == ""


@pytest.mark.slow
def test_there_is_no_listing_of_code_that_has_been_corrected(cluster):
    q = failed(cluster, "01", "counter", INCREMENT, "return Reply(0, 0)")
    q.rerun("counter", edited("01", "counter", INCREMENT, INCREMENT))
    assert listing(q) == ""


@pytest.mark.slow
def test_there_is_no_listing_of_a_run_that_ends_differently(cluster, tmp_path):
    flag = tmp_path / "fixed"
    code = f"import os\nreturn Reply(state + 1, state + os.path.exists({str(flag)!r}))"
    q = failed(cluster, "01", "counter", INCREMENT, code)
    assert listing(q)
    flag.touch()
    assert listing(q) == ""


@pytest.mark.slow
def test_a_real_failure_is_simulated_unless_the_code_ended_its_os_process():
    with LocalSandboxManager() as manager:
        assert "→ returned" in listing(failed(manager, "01", "counter", INCREMENT, "return Reply(0, 0)"))
        assert listing(failed(manager, "01", "counter", INCREMENT, "import os\nos._exit(3)")) == ""
