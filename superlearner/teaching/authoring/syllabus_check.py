"""Compares a syllabus with the lessons that exist, and installs it."""

from collections.abc import Iterator, Sequence
from pathlib import Path

from superlearner._util import new_files
from superlearner._util.immutable import immutable
from superlearner.errors.base import did_you_mean
from superlearner.teaching.definition.course import DASHBOARD, FIRST_OWN_NUMBER, number_of
from superlearner.teaching.definition.lesson import Lesson
from superlearner.teaching.definition.lesson_metadata import prerequisites
from superlearner.teaching.definition.lesson_text import prose
from superlearner.teaching.definition.syllabus import QUIZZES, Syllabus, section_number
from superlearner.teaching.definition.syllabus_file import (
    InvalidSyllabus,
    installed_path,
    parse,
    read_bounded,
    refuse_lost_text,
)


@immutable
class CheckedSyllabus:
    """A syllabus without mistakes."""

    syllabus: Syllabus
    #: Its file, as it was when it was checked.
    content: bytes
    warnings: tuple[str, ...]


def is_syllabus(path: Path) -> bool:
    """Return whether a file is meant to be a syllabus, also if an editor on Windows has appended ``.txt``."""
    return not path.is_dir() and path.name.lower().removesuffix(".txt").endswith((".yaml", ".yml"))


def check_syllabus(path: Path, lessons: Sequence[Lesson]) -> CheckedSyllabus:
    """Read a syllabus for these lessons. A teacher's lesson may be missing, since it can be added later.

    Raises
    ------
    InvalidSyllabus
        If it cannot be read, or has a mistake.
    """
    try:
        content = read_bounded(path)
    except OSError as error:
        raise InvalidSyllabus(f"{path} cannot be read: {error.strerror}.") from None
    syllabus = parse(content, str(path))
    refuse_lost_text(content, str(path))
    known = [*(lesson.name for lesson in lessons), *QUIZZES, DASHBOARD]
    resolved = syllabus.among(known)
    if mistakes := [*_mistakes(resolved, known), *_missing_sections(resolved, lessons)]:
        line, mistake = mistakes[0]
        raise InvalidSyllabus(f"{path}:{line}: {mistake}")
    warnings = sorted([*_not_added(resolved, known), *_out_of_order(resolved, lessons)])
    return CheckedSyllabus(
        syllabus, content, tuple(f"{path}:{line}: warning: {text}" for line, text in warnings)
    )


def add_syllabus(path: Path, lessons: Sequence[Lesson]) -> CheckedSyllabus:
    """Install a syllabus for this user, replacing an earlier one.

    Raises
    ------
    InvalidSyllabus
        If it has a mistake, or cannot be stored. The earlier one then stays.
    """
    target = installed_path()
    try:
        checked = check_syllabus(path, lessons)
        target.parent.mkdir(parents=True, exist_ok=True, mode=0o700)
        new_files.replace(target, checked.content)
    except InvalidSyllabus as error:
        raise InvalidSyllabus(f"{error} The syllabus was not added.") from None
    except OSError as error:
        reason = f"{target} cannot be written ({error.strerror})"
        raise InvalidSyllabus(f"{path} was not added: {reason}. Fix that and try again.") from None
    return checked


def _mistakes(syllabus: Syllabus, known: Sequence[str]) -> Iterator[tuple[int, str]]:
    for week in syllabus.weeks:
        seen = set()
        for one in week.lessons:
            if one.name in seen:
                yield one.line, f"{one.name} is listed twice in this week."
            seen.add(one.name)
            if one.name not in known and (number_of(one.name) or 0) < FIRST_OWN_NUMBER:
                advice = did_you_mean(one.name, known) or (
                    "`superlearner lessons list` shows the names. A lesson of your own must be added first, "
                    f"unless its number is {FIRST_OWN_NUMBER} or higher."
                )
                yield one.line, f"there is no lesson {one.name!r}. {advice}"


def _missing_sections(syllabus: Syllabus, lessons: Sequence[Lesson]) -> Iterator[tuple[int, str]]:
    by_name = {lesson.name: lesson for lesson in lessons}
    for one in (one for week in syllabus.weeks for one in week.lessons):
        if one.sections and one.name in by_name:
            lines = prose((by_name[one.name].folder / "lesson.md").read_text("utf-8"))
            numbers = {section_number(line[3:]) for _, line in lines if line.startswith("## ")}
            if missing := [number for number in one.sections if number not in numbers]:
                advice = "Use the numbers in its headings, or leave out the brackets."
                yield one.line, f"{one.name} has no section numbered {missing[0]}. {advice}"


def _not_added(syllabus: Syllabus, known: Sequence[str]) -> Iterator[tuple[int, str]]:
    for one in syllabus.order().values():
        if one.name not in known:
            same_number = [name for name in known if number_of(name) == number_of(one.name)]
            advice = f"Did you mean {same_number[0]}?" if same_number else "It is shown as such until it is."
            yield one.line, f"lesson {one.name} has not been added yet. {advice}"


def _out_of_order(syllabus: Syllabus, lessons: Sequence[Lesson]) -> Iterator[tuple[int, str]]:
    """Yield each lesson that comes before one that it builds on. To leave that one out is the teacher's choice."""
    by_name = {lesson.name: lesson for lesson in lessons}
    order = list(syllabus.order().values())
    for place, one in enumerate(order):
        if one.name in by_name:
            needed = _foundations(by_name[one.name], lessons)
            if later := [other.name for other in order[place + 1 :] if other.name in needed]:
                yield one.line, f"{one.name} is listed before {', '.join(later)}, which it builds on."


def _foundations(lesson: Lesson, course: Sequence[Lesson]) -> set[str]:
    """Return the lessons that a lesson builds on, directly or indirectly."""
    found = [lesson]
    for one in found:
        found += [other for other in prerequisites(one, course) if other not in found]
    return {one.name for one in found[1:]}
