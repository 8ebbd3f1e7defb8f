"""A teacher's lesson keeps working when the course takes its number, and the two are never confused."""

import json
import re
import zipfile
from pathlib import Path

import pytest
from click.testing import CliRunner

from superlearner.cli.app import main
from superlearner.teaching import Progress
from superlearner.teaching.authoring.new_lesson import create_lesson
from superlearner.teaching.definition.course import FIRST_OWN_NUMBER, course_folder, number_of, short_name
from superlearner.teaching.definition.lesson import Lesson, all_lessons, find_lesson, find_lessons
from superlearner.teaching.definition.lesson_files import notebook_files
from superlearner.teaching.learner.progress import Entry
from superlearner.teaching.site.outline import outline
from superlearner.teaching.submissions.files import Handout
from superlearner.teaching.ui.classroom import Classroom
from superlearner.teaching.ui.course_map import progress

NUMBERED = [lesson for lesson in find_lessons(course_folder() / "lessons") if number_of(lesson.name)]
NEWEST = NUMBERED[-1]
NUMBER = short_name(NEWEST.name)
OWN = f"{NUMBER}_seats"
#: The lowest number that an earlier release gave to a teacher's lesson.
FIRST_SHARED = 25


def lessons(*arguments: str) -> str:
    done = CliRunner().invoke(main, ["lessons", *arguments])
    assert done.exit_code == 0, done.output
    return done.stdout


@pytest.fixture(params=["in the teacher's folder", "added by a student"])
def own(request, tmp_path, monkeypatch) -> Lesson:
    """A lesson with the number of the course's newest."""
    monkeypatch.setenv("SUPERLEARNER_PROGRESS", str(tmp_path / "progress.json"))
    (tmp_path / "teacher").mkdir()
    monkeypatch.chdir(tmp_path / "teacher")
    created = create_lesson("Seats")
    folder = created.rename(created.with_name(OWN))
    text = folder / "lesson.md"
    text.write_text(text.read_text("utf-8").replace(created.name, OWN), "utf-8")
    if request.param == "added by a student":
        monkeypatch.chdir(tmp_path)
        lessons("add", str(folder), "--into", "notebooks")
    return find_lesson(OWN)


def test_the_course_leaves_the_numbers_of_new_lessons_alone(tmp_path):
    assert number_of(NEWEST.name) < FIRST_OWN_NUMBER == number_of(create_lesson("Seats", tmp_path).name)


@pytest.mark.parametrize("lesson", NUMBERED, ids=lambda lesson: lesson.name)
def test_the_course_does_not_rely_on_a_number_that_a_teacher_may_have(lesson):
    assert set(re.findall(r'sl\.lesson\("(\w+)"', lesson.text())) == {lesson.name}
    if number_of(lesson.name) >= FIRST_SHARED:  # teachers were told to begin a figure's name with the number
        figures = [Path(name).name for name in notebook_files(lesson) if name.startswith("figures/")]
        assert [name for name in figures if not name.startswith(lesson.name)] == []


def test_the_number_means_the_teachers_lesson_and_the_name_means_ours(own):
    assert (find_lesson(NUMBER), find_lesson(NEWEST.name)) == (own, NEWEST)
    assert "class SmallHall" in lessons("starter", NUMBER)
    lessons("pack", NUMBER, "--with-solutions")
    with zipfile.ZipFile(f"{OWN}.zip") as package:
        assert f"{OWN}/lesson.md" in package.namelist()


def test_a_notebook_that_opens_the_number_belongs_to_the_teachers_lesson(own):
    theirs = Handout.of(own)
    ours = Handout.of(NEWEST)
    for handout in (theirs, ours):
        found = [handout.lesson_of(f'q = sl.lesson("{name}")', "") for name in (NUMBER, OWN, NEWEST.name)]
        assert found == [OWN, OWN, NEWEST.name]


def test_a_number_that_nobody_shares_names_our_lesson():
    assert Handout.of(NEWEST).lesson_of(f'q = sl.lesson("{NUMBER}")', "") == NEWEST.name


def test_the_panel_lists_the_teachers_lesson_apart(own):
    both = [lesson for lesson in all_lessons() if short_name(lesson.name) == NUMBER]
    parts = outline(both, simulated=True)["parts"]
    keys = [[one["progressKey"] for one in part["notebooks"] if one["role"] == "lesson"] for part in parts]
    assert keys == [[NEWEST.name], [OWN]]


@pytest.mark.slow
def test_progress_and_the_class_report_keep_both_apart(own):
    Progress().note(OWN, "hall", Entry(outcome="passed"))
    Progress().note(NEWEST.name, "hall", Entry(outcome="wrong"))
    progress().to_csv("ann.csv")

    steps = json.loads(lessons("class", "ann.csv", "--json"))["steps"]
    assert {step["lesson"]: step["done"] for step in steps} == {OWN: 1, NEWEST.name: 0}
    chart = Classroom(["ann.csv"])._plot()
    assert set(chart.series[0].x) == {f"{OWN} hall", f"{NEWEST.name} hall"}


def test_the_course_map_shows_all_digits_of_a_number(tmp_path):
    created = create_lesson("Seats", tmp_path)
    created.rename(created.with_name("101_seats"))
    assert "101  Seats" in repr(progress(tmp_path / "lessons"))
