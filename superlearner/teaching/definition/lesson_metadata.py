"""What a lesson's front matter says about it, for the Course panel and the site."""

from __future__ import annotations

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
