"""A lesson's topics, duration and prerequisites."""

from __future__ import annotations

from collections.abc import Sequence

from superlearner.teaching.definition.course import BUILDS_ON, number_of
from superlearner.teaching.definition.lesson import InvalidLesson, Lesson
from superlearner.teaching.definition.lesson_text import UnreadableOptions, front_matter


def topics_and_minutes(lesson: Lesson) -> tuple[list[str], int | None]:
    """Return what the front matter says under ``lesson``; both are optional.

    Raises
    ------
    InvalidLesson
        If it has another shape.
    """
    try:
        about = front_matter(lesson.text()).get("lesson") or {}
    except (UnreadableOptions, AttributeError):  # the latter: YAML that is not a mapping
        about = None
    if isinstance(about, dict):
        topics = about.get("topics", [])
        minutes = about.get("minutes")
        if isinstance(topics, list) and (minutes is None or (type(minutes) is int and minutes > 0)):
            return [str(topic) for topic in topics], minutes
    raise InvalidLesson(
        f"{lesson.place('lesson.md', 'lesson:')}: the front matter cannot be read. It must be YAML, as in "
        "`lesson: {topics: [queues, backpressure], minutes: 30}`."
    )


def prerequisites(lesson: Lesson, course: Sequence[Lesson]) -> list[Lesson]:
    """Return the lessons of `course` that a lesson builds on directly."""
    numbers = BUILDS_ON.get(lesson.name, ())
    if lesson.part == 1:
        numbers = ((number_of(lesson.name) or 0) - 1,)
    return [other for other in course if other.part is not None and number_of(other.name) in numbers]
