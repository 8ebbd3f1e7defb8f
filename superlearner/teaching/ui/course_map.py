"""The map of the course: what is done, predicted correctly and gained, and the same as a table for an instructor."""

from __future__ import annotations

import csv
import io
from collections.abc import Iterator, Mapping
from dataclasses import astuple, fields
from html import escape
from pathlib import Path
from typing import Any

from superlearner._util.immutable import immutable
from superlearner.teaching.check import Prediction, Question
from superlearner.teaching.lesson import InvalidLesson, Lesson, find_lessons, lessons_folder
from superlearner.teaching.progress import Entry, Progress, completion, is_done
from superlearner.teaching.quiz import ROUNDS, Quiz
from superlearner.teaching.ui.feedback import Shown


@immutable
class Row:
    """One question of the course, as far as the learner has come."""

    lesson: str
    question: str
    #: ``exercise``, ``prediction``, ``recall``, ``chartquestion`` or ``quiz``.
    kind: str
    done: bool
    outcome: str
    #: The outcome of the first try.
    first: str
    sure: str
    tries: int
    hints: int
    solution_shown: bool
    #: The first wrong answer, as `Entry.mistake` has it.
    mistake: str


def progress(lessons: Path | None = None) -> CourseMap:
    """Return how far the learner has come in all lessons; `CourseMap.to_csv` saves it for an instructor."""
    return CourseMap(find_lessons(lessons or lessons_folder()), Progress())


class CourseMap:
    """Shows each lesson with what is done. It is a table as well: see `rows`."""

    def __init__(self, lessons: list[Lesson], progress: Progress) -> None:
        self._progress = progress
        self._lessons: list[tuple[Lesson, Mapping[str, Question]]] = []
        for lesson in lessons:
            try:
                questions = lesson.questions()
            except InvalidLesson:  # `superlearner lessons check` names it
                continue
            if questions:
                self._lessons.append((lesson, questions))

    def rows(self) -> Iterator[Row]:
        """Yield a row for each question of the course, and for each answer in the quiz."""
        for lesson, questions in self._lessons:
            entries = self._progress.entries(lesson.name)
            for id, question in questions.items():
                entry = entries.get(id, Entry())
                yield Row(
                    lesson.name, id, type(question).__name__.lower(), is_done(question, entry), entry.outcome,
                    entry.first or "", entry.sure or "", entry.tries, entry.hints, entry.revealed,
                    entry.mistake or "",
                )  # fmt: skip

        for name in ROUNDS:
            for id, entry in self._progress.entries(name).items():
                yield Row(
                    name,
                    id,
                    "quiz",
                    True,
                    entry.outcome,
                    entry.outcome,
                    entry.sure or "",
                    entry.tries,
                    0,
                    False,
                    entry.mistake or "",
                )

    def to_csv(self, path: str | Path | None = None) -> str:
        """Return the rows as CSV; write them to `path` where one is given."""
        text = io.StringIO()
        writer = csv.writer(text, lineterminator="\n")
        writer.writerow([field.name for field in fields(Row)])
        writer.writerows(astuple(row) for row in self.rows())
        if path is not None:
            Path(path).write_text(text.getvalue(), encoding="utf-8")
        return text.getvalue()

    def _summaries(self) -> Iterator[tuple[str, str, int, int, str]]:
        """Yield each lesson's name, title, how much of it is done, and what was predicted correctly."""
        for lesson, questions in self._lessons:
            entries = self._progress.entries(lesson.name)
            predicted = [
                entries[id].first
                for id, question in questions.items()
                if isinstance(question, Prediction) and id in entries and entries[id].first
            ]
            right = (
                f"{predicted.count('passed')} of {len(predicted)} predicted correctly" if predicted else ""
            )
            yield lesson.name, lesson.title, *completion(questions, entries), right

    def _gains(self) -> Shown | None:
        """Return the gain for each question of the quiz, once it was answered after the course."""
        answered = self._progress.entries(ROUNDS[1])
        return Quiz(after=True, progress=self._progress).result() if answered else None

    def __repr__(self) -> str:
        lines = []
        for name, title, done, all_, right in self._summaries():
            mark = "✓" if all_ and done == all_ else "·"
            lines.append(f"{mark} {_number(name):2}  {title:<28} {done} of {all_}  {right}".rstrip())
        gains = self._gains()
        return "\n".join(lines if gains is None else [*lines, "", gains.text])

    def _repr_html_(self) -> str:
        rows = "".join(
            f"<tr><td>{'✓' if all_ and done == all_ else ''}</td>"
            f'<td style="text-align:left"><a href="{escape(name)}.ipynb">{escape(_numbered(name, title))}</a></td>'
            f'<td><progress max="{all_ or 1}" value="{done}"></progress> {done} of {all_}</td>'
            f"<td>{escape(right)}</td></tr>"
            for name, title, done, all_, right in self._summaries()
        )
        gains = self._gains()
        return f"<table>{rows}</table>{gains.html if gains else ''}"

    def _repr_mimebundle_(self, **_: Any) -> dict[str, str]:
        return {"text/plain": repr(self), "text/html": self._repr_html_()}


def _number(name: str) -> str:
    """Return the number of a lesson; empty for one that can be taken at any time, such as the museum."""
    return name[:2] if name[:2].isdigit() else ""


def _numbered(name: str, title: str) -> str:
    return f"{_number(name)} · {title}" if _number(name) else title
