"""The course map: a learner's progress in all lessons, with export and import."""

import csv
import io
import sys
from collections.abc import Callable, Iterator, Sequence
from contextlib import suppress
from dataclasses import astuple, fields, replace
from html import escape
from pathlib import Path
from typing import Any, cast

from superlearner._util.container import on_binder
from superlearner._util.immutable import immutable
from superlearner.teaching.definition.challenge import Challenge
from superlearner.teaching.definition.check import Outcome, Prediction
from superlearner.teaching.definition.course import (
    BUILDS_ON,
    DASHBOARD,
    PART_TITLES,
    RAFT_ROUTE,
    TOUR,
    number_of,
    short_name,
)
from superlearner.teaching.definition.lesson import InvalidLesson, Lesson, all_lessons, find_lessons
from superlearner.teaching.definition.quiz_questions import ROUNDS
from superlearner.teaching.definition.syllabus import NOT_ADDED, OTHER_LESSONS, QUIZZES, Listed, Syllabus
from superlearner.teaching.definition.syllabus_file import installed
from superlearner.teaching.export.parsing import FILE_LIMIT, InvalidProgress, parse
from superlearner.teaching.export.rows import Row, load_course, merge, to_rows
from superlearner.teaching.learner.progress import (
    DELETED_BY_BINDER,
    Entry,
    Progress,
    completion,
    is_done,
    timestamp,
)
from superlearner.teaching.ui.feedback import Shown
from superlearner.teaching.ui.quiz import Quiz

_STARS = "☆ is an optional challenge, and ★ one that you have solved. A lesson is complete without it."
#: A lesson's name and title, how many of how many questions are done, and what was predicted correctly.
_Summary = tuple[str, str, int, int, str]


@immutable
class _Section:
    heading: str
    #: A string stands for something that has no progress to show.
    rows: Sequence[_Summary | str]
    note: str = ""
    is_closed: bool = False


def progress(lessons: Path | None = None) -> CourseMap:
    """Return the learner's progress in all lessons, or in those of the folder `lessons`.

    Without `lessons`, it follows the teacher's syllabus, if one was added.
    In a notebook it has buttons to download and import progress. `CourseMap.to_csv` exports it for a teacher.
    """
    if lessons:
        return CourseMap(find_lessons(lessons), Progress())
    syllabus, notice = installed()
    return CourseMap(all_lessons(), Progress(), syllabus=syllabus, notice=notice)


class CourseMap:
    """Shows how much of each lesson is done. `rows` has the same as a table."""

    def __init__(
        self, lessons: list[Lesson], progress: Progress, *, syllabus: Syllabus | None = None, notice: str = ""
    ) -> None:
        self._progress = progress
        self._by_name = {lesson.name: lesson for lesson in lessons}
        self._syllabus = syllabus.among(self._by_name) if syllabus else None
        self._notices = list(filter(None, [DELETED_BY_BINDER if on_binder() else "", notice]))
        self._course = load_course(lessons)
        self._has_playground = any(lesson.name == "playground" for lesson in lessons)
        self._lessons = [(one, questions) for one in lessons if (questions := self._course.get(one.name))]

    def rows(self) -> Iterator[Row]:
        """Yield a row for each question of the lessons, and for everything else in the progress file."""
        learner = ""
        now = timestamp()
        with suppress(OSError):  # a read-only progress file can still be exported
            learner = self._progress.learner_id()
        for row in to_rows(self._course, self._progress.recorded()):
            yield replace(row, learner=learner, exported=now)

    def to_csv(self, path: str | Path | None = None) -> str:
        """Return the rows as CSV, and write them to `path` if one is given."""
        text = io.StringIO()
        writer = csv.writer(text, lineterminator="\n")
        writer.writerow([field.name for field in fields(Row)])
        writer.writerows(astuple(row) for row in self.rows())
        if path is not None:
            Path(path).write_text(text.getvalue(), encoding="utf-8")
        return text.getvalue()

    def load(self, file: str | Path | bytes) -> int:
        """Merge an earlier export or progress file into this progress; return how many questions it has done.

        Nothing that is done here is lost. Later exports carry the imported learner id.

        Raises
        ------
        InvalidProgress
            If the file is not one learner's progress. Nothing is imported.
        """
        name = "The file" if isinstance(file, bytes) else str(file)
        with io.BytesIO(file) if isinstance(file, bytes) else Path(file).open("rb") as stream:
            imported = parse(name, stream.read(FILE_LIMIT + 1), self._course)
        learner, *others = {row.learner for row in imported}
        if others:
            raise InvalidProgress(f"{name} has the progress of several learners; nothing was imported.")
        recorded = self._progress.recorded()
        entries = {
            (lesson, id): _updated(recorded.get(lesson, {}).get(id, Entry()), row)
            for (lesson, id), row in merge([*imported, *self.rows()]).items()
        }
        self._progress.restore({key: entry for key, entry in entries.items() if entry != Entry()}, learner)
        return sum(row.done for row in merge(imported).values())

    def _sections(self) -> Iterator[_Section]:
        """Yield each week of the syllabus, or else each part of the course. A single part gets no heading."""
        if self._syllabus is not None:
            yield from self._weeks(self._syllabus)
            return
        parts = {lesson.part for lesson, _ in self._lessons}
        for part, heading in PART_TITLES.items():
            if part in parts:
                rows = [self._summary(lesson) for lesson, _ in self._lessons if lesson.part == part]
                yield _Section(heading if len(parts) > 1 else "", rows)

    def _weeks(self, syllabus: Syllabus) -> Iterator[_Section]:
        for week in syllabus.weeks:
            rows = [self._listed(one) for one in week.lessons if one.name != TOUR]
            yield _Section(" · ".join(filter(None, (week.title, week.day))), rows, week.note)
        order = syllabus.order()
        others = [lesson for lesson, _ in self._lessons if lesson.name not in order]
        others.sort(key=lambda lesson: list(PART_TITLES).index(lesson.part))
        if others:
            yield _Section(OTHER_LESSONS, list(map(self._summary, others)), is_closed=True)

    def _listed(self, one: Listed) -> _Summary | str:
        if one.name in QUIZZES:
            return f"{QUIZZES[one.name]} (in the Course panel)"
        if one.name == DASHBOARD:
            return "The dashboard"
        if one.name not in self._by_name:
            return f"{one.title} ({NOT_ADDED})"
        try:
            return self._summary(self._by_name[one.name])
        except InvalidLesson:
            return f"{one.title} (cannot be read)"

    def _summary(self, lesson: Lesson) -> _Summary:
        questions = self._course.get(lesson.name, {})
        entries = self._progress.entries(lesson.name)
        predicted = [
            entries[id].first
            for id, question in questions.items()
            if isinstance(question, Prediction) and id in entries and entries[id].first in ("passed", "wrong")
        ]
        right = f"{predicted.count('passed')} of {len(predicted)} predicted correctly" if predicted else ""
        return lesson.name, lesson.title, *completion(questions, entries), right

    def _stars(self, lesson: str) -> str:
        """Return a star for each challenge of a lesson, which is filled once it is solved."""
        challenges = [one for one in self._course.get(lesson, {}).values() if isinstance(one, Challenge)]
        return "".join(
            "★" if is_done(one, self._progress.entry(lesson, one.id)) else "☆" for one in challenges
        )

    def _has_challenges(self) -> bool:
        return any(self._stars(lesson.name) for lesson, _ in self._lessons)

    def _gains(self) -> Shown | None:
        """Return the gain for each question of the quiz, once it was answered after the course."""
        answered = self._progress.entries(ROUNDS[1])
        return Quiz(after=True, progress=self._progress).result() if answered else None

    def _route(self, shown: Callable[[str], str]) -> str:
        """Return the short route to Raft, with each lesson as `shown`; empty if the map lacks one of them."""
        if self._syllabus is not None:  # the teacher has chosen the route
            return ""
        if not RAFT_ROUTE.keys() <= {lesson.name for lesson, _ in self._lessons}:
            return ""
        route = " → ".join(map(shown, RAFT_ROUTE))
        return f"Only here for Raft? The short route is {route}. It explains what you need from the rest."

    def _explore(self, shown: Callable[[str], str]) -> str:
        """Return the way to the notebooks that have no questions, and so no row, with each as `shown`."""
        if not self._has_playground:
            return ""
        # The static site has no dashboard notebook.
        dashboard = (
            "" if sys.platform == "emscripten" else f", or investigate an outage on the {shown('dashboard')}"
        )
        return f"Try your own ideas in the {shown('playground')}{dashboard}."

    def _text_row(self, row: _Summary | str) -> str:
        if isinstance(row, str):
            return f"      {row}"
        name, title, done, all_, right = row
        mark = "✓" if all_ and done == all_ else "·"
        about = f"{self._stars(name)} {_after(name)}".strip()
        return f"{mark} {_number(name):2}  {title:<28} {done} of {all_}  {about:<16} {right}".rstrip()

    def _html_row(self, row: _Summary | str) -> str:
        if isinstance(row, str):
            return f'<tr><td></td><td colspan="4" style="text-align:left">{escape(row)}</td></tr>'
        name, title, done, all_, right = row
        return (
            f"<tr><td>{'✓' if all_ and done == all_ else ''}</td>"
            f'<td style="text-align:left"><a href="{escape(name)}.ipynb">{escape(_numbered(name, title))}</a></td>'
            f'<td><progress max="{all_ or 1}" value="{done}"></progress> {done} of {all_}</td>'
            f"<td>{_labelled(self._stars(name))}{_after(name)}</td><td>{escape(right)}</td></tr>"
        )

    def __repr__(self) -> str:
        lines = [*self._notices, ""] if self._notices else []
        for section in self._sections():
            lines += filter(None, (section.heading, section.note))
            lines += map(self._text_row, section.rows)
        if self._has_challenges():
            lines += ["", _STARS]
        if explore := self._explore(str):
            lines += ["", explore]
        if route := self._route(_number):
            lines += ["", route]
        gains = self._gains()
        return "\n".join(lines if gains is None else [*lines, "", gains.text])

    def _repr_html_(self) -> str:
        rows = ""
        closed = ""
        for section in self._sections():
            heading = escape(section.heading)
            body = "".join(
                map(self._html_row, [section.note, *section.rows] if section.note else section.rows)
            )
            if section.is_closed:
                closed += f"<details><summary>{heading}</summary><table>{body}</table></details>"
            else:
                rows += f'<tr><th colspan="5" style="text-align:left">{heading}</th></tr>' if heading else ""
                rows += body
        gains = self._gains()
        route = self._route(lambda name: f'<a href="{name}.ipynb">{_number(name)}</a>')
        explore = self._explore(lambda name: f'<a href="{name}.ipynb">{name}</a>')
        legend = f"<p>{_STARS}</p>" if self._has_challenges() else ""
        notices = "".join(f"<p>{escape(notice)}</p>" for notice in self._notices)
        table = f"{notices}<table>{rows}</table>{closed}"
        pointers = "".join(f"<p>{text}</p>" for text in (explore, route) if text)
        return f"{table}{legend}{pointers}{gains.html if gains else ''}"

    def _repr_mimebundle_(self, **_: Any) -> dict[str, str]:
        shown = Shown(repr(self), self._repr_html_())
        with suppress(ImportError):
            from superlearner.teaching.ui.progress_buttons import progress_buttons

            shown = replace(shown, widget=progress_buttons(self._repr_html_, self.to_csv, self.load))
        return shown.bundle()


def _updated(entry: Entry, row: Row) -> Entry:
    return replace(
        entry,
        outcome=cast("Outcome", row.outcome),
        first=cast("Outcome | None", row.first or None),
        sure=row.sure or None,
        tries=row.tries,
        hints=row.hints,
        revealed=row.solution_shown,
        mistake=row.mistake or None,
        best_steps=row.best_steps,
    )


def _labelled(stars: str) -> str:
    """Return stars as HTML that a screen reader can speak."""
    labels = {"☆": "Challenge not solved yet", "★": "Challenge solved"}
    return "".join(f'<span role="img" aria-label="{labels[star]}">{star}</span>' for star in stars)


def _number(name: str) -> str:
    """Return a lesson's number; empty for an unnumbered one, such as the museum."""
    return "" if number_of(name) is None else short_name(name)


def _after(name: str) -> str:
    """Return the prerequisites of a lesson after part one."""
    numbers = BUILDS_ON.get(name)
    return f"after {' and '.join(map(str, numbers))}" if numbers else ""


def _numbered(name: str, title: str) -> str:
    return f"{_number(name)} · {title}" if _number(name) else title
