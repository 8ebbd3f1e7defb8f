"""The map of the course: what is done, and the same as a table."""

import csv
import re
import shutil
from itertools import pairwise
from pathlib import Path

import pytest

import superlearner as sl
from superlearner.teaching import Progress
from superlearner.teaching.definition.course import RAFT_ROUTE
from superlearner.teaching.definition.lesson import Lesson, find_lesson
from superlearner.teaching.ui.course_map import CourseMap


def test_map_counts_completed_steps_and_correct_first_predictions():
    progress, name = Progress(), find_lesson("02").name
    progress.checked(name, "unwatched", "wrong", sure="certain")
    progress.checked(name, "unwatched", "passed")  # tried again
    progress.checked(name, "late", "passed", sure="guess")
    progress.checked(name, "hall", "wrong")
    line = next(line for line in repr(sl.progress()).splitlines() if "Someone is watching" in line)
    assert "2 of 6" in line
    assert "1 of 2 predicted correctly" in line
    assert f'href="{name}.ipynb"' in sl.progress()._repr_html_()
    assert ">The outage museum</a>" in sl.progress()._repr_html_(), "it has no number"


def test_an_instructor_gets_a_row_for_each_question(tmp_path):
    Progress().checked(find_lesson("02").name, "late", "wrong", sure="certain")
    sl.progress().to_csv(tmp_path / "ann.csv")
    with (tmp_path / "ann.csv").open() as file:
        rows = {(row["lesson"][:2], row["question"]): row for row in csv.DictReader(file)}
    late = rows["02", "late"]
    assert (late["kind"], late["done"], late["first"], late["sure"], late["tries"]) == (
        "prediction",
        "True",
        "wrong",
        "certain",
        "1",
    )
    assert rows["02", "hall"]["outcome"] == "not tried"


def test_the_map_lists_both_parts_and_then_a_teachers_lessons(tmp_path):
    first = find_lesson("01")
    others = [
        Lesson(shutil.copytree(first.folder, tmp_path / name)) for name in ("13_own", "13_write_a_supervisor")
    ]
    shown = CourseMap([first, *others], Progress())
    lines = [line[:8].strip() for line in repr(shown).splitlines()]
    assert lines == ["Part one", "· 01  A", "Part two", "· 13  A", "More", "· 13  A"]
    html = shown._repr_html_()
    assert (
        html.index("Part two")
        < html.index("13_write_a_supervisor")
        < html.index("More")
        < html.index("13_own")
    )


@pytest.mark.slow
def test_the_map_and_the_manual_give_the_short_route_to_raft():
    shown = sl.progress()
    assert "The short route is 01 → 15 → 21 → 22." in repr(shown)
    assert re.findall(r'href="(\w+)', shown._repr_html_().partition("short route")[2]) == list(RAFT_ROUTE)
    manual = (Path(__file__).parents[3] / "docs/lessons.md").read_text("utf-8")
    section = manual.partition("### The short route to Raft")[2].partition("\n#")[0]
    assert re.findall(r"`(\d\d_\w+)`", section) == list(RAFT_ROUTE)


def test_each_lesson_of_the_short_route_links_to_the_next():
    for name, following in pairwise(RAFT_ROUTE):
        text = (find_lesson(name).folder / "lesson.md").read_text("utf-8")
        assert following in re.findall(r"^Next .*\((\w+)\.ipynb\)$", text, re.MULTILINE)
