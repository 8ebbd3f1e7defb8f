"""A folder with a feedback page for each student, to which later runs add."""

from __future__ import annotations

import hashlib
import re
from collections.abc import Sequence
from itertools import chain, count
from pathlib import Path

from superlearner._util import new_files
from superlearner._util.os_compat.files import valid_name
from superlearner.teaching.marking.marks import Mark, with_slashes
from superlearner.teaching.marking.updates import Entry, why_kept
from superlearner.teaching.submissions import reports
from superlearner.teaching.submissions.grader import Grade

#: The most characters of a name and of an id that go into the name of a page; each may take four bytes.
_NAME_LENGTH = 40
_ID_LENGTH = 16
_RECORD = re.compile(rb"<!-- student (?P<owner>\w+) attempt (?P<attempt>\d+) total (?P<total>\S*) -->\Z")


class Pages:
    """Writes pages into `folder`.

    A page ends with a record, so that it replaces neither somebody else's page nor the page of a mark that is kept.
    """

    def __init__(self, folder: Path, lesson_title: str) -> None:
        folder.mkdir(exist_ok=True)
        self._folder = folder
        self._title = lesson_title
        self._taken: set[str] = set()

    def write(self, mark: Mark, grades: Sequence[Grade]) -> str:
        """Write a student's page, and return its name."""
        student = mark.student
        identity = with_slashes(mark.submission.origin) if mark.is_anonymous else student.label
        owner = hashlib.sha256(identity.encode(errors="replace")).hexdigest()[:16]
        name = self._name(mark, owner)
        self._taken.add(name.casefold())  # a file system may ignore case
        # On one line, a name that is written from right to left would change places with the number.
        about = [student.name, f"{mark.result.capitalize()}.", *mark.submission.notes]
        total = "" if mark.total is None else mark.total
        page = reports.page(self._title, grades, about)
        page += f"<!-- student {owner} attempt {student.attempt} total {total} -->"
        new_files.replace(self._folder / name, page.encode(errors="replace"))
        return name

    def _name(self, mark: Mark, owner: str) -> str:
        person, id = ("_".join(re.findall(r"\w+", text)) for text in (mark.student.name, mark.student.id))
        stem = valid_name("_".join(filter(None, (person[:_NAME_LENGTH], id[:_ID_LENGTH]))) or "student")
        names = chain([f"{stem}.html"], (f"{stem}_{number}.html" for number in count(2)))
        return next(name for name in names if self._is_free(name, mark, owner))

    def _is_free(self, name: str, mark: Mark, owner: str) -> bool:
        if name.casefold() in self._taken:
            return False
        path = self._folder / name
        found = _RECORD.search(path.read_bytes()) if path.exists() else None
        if found is None:
            return True
        entry = Entry(found["total"].decode(), edited=False, attempt=int(found["attempt"]))
        return found["owner"].decode() == owner and not why_kept(entry, mark.total, mark.student.attempt)
