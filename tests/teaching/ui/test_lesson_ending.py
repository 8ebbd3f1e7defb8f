"""The card at the end of a lesson, and its link to the next one."""

from pathlib import Path

import pytest

from superlearner.teaching.authoring.figures import DARK_THEME
from superlearner.teaching.definition.lesson import Lesson
from superlearner.teaching.learner.progress import Progress
from superlearner.teaching.questions import Questions
from superlearner.teaching.ui.ending import next_lesson

LESSONS = Path(__file__).parents[3] / "lessons"
CHECK = """\
from superlearner.teaching import Recall
QUESTIONS = (Recall("sum", "1 + 1?", {"two": "2", "three": "3"}, right="two", why="Count."),)
"""


@pytest.mark.parametrize(
    ("name", "following"),
    [
        ("01_a_process_that_dies", "02_someone_is_watching"),
        ("12_sale_night", "build_a_service"),
        ("build_a_service", "13_write_a_supervisor"),
        ("25_two_clerks", "design_numbers"),
        ("design_stream", "design_failover"),
        ("design_review", "break_it"),
        ("museum", "pager"),
    ],
)
def test_the_course_leads_through_all_parts(name, following):
    assert next_lesson(Lesson(LESSONS / name)) == Lesson(LESSONS / following)


def test_a_teachers_lessons_lead_to_each_other(tmp_path):
    for name, text in {"25_first": b"# First", "26_draft": b"\xff", "27_last": b"# <Last>"}.items():
        (tmp_path / name).mkdir()
        (tmp_path / name / "lesson.md").write_bytes(text)
        (tmp_path / name / "check.py").write_text(CHECK)
    first = Questions(Lesson(tmp_path / "25_first"), Progress()).progress()
    assert '<a href="27_last.ipynb" data-lesson="27_last"><b>Next lesson:</b> &lt;Last&gt;' in first.html
    assert "Next lesson: <Last> (27_last.ipynb)" in first.text
    assert "You have 1 step left." in first.html

    q = Questions(Lesson(tmp_path / "27_last"), Progress())
    q.recall("sum", "two")
    assert "You have finished this lesson.</b> It is the last one." in q.progress().html
    assert "<a " not in q.progress().html


def test_every_figure_of_the_course_has_a_dark_theme():
    figures = list(LESSONS.glob("*/figures/*.svg"))
    assert figures
    assert [path.name for path in figures if DARK_THEME not in path.read_text("utf-8")] == []
