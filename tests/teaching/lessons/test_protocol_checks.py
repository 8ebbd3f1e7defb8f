"""What a learner sees when a check of lesson 15 or 16 fails, and what a pass costs."""

from contextlib import closing

import pytest

import superlearner as sl
from superlearner.teaching.content import election
from superlearner.teaching.definition.exercise_script import run_source, standalone
from superlearner.teaching.definition.lesson import find_lesson
from superlearner.testing import VirtualCluster
from superlearner.views.panels.sweep_point import Measurement
from tests.support.teaching.judge_solution import LESSONS, verdict_on


def check(name, id, replaced):
    """Check the worked solution with some replacements, as a notebook would."""
    lesson = find_lesson(name, LESSONS)
    source = standalone(lesson, id)
    for right, wrong in replaced.items():
        assert right in source
        source = source.replace(right, wrong)
    given = run_source(source, f"<{id}: {replaced}>")[lesson.questions()[id].defines]
    with VirtualCluster() as cluster:
        return sl.lesson(lesson.name, cluster).check(id, given)


def test_a_failure_shows_its_operations_and_prints():
    shown = check("16", "majority", {"if len(replies) > len(replicas) / 2:": 'if print("<got>") is None:'})
    assert shown.text.startswith("[wrong] Ask a majority")
    for part in (
        "Shrunk from a simulated run in which nothing fails.",
        "'request 1'",
        "<got>",
        f"✕ {shown.verdict.mismatch.observed}",
    ):
        assert part in shown.text
    assert "<got><got>" not in shown.text
    assert "&lt;got&gt;" in shown.html
    assert "<got>" in shown.widget.text()


@pytest.mark.slow
def test_a_failed_election_shows_the_votes():
    shown = check("15", "votes", {"        node.votes.add(node.me)\n": ""})
    assert shown.verdict.mistake == "no-leader"
    assert "vote for me" in shown.text
    assert "voted for: " in shown.text


def test_the_failed_run_can_be_tried_on_the_corrected_function():
    source = standalone(find_lesson("16", LESSONS), "majority")
    names = run_source(source.replace("return replies", "return []"), "<wrong>")
    run = find_lesson("16", LESSONS).questions()["majority"].network(names["ask_majority"]).run()
    run.request("ann", "ask_majority", "price?")
    run.sleep(1)
    names["ask_majority"] = run_source(source, "<right>")["ask_majority"]
    assert (run.violation.property, run.retry().violation) == ("returns_a_majority", None)


@pytest.mark.slow
def test_a_sweep_replays_the_protocol():
    voter = run_source(standalone(find_lesson("15", LESSONS), "votes"), "<voter>")["Voter"]

    def run():
        return {"samples": len(election.watch(voter, loss=0.3, seconds=1))}

    point = Measurement(run, {}, real=False, on_progress=int).result()
    with closing(point.recording.replay()) as debugger:
        assert (point.metrics, point.origin) == ({"samples": 10}, "simulated")
        assert "heartbeat" in debugger.text()


@pytest.mark.slow
def test_a_crash_in_an_inherited_method_shows_the_learners_line():
    shown = check("15", "restart", {"kind, term, peer = message": "kind, term = message"})
    assert shown.outcome == "crashed"
    assert "ValueError: too many values to unpack" in shown.verdict.message
    assert shown.verdict.line == "kind, term = message"


@pytest.mark.slow
def test_a_reply_that_cannot_be_sent_is_reported_as_such():
    shown = check("16", "majority", {"return replies": "return tasks"})
    assert shown.outcome == "crashed"
    assert "Could not serialise" in shown.verdict.message


@pytest.mark.full
def test_timers_that_spin_are_stopped():
    shown = check("15", "detector", {"INTERVAL = 0.2": "INTERVAL = 1e-6", 'cast(peer, state["me"])': "pass"})
    assert shown.verdict.mistake == "flood"
    assert "keeps setting a timer of zero seconds" in shown.text
    assert 'send_after(self_(), "beat", self.INTERVAL)' in shown.widget.text()


@pytest.mark.slow
@pytest.mark.full
def test_a_failure_is_the_same_each_time():
    twice = [check("15", "votes", {" if node.voted_for in (None, peer):": ":"}).text for _ in range(2)]
    assert "has two leaders" in twice[0]
    assert twice[0] == twice[1]


@pytest.mark.slow
@pytest.mark.full
def test_the_worked_solution_costs_as_much_as_itself():
    costs = check("16", "majority", {}).verdict.costs
    assert len(costs) == 3
    assert [yours for _, yours, _ in costs] == pytest.approx([worked for *_, worked in costs])


@pytest.mark.slow
@pytest.mark.full
def test_costs_are_compared_with_the_worked_solution():
    shown = check("15", "detector", {"INTERVAL = 0.2": "INTERVAL = 0.1", "TIMEOUT = 1.0": "TIMEOUT = 0.6"})
    (_, *messages), (_, *seconds) = shown.verdict.costs
    assert messages == pytest.approx([200, 100], rel=0.05)
    assert seconds[0] < seconds[1]
    assert "Costs, lower is better (simulated" in shown.text


@pytest.mark.slow
@pytest.mark.full
def test_retries_that_outlive_their_request_are_a_cost():
    verdict = check("16", "majority", {"task.cancel()": "pass"}).verdict
    (label, yours, worked), *_ = verdict.costs
    assert (verdict.outcome, worked) == ("passed", 0)
    assert "after a request has returned" in label
    assert yours > 50


@pytest.mark.slow
@pytest.mark.full
def test_log_given_in_lesson_22_passes_lesson_21():
    (given,) = (cell for cell in find_lesson("22", LESSONS).cells() if "hide-input" in cell.tags)
    assert verdict_on(find_lesson("21", LESSONS), "backtrack", given.source).outcome == "passed"
