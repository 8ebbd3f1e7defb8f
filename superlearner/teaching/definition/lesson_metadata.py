"""A lesson's topics, duration and prerequisites."""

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
        header: object = front_matter(lesson.text())
    except UnreadableOptions as error:
        raise _unreadable(f"{lesson.name}/lesson.md:{error.line + 2}", error.problem) from None
    about = (header.get("lesson") or {}) if isinstance(header, dict) else header
    if not isinstance(about, dict):
        raise _unreadable(lesson.place("lesson.md", "lesson:"), f"{about!r} is not a mapping")
    topics = about.get("topics", [])
    minutes = about.get("minutes")
    if not isinstance(topics, list):
        raise _unreadable(lesson.place("lesson.md", "topics:"), f"topics must be a list, not {topics!r}")
    if minutes is not None and (type(minutes) is not int or minutes <= 0):
        problem = f"minutes must be a whole number above 0, not {minutes!r}"
        raise _unreadable(lesson.place("lesson.md", "minutes:"), problem)
    return [str(topic) for topic in topics], minutes


def _unreadable(place: str, problem: str) -> InvalidLesson:
    return InvalidLesson(
        f"{place}: the front matter cannot be read: {problem}. It must be YAML, as in "
        "`lesson: {topics: [queues, backpressure], minutes: 30}`."
    )


def prerequisites(lesson: Lesson, course: Sequence[Lesson]) -> list[Lesson]:
    """Return the lessons of `course` that a lesson builds on directly."""
    numbers = BUILDS_ON.get(lesson.name, ())
    if lesson.part == 1:
        numbers = ((number_of(lesson.name) or 0) - 1,)
    return [other for other in course if other.part is not None and number_of(other.name) in numbers]
