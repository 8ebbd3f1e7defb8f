"""Marks that are made directly, for tests of tables and pages that need no download."""

from pathlib import Path

from superlearner.teaching.marking.marks import Mark, Scheme
from superlearner.teaching.submissions.attempts import Submission
from superlearner.teaching.submissions.files import Outline
from superlearner.teaching.submissions.grader import Grade
from superlearner.teaching.submissions.platforms import Student

LAB = Scheme("lab", {"first": 1, "second": 2})
TENFOLD = Scheme("lab", {"first": 10, "second": 20})
PROJECT = Scheme("project", {"first": 2, "second": 4})
ANN = Student("ann", "4711", platform="canvas", attempt=902)
BOB = Student("bob", "4712", platform="canvas", attempt=902)


def marked(student: Student, total: float | None, scheme: Scheme = LAB, file: str = "") -> Mark:
    """Return a mark with this total. None is for an upload that could not be graded."""
    origin = file or f"{student.label}.py"
    submission = Submission(student, Path(), Path(origin), origin, (), Outline(is_solution=True))
    grades = tuple(
        Grade(id, id.title(), "passed" if total in (points, scheme.most) else "crashed", "", None, "", "")
        for id, points in scheme.points.items()
    )
    mark = Mark(scheme, submission, () if total is None else grades)
    assert mark.total == total
    return mark
