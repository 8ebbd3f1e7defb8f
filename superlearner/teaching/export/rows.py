"""The rows of an export, and how several exports of one learner are merged."""

from collections.abc import Iterable, Iterator, Mapping
from dataclasses import replace

from superlearner._util.immutable import immutable
from superlearner.teaching.definition.check import Question
from superlearner.teaching.definition.lesson import InvalidLesson, Lesson
from superlearner.teaching.definition.quiz_questions import ROUNDS, quiz_questions
from superlearner.teaching.learner.progress import Entry, is_done

#: Questions by id, for each lesson by name.
Course = Mapping[str, Mapping[str, Question]]
_RANK = ("not tried", "crashed", "wrong", "passed")


@immutable
class Row:
    """One learner's progress on one question."""

    lesson: str
    question: str
    #: ``exercise``, ``prediction``, ``recall``, ``chartquestion``, ``challenge``, ``puzzle`` or ``quiz``; empty
    #: for an unknown lesson.
    kind: str
    done: bool
    outcome: str
    #: The outcome of the first try, as in `Entry.first`.
    first: str
    sure: str
    tries: int
    hints: int
    solution_shown: bool
    #: The first wrong answer, as in `Entry.mistake`.
    mistake: str
    #: The random id of the learner's progress file; empty in exports of version 0.1.
    learner: str = ""
    #: When the row was exported, in ISO 8601; empty if unknown.
    exported: str = ""
    #: The fewest steps in which a puzzle was solved.
    best_steps: int | None = None


def load_course(lessons: Iterable[Lesson]) -> Course:
    """Return the questions of these lessons and of the quiz. Broken lessons are left to ``lessons check``."""
    course: dict[str, Mapping[str, Question]] = {}
    for lesson in lessons:
        try:
            course[lesson.name] = lesson.questions()
        except InvalidLesson:
            continue
    return course | {
        name: {one.id: one for one in quiz_questions(after=name == ROUNDS[1])} for name in ROUNDS
    }


def to_rows(course: Course, recorded: Mapping[str, Mapping[str, Entry]]) -> Iterator[Row]:
    """Yield a row for every question of the lessons, and for everything else that was recorded."""
    for lesson in sorted({*course, *recorded}, key=course_order):
        questions = course.get(lesson, {})
        entries = recorded.get(lesson, {})
        is_quiz = lesson in ROUNDS
        ids = entries if is_quiz else {**questions, **entries}
        for id in ids:
            question = questions.get(id)
            entry = entries.get(id, Entry())
            if is_quiz:
                kind = "quiz"
                done = True
            else:
                kind = type(question).__name__.lower() if question else ""
                done = is_done(question, entry) if question else entry.outcome == "passed"
            first = entry.outcome if is_quiz else entry.first or ""
            yield Row(
                lesson, id, kind, done, entry.outcome, first, entry.sure or "", entry.tries, entry.hints,
                entry.revealed, entry.mistake or "", best_steps=entry.best_steps,
            )  # fmt: skip


def course_order(lesson: str) -> tuple[int, str]:
    """Sort key: the lessons by name, then the two rounds of the quiz."""
    return (ROUNDS.index(lesson) + 1 if lesson in ROUNDS else 0, lesson)


def merge(rows: Iterable[Row]) -> dict[tuple[str, str], Row]:
    """Merge one learner's rows by lesson and question: the best outcome and the earliest first try count.

    >>> early = Row("02", "hall", "exercise", False, "wrong", "wrong", "", 1, 0, False, "slip", exported="2026-01-01")
    >>> late = replace(early, done=True, outcome="passed", first="passed", mistake="", exported="2026-02-01")
    >>> (row,) = merge([late, early]).values()
    >>> row.done, row.outcome, row.first, row.mistake
    (True, 'passed', 'wrong', 'slip')
    """
    merged: dict[tuple[str, str], Row] = {}
    for row in sorted(rows, key=lambda row: row.exported):
        earlier = merged.get((row.lesson, row.question), row)
        first_try = earlier if earlier.first else row
        merged[row.lesson, row.question] = replace(
            row,
            done=earlier.done or row.done,
            outcome=max(earlier.outcome, row.outcome, key=_RANK.index),
            first=first_try.first,
            sure=first_try.sure,
            tries=max(earlier.tries, row.tries),
            hints=max(earlier.hints, row.hints),
            solution_shown=earlier.solution_shown or row.solution_shown,
            mistake=earlier.mistake or row.mistake,
            best_steps=min(filter(None, (earlier.best_steps, row.best_steps)), default=None),
        )
    return merged
