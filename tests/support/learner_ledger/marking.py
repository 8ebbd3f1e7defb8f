"""The end of the ledger: the teacher marks what the learner has, and the mark is that of the best copy."""

import json
import shutil
import tempfile
from pathlib import Path

from superlearner.teaching.submissions.attempts import COPY_LIMIT
from tests.support.learner_ledger import course
from tests.support.learner_ledger.books import Copy
from tests.support.learner_ledger.learner import Learner
from tests.support.learner_ledger.machine import Machine
from tests.support.teaching.marking_kit import grade
from tests.support.teaching.work_archives import zipped


def the_best_copy_is_marked(learner: Learner) -> None:
    """Mark the last download and, unless the learner has only a browser, their home."""
    with tempfile.TemporaryDirectory() as scratch:
        collected = Path(scratch, "collected")
        (collected / "browser").mkdir(parents=True)
        (collected / "browser/superlearner-work-2027-02-01.zip").write_bytes(
            zipped(learner.downloads[-1].files)
        )
        students = ["browser"]  # a generic name, such as "download", would not count as a student's
        if isinstance(learner.place, Machine):
            _collect(learner.place, collected / "home")
            students.append("home")
        lesson = course.write_lesson(Path(scratch, "lessons"), edition=0)
        marked = json.loads(grade(lesson.folder, collected, "--json").stdout)["students"]
    assert [one["name"] for one in marked] == students, f"The students are {marked}."
    copies = learner.books.copies
    best = max(map(_points, copies.values()))
    has_too_many = len({tuple(copy.code.values()) for copy in copies.values()}) > COPY_LIMIT
    for mark in marked:
        path = (
            Path(mark["file"])
            .as_posix()
            .rpartition(".zip/" if mark["name"] == "browser" else "/superlearner/")[2]
        )
        assert path in copies, f"The mark is for {path}, which is no copy of the lesson: {mark}"
        assert mark["total"] == _points(copies[path]), f"{path} has not earned this: {mark}"
        is_warned = has_too_many and any(note.startswith("Only ") for note in mark["notes"])
        assert mark["total"] == best or is_warned, f"The best copy has {best} points, but: {mark}"


def _points(copy: Copy) -> int:
    return sum(map(course.is_right, copy.code.values()))


def _collect(machine: Machine, home: Path) -> None:
    """Copy the learner's files to where a hub has them, including the code that the checks have kept."""
    shutil.copytree(machine.folder, home / "superlearner")
    data = home / ".local/share/superlearner"
    data.mkdir(parents=True)
    for path in machine.home.glob("progress*"):
        (shutil.copytree if path.is_dir() else shutil.copy)(path, data / path.name)
