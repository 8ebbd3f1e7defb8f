"""A folder with a feedback page for each student, to which later runs add."""

import hashlib
import io
import re
import zipfile
from collections.abc import Iterable, Sequence
from html import escape
from itertools import chain, count
from pathlib import Path

from superlearner._util import new_files
from superlearner._util.os_compat.files import valid_name
from superlearner.teaching.definition.lesson import Lesson
from superlearner.teaching.marking.marks import Mark
from superlearner.teaching.marking.updates import Entry, why_kept
from superlearner.teaching.submissions import reports
from superlearner.teaching.submissions.grader import Grade

#: The most characters of a name and of an id that go into the name of a page; each may take four bytes.
_NAME_LENGTH = 40
_ID_LENGTH = 16
_RECORD = re.compile(rb"<!-- student (?P<owner>\w+) attempt (?P<attempt>\d+) total (?P<total>\S*) -->\Z")
#: It precedes the record, except on pages of version 0.5 and earlier.
_LESSON = re.compile(rb"</html><!-- lesson (\w+) -->")
#: The paragraph after the student's name.
_RESULT = re.compile(rb"(</h1><p>[^<]*</p><p>)[^<]*")
_POINTS = re.compile(rb'<table class="points">.*?</table>', re.DOTALL)
#: Replaces a total that may not be the mark. It has no number, since the members of a group share a page.
_NO_TOTAL = "Your mark is in the gradebook. This page has only the results of the automatic checks."


class Pages:
    """Writes pages into `folder`, and a copy of each Moodle student's under the name that Moodle's upload needs.

    A page ends with a record, so that it replaces no page of another student or lesson, or of a mark that is kept.
    """

    def __init__(self, folder: Path, lesson: Lesson, *, has_roster: bool) -> None:
        folder.mkdir(exist_ok=True)
        self._folder = folder
        self._moodle = folder / "moodle" / lesson.name
        self._lesson = lesson.name
        self._title = lesson.title
        self._has_roster = has_roster
        #: The names that this run has written, in lower case because a file system may ignore case.
        self._taken: set[str] = set()

    def write(self, mark: Mark, grades: Sequence[Grade]) -> str:
        """Write a student's page, and return its name."""
        page = self._render(mark, grades)
        path = self._path(mark)
        self._save(path, page)
        if mark.student.platform == "moodle" and mark.student.id:
            # Moodle's importziplib.php splits a name at underscores, and finds the student by its second part.
            person = " ".join(re.findall(r"[^\W_]+", mark.student.name))[:_NAME_LENGTH] or "student"
            id = mark.student.id[:_ID_LENGTH]
            copy = self._moodle / f"{person}_{id}_assignsubmission_file_{self._lesson[:_NAME_LENGTH]}.html"
            if self._is_free(copy, mark):
                self._moodle.mkdir(parents=True, exist_ok=True)
                self._save(copy, page)
        return path.name

    def withdraw_totals(self, overruled: Iterable[str], declined: Iterable[str]) -> None:
        """Remove the points from all pages of the `overruled` students, and from the new pages of the `declined`."""
        on_old_pages = set(map(_digest, overruled))
        on_new_pages = on_old_pages | set(map(_digest, declined))
        for path in filter(Path.is_file, [*self._folder.glob("*.html"), *self._moodle.glob("*.html")]):
            owners = on_new_pages if path.name.casefold() in self._taken else on_old_pages
            page = path.read_bytes() if owners else b""
            record = _RECORD.search(page)
            if record and record["owner"].decode() in owners and self._is_for_lesson(page):
                page = _POINTS.sub(b"", page, count=1)
                new_files.replace(path, _RESULT.sub(rb"\1" + _NO_TOTAL.encode(), page, count=1))

    def pack_for_moodle(self) -> Path | None:
        """Write the archive for Moodle's bulk upload, and return it; None if no student is from Moodle."""
        pages = sorted(self._moodle.glob("*.html"))
        if not pages:
            return None
        content = io.BytesIO()
        with zipfile.ZipFile(content, "w", zipfile.ZIP_DEFLATED) as archive:
            for page in pages:
                archive.write(page, page.name)
        path = self._moodle.with_name(f"{self._lesson}.zip")
        new_files.replace(path, content.getvalue())
        return path

    def _render(self, mark: Mark, grades: Sequence[Grade]) -> bytes:
        student = mark.student
        outline = mark.submission.outline
        # In a roster, the run for the student's own project may still replace this zero.
        may_be_other_project = mark.total == 0 and (outline.other_lesson or not outline.is_solution)
        is_provisional = self._has_roster and may_be_other_project
        result = _NO_TOTAL if is_provisional else f"{mark.result.capitalize()}."
        points = None if is_provisional or mark.total is None else mark.scheme.points
        # On one line, a name that is written from right to left would change places with the number.
        page = reports.page(
            self._title, grades, [student.name, result, *mark.submission.notes], points=points
        )
        total = "" if mark.total is None else mark.total
        page += f"<!-- lesson {_digest(self._lesson)} -->"
        page += f"<!-- student {_digest(mark.identity)} attempt {student.attempt} total {total} -->"
        return page.encode(errors="replace")

    def _save(self, path: Path, page: bytes) -> None:
        self._taken.add(path.name.casefold())
        new_files.replace(path, page)

    def _path(self, mark: Mark) -> Path:
        person, id = ("_".join(re.findall(r"\w+", text)) for text in (mark.student.name, mark.student.id))
        stem = valid_name("_".join(filter(None, (person[:_NAME_LENGTH], id[:_ID_LENGTH]))) or "student")
        names = chain([f"{stem}.html"], (f"{stem}_{number}.html" for number in count(2)))
        return next(path for path in map(self._folder.joinpath, names) if self._is_free(path, mark))

    def _is_free(self, path: Path, mark: Mark) -> bool:
        if path.name.casefold() in self._taken:
            return False
        if not path.exists():
            return True
        page = path.read_bytes()
        if not self._is_for_lesson(page):
            return False
        found = _RECORD.search(page)
        if found is None:
            return True
        entry = Entry(found["total"].decode(), edited=False, attempt=int(found["attempt"]))
        is_own = found["owner"].decode() == _digest(mark.identity)
        return is_own and not why_kept(entry, mark.total, mark.student.attempt)

    def _is_for_lesson(self, page: bytes) -> bool:
        if found := _LESSON.search(page):
            return found[1].decode() == _digest(self._lesson)
        return f"<title>{escape(self._title)}</title>".encode() in page


def _digest(text: str) -> str:
    return hashlib.sha256(text.encode(errors="replace")).hexdigest()[:16]
