"""The directed runs of lesson 21 reach their situations, whatever the messages of a correct solution look like."""

from dataclasses import replace

import pytest

from superlearner.teaching.definition.exercise_script import run_source, standalone
from superlearner.teaching.definition.lesson import find_lesson
from tests.support.teaching.judge_solution import LESSONS, cell_in, corpus

pytestmark = pytest.mark.slow

LESSON = find_lesson("21", LESSONS)
STAGES = ("append", "commit", "restart", "backtrack")


def missed(id, cell=None):
    """Return the titles of the stories that a solution fails, or does not follow to their end."""
    suite = LESSON.module("check.py").suite(STAGES.index(id) + 1, runs=0)
    given = run_source(standalone(LESSON, id, cell=cell), "<cell>")[LESSON.questions()[id].defines]
    titles = []
    for scenario in suite.scenarios:
        scenario.script(run := replace(suite.network(given), **scenario.options).run())
        if run.violation or "not reached" in run.memo["record"].features:
            titles.append(scenario.title)
    return titles


def test_the_worked_solution_follows_every_story():
    assert missed("backtrack") == []


@pytest.mark.full
@pytest.mark.parametrize(
    "path",
    [path for path in corpus("21") if path.name.startswith("correct_")],
    ids=lambda path: f"{path.parent.name}-{path.stem}",
)
def test_each_correct_solution_follows_every_story(path):
    assert missed(path.parent.name, cell_in(path)) == []
