"""Of a student's copies whose order is unknown, the one with the best total counts. Copies are never combined."""

from collections.abc import Callable, Mapping, Sequence
from dataclasses import replace
from pathlib import Path

from superlearner.teaching.submissions import reports
from superlearner.teaching.submissions.attempts import Submission
from superlearner.teaching.submissions.grader import Grade

Graded = tuple[Submission, Sequence[Grade]]


def best_of(graded: Sequence[Graded], points: Mapping[str, float]) -> Graded:
    """Return the copy that counts, with a note that names it. Among equals it is the first.

    A copy that could not be judged may be the best one, so only full points outrank it.
    """
    most = round(sum(points.values()), 6)

    def total(grades: Sequence[Grade]) -> float | None:
        return reports.total(grades, points) if all(one.judged for one in grades) else None

    def rank(one: Graded) -> tuple[bool, bool, float]:
        earned = total(one[1])
        return earned == most, earned is None, earned or 0

    def result(copy: Submission, grades: Sequence[Grade]) -> str:
        earned = total(grades)
        return f"{copy.name} ({'not judged' if earned is None else f'{earned:g} of {most:g}'})"

    best, grades = max(graded, key=rank)
    others = [result(copy, own) for copy, own in graded if copy is not best]
    if not others:
        return best, grades
    note = f"Of {len(graded)} copies, {result(best, grades)} counts, and not {', '.join(others)}."
    return replace(best, notes=(note, *best.notes)), grades


class BestCopies:
    """Waits until all copies of a student are graded, and then passes the one that counts to `finished`."""

    def __init__(
        self,
        submissions: Sequence[Submission],
        points: Mapping[str, float],
        finished: Callable[[Submission, Sequence[Grade]], None],
    ) -> None:
        self._points = points
        self._finished = finished
        self._copies = {one.folder: one.copies for one in submissions}
        self._waiting: dict[Path, dict[Submission, Sequence[Grade]]] = {}

    @property
    def to_grade(self) -> list[Submission]:
        """Every copy of every student."""
        return [copy for copies in self._copies.values() for copy in copies]

    def add(self, copy: Submission, grades: Sequence[Grade]) -> None:
        """Take the grades of one copy."""
        copies = self._copies[copy.folder]
        done = self._waiting.setdefault(copy.folder, {})
        done[copy] = grades
        if len(done) == len(copies):
            del self._waiting[copy.folder]  # frees the feedback
            self._finished(*best_of([(one, done[one]) for one in copies], self._points))
