"""A teacher's drill, as the manual writes it."""

import re
from pathlib import Path

import pytest

from superlearner.teaching import Lesson
from superlearner.teaching.authoring.dry_run_main import DryRun
from superlearner.teaching.authoring.lint import problems
from superlearner.teaching.site.reading.page import Page
from superlearner.teaching.site.reading.recording import record_all
from superlearner.testing import VirtualCluster

GUIDE = (Path(__file__).parents[3] / "docs/writing-lessons.md").read_text("utf-8")
DRILL = re.search(r"## Add a drill.*?```python\n(.*?)```", GUIDE, re.DOTALL)[1]
TEXT = """\
# Own

```{code-cell} ipython3
import superlearner as sl

q = sl.lesson("50_own", sl.connect())
q.drill()
```
"""


def write(folder, drill=DRILL, text=TEXT):
    lesson = Lesson(folder / "lessons" / "50_own")
    lesson.folder.mkdir(parents=True)
    (lesson.folder / "lesson.md").write_text(text)
    if drill:
        (lesson.folder / "drill.py").write_text(drill)
    return lesson


def played(lesson):
    with VirtualCluster() as cluster:
        return list(DryRun(lesson, print, print)._drill_problems(cluster))


def test_the_manual_s_drill_is_valid_and_its_solution_reaches_its_goal(tmp_path):
    lesson = write(tmp_path)
    assert problems(lesson) == []
    assert played(lesson) == []


def test_a_solution_that_misses_its_goal_is_reported_with_the_screen(tmp_path):
    (problem,) = played(write(tmp_path, DRILL.replace('[[2, "Kill the hall"]]', "[[2]]")))
    assert re.match(r"50_own/drill.py:\d+: .*'Sell a seat twice' was not reached", problem)
    assert "served: " in problem


@pytest.mark.parametrize(
    ("changes", "problem"),
    [
        ({"drill": ""}, r"lesson.md:7: q.drill\(\) needs a drill.py"),
        ({"drill": "DRILL = 1"}, "drill.py:1: drill.py must define DRILL"),
        ({"drill": DRILL.replace("about=", 'of="hall", about=')}, "of='hall' is not an exercise"),
        ({"drill": DRILL.replace('2, "Kill the hall"', '"Kill"')}, r"drill.py:\d+: .*has the move 'Kill'"),
        ({"text": TEXT.replace("q.drill()", "")}, "no cell shows the drill"),
    ],
)
def test_mistakes_are_reported_with_their_line(tmp_path, changes, problem):
    (found,) = problems(write(tmp_path, **changes))
    assert re.search(problem, found)


@pytest.mark.slow
def test_its_page_has_the_goals_and_the_chart_of_a_play(tmp_path):
    lesson = write(tmp_path)
    recorded = record_all([lesson], print)[lesson.name]
    assert not recorded.warnings
    page = Page(lesson, recorded, [lesson]).markdown()
    assert "Can a restart harm a customer?" in page
    assert "Recorded on a simulated cluster" in page
    assert re.search(r"data-chart=.*sold twice.*: Kill the hall", page, re.DOTALL)
