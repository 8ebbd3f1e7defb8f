"""Every drill of the course, through its panel's buttons."""

from collections import Counter

import pytest

import superlearner as sl
from superlearner.teaching.authoring.selftest import cases
from superlearner.teaching.definition.exercise_script import run_source
from superlearner.teaching.definition.lesson import find_lesson
from superlearner.teaching.drill.declaration import drill_of
from superlearner.testing import VirtualCluster
from tests.support.teaching.drill_kit import LESSONS, panel_of

#: For each drill that runs a learner's code: a mistake that its exercise knows, and moves that reveal it.
MISTAKES = {
    "01_a_process_that_dies": ("forgets", [4]),
    "02_someone_is_watching": ("not-watching", ["Kill Ann", 3]),
    "03_back_to_life": ("till-transient", ["Finish till", 3]),
    "04_who_else_must_fall": ("nobody-else", ["Kill prices", 3]),
    "05_storm_and_alarm": ("never-again", ["Close the bank", "Open the bank", 6]),
    "06_memory_that_survives": ("fresh", [4, "Kill the process", 3]),
    "07_names_not_handles": ("noted", [2, "Kill the hall", 3, "Migrate the hall", 3]),
    "09_moving_house": ("left-behind", [4]),
    "10_slow_is_not_dead": ("late", [2, "Freeze", "Next step", "Next step", "Deliver the late note", 4]),
    "11_split_in_two": ("dark", [2, "Cut off two nodes", 12]),
    "12_sale_night": ("reset", [3, ("Part", "hall"), "Crash it"]),
}


@pytest.mark.slow
@pytest.mark.parametrize("name", LESSONS)
def test_worked_solution_reaches_every_goal_and_doing_nothing_none(name, tmp_path):
    with VirtualCluster() as cluster, panel_of(name, cluster, tmp_path) as panel:
        panel.open()
        panel.make(20)
        assert not panel.reached
        assert len(panel.run.between()) >= 10
        panel.play()
        assert list(panel.reached) == [goal.title for goal in panel.drill.goals]
        assert all(panel.reached.values()), "each goal says what was measured"


@pytest.mark.full
@pytest.mark.timeout(300)
@pytest.mark.parametrize("name", LESSONS)
def test_worked_solution_reaches_every_goal_on_a_real_cluster(name, tmp_path):
    with sl.Cluster(3) as cluster, panel_of(name, cluster, tmp_path) as panel:
        assert len(panel.play().reached) == len(panel.drill.goals)


def problems(name, given, moves, folder):
    with VirtualCluster() as cluster, panel_of(name, cluster, folder, given) as panel:
        panel.open()
        panel.make(*moves)
        return Counter(customer.problem for customer in panel.run.customers if customer.problem)


@pytest.mark.slow
@pytest.mark.parametrize("name", LESSONS)
def test_typical_mistake_harms_customers(name, tmp_path):
    lesson = find_lesson(name)
    exercise = drill_of(lesson).of
    assert (exercise is not None) == (name in MISTAKES)
    if exercise is not None:
        mistake, moves = MISTAKES[name]
        (case,) = (one for one in cases(lesson) if (one.exercise.id, one.name) == (exercise, mistake))
        wrong = run_source(case.source, "<a mistake>")[case.exercise.defines]
        more = problems(name, wrong, moves, tmp_path) - problems(name, None, moves, tmp_path)
        assert more.total() >= 2


@pytest.mark.parametrize("name", LESSONS)
def test_drill_has_two_or_three_goals_with_hints(name):
    drill = drill_of(find_lesson(name))
    assert 2 <= len(drill.goals) <= 3
    assert drill.about
    assert all(goal.hint for goal in drill.goals)
