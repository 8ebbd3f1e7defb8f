"""A teacher's syllabus: which lessons belong to which week. It orders the course, and never restricts it.

`syllabus_file` reads and stores it.
"""

import datetime as dt
import re
from collections.abc import Iterable
from dataclasses import replace

from superlearner._util.immutable import immutable
from superlearner.teaching.definition.course import BUILDS_ON, TOUR, is_called, number_of, short_name

#: The heading of the lessons that a syllabus does not list, and the note on one that a learner does not have.
OTHER_LESSONS = "Other lessons"
NOT_ADDED = "not added yet"
#: The Course panel's quizzes, which a syllabus can list like lessons, with their titles.
QUIZZES = {
    f"quiz_{when}_part_{part}": f"Quiz {when} part {part}"
    for part in (1, 2, 3)
    for when in ("before", "after")
}


def section_number(heading: str) -> int | None:
    """Return the number with which a section's heading begins, if any.

    >>> section_number("10. Figure 8"), section_number("Further reading")
    (10, None)
    """
    match = re.match(r"([0-9]{1,3})\. ", heading)
    return int(match[1]) if match else None


@immutable
class Listed:
    """A lesson in a week."""

    #: Its name or its number.
    name: str
    #: The line of the syllabus, counted from 1.
    line: int = 0
    #: The numbers of the sections that the week sets; None for the whole notebook.
    sections: range | None = None

    @property
    def title(self) -> str:
        """What stands in for the title, if the lesson has not been added.

        >>> Listed("50_a_full_queue").title, Listed("50").title
        ('A full queue', 'Lesson 50')
        """
        if self.name.isdecimal():
            return f"Lesson {self.name}"
        words = self.name if number_of(self.name) is None else self.name.removeprefix(short_name(self.name))
        return words.replace("_", " ").strip().capitalize() or self.name


@immutable
class Week:
    """One week. Its date is only shown."""

    title: str
    lessons: tuple[Listed, ...]
    date: dt.date | None = None
    note: str = ""

    @property
    def day(self) -> str:
        """The date in words, such as ``1 Feb 2027``; empty without one."""
        return f"{self.date.day} {self.date:%b %Y}" if self.date else ""


@immutable
class Syllabus:
    """The weeks of a course."""

    weeks: tuple[Week, ...]

    def among(self, names: Iterable[str]) -> Syllabus:
        """Return this syllabus with the full name of each lesson that is among `names`; the others stay as written.

        A number that a teacher's lesson shares with one of ours means the teacher's. Unless the tour is listed, it
        opens the first week.
        """
        known = sorted(names, key=lambda name: name in BUILDS_ON or name in QUIZZES)

        def resolved(one: Listed) -> Listed:
            matches = (name for name in known if name not in QUIZZES and is_called(name, one.name))
            return replace(one, name=next(matches, one.name))

        weeks = [replace(week, lessons=tuple(map(resolved, week.lessons))) for week in self.weeks]
        if TOUR in known and all(one.name != TOUR for week in weeks for one in week.lessons):
            weeks[0] = replace(weeks[0], lessons=(Listed(TOUR), *weeks[0].lessons))
        return Syllabus(tuple(weeks))

    def order(self) -> dict[str, Listed]:
        """Return the lessons by name, in the order in which they are taken. A shared one begins in its first week."""
        first: dict[str, Listed] = {}
        for week in self.weeks:
            for one in week.lessons:
                first.setdefault(one.name, one)
        return first
