"""What the builder and the kernel do for a lesson's cells in any editor."""

import pytest

from superlearner.otp import GenServer, Reply
from superlearner.teaching.definition.lesson import Lesson, find_lesson
from superlearner.teaching.definition.notebook import notebook
from superlearner.teaching.grading.kernel_history import NOTEBOOK
from superlearner.teaching.learner.progress import Progress
from superlearner.teaching.questions import Questions
from superlearner.testing import VirtualCluster
from tests.support.teaching.judge_solution import LESSONS

UNCHANGED = "Your Counter has not changed since the last check."
SWEEP = "def run(cluster, n=1):\n    return {}\n\npanel = sweep(run, n=(1, 2))"


@pytest.fixture
def q(monkeypatch, tmp_path):
    monkeypatch.setattr(NOTEBOOK, "_memories", {})
    with VirtualCluster() as cluster:
        yield Questions(find_lesson("01", LESSONS), Progress(tmp_path / "progress.json"), cluster)


def counter(step: int) -> type:
    class Counter(GenServer):
        def init(self, start=0):
            return start

        def handle_call(self, request, sender, state):
            value = state + step if request == "increment" else state
            return Reply(value, value)

    return Counter


def test_a_repeated_failure_of_the_same_class_says_that_it_has_not_changed(q):
    wrong = counter(step=2)
    assert UNCHANGED not in q.check("counter", wrong).text
    again = q.check("counter", wrong)
    assert UNCHANGED in again.text
    assert UNCHANGED in again.html
    assert UNCHANGED in q.rerun("counter", wrong).text
    assert UNCHANGED not in q.check("counter", counter(step=2)).text


def test_a_repeated_pass_does_not_mention_unchanged_code(q):
    right = counter(step=1)
    q.check("counter", right)
    assert UNCHANGED not in q.check("counter", right).text


@pytest.mark.parametrize(
    ("source", "is_collapsed"),
    [
        (SWEEP, True),
        (f"async {SWEEP}", True),
        ("panel = sweep(run, n=(1, 2))", False),
        (SWEEP.replace("panel", "# panel"), False),
        (f":tags: [exercise-run]\n\n{SWEEP}", False),
    ],
)
def test_only_the_given_code_of_a_sweep_starts_collapsed(source, is_collapsed, tmp_path):
    (tmp_path / "lesson.md").write_text(f"# Mine\n\n```{{code-cell}}\n{source}\n```\n", "utf-8")
    metadata = notebook(Lesson(tmp_path))["cells"][-1]["metadata"]
    assert (metadata.get("jupyter") == {"source_hidden": True}) == is_collapsed


def test_the_tour_leads_to_lesson_one_before_any_other_code():
    sources = ["".join(cell["source"]) for cell in notebook(find_lesson("00", LESSONS))["cells"]]
    landmarks = ["HonestHall(", "(01_a_process_that_dies.ipynb)", "Quiz(", "raft_preview("]
    positions = [next(at for at, source in enumerate(sources) if text in source) for text in landmarks]
    assert positions == sorted(positions)
