"""A check says what it knows as it goes: the runs that have passed, and a failure before it is shrunk."""

import sys
from dataclasses import replace
from functools import cache

import pytest

from superlearner.otp import GenServer, cast
from superlearner.teaching import Progress, Questions
from superlearner.teaching.definition.exercise_script import run_source, standalone, worked_solution
from superlearner.teaching.definition.lesson import find_lesson, find_lessons
from superlearner.teaching.grading import schedules
from superlearner.teaching.grading.failure_explanation import explained
from superlearner.teaching.grading.interim import Interim
from superlearner.teaching.grading.kernel_history import NOTEBOOK, CheckInterrupted
from superlearner.teaching.grading.schedules import likely_runs, run_solution
from superlearner.teaching.grading.thorough import thoroughly
from superlearner.teaching.protocols import runner
from superlearner.teaching.protocols.runner import DirectedRun, Suite, exercise
from superlearner.testing import Network, VirtualCluster
from superlearner.testing.exploration import progress
from superlearner.testing.exploration.network_shrinker import Shrinker
from superlearner.testing.network.simulation.world import SEED_STRIDE
from tests.support.teaching.judge_solution import LESSONS, exercises

BREAKS = "Your code breaks this requirement: "
NO_REPLIES = ("return replies", "return []")
FORGETFUL_HALL = ('"hall", checkpoint=stored', '"hall"')


class Greeter(GenServer):
    def init(self, me, peers):
        cast(peers[0], "hello")
        return 0

    def handle_cast(self, message, greetings):
        return greetings + 1


@cache
def lesson(number):
    return find_lesson(number, LESSONS)


def solution(number, id, right="", wrong=""):
    source = standalone(lesson(number), id)
    assert right in source
    return run_source(source.replace(right, wrong), f"<{wrong}>")[lesson(number).questions()[id].defines]


def interrupt(*_, **__):
    raise KeyboardInterrupt


def failures(checked, given, cluster, previews=()):
    """Return the headline and the preview of each failure that a check reports, and its verdict."""
    found = []
    interim = Interim(None, previews, lambda *failure: found.append(failure))
    return found, explained(checked, run_solution(checked, given, cluster, interim=interim))


def greeting(*always, scenarios=(), **options):
    suite = Suite(lambda given: Network(given, 2, always=always, faults=["duplicate_message"]), scenarios)
    return exercise(suite, id="greet", title="Greet", praise="Greeted.", mistakes=(), **options)


@pytest.fixture
def cluster():
    with VirtualCluster() as cluster:
        yield cluster


@pytest.fixture
def on_terminal(cluster, monkeypatch, capsys):
    """Return a function that opens a lesson on a terminal."""
    monkeypatch.setattr(NOTEBOOK, "_memories", {})
    monkeypatch.setattr(progress, "_UPDATE_INTERVAL", 0)

    def opened(number):
        monkeypatch.setattr(sys.stderr, "isatty", lambda: True)
        return Questions(lesson(number), Progress(), cluster)

    return opened


def test_the_headline_comes_before_shrinking_and_an_interrupt_records_nothing(
    on_terminal, monkeypatch, capsys
):
    q, given = on_terminal("16"), solution("16", "majority", *NO_REPLIES)
    with monkeypatch.context() as patch:
        patch.setattr(Shrinker, "shrink", interrupt)
        with pytest.raises(CheckInterrupted, match="could show the failing case"):
            q.check("majority", given)
    early = capsys.readouterr().err
    assert Progress().entries(lesson("16").name) == {}
    requirement = q.check("majority", given).verdict.mismatch.requirement
    assert f"[wrong] Ask a majority\n  {BREAKS}{requirement}\n" in early


def test_a_right_solution_is_told_what_has_passed_and_an_interrupt_is_no_pass(
    on_terminal, monkeypatch, capsys
):
    monkeypatch.setattr(runner, "_searches", interrupt)
    with pytest.raises(CheckInterrupted):
        on_terminal("16").check("majority", solution("16", "majority"))
    first, *_, last = filter(None, capsys.readouterr().err.split("\r"))
    assert first.startswith("Passed so far: 1 of ")
    assert last.isspace()
    assert Progress().entries(lesson("16").name) == {}


def test_a_repeated_check_begins_with_the_run_that_failed(on_terminal, monkeypatch):
    q, played = on_terminal("16"), []
    given = solution("16", "majority", "len(replies) > len(replicas) / 2", "len(replies) == len(replicas)")
    play = runner._play
    monkeypatch.setattr(runner, "_play", lambda *run: played.append(run[-1]) or play(*run))
    first = q.check("majority", given).verdict
    in_order = played.copy()
    played.clear()
    second = q.check("majority", given).verdict
    assert len(in_order) > 1
    assert played == [in_order[-1], *in_order]
    assert (second.message, second.hint, second.mismatch) == (first.message, first.hint, first.mismatch)


def test_an_unfinished_solution_gets_no_headline(cluster):
    given = solution("16", "majority", "return replies", "return ...")
    found, verdict = failures(lesson("16").questions()["majority"], given, cluster)
    assert (found, verdict.outcome) == ([], "not tried")


def test_a_likely_scenario_gives_the_headline_but_not_the_verdict(cluster):
    def early(run):
        assert run.seed != 0

    def late(run):
        assert run.seed != 1

    scenarios = tuple(DirectedRun(title, lambda run: run.stabilize()) for title in ("one", "two"))
    greet = greeting(early, late, scenarios=scenarios, likely=("two",))
    [(headline, _), _], verdict = failures(greet, Greeter, cluster, likely_runs(greet))
    assert (headline.text, verdict.mismatch.requirement) == (f"{BREAKS}Late.", "Early.")


def test_a_random_run_is_previewed_only_if_this_check_makes_it(cluster):
    played = []

    def lucky(run):
        played.append(run.seed % SEED_STRIDE)
        assert played[-1] != 52

    with thoroughly():
        [(headline, again)], _ = failures(greeting(lucky), Greeter, cluster)
        played.clear()
        assert again(Greeter) == headline
    assert set(played) == {50, 51, 52}
    assert again(Greeter) is None


def test_a_schedule_has_its_headline_before_it_is_shrunk(cluster, monkeypatch):
    shop = lesson("12").questions()["shop"]
    crash = ("order 1", schedules.Fault("kill", "hall"), "order 2")
    shop = replace(shop, schedule=("order 1",), schedules={1: crash})
    monkeypatch.setattr(schedules, "_shrunk", interrupt)
    given, found = solution("12", "shop", *FORGETFUL_HALL), []
    with pytest.raises(KeyboardInterrupt):
        run_solution(shop, given, cluster, interim=Interim(None, (), lambda *failure: found.append(failure)))
    [(headline, again)] = found
    assert headline.text.startswith(BREAKS)
    [likely] = likely_runs(replace(shop, likely=(1,)))
    assert again(given) == likely(given) == headline
    assert again(solution("12", "shop")) is None


def test_a_fault_is_previewed_only_if_this_search_injects_it(cluster):
    shop = lesson("12").questions()["shop"]
    search = replace(shop.explore[0], runs=2, faults=("kill_process:kiosk/kiosk", "kill_node"))
    shop = replace(shop, schedule=("order 1",), schedules={}, explore=(search,))
    given = solution("12", "shop", *FORGETFUL_HALL)
    with thoroughly():
        [(headline, again)], verdict = failures(shop, given, cluster)
        assert again(given) == headline
    assert headline.text == f"{BREAKS}{verdict.mismatch.requirement}"
    assert again(given) is None


@pytest.mark.full
@pytest.mark.parametrize("taught", find_lessons(LESSONS), ids=lambda taught: taught.name)
def test_the_likely_runs_of_the_course_exist_and_pass_the_worked_solutions(taught):
    for checked in exercises(taught).values():
        for preview in likely_runs(checked):
            assert preview(worked_solution(taught, checked)) is None
