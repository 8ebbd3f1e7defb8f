"""The pictures of lessons 21 and 22, and the hints of their later stages."""

import pytest

from superlearner.teaching.definition.exercise_script import run_source, standalone
from superlearner.teaching.definition.lesson import find_lesson
from tests.support.teaching.judge_solution import LESSONS, verdict_on

LOG = find_lesson("21", LESSONS)
STORE = find_lesson("22", LESSONS)


def started(lesson, id, old="", new=""):
    """Return a run of a worked solution, with one replacement, in which alpha has been elected."""
    exercise = lesson.questions()[id]
    source = standalone(lesson, id).replace(old, new)
    run = exercise.network(run_source(source, "<cell>")[exercise.defines]).run()
    run.timeout("alpha")
    run.deliver_all()
    return run


def rows_of(run):
    return {row.label: row for row in run.trace.frames[-1].picture}


def test_the_log_shows_entries_progress_and_the_message():
    run = started(LOG, "commit")
    run.request("alpha", ("command", "Ann"))
    rows = rows_of(run)
    entry = rows["alpha"].cells[1]
    assert (entry.text, entry.tag, entry.dashed) == ("Ann", "term 1", True)
    assert rows["beta"].pins == {"match": 0, "next": 1}
    assert rows["message"].pins == {"previous": 0}
    run.deliver_all()
    assert not rows_of(run)["alpha"].cells[1].dashed


def test_a_log_with_other_variables_shows_only_the_pins_that_exist():
    run = started(LOG, "append", "match_index", "known")
    assert rows_of(run)["beta"].pins == {"next": 1}


def test_a_violation_marks_its_cell():
    run = started(LOG, "append", "(node.term, command))", "(7, command))")
    run.request("alpha", ("command", "Ann"))
    assert run.violation.look == (("alpha", 1),)


@pytest.mark.slow
def test_the_store_shows_its_snapshot_data_and_sessions():
    run = started(STORE, "snapshots")
    run.request("ann", "add", "sold", 3)
    run.deliver_all()
    cells = rows_of(run)["alpha"].cells
    assert {column: cell.text for column, cell in cells.items()} == {
        2: "snapshot",
        "data": "sold=3",
        "sessions": "ann #1→3",
    }


@pytest.mark.full
def test_a_wrong_match_index_in_the_last_stage_is_not_blamed_on_a_refusal():
    cell = """
class Raft(DurableLog):
    def on_accepted(self, node, peer, index):
        super().on_accepted(node, peer, self.last_index(node))
"""
    verdict = verdict_on(LOG, "backtrack", cell)
    assert verdict.mistake == "no-majority"
    assert "refus" not in verdict.hint


@pytest.mark.full
def test_a_wrong_result_in_the_last_stage_is_not_blamed_on_a_snapshot():
    cell = (
        STORE.solution("snapshots")
        + """
    def execute(self, node, request):
        result = super().execute(node, request)
        return True if result is False else result
"""
    )
    verdict = verdict_on(STORE, "snapshots", cell)
    assert verdict.mistake == "earlier-stage"
    assert "snapshot" not in verdict.message + verdict.hint


@pytest.mark.slow_after(1)
@pytest.mark.parametrize(("lesson", "id"), [(LOG, "restart"), (STORE, "reads")], ids=["log", "store"])
def test_old_votes_do_not_elect_a_restarted_leader_again(lesson, id):
    """In a second reign of one term, a store that numbers its reads would accept the first reign's confirmations."""
    run = started(lesson, id)
    run.timeout("beta", until=lambda: run.select("beta", kind="vote_request"))
    run.deliver_all(kind="vote_request")
    votes = run.deliver_all(kind="vote")
    assert run.ask("beta")[:2] == (2, "beta")
    run.restart("beta")
    for vote in votes:
        run.duplicate(vote)
    run.deliver_all(kind="vote")
    assert run.ask("beta")[:2] == (2, None)
