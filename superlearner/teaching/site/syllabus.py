"""What the site says about a lesson: its part, topics, duration and prerequisites."""

from html import escape

from superlearner.teaching.definition.course import PART_TITLES, TOUR, number_of
from superlearner.teaching.definition.lesson import Lesson
from superlearner.teaching.definition.lesson_metadata import prerequisites, topics_and_minutes
from superlearner.teaching.site.links import page_url


def by_part(lessons: list[Lesson]) -> dict[str, list[Lesson]]:
    """Return the lessons under the title of their part."""
    parts: dict[str, list[Lesson]] = {title: [] for title in PART_TITLES.values()}
    for lesson in lessons:
        parts[PART_TITLES[1 if lesson.name == TOUR else lesson.part]].append(lesson)
    return {title: members for title, members in parts.items() if members}


def number(lesson: Lesson) -> int | None:
    """Return a lesson's number; None for an unnumbered one, such as the museum."""
    return number_of(lesson.name)


def numbered_title(lesson: Lesson) -> str:
    """Return a title such as ``21. Replicate a log``."""
    return lesson.title if number(lesson) is None else f"{number(lesson)}. {lesson.title}"


def duration(minutes: int) -> str:
    """Return a duration in words.

    >>> duration(75), duration(120), duration(150)
    ('75 min', '2 h', '2 h 30 min')
    """
    hours, rest = divmod(minutes, 60)
    if hours < 2:
        return f"{minutes} min"
    return f"{hours} h {rest} min" if rest else f"{hours} h"


def facts_html(lesson: Lesson, course: list[Lesson], root: str = "", *, is_whole: bool = True) -> str:
    """Return a lesson's topics, duration and prerequisites. `root` leads from the page to the site's root.

    Only the whole lesson has a duration.
    """
    topics, minutes = topics_and_minutes(lesson)
    links = [
        f'<a href="{root}{page_url(other)}" title="{escape(other.title)}">{number(other)}</a>'
        for other in prerequisites(lesson, course)
    ]
    after = f"after {'lessons' if len(links) > 1 else 'lesson'} {' and '.join(links)}" if links else ""
    effort = " · ".join(filter(None, [duration(minutes) if minutes and is_whole else "", after]))
    return (
        f'<p class="facts"><span class="topics">{escape(", ".join(topics))}</span> '
        f'<span class="effort">{effort}</span></p>'
    )
