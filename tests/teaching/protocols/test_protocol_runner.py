"""What every check on a `Network` guarantees: enough runs, the search's warnings, and no verdict without assertions."""

import asyncio
import datetime as dt
import os
import subprocess
import sys

import pytest

import superlearner as sl
from superlearner.otp import GenServer, cast, spawn
from superlearner.teaching import Mistake
from superlearner.teaching.definition.lesson import find_lesson
from superlearner.teaching.grading.failure_explanation import explained
from superlearner.teaching.grading.schedules import run_solution
from superlearner.teaching.grading.thorough import thoroughly
from superlearner.teaching.protocols.runner import DirectedRun, Suite, broke, exercise
from superlearner.testing import Network
from superlearner.testing.exploration.network_shrinker import storm_length
from superlearner.testing.network.run import NetworkRun
from tests.support.teaching.judge_solution import LESSONS, observed


class Greeter(GenServer):
    def init(self, me, peers):
        cast(peers[0], "hello")
        return 0

    def handle_cast(self, message, greetings):
        return greetings + 1


class LosesItsTask(Greeter):
    def handle_cast(self, message, greetings):
        self.task = asyncio.ensure_future(self.reply_later())
        return greetings + 1

    async def reply_later(self):
        return {}["missing"]


class KeepsATask(Greeter):
    def init(self, me, peers):
        spawn(asyncio.sleep, 3600)
        return super().init(me, peers)


class Echoes(Greeter):
    def init(self, me, peers):
        self.peer = peers[0]
        return super().init(me, peers)

    def handle_cast(self, message, greetings):
        cast(self.peer, message)
        return greetings + 1


def verdict_on(solution, always=(), faults=("duplicate_message",), scenarios=(), mistakes=(), **options):
    suite = Suite(lambda given: Network(given, 2, always=always, faults=faults), scenarios, **options)
    greet = exercise(suite, id="greet", title="Greet", praise="Everybody was greeted.", mistakes=mistakes)
    return explained(greet, run_solution(greet, solution))


@pytest.mark.slow
@pytest.mark.parametrize(
    ("options", "runs"), [({}, 50), ({"runs": 6}, 50), ({"searches": ({}, {}, {})}, 51), ({"runs": 60}, 60)]
)
def test_a_check_has_at_least_fifty_different_random_runs(options, runs):
    seeds = set()
    verdict = verdict_on(Greeter, always=[lambda run: seeds.add(run.seed)], **options)
    assert len(seeds) == runs
    assert verdict.message == f"Everybody was greeted. That held in all {runs} simulated runs."


def test_a_pass_warns_of_a_dead_background_task():
    verdict = verdict_on(LosesItsTask, searches=({}, {}))
    assert verdict.outcome == "passed"
    assert "Warning: A background task died in 50 of 50 runs" in verdict.message
    assert "KeyError: 'missing'" in verdict.message


@pytest.mark.slow
def test_a_task_that_exits_with_its_member_has_not_died():
    verdict = verdict_on(KeepsATask, faults=["restart"])
    assert verdict.message == "Everybody was greeted. That held in all 50 simulated runs."


@pytest.mark.slow
def test_a_directed_run_that_misses_a_message_is_named():
    def deliver_a_farewell(run):
        run.deliver(next(message for message in run.in_flight if message.value == "goodbye"))

    verdict = verdict_on(Greeter, scenarios=(DirectedRun("a member leaves", deliver_a_farewell),))
    assert verdict.outcome == "wrong"
    assert "could not finish the simulated run in which a member leaves" in verdict.message


@pytest.mark.slow
def test_a_property_that_raises_selects_no_mistake():
    def greeted_once(run):
        """Require that nobody is greeted twice."""
        assert run.memo["greetings"] < 2

    twice = Mistake("twice", broke(), "A greeting was counted twice.", "Ignore duplicates.", {})
    verdict = verdict_on(Greeter, always=[greeted_once], mistakes=(twice,))
    assert (verdict.outcome, verdict.mistake) == ("wrong", None)
    assert "could not test that nobody is greeted twice." in verdict.message
    assert "KeyError: 'greetings'" in verdict.message
    assert "does not have this key" in verdict.hint
    assert verdict.traces


@pytest.mark.slow
def test_the_hint_for_a_crashed_member_does_not_blame_data_in_self():
    class Misspelt(Greeter):
        def handle_cast(self, message, greetings):
            return self.greetigns

    assert verdict_on(Misspelt).hint.startswith("This value has no such attribute.")


@pytest.mark.slow
@pytest.mark.parametrize(
    ("scenarios", "which"),
    [
        ((), "that the search found"),
        ((DirectedRun("all is calm", NetworkRun.stabilize),), "in which all is calm"),
    ],
)
def test_a_storm_is_neither_shrunk_nor_recorded_to_its_end(scenarios, which):
    deadlines = []

    def falls_silent(run):
        if run.steps[-1].kind == "wait":
            deadlines.append(len(run.steps))
        assert not run.in_flight, "They still talk."

    def network(given):
        return Network(given, 2, eventually=[falls_silent], deadline=8, latency=0.0025, faults=[])

    mistakes = (
        Mistake("quiet", broke("falls_silent"), "It is about a calm run.", "", {}),
        Mistake("flood", broke("flood"), "It is about a flood.", "", {}),
    )
    greet = exercise(Suite(network, scenarios), id="greet", title="Greet", praise="", mistakes=mistakes)
    verdict = explained(greet, run_solution(greet, Echoes))
    [trace] = verdict.traces
    shown = len(trace.run.steps)
    assert verdict.mismatch.observed == "They still talk."
    assert trace.heading == f"The first {shown:,} of the {deadlines[0]:,} steps of a failing run {which}"
    assert shown < deadlines[0] / 3
    assert len(deadlines) <= 2
    assert verdict.mistake == "flood"


@pytest.mark.slow
def test_calm_messages_until_a_distant_deadline_are_no_storm():
    def falls_silent(run):
        assert not run.in_flight

    run = Network(Echoes, 2, eventually=[falls_silent], deadline=32, faults=[]).run()
    run.stabilize()
    assert run.violation.property == "falls_silent"
    assert len(run.steps) > 3000
    assert storm_length(run) == 0


@pytest.mark.full
def test_thorough_pass_reports_failures_and_outlasts_the_cluster():
    caller = os.getpid()  # stands for the hash seed, which differs in the cluster's processes
    with sl.Cluster(nodes=1) as cluster, thoroughly(cluster):
        verdict = verdict_on(Greeter, always=[lambda _run: os.getpid() == caller])
    assert verdict.outcome == "passed"
    assert "Warning: A run on the cluster failed" in verdict.message
    with thoroughly(cluster):
        assert verdict_on(Greeter).message == "Everybody was greeted. That held in all 50 simulated runs."


def optimized(*arguments, flags=(), **environment):
    done = subprocess.run(
        [sys.executable, *flags, *arguments],
        env=os.environ | environment,
        capture_output=True,
        text=True,
        check=False,
    )
    assert done.returncode != 0
    assert "removes assert statements" in done.stderr
    assert "[" not in done.stdout  # no verdict


@pytest.mark.slow
def test_a_check_refuses_to_run_without_assertions():
    program = "import superlearner as sl; print(sl.lesson('19').check('lamport', dict))"
    optimized("-c", program, flags=["-O"], SUPERLEARNER_SIMULATED="1")


@pytest.mark.slow
def test_grading_refuses_to_run_without_assertions(tmp_path):
    submission = tmp_path / "clock.py"
    submission.write_text(find_lesson("19", LESSONS).solution("lamport"))
    optimized("-m", "superlearner", "lessons", "grade", "19", str(submission), PYTHONOPTIMIZE="1")


class UsesTimedelta(Greeter):
    def handle_cast(self, message, greetings):
        return greetings + dt.timedelta(seconds=1).seconds


class ReadsTheRealClock(Greeter):
    def handle_cast(self, message, greetings):
        return greetings + (dt.datetime.now(dt.UTC).year > 0)


@pytest.mark.slow
@pytest.mark.parametrize("solution", [UsesTimedelta, ReadsTheRealClock])
def test_datetime_is_judged_by_what_it_does(solution):
    assert verdict_on(solution).outcome == "passed"
    failed = verdict_on(solution, always=[lambda run: not any(run.states.values())])
    assert failed.outcome == "wrong"
    assert ("read the real time" in failed.message) == (solution is ReadsTheRealClock)


@pytest.mark.full_after(1)
@pytest.mark.slow
@pytest.mark.parametrize("heartbeat", ["0.1", "0.03"], ids=["1,000 steps", "2,500 steps"])
def test_a_crash_on_a_stale_message_shrinks_to_a_few_steps(heartbeat):
    lesson = find_lesson("15", LESSONS)
    cell = lesson.solution("votes").replace(
        "node.term:\n            return node", "node.term:\n            return"
    )
    seen = observed(lesson, "votes", cell.replace("INTERVAL = 0.1", f"INTERVAL = {heartbeat}"))
    assert "cut off for a minute" in seen.answers["title"]
    assert seen.answers["run"].violation.property == "crash"
    assert len(seen.answers["run"].steps) <= 12
