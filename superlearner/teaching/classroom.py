"""A class's progress as one page: how many have done each step, and which wrong answer is common.

It is made of the files that `CourseMap.to_csv` writes, or of progress files themselves. They hold no names; the name of
a file is shown only on request, or if it cannot be read.
"""

from __future__ import annotations

import csv
import io
import json
from collections import Counter
from collections.abc import Iterable, Iterator, Mapping
from html import escape
from pathlib import Path
from typing import Any

from superlearner._util.immutable import immutable
from superlearner.errors import SuperlearnerError
from superlearner.teaching.check import Exercise, Question
from superlearner.teaching.lesson import (
    InvalidLesson,
    LessonNotFound,
    find_lesson,
    find_lessons,
    lessons_folder,
)
from superlearner.teaching.progress import Progress, is_whole
from superlearner.teaching.quiz import ROUNDS, UNKNOWN, ten
from superlearner.teaching.ui.course_map import CourseMap
from superlearner.views.text import numbers as fmt

_NEEDED = {"lesson", "question", "done", "outcome", "first"}
_STYLE = """
body { font: 15px/1.5 system-ui, sans-serif; margin: 0 auto; max-width: 1100px; padding: 1em }
td:nth-child(3) { white-space: nowrap }
td, th { text-align: left; vertical-align: top; padding: .3em 1em .3em 0; border-top: 1px solid #8884 }
@media (prefers-color-scheme: dark) { body { background: #111; color: #ddd } }
"""


class InvalidProgress(SuperlearnerError, ValueError):
    """A file is no exported progress."""

    code = "invalid_progress"
    advice = 'A learner writes one with sl.progress().to_csv("progress.csv").'


@immutable
class Step:
    """One question of the course, as far as the class has come."""

    lesson: str
    question: str
    #: The question as the learners read it.
    text: str
    #: How many have done it, and how many have tried it.
    done: int
    tried: int
    #: How many first tries were wrong.
    wrong: int
    #: The most common first wrong answer, and how many gave it.
    mistake: str
    mistaken: int
    #: The files of those who have not done it; empty unless names are wanted.
    missing: tuple[str, ...] = ()


class Classroom:
    """Shows how far a class has come; the last line of a cell draws it.

    Parameters
    ----------
    files
        The exported files, one for each learner.
    names
        Whether to show the files of those who have not done a step.

    Raises
    ------
    InvalidProgress
        If no file is what `CourseMap.to_csv` or a notebook writes.
    """

    def __init__(self, files: Iterable[str | Path], *, names: bool = False) -> None:
        self._learners: dict[str, dict[tuple[str, str], dict[str, str]]] = {}
        #: Why files are left out.
        self.left_out: list[str] = []
        for file in files:
            try:
                self._learners[str(file)] = _read(Path(file))
            except InvalidProgress as error:
                self.left_out.append(error.what())
        if self.left_out and not self._learners:
            raise InvalidProgress(" ".join(self.left_out))
        self._names = names

    def steps(self) -> Iterator[Step]:
        """Yield each question that somebody has tried, in the order of the course."""
        known = dict.fromkeys(key for rows in self._learners.values() for key in rows)
        texts: dict[str, Mapping[str, Question]] = {}
        for lesson, id in sorted(known, key=lambda key: _place(key[0])):
            rows = {name: rows.get((lesson, id), {}) for name, rows in self._learners.items()}
            tried = [row for row in rows.values() if row.get("outcome", "not tried") != "not tried"]
            if not tried:
                continue
            if lesson not in texts:
                texts[lesson] = _questions(lesson)
            question = texts[lesson].get(id)
            mistakes = Counter(row["mistake"] for row in tried if row.get("mistake"))
            mistake, mistaken = mistakes.most_common(1)[0] if mistakes else ("", 0)
            missing = [name for name, row in rows.items() if row.get("done") != "True"]
            yield Step(
                lesson,
                id,
                _title(question, id),
                done=len(rows) - len(missing),
                tried=len(tried),
                wrong=sum(row["first"] in {"wrong", "crashed"} for row in tried),
                mistake=_answer(question, mistake),
                mistaken=mistaken,
                missing=tuple(missing) if self._names else (),
            )

    def to_html(self) -> str:
        """Return the page."""
        return (
            f"<!doctype html><html lang=en><meta charset=utf-8><title>The class</title><style>{_STYLE}</style>"
            f"<h1>The class</h1>{self._repr_html_()}</html>"
        )

    def _rows(self) -> Iterator[tuple[str, ...]]:
        for step in self.steps():
            common = f"{step.mistaken} ×  {step.mistake}" if step.mistaken else ""
            cells = (step.lesson, step.text, f"{step.done} of {len(self._learners)}", str(step.wrong), common)
            yield (*cells, ", ".join(step.missing)) if self._names else cells

    @property
    def _header(self) -> tuple[str, ...]:
        header = ("lesson", "step", "done", "wrong at first", "most common wrong answer")
        return (*header, "not done by") if self._names else header

    def __repr__(self) -> str:
        rows = [tuple(fmt.shorten(cell, 60) for cell in row[:5]) + row[5:] for row in self._rows()]
        return "\n".join((self._count(), *self.left_out, fmt.table(self._header, rows)))

    def _count(self) -> str:
        others = f"; {fmt.count(len(self.left_out), 'file')} left out" if self.left_out else ""
        return fmt.count(len(self._learners), "learner") + others

    def _repr_html_(self) -> str:
        head = "".join(f"<th>{name}</th>" for name in self._header)
        rows = "".join(
            f"<tr>{''.join(f'<td>{escape(cell)}</td>' for cell in row)}</tr>" for row in self._rows()
        )
        lines = "".join(f"<p>{escape(line)}</p>" for line in (self._count(), *self.left_out))
        return f"{lines}<table><tr>{head}</tr>{rows}</table>"

    def _repr_mimebundle_(self, **_: Any) -> dict[str, str]:
        return {"text/plain": repr(self), "text/html": self._repr_html_()}


def _place(lesson: str) -> tuple[int, str]:
    """Return what to sort by: the lessons, then the quiz before the course and after it."""
    return (ROUNDS.index(lesson) + 1 if lesson in ROUNDS else 0, lesson)


def _read(path: Path) -> dict[tuple[str, str], dict[str, str]]:
    """Return the rows of one file by lesson and question."""
    try:
        text = path.read_text(encoding="utf-8-sig")
        if text.startswith("{") and is_whole(json.loads(text)):
            text = CourseMap(find_lessons(lessons_folder()), Progress(path)).to_csv()
        rows = list(csv.DictReader(io.StringIO(text, newline="")))
    except (OSError, ValueError, csv.Error) as error:
        raise InvalidProgress(f"{path} cannot be read: {error}.") from error
    if not rows or any(row.get(name) is None for row in rows for name in _NEEDED):
        raise InvalidProgress(f"{path} is no progress of this course.")
    return {(row["lesson"], row["question"]): row for row in rows}


def _questions(lesson: str) -> Mapping[str, Question]:
    """Return a lesson's questions; none where the lesson is not here."""
    if lesson in ROUNDS:
        return {question.id: question for question in ten(after=lesson == ROUNDS[1])}
    try:
        return find_lesson(lesson).questions()
    except (LessonNotFound, InvalidLesson):
        return {}


def _title(question: Question | None, id: str) -> str:
    if question is None:
        return id
    return question.title if isinstance(question, Exercise) else question.question


def _answer(question: Question | None, mistake: str) -> str:
    """Return a wrong answer as the learner has read it."""
    if question is None:
        return mistake
    if isinstance(question, Exercise):
        return next((known.message for known in question.mistakes if known.id == mistake), mistake)
    return (dict(question.choices) | UNKNOWN).get(mistake, mistake)
