"""Moves other than a drill's solution: near misses reach no goal, and other routes do."""

import pytest

from superlearner.teaching.authoring.selftest import cases
from superlearner.teaching.definition.exercise_script import run_source
from superlearner.teaching.definition.lesson import find_lesson
from superlearner.testing import VirtualCluster
from tests.support.teaching.drill_kit import panel_of

SAVE, PROCESS, SANDBOX, NODE = "Take a checkpoint", "Kill the process", "Kill the sandbox", "Kill the node"
LINK = "Link to the hall"
#: A lesson, the moves, and the measured sentence of each goal that they reach.
PLAYS = {
    "no checkpoint": ("01", [2, PROCESS, 2, SANDBOX, 2, NODE], {}),
    "checkpoint after the loss": ("01", [2, PROCESS, 2, SAVE, 2, SANDBOX], {}),
    "linked hall dies": ("02", [LINK, "Kill the hall", 2], {}),
    "linked payer dies": ("02", [LINK, "Kill Cid"], {"Throw Bob out": "One kill ended 4 processes."}),
    "receipt only fails": ("03", ["Kill receipt", "Finish gong", "Kill till", 6], {}),
    "gong was never down": ("03", ["Finish till 4 times", 6, "Kill till"], {}),
    "last in the list": ("04", [2, "Kill till", "Kill visitors", 2], {}),
    "short outage": ("05", ["Kill the adapter", "Close the bank", "Open the bank", 12], {}),
    "no reply is lost": (
        "06",
        [2, PROCESS, ("Customers", "retry with a key"), 2, SANDBOX, NODE, PROCESS],
        {},
    ),
}


@pytest.mark.full
@pytest.mark.parametrize("play", PLAYS)
def test_moves_reach_only_the_goals_that_they_bring_about(play, tmp_path):
    number, moves, expected = PLAYS[play]
    with VirtualCluster() as cluster, panel_of(find_lesson(number).name, cluster, tmp_path) as panel:
        panel.open()
        panel.make(*moves, 1)
        assert panel.is_open
        assert panel.reached == expected


@pytest.mark.full
@pytest.mark.parametrize("mistake", ["never-again", "no-growth"])
def test_adapter_without_a_backoff_reaches_no_goal_that_explains_one(mistake, tmp_path):
    lesson = find_lesson("05")
    (case,) = (one for one in cases(lesson) if one.name == mistake)
    adapter = run_source(case.source, "<a mistake>")["PatientCards"]
    kill = "Kill the adapter"
    with VirtualCluster() as cluster, panel_of(lesson.name, cluster, tmp_path, adapter) as panel:
        panel.open()
        panel.make(2, "Close the bank", 17, kill, 2, kill, 2, kill, "Open the bank", 4, kill, 1)
        assert panel.is_open
        assert not panel.reached
