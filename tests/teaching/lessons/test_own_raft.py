"""Lesson 22 builds on the Raft in the learner's notebook of lesson 21, and says when it does not."""

import json

import pytest

from superlearner.errors import Unsupported
from superlearner.teaching import Progress, Questions
from superlearner.teaching.definition.exercise_script import run_source, standalone, worked_solution
from superlearner.teaching.definition.lesson import find_lesson
from superlearner.teaching.definition.notebook import render
from superlearner.teaching.grading.failure_explanation import explained
from superlearner.teaching.grading.kernel_history import NOTEBOOK
from superlearner.teaching.grading.schedules import run_solution
from superlearner.teaching.loader.loading import Loader
from superlearner.teaching.loader.selection import select
from superlearner.teaching.loader.source import statements
from superlearner.testing import VirtualCluster
from tests.support.teaching.judge_solution import LESSONS, SOLUTIONS

pytestmark = pytest.mark.slow

LOG = find_lesson("21", LESSONS)
STORE = find_lesson("22", LESSONS)
STAGES = ("append", "commit", "restart", "backtrack")
FILE = "21_replicate_a_log.ipynb"
LINE = f'Raft = q.load("{FILE}", Raft)'
#: It uses none of the starter's helpers, never calls `apply`, appends an empty entry only if there is something to
#: commit, and gives its own meaning to two names that the store uses.
DIRECT = {
    "append": (SOLUTIONS / LOG.name / "append/correct_on_the_given_node.py").read_text("utf-8"),
    "commit": (SOLUTIONS / LOG.name / "commit/correct_on_the_given_node.py").read_text("utf-8"),
    "restart": LOG.solution("restart").replace(
        "self.propose(", "if node.commit < len(node.log): self.propose("
    ),
    "backtrack": """
class Raft(DurableLog):
    def has(self, node, index):
        return index <= len(node.log)

    def compact(self, log):
        return [term for term, _ in log]

    def refuse(self, node, leader, index):
        terms = self.compact(node.log)
        kept = terms.index(terms[index - 1]) if self.has(node, index) else len(terms)
        super().refuse(node, leader, kept + 1)
""",
}


def code_of(lesson, **exercises):
    """Return a lesson's code cells, solved except for the given exercises."""
    cells = [cell for cell in lesson.cells() if cell.kind == "code"]
    return [exercises.get(cell.exercise) or lesson.cut(cell, solution=True) for cell in cells]


@pytest.fixture
def save(tmp_path):
    """Return a function that saves a notebook of lesson 21, and records the stages that have passed."""

    def write(passed=STAGES, **exercises):
        cells = [{"cell_type": "code", "source": source} for source in code_of(LOG, **exercises)]
        (tmp_path / FILE).write_text(json.dumps({"cells": cells}))
        for id in passed:
            Progress().checked(LOG.name, id, "passed")

    return write


@pytest.fixture
def q(tmp_path, monkeypatch):
    monkeypatch.setenv("JPY_SESSION_NAME", str(tmp_path / "22.ipynb"))
    monkeypatch.setattr(NOTEBOOK, "_memories", {})
    with VirtualCluster() as cluster:
        yield Questions(STORE, Progress(), cluster)


@pytest.fixture
def given():
    return run_source(standalone(STORE, "store"), "<given>")["Raft"]


@pytest.mark.full
def test_a_raft_that_indexes_its_log_carries_the_store(q, given, save, tmp_path, capsys):
    save(**DIRECT)
    raft = q.load(FILE, given)
    assert capsys.readouterr().out == (
        f"The next cells use your Raft, as saved in {FILE}. The worked CompactStore passes its check with your code.\n"
    )
    assert not Progress().entries(STORE.name)

    store = worked_solution(STORE, STORE.questions()["snapshots"], {"Raft": raft})
    run = q.network("snapshots", store).run()
    run.stabilize()
    run.request("ann", "add", "sold", 3)
    run.sleep(0.5)
    assert [(node.data, node.log) for node in run.states.values()] == [({"sold": 3}, [])] * 3
    assert not [call.name for frame in run.trace.frames for call in frame.calls]

    own = run_source(standalone(STORE, "store"), "<cell>", {"Raft": raft})["Store"]
    run = q.network("store", own).run()
    run.stabilize()
    assert {source.name.partition(".")[0] for source in run.trace.sources.values()} == {"Store"}

    q.use("store")
    assert "uses the given Raft, not yours" in capsys.readouterr().out
    (tmp_path / FILE).unlink()
    assert q.load(FILE, raft) is given


@pytest.mark.full
def test_a_worked_stage_is_named(q, given, save, capsys):
    save(["append", "restart"], commit="class Committer(Replicator): pass")
    assert q.load(FILE, given) is not given
    assert "It builds on the worked Committer" in capsys.readouterr().out


@pytest.mark.full
def test_a_pasted_raft_may_look_at_discarded_entries():
    source = standalone(LOG, "backtrack").replace("index - 1 > node.commit and ", "")
    source = source.replace("on_majority > node.commit and ", "").replace("has(", "matches(")
    exercise = STORE.questions()["snapshots"]
    store = worked_solution(STORE, exercise, {"Raft": run_source(source, "<pasted>")["Raft"]})
    assert explained(exercise, run_solution(exercise, store)).outcome == "passed"


BROKEN = "class Raft(DurableLog):\n    def campaign(self, node): 1 / 0"
OWN_DESIGN = (SOLUTIONS / LOG.name / "backtrack/correct_heartbeats_only.py").read_text("utf-8")


@pytest.mark.parametrize(
    ("cell", "passed", "reason"),
    [
        (BROKEN, STAGES[:3], "does not pass its check"),
        (BROKEN, STAGES, "ZeroDivisionError"),
        ("class Raft(", STAGES, "SyntaxError"),
        (OWN_DESIGN, STAGES, "needs the starter's method propose(node, command)"),
    ],
    ids=["unfinished", "broken since", "syntax error", "own design"],
)
def test_the_given_raft_stands_in_with_a_reason(q, given, save, capsys, cell, passed, reason):
    save(passed, backtrack=cell)
    assert q.load(FILE, given) is given
    said = capsys.readouterr().out
    assert "use the given Raft, not yours" in said
    assert reason in said


def test_without_work_in_the_named_file_the_copy_with_the_most_passes_is_loaded(q, given, tmp_path, capsys):
    def write(name, passes, judged_at):
        cells = [{"cell_type": "code", "source": source} for source in code_of(LOG, backtrack=BROKEN)]
        outputs = [{"text": f"[passed] Stage {number}\n"} for number in range(passes)]
        cells[0]["outputs"] = [*outputs, {"metadata": {"superlearner": {"judged_at": judged_at}}}]
        (tmp_path / name).write_text(json.dumps({"cells": cells}))

    def loaded():
        q.load(FILE, given)
        return capsys.readouterr().out

    for id in STAGES[:3]:
        Progress().checked(LOG.name, id, "passed")
    (tmp_path / "week 9").mkdir()
    write("week 9/mine.ipynb", passes=3, judged_at=1)
    write("again.ipynb", passes=1, judged_at=2)
    assert "mine.ipynb" in loaded()
    (tmp_path / FILE).write_text(render(LOG), "utf-8")
    assert "mine.ipynb" in loaded()
    write(FILE, passes=0, judged_at=0)
    assert FILE in loaded()


def test_a_missing_or_damaged_notebook_is_explained(q, given, tmp_path, capsys):
    assert q.load(FILE, given) is given
    assert "cannot be read" in capsys.readouterr().out
    (tmp_path / FILE).write_text("{")
    assert q.load(FILE, given) is given
    assert "not a valid notebook" in capsys.readouterr().out


def test_an_interrupt_stops_the_cell(q, given, save):
    save(backtrack="raise KeyboardInterrupt")
    with pytest.raises(KeyboardInterrupt):
        q.load(FILE, given)


def test_other_lessons_load_nothing(given):
    with pytest.raises(Unsupported, match="does not continue"):
        Questions(LOG, Progress()).load(FILE, given)


@pytest.mark.parametrize("kind", ["notebook", "file"])
def test_marking_ignores_the_line(kind):
    if kind == "notebook":
        cells = {number: code.replace(f"#{LINE}", LINE) for number, code in enumerate(code_of(STORE), 1)}
    else:
        cells = {0: standalone(STORE, "store").replace("class Store(", f"{LINE}\nclass Store(")}
    program = statements(cells)
    assert LINE in [one.source for one in program]
    exercise = STORE.questions()["store"]
    loader = Loader(select(program, exercise), {"__name__": "__main__"}, 60)
    store = loader.solution(exercise, "handed in", use=None)
    assert vars(store.__base__)["__codeviewhide__"]
    assert not loader.errors
