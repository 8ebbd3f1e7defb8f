import re
import subprocess
import sys
from pathlib import Path

import pytest

from superlearner.teaching.definition.lesson import (
    InvalidLesson,
    Lesson,
    LessonNotFound,
    describe,
    find_lesson,
    find_lessons,
    lessons_folder,
    solved,
    starter,
)
from superlearner.teaching.definition.lesson_files import LESSONS_VARIABLE

ROOT = Path(__file__).parents[3]
LESSONS = ROOT / "lessons"

CELL = """\
x = 1
### BEGIN SOLUTION
y = 2
### END SOLUTION
### BEGIN STARTER
# y = ...
#
# # a remark
### END STARTER
z = 3"""


def test_starter_replaces_solution():
    assert starter(CELL) == "x = 1\ny = ...\n\n# a remark\nz = 3"
    assert solved(CELL) == "x = 1\ny = 2\nz = 3"


def test_a_cell_without_markers_is_left_as_it_is():
    assert starter("a\n\nb") == solved("a\n\nb") == "a\n\nb"


@pytest.mark.parametrize(
    "source",
    [
        "### BEGIN SOLUTION\nx",
        "x\n### END SOLUTION",
        "### BEGIN SOLUTION\n### BEGIN STARTER\n### END STARTER\n### END SOLUTION",
        "### BEGIN SOLUTION\n### END STARTER",
        "### BEGIN STARTER\nx = 1\n### END STARTER",
    ],
)
def test_mismatched_markers_are_rejected(source):
    with pytest.raises(InvalidLesson):
        starter(source)


def make_lesson(folder: Path, name: str = "07_seven") -> Path:
    (folder / name).mkdir(parents=True)
    (folder / name / "lesson.md").write_text("# Seven\n")
    return folder


def test_lessons_are_found_from_a_subfolder(tmp_path):
    folder = make_lesson(tmp_path / "lessons")
    (tmp_path / "notebooks" / "deeper").mkdir(parents=True)
    assert lessons_folder(tmp_path / "notebooks" / "deeper") == folder
    assert (
        find_lesson("07", tmp_path / "notebooks")
        == find_lesson("07_seven", tmp_path)
        == Lesson(folder / "07_seven")
    )


def test_the_environment_variable_wins(tmp_path, monkeypatch):
    monkeypatch.setenv(LESSONS_VARIABLE, str(make_lesson(tmp_path / "elsewhere")))
    assert find_lesson("07_seven", ROOT).folder == tmp_path / "elsewhere" / "07_seven"


def test_variable_without_lessons_is_named_in_error(tmp_path, monkeypatch):
    monkeypatch.setenv(LESSONS_VARIABLE, str(tmp_path))
    with pytest.raises(LessonNotFound, match=LESSONS_VARIABLE):
        lessons_folder()


def test_packaged_lessons_are_found(tmp_path):
    assert lessons_folder(tmp_path) == LESSONS
    assert find_lesson("01", tmp_path).folder == LESSONS / "01_a_process_that_dies"


def write_text_of_another_course(folder: Path) -> None:
    folder.mkdir(parents=True)
    (folder / "lesson.md").write_text("# Variables\n\nA variable is a name for a value.\n")


def test_other_course_in_parent_folder_is_skipped(tmp_path):
    write_text_of_another_course(tmp_path / "lessons" / "variables")
    (tmp_path / "superlearner").mkdir()
    assert lessons_folder(tmp_path / "superlearner") == LESSONS


def test_other_course_does_not_shadow_lesson_requested_by_name(tmp_path):
    write_text_of_another_course(tmp_path / "lessons" / "01_variables")
    assert lessons_folder(tmp_path) == tmp_path / "lessons"
    assert find_lesson("01_a_process_that_dies", tmp_path).folder.parent == LESSONS


def test_incomplete_installation_lists_searched_paths(tmp_path, monkeypatch):
    monkeypatch.setitem(lessons_folder.__globals__, "course_folder", lambda: tmp_path / "package")
    with pytest.raises(LessonNotFound, match=r"above .*set SUPERLEARNER_LESSONS"):
        lessons_folder(tmp_path)


def test_an_unknown_lesson_lists_the_known_ones(tmp_path):
    make_lesson(tmp_path / "lessons")
    with pytest.raises(LessonNotFound, match="07_seven"):
        find_lesson("98", tmp_path)


def test_a_lesson_without_checks_has_no_questions(tmp_path):
    lesson = Lesson(make_lesson(tmp_path) / "07_seven")
    assert lesson.questions() == {}
    assert describe(lesson) == {"name": "07_seven", "title": "Seven", "exercises": 0, "predictions": 0}


def test_a_check_module_without_questions_is_refused(tmp_path):
    lesson = Lesson(make_lesson(tmp_path) / "07_seven")
    (lesson.folder / "check.py").write_text("")
    with pytest.raises(InvalidLesson, match="QUESTIONS"):
        lesson.questions()


def test_asking_for_the_solution_of_an_unknown_exercise_is_refused(tmp_path):
    with pytest.raises(InvalidLesson, match="exercise-none"):
        Lesson(make_lesson(tmp_path) / "07_seven").solution("none")


def test_the_repository_has_its_first_lesson():
    assert "01_a_process_that_dies" in [lesson.name for lesson in find_lessons(LESSONS)]


@pytest.mark.slow
def test_importing_the_lessons_loads_none_of_the_lab():
    code = "import superlearner.teaching, sys; print(*sys.modules)"
    done = subprocess.run([sys.executable, "-c", code], capture_output=True, text=True, check=True, cwd=ROOT)
    assert not {"jupytext", "nbformat", "IPython", "ipywidgets"} & set(done.stdout.split())


def test_title_is_first_heading_and_not_a_code_comment(tmp_path):
    folder = make_lesson(tmp_path) / "07_seven"
    (folder / "lesson.md").write_text("---\n# a: b\n---\n```{code-cell}\n# install\n```\n\n#  Eight \n")
    assert Lesson(folder).title == "Eight"


def test_wrongly_encoded_lesson_is_reported_and_skipped(tmp_path):
    folder = make_lesson(tmp_path) / "07_seven"
    (folder / "lesson.md").write_text("# Zähler\n", encoding="cp1252")
    assert "07_seven/lesson.md:1: this is not UTF-8" in describe(Lesson(folder))["title"]


def test_a_mistake_in_a_check_module_is_named_with_its_line(tmp_path):
    lesson = Lesson(make_lesson(tmp_path) / "07_seven")
    (lesson.folder / "check.py").write_text("x = 1\ny = x / 0\n")
    with pytest.raises(InvalidLesson, match=r"07_seven/check\.py:2: ZeroDivisionError"):
        lesson.questions()
    (lesson.folder / "check.py").write_text("x = 1\n\ny = (\n")
    assert "07_seven/check.py:3: SyntaxError" in describe(lesson)["title"]


def test_check_module_can_import_its_siblings(tmp_path):
    for name in ("07_seven", "08_eight"):
        make_lesson(tmp_path, name)
        (tmp_path / name / "shared.py").write_text(f"NAME = {name!r}\n")
        (tmp_path / name / "check.py").write_text(
            "from shared import NAME\nfrom superlearner.teaching import Recall\n"
            "QUESTIONS = (Recall(NAME, '', {}, '', ''),)\n"
        )
        assert list(Lesson(tmp_path / name).questions()) == [name]


@pytest.mark.parametrize("number", [f"{number:02}" for number in range(1, 26)])
def test_a_lesson_opens_with_goals_and_ends_with_sources(number):
    text = find_lesson(number, ROOT).text()
    opening = text.partition("```{code-cell}")[0]
    goals = opening.partition("**After this lesson you can:**\n\n")[2].partition("\n\n")[0]
    assert goals.startswith("- ")

    heading, _, ending = text.rpartition("\n## ")[2].partition("\n")
    sources = ending.split("\n- ")[1:]
    assert heading == "Further reading"
    assert sources
    for source in sources:
        _, *after_link = re.split(r"\]\(https?://\S+\)", source, maxsplit=1)
        assert after_link, f"This source has no link: {source}"
        assert after_link[0].strip(" .\n"), f"This source has no sentence: {source}"
