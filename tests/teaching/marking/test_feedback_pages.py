"""A feedback page replaces only an outdated one of the same student, and never contradicts their mark."""

import re
from dataclasses import replace
from pathlib import Path

import pytest

from superlearner.teaching.definition.lesson import find_lesson
from superlearner.teaching.marking.marks import Mark
from superlearner.teaching.marking.pages import Pages
from superlearner.teaching.submissions.files import Outline
from superlearner.teaching.submissions.platforms import Student
from tests.support.teaching.made_marks import ANN, BOB, marked

LESSON = find_lesson("01")
OTHER_LESSON = find_lesson("02")


def write_pages(folder: Path, *marks: Mark, lesson=LESSON, has_roster=False) -> Pages:
    pages = Pages(folder, lesson, has_roster=has_roster)
    for one in marks:
        pages.write(one, one.grades)
    return pages


def totals(folder: Path) -> list[str]:
    """Return the total that each page shows, if any, in the order of their names."""
    paths = sorted(folder.glob("*.html"), key=lambda path: path.name.lower())
    return ["".join(re.findall(r"(\d) of 3 points", path.read_text("utf-8"))) for path in paths]


@pytest.mark.parametrize(
    ("first", "second", "shown"),
    [
        (marked(ANN, 3), marked(ANN, 0, file="again.py"), ["0"]),
        (marked(ANN, None), marked(replace(ANN, attempt=901), 1), ["1"]),
        (marked(ANN, 0), marked(ANN, None), ["0", ""]),
        (marked(Student("a-b"), 3), marked(Student("a_b"), 1), ["3", "1"]),
        (marked(Student("work"), 3, file="a/work.py"), marked(Student("work"), 1, file="a\\work.py"), ["1"]),
    ],
)
def test_a_later_run_replaces_a_page_only_with_its_mark(first, second, shown, tmp_path):
    write_pages(tmp_path, first)
    write_pages(tmp_path, second)
    assert totals(tmp_path) == shown


@pytest.mark.parametrize(("total", "rows"), [(2, [("First", "0 of 1"), ("Second", "2 of 2")]), (None, [])])
def test_a_page_shows_the_points_of_each_exercise(total, rows, tmp_path):
    write_pages(tmp_path, marked(ANN, total))
    [page] = tmp_path.glob("*.html")
    assert re.findall(r"<td>(.*?)</td><td>(.*?)</td>", page.read_text("utf-8")) == rows


def test_namesakes_in_one_run_get_a_page_each(tmp_path):
    write_pages(tmp_path, marked(Student("Ann"), 1), marked(Student("Ann"), 2), marked(Student("ann"), 3))
    assert totals(tmp_path) == ["1", "2", "3"]
    assert (tmp_path / "ann_3.html").exists()


@pytest.mark.parametrize(("lesson", "shown"), [(LESSON, ["3"]), (OTHER_LESSON, ["1", "3"])])
def test_a_page_without_a_record_is_recognised_by_its_title(lesson, shown, tmp_path):
    write_pages(tmp_path, marked(ANN, 1), lesson=lesson)
    [page] = tmp_path.glob("*.html")
    page.write_bytes(page.read_bytes().partition(b"<!--")[0])
    write_pages(tmp_path, marked(ANN, 3))
    assert totals(tmp_path) == shown


def test_moodle_gets_the_pages_of_its_participants_marks(tmp_path):
    ann = Student("Ann", "17", platform="moodle")
    write_pages(tmp_path, marked(ann, 1), marked(BOB, 2), marked(Student("Default", platform="moodle"), 2))
    write_pages(tmp_path, marked(ann, 3))
    write_pages(tmp_path, marked(ann, None))
    assert totals(tmp_path / "moodle" / LESSON.name) == ["3"]


@pytest.mark.parametrize(
    ("overruled", "declined", "shown"), [(["Ann"], [], ["3", "", ""]), ([], ["Ann"], ["3", "2", ""])]
)
def test_only_totals_that_are_not_the_mark_are_withdrawn(overruled, declined, shown, tmp_path):
    write_pages(tmp_path, marked(Student("Ann"), 3), lesson=OTHER_LESSON)
    write_pages(tmp_path, marked(Student("Ann", attempt=2), 2))
    pages = write_pages(tmp_path, marked(Student("Ann", attempt=1), 1), marked(BOB, 0))
    pages.withdraw_totals(overruled, declined)
    assert totals(tmp_path) == [*shown, "0"]
    for path in tmp_path.glob("*.html"):
        page = path.read_text("utf-8")
        assert bool(re.search(r"<td>\d of \d", page)) != ("in the gradebook" in page)


@pytest.mark.parametrize("outline", [Outline(), Outline(is_solution=True, other_lesson="02")])
@pytest.mark.parametrize(("has_roster", "total", "shown"), [(True, 0, ""), (True, 1, "1"), (False, 0, "0")])
def test_a_zero_is_not_shown_if_another_project_may_replace_it(outline, has_roster, total, shown, tmp_path):
    mark = marked(ANN, total)
    mark = replace(mark, submission=replace(mark.submission, outline=outline))
    write_pages(tmp_path, mark, has_roster=has_roster)
    assert totals(tmp_path) == [shown]
