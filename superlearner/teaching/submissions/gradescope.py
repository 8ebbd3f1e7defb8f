"""Grades one upload for Gradescope. An autograder runs this module with the path of its settings.

``results.json`` is written at the start and after every exercise, also if the upload is missing. The output, which
only the teacher sees, notes a failed import, a killed check, and a solution that equals the worked one.
"""

import copy
import json
import sys
import tempfile
import time
from collections.abc import Iterator, Mapping, Sequence
from pathlib import Path

from superlearner._util import new_files
from superlearner.teaching.definition.lesson import Lesson
from superlearner.teaching.submissions import reports
from superlearner.teaching.submissions.attempts import Submission
from superlearner.teaching.submissions.best_copy import Graded, best_of
from superlearner.teaching.submissions.collection import Collector
from superlearner.teaching.submissions.credit import with_credit
from superlearner.teaching.submissions.files import Handout
from superlearner.teaching.submissions.grader import Grade, Grader

_NOT_REACHED = "Grading was stopped before this exercise had been checked."


def grade_upload(grader: Grader, upload: Path, results: Path, points: Mapping[str, float]) -> Iterator[Grade]:
    """Yield the grades of a file, folder or archive, which may be missing.

    `results` is written at the start and after every exercise, so that it is valid whenever the run is killed.
    """
    exercises = list(grader.exercises.values())
    grades: list[Grade] = []

    def write(notes: Sequence[str] = ()) -> None:
        rest = [Grade.unchecked(one, "not tried", _NOT_REACHED) for one in exercises[len(grades) :]]
        document = reports.gradescope([*with_credit(grader.exercises, grades), *rest], points, notes)
        new_files.replace(results, json.dumps(document, indent=2).encode())

    write()
    with tempfile.TemporaryDirectory(prefix="upload-", ignore_cleanup_errors=True) as spool:
        submission = Collector(Path(spool), Handout.of(grader.lesson), [results]).one_student(upload)
        # A plain file is graded in place, where it finds the modules next to it.
        file = upload if upload.is_file() and upload.suffix.lower() != ".zip" else submission.file
        if file is None or submission.refusal:
            reasons = [submission.refusal] if submission.refusal else submission.notes
            grades += grader.not_tried(" ".join([*reasons, "Upload your .ipynb or .py file."]))
            write(submission.notes)
            yield from grades
            return
        deadline = time.monotonic() + grader.timeout * len(exercises)
        for one in grader.grade(file):
            grades.append(one)
            write(() if file == upload else submission.notes)
            if not submission.others:
                yield one
        if submission.others:
            first = (submission, list(with_credit(grader.exercises, grades)))
            best, grades[:] = best_of([first, *_other_copies(grader, submission, deadline)], points)
            write(best.notes)
            yield from grades


def _other_copies(grader: Grader, submission: Submission, deadline: float) -> Iterator[Graded]:
    """Grade the student's other copies in the time that is left, since Gradescope discards a run that is late."""
    for other in submission.others:
        assert other.file is not None
        hurried = copy.copy(grader)
        hurried.timeout = (deadline - time.monotonic()) / len(grader.exercises)
        if hurried.timeout < 1:
            return
        yield other, list(with_credit(grader.exercises, hurried.grade(other.file)))


def main(settings: Path, upload: Path | None = None, results: Path | None = None) -> None:
    """Grade `upload` as the autograder's `settings` prescribe; without one, only load the lesson next to them."""
    options = json.loads(settings.read_bytes())
    lesson = Lesson(settings.absolute().parent / "lessons" / options.pop("lesson"))
    points = options.pop("points")
    grader = Grader(lesson, **options)
    grader.include(points)
    if upload is None or results is None:
        return
    for one in with_credit(grader.exercises, grade_upload(grader, upload, results, points)):
        note = " (same as the worked solution)" if one.equals_worked else ""
        print(f"{one.id}: {one.outcome}{note} {one.doubt}".strip(), flush=True)  # noqa: T201 - only the teacher sees this


if __name__ == "__main__":
    main(*map(Path, sys.argv[1:]))
