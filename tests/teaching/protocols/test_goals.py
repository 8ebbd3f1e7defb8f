"""The goals of the live panel, on a simulated cluster."""

from contextlib import suppress

import pytest

import superlearner as sl
from superlearner.otp import GenServer
from superlearner.teaching import Finale, Goal
from superlearner.teaching.definition.lesson import find_lesson
from superlearner.teaching.protocols.goal_text import current_goal
from superlearner.teaching.protocols.live_panel import LivePanel
from superlearner.teaching.protocols.live_verdict import NOTHING_BROKE, judge
from superlearner.teaching.questions import live_runs
from superlearner.teaching.questions.live_runs import LessonProtocol
from superlearner.teaching.site.reading.page import Page
from superlearner.teaching.site.reading.recording import Recorded
from superlearner.teaching.ui.goal_text import all_goals
from superlearner.testing import Network, VirtualCluster
from tests.support.teaching.goal_routes import PAUSE, ROUTES, until
from tests.support.teaching.live_kit import finish, press, rows, started, subject_of

LESSONS = pytest.mark.parametrize(("lesson", "about"), ROUTES)


class Idle(GenServer):
    def init(self, me, peers):
        return {}


class Hand:
    def __init__(self, run):
        self.run = run

    def press(self, *labels):
        press(self.run, *labels, pause=PAUSE)

    def wait(self, seconds):
        self.run.cluster.sleep(seconds)

    def keep_sending(self, wanted):
        self.run.pause = 1.2 if wanted else None

    def rows(self):
        return rows(self.run)


@pytest.fixture
def cluster():
    with VirtualCluster() as cluster:
        yield cluster


def subject_with(cluster, *goals):
    return LessonProtocol(sl.lesson("15", cluster)._context, network=Network(Idle, 2), own_goals=goals)


def killed(name):
    return lambda run: "killed" in run.faults[name]


def goal(reached, **options):
    return Goal("Try it", "Press **Kill**.", "It <dies>.", reached, **options)


def test_conditions_count_only_in_order_and_only_for_the_current_goal(cluster):
    subject = subject_with(cluster, goal([killed("alpha"), killed("beta")]), goal(killed("beta")))
    with started(subject) as run:
        press(run, "Kill beta", "Restart beta", "Kill alpha", pause=0.5)
        assert not subject.goals.reached
        press(run, "Kill beta", pause=0.5)
        assert subject.goals.reached == {0}


def test_a_new_run_keeps_the_goals_but_not_half_of_one(cluster):
    subject = subject_with(cluster, goal(killed("alpha")), goal([killed("alpha"), killed("beta")]))
    with started(subject) as run:
        press(run, "Kill alpha", pause=0.5)
        subject.goals.advance()
        cluster.sleep(0.5)
    with started(subject) as run:
        press(run, "Kill beta", pause=0.5)
    assert (subject.goals.number, subject.goals.reached) == (1, {0})


def test_a_goal_that_is_reached_in_the_last_moment_of_a_run_counts(cluster):
    is_reached = False
    subject = subject_with(cluster, goal(lambda _: is_reached))
    with started(subject):
        is_reached = True
    assert subject.goals.reached == {0}


def test_a_condition_that_raises_is_reported_and_does_not_affect_the_verdict(cluster):
    subject = subject_with(cluster, goal(lambda _: 1 / 0))
    with started(subject) as run:
        assert finish(run).label == NOTHING_BROKE
    assert "cannot be checked: ZeroDivisionError" in current_goal(subject.goals, needs_another_run=False)


def test_a_variant_needs_its_own_run_which_says_what_it_is(cluster):
    larger = goal(lambda _: True, variant=("with a third member", lambda _: Network(Idle, 3)))
    subject = subject_with(cluster, goal(killed("alpha")), larger)
    with started(subject):
        subject.goals.advance()
        cluster.sleep(0.5)
    assert not subject.goals.reached
    with started(subject) as run:
        assert list(run.network.classes) == ["alpha", "beta", "gamma"]
        assert "Idle (with a third member)" in run.film.title
        assert "with a third member" in subject.conclude(run, finish(run), "Your run").text
    assert subject.goals.reached == {1}


def test_the_panel_skips_goals_and_saves_their_text(cluster):
    with LivePanel(subject_with(cluster, goal(bool), goal(bool))) as panel:
        text, skip = panel._goal.widget.children
        skip.click()
        assert "Goal 2 of 2" in text.value
        saved = panel._bundle()
    assert "2. Try it. Press Kill." in saved["text/plain"]
    assert "Press <b>Kill</b>." in saved["text/html"]
    assert "It &lt;dies&gt;." in saved["text/html"]


def test_a_batch_run_shows_the_goals(cluster, monkeypatch):
    shown = []
    monkeypatch.setattr(live_runs, "kernel_shell", object)
    monkeypatch.setattr(live_runs, "is_batch_run", lambda: True)
    monkeypatch.setattr(live_runs, "show", shown.append)
    goals = [goal(bool)]
    with sl.lesson("15", cluster).deploy(Network(Idle, 1), goals=goals) as live:
        live._repr_mimebundle_()
    assert all_goals(goals) in shown


@pytest.mark.parametrize(
    ("build", "message"),
    [
        (lambda: goal([]), "at least one condition"),
        (lambda: goal("killed"), "reached= takes"),
        (lambda: goal(bool, variant=bool), "a description and a function"),
        (lambda: Finale(Network, str, goals=["Kill alpha"]), "a list of Goal"),
    ],
)
def test_invalid_goals_are_refused(build, message):
    with pytest.raises(sl.InvalidSpec, match=message):
        build()


# -- The lessons


@pytest.mark.slow
def test_the_reading_edition_lists_the_goals_of_a_finale():
    page = Page(find_lesson("design_failover"), Recorded(), []).markdown()
    assert "<b>Bring back the wrong one.</b>" in page


def reach(subject, run, route):
    goals = subject.goals
    run.cluster.sleep(PAUSE)
    assert goals.number not in goals.reached
    route(Hand(run))
    with suppress(AssertionError):
        until(Hand(run), lambda _: goals.number in goals.reached)
    assert goals.number in goals.reached, (goals.current.title, goals.problem, rows(run))
    assert not any(scene["remark"] for scene in run.film.scenes)
    goals.advance()


@pytest.mark.slow
@pytest.mark.full_after(1)
@LESSONS
def test_every_goal_is_reached_as_its_task_says(cluster, lesson, about):
    subject = subject_of(cluster, lesson, about)
    routes = list(zip(subject.goals.goals, ROUTES[lesson, about], strict=True))
    with started(subject) as run:
        for one, route in routes:
            if one.variant is None:
                reach(subject, run, route)
        verdict = finish(run)
    assert verdict.label == NOTHING_BROKE, verdict.message

    for one, route in routes:
        if one.variant is not None:
            with started(subject) as run:
                reach(subject, run, route)
                assert judge(run, about, run.camera.broken, by_hand=True).outcome == "wrong"


@pytest.mark.slow
@pytest.mark.full_after(1)
@LESSONS
def test_no_goal_is_reached_without_actions(cluster, lesson, about):
    subject = subject_of(cluster, lesson, about)
    for _ in subject.goals.goals:
        with started(subject) as run:
            run.wait(3)
            assert finish(run).label == NOTHING_BROKE
        assert (subject.goals.reached, subject.goals.problem) == (set(), "")
        subject.goals.advance()
