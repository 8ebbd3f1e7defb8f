"""The notes for teachers: each page is complete, and its generated sections are up to date."""

import re

import pytest

from superlearner.teaching import Exercise
from tests.support.project.lesson_notes import LESSONS, NOTES, cell, page, page_of
from tests.support.teaching.lesson_kit import refresh_advice

WITH_NOTES = [lesson for lesson in LESSONS if page_of(lesson).exists()]


def test_every_numbered_lesson_has_a_page():
    assert [lesson.name for lesson in LESSONS if lesson.part and lesson not in WITH_NOTES] == []


def test_every_page_belongs_to_a_lesson():
    assert set(NOTES.iterdir()) == {page_of(lesson) for lesson in WITH_NOTES}


@pytest.mark.slow_after(8)
@pytest.mark.parametrize("lesson", WITH_NOTES, ids=lambda lesson: lesson.name)
def test_a_page_is_complete_and_up_to_date(lesson):
    text = page_of(lesson).read_text("utf-8")
    assert page(lesson, text) == text, refresh_advice(lesson.name)

    _, *parts = re.split(r"^## (.+)$", text, flags=re.MULTILINE)
    sections = dict(zip(parts[::2], parts[1::2], strict=True))
    assert sections.keys() >= {"Goals", "Timing", "Show in class", "Discussion", "Exam question"}
    assert "**Answer.**" in sections["Exam question"]
    for question in lesson.questions().values():
        if isinstance(question, Exercise):
            for mistake in question.mistakes:
                assert cell(mistake.message) in sections["Common mistakes"]


def test_feedback_stays_text_in_a_table():
    assert cell("Is `a | b_c` < 2 * n?") == r"Is `a \| b_c` \< 2 \* n?"
