"""What a class has voted, and where it is in a lesson. Pure."""

from collections import Counter
from collections.abc import Callable, Iterable, Mapping, Sequence
from typing import Any, Self

from superlearner._util.immutable import immutable
from superlearner.teaching.definition.check import Prediction, Question
from superlearner.teaching.learner.progress import Entry, is_done, read_entries

#: After this many failures of one check, a student is listed as needing help.
STUCK_AFTER = 3


@immutable
class Student:
    """One student's progress."""

    name: str
    #: By lesson and question id.
    entries: Mapping[str, Mapping[str, Entry]]
    #: The time and the key of the newest choice in any of their notebooks, by lesson and question id.
    choices: Mapping[tuple[str, str], tuple[float, str]]

    @classmethod
    def of(cls, name: str, known: Mapping[str, Any]) -> Self:
        """Take a student from the valid content of a progress file."""
        made = [
            (saved["at"], saved["key"], lesson, about)
            for lesson, notebooks in known.get("predictions", {}).items()
            for predictions in notebooks.values()
            for about, saved in predictions.items()
            if isinstance(saved.get("at"), int | float) and isinstance(saved.get("key"), str)
        ]
        choices = {(lesson, about): (at, key) for at, key, lesson, about in sorted(made)}
        return cls(name, read_entries(known), choices)

    def entry(self, lesson: str, about: str) -> Entry:
        """Return the entry for one question, or an empty entry if there is none."""
        return self.entries.get(lesson, {}).get(about) or Entry()

    def has_begun(self, lesson: str, about: str) -> bool:
        """Return whether they have done anything about a question."""
        return (lesson, about) in self.choices or self.entry(lesson, about) != Entry()


@immutable
class Step:
    """A section of a lesson, as the Course panel lists it, with its required questions."""

    title: str
    questions: tuple[Question, ...]


def votes(
    students: Iterable[Student], lesson: str, prediction: Prediction, right: str | None
) -> dict[str, int]:
    """Count the votes for each choice of a prediction, whose `right` choice may be unknown."""
    counts = Counter(_vote(student, lesson, prediction.id, right) for student in students)
    return {key: counts[key] for key in prediction.choices}


def _vote(student: Student, lesson: str, about: str, right: str | None) -> str | None:
    """Return a student's newest choice before they ran the experiment, which shows them the answer."""
    _, newest = student.choices.get((lesson, about), (0.0, None))
    entry = student.entry(lesson, about)
    match entry.first:
        case None:
            return newest
        case "passed":
            return right or newest
        case "wrong":
            return entry.mistake
        case _:
            return None


def newest_counts(student: Student, lesson: str, about: str, right: str | None) -> bool:
    """Return whether a student's newest choice is their vote. After the experiment, another choice is not."""
    newest = student.choices.get((lesson, about))
    return newest is not None and newest[1] == _vote(student, lesson, about, right)


def have_run(students: Iterable[Student], lesson: str, about: str) -> int:
    """Count those who have run a prediction's experiment, and so can no longer vote."""
    return sum(student.entry(lesson, about).first is not None for student in students)


def position(student: Student, lesson: str, steps: Sequence[Step]) -> int | None:
    """Return the index of the step that a student is at: ``len(steps)`` after the last, and None before they begin.

    That is the first unfinished step from the furthest one that they have begun: a skipped step holds nobody back.
    """
    begun = [
        index
        for index, step in enumerate(steps)
        if any(student.has_begun(lesson, question.id) for question in step.questions)
    ]
    if not begun:
        return None
    for index in range(begun[-1], len(steps)):
        if not all(is_done(one, student.entry(lesson, one.id)) for one in steps[index].questions):
            return index
    return len(steps)


def stuck(students: Iterable[Student], lesson: str, exercise: str) -> list[str]:
    """Return the names of those who have failed an exercise's check `STUCK_AFTER` times, and have not passed it."""
    entries = ((student.name, student.entry(lesson, exercise)) for student in students)
    return [name for name, entry in entries if entry.outcome != "passed" and entry.tries >= STUCK_AFTER]


def latest(students: Iterable[Student], counts: Callable[[str, str], bool]) -> tuple[str, str] | None:
    """Return the lesson and the id of the question that most students answered last, among those that `counts`."""
    last: Counter[tuple[str, str]] = Counter()
    for student in students:
        known = [(at, subject) for subject, (at, _) in student.choices.items() if counts(*subject)]
        if known:
            last[max(known)[1]] += 1
    return last.most_common(1)[0][0] if last else None
