"""What each exercise is worth, and a student's mark with its notes."""

from collections.abc import Iterator, Mapping, Sequence
from typing import Any

from superlearner._util.immutable import immutable
from superlearner.teaching.export.homes import absolute
from superlearner.teaching.submissions import reports
from superlearner.teaching.submissions.attempts import Submission
from superlearner.teaching.submissions.grader import Grade
from superlearner.teaching.submissions.platforms import Student


@immutable
class Scheme:
    """A lesson's name, and the points for each of its exercises."""

    lesson: str
    points: Mapping[str, float]

    @property
    def most(self) -> float:
        """The highest total."""
        return round(sum(self.points.values()), 6)

    @property
    def columns(self) -> list[str]:
        """The headings of the total and of each exercise."""
        return [f"{name} (of {points:g})" for name, points in (("total", self.most), *self.points.items())]

    def scores(self, passed: Sequence[bool]) -> list[float]:
        """Return the values of `columns`."""
        earned = [points if ok else 0 for points, ok in zip(self.points.values(), passed, strict=False)]
        return [round(sum(earned), 6), *earned]

    def totals(self) -> set[float]:
        """Return every total that grading can give."""
        totals = {0.0}
        for points in self.points.values():
            totals |= {round(total + points, 6) for total in totals}
        return totals


@immutable
class Mark:
    """One student's result."""

    scheme: Scheme
    submission: Submission
    #: Empty if there was nothing to grade.
    grades: tuple[Grade, ...]
    #: The name of the feedback page, if there is one.
    page: str = ""
    #: What the platform's export says about the submission, such as that it is late.
    roster_notes: tuple[str, ...] = ()

    @property
    def student(self) -> Student:
        """Whose mark it is."""
        return self.submission.student

    @property
    def is_anonymous(self) -> bool:
        """Whether the student is named only after a file that anybody may have, such as an exercise's."""
        if self.submission.home:
            return False
        names = {*self.scheme.points, *self.submission.outline.defines}
        is_exercise = self.student.name.casefold() in map(str.casefold, names)
        return self.student.is_generic or (is_exercise and not self.student.id)

    def is_from_home(self, origin: str) -> bool:
        """Return whether a file is in the home that the student is named after, or is that home itself."""
        home = self.submission.home
        return home is not None and absolute(with_slashes(origin)).is_relative_to(with_slashes(str(home)))

    @property
    def identity(self) -> str:
        """What tells this student's feedback page from the others."""
        return with_slashes(self.submission.origin) if self.is_anonymous else self.student.label

    @property
    def scores(self) -> list[float]:
        """The total, and the points of each exercise; empty unless all were judged."""
        is_complete = self.grades and all(one.judged for one in self.grades)
        return self.scheme.scores([one.outcome == "passed" for one in self.grades]) if is_complete else []

    @property
    def total(self) -> float | None:
        """The mark itself; None if there is none."""
        return next(iter(self.scores), None)

    @property
    def result(self) -> str:
        """The mark in words."""
        return "not graded" if self.total is None else f"{self.total:g} of {self.scheme.most:g} points"

    @property
    def notes(self) -> list[str]:
        """What the teacher should look at. None of it changes the mark."""
        notes = ["Late."] if self.student.late else []
        notes += [*self.roster_notes, *self.submission.notes, *self._doubts()]
        if copied := [one.id for one in self.grades if one.equals_worked]:
            notes.append(f"Same as the worked solution: {', '.join(copied)}.")
        return notes

    @property
    def to_review(self) -> list[str]:
        """Why missing points may not be the student's fault."""
        return [] if self.total == self.scheme.most else [*self.submission.notes, *self._doubts()]

    def _doubts(self) -> Iterator[str]:
        outline = self.submission.outline
        failed = [one for one in self.grades if one.outcome != "passed"]
        if failed and outline.other_lesson:
            yield f"This notebook is for another lesson: {outline.other_lesson}."
        yield from dict.fromkeys(one.doubt for one in failed if one.doubt)
        if slow := [one.id for one in failed if one.timed_out]:
            yield f"Time limit reached twice: {', '.join(slow)}."
        if saved := [one.id for one in failed if one.title in outline.passed]:
            yield f"Passed in the notebook's saved output, but not here: {', '.join(saved)}."

    def document(self) -> dict[str, Any]:
        """Return what ``--json`` prints."""
        exercises = [
            {name: getattr(one, name) for name in ("id", "outcome", "message", "mistake")}
            | {"points": reports.earned(one, self.scheme.points) if one.judged else None}
            for one in self.grades
        ]
        return {
            "name": self.student.name,
            "id": self.student.id,
            "file": self.submission.origin,
            "total": self.total,
            "notes": self.notes,
            "exercises": exercises,
        }


def with_slashes(origin: str) -> str:
    """Spell a submission's path alike on every system, since it may have been marked on another one."""
    return origin.replace("\\", "/")
