"""Collects the marks of one run, passes them on to the table and the pages, and summarises them."""

from collections.abc import Sequence
from dataclasses import replace
from pathlib import Path
from typing import Any

from superlearner.teaching.marking.marks import Mark, Scheme
from superlearner.teaching.marking.pages import Pages
from superlearner.teaching.marking.table_file import TableFile
from superlearner.teaching.submissions.attempts import Submission
from superlearner.teaching.submissions.collection import Collector
from superlearner.teaching.submissions.grader import Grade
from superlearner.views.text import numbers as fmt

_HEADINGS = {
    "changes": "Changes to the table:",
    "kept": "Marks that were kept (to replace one, overwrite it in the table, or clear it there and mark again):",
    "missing": "Earlier marks that the export lacks (to restore one, type it in; if you forgot to upload, mark again):",
    "unmatched": "Not entered (name the file after the student's id, or pass --id-column):",
    "refused": "Marks that will not reach the platform, and are waiting for your decision:",
    "without_work": "No worked copy of this lesson was found for:",
    "review": "To review, since missing points may not be the student's fault:",
    "doubts": "Check whose files are whose:",
}


class Results:
    """The marks of `submissions`. The `gradebook` and the `pages` are brought up to date after each student."""

    def __init__(
        self,
        scheme: Scheme,
        collector: Collector,
        submissions: Sequence[Submission],
        *,
        gradebook: TableFile | None,
        pages: Pages | None,
    ) -> None:
        self._scheme = scheme
        self._collector = collector
        self._submissions = submissions
        self._gradebook = gradebook
        self._pages = pages
        #: By each student's folder, which their copies share.
        self._marks: dict[Path, Mark] = {}
        self._unmatched = gradebook.table.match([one.student for one in submissions]) if gradebook else {}

    @property
    def marks(self) -> list[Mark]:
        """The marks so far, in the order of the submissions."""
        return [self._marks[one.folder] for one in self._submissions if one.folder in self._marks]

    @property
    def is_complete(self) -> bool:
        """Whether every submission has a mark, and a row that can take it."""
        return not (self._unmatched or self._refused) and all(mark.total is not None for mark in self.marks)

    @property
    def _refused(self) -> dict[str, str]:
        return self._gradebook.refused if self._gradebook else {}

    def add(self, submission: Submission, grades: Sequence[Grade]) -> str:
        """Record a student's grades, and return a line about them."""
        notes = self._gradebook.table.notes(submission.student) if self._gradebook else ()
        mark = Mark(self._scheme, submission, tuple(one.brief() for one in grades), roster_notes=notes)
        if self._pages is not None:
            mark = replace(mark, page=self._pages.write(mark, grades))
        self._marks[submission.folder] = mark
        if self._gradebook is not None:
            self._gradebook.add(mark)
        return f"[{len(self._marks)}/{len(self._submissions)}] {mark.student.name}: {mark.result}"

    def table(self) -> str:
        """Return the marks for a terminal."""
        columns = self._scheme.columns
        rows = []
        for mark in self.marks:
            scores = [f"{points:g}" for points in mark.scores] or [""] * len(columns)
            notes = mark.notes
            if self._gradebook and mark.identity in self._gradebook.declined:
                notes = ["See the summary for the mark that counts.", *notes]
            rows.append((mark.student.name, mark.student.id, *scores, " ".join(notes)))
        return fmt.table(("student", "id", *columns, "notes"), rows)

    def summary(self) -> str:
        """Return what has become of the files and of the table, and the rows to review."""
        counts = [f"{len(names)} {fate}" for fate, names in self._collector.files().items()]
        lines = ["", f"Files: {', '.join(counts)}."]
        if self._gradebook is not None and not self._gradebook.entered:
            lines.append(f"No mark was entered into {self._gradebook.path.name}.")
        for name, items in {**self._lists(), "doubts": self._collector.doubts}.items():
            if items:
                lines += ["", _HEADINGS[name], *(f"  {item}" for item in items)]
        return "\n".join("".join(char if char.isprintable() else " " for char in line) for line in lines)

    def document(self) -> dict[str, Any]:
        """Return what ``--json`` prints."""
        return {
            "lesson": self._scheme.lesson,
            "points": dict(self._scheme.points),
            "students": [mark.document() for mark in self.marks],
            "warnings": self._collector.warnings,
            "files": self._collector.files(),
            "entered": self._gradebook.entered if self._gradebook else 0,
            "not_written": self._gradebook.problem if self._gradebook else "",
            **self._lists(),
        }

    def _without_work(self) -> list[str]:
        """Return the students whose files have no work on the lesson, and then the roster's rows without files."""
        idle = [one.student.label for one in self._submissions if not one.outline.is_worked]
        absent = self._gradebook.table.absent() if self._gradebook else []
        return [*idle, *(f"{who}, who is in the roster but has no files in this run" for who in absent)]

    def _lists(self) -> dict[str, list[str]]:
        return {
            "changes": self._gradebook.changes if self._gradebook else [],
            "kept": self._gradebook.kept if self._gradebook else [],
            "missing": self._gradebook.missing if self._gradebook else [],
            "unmatched": [
                f"{mark.submission.origin}: {mark.result}. {self._unmatched[mark.student]}"
                for mark in self.marks
                if mark.student in self._unmatched
            ],
            "refused": [f"{who}: {reason}" for who, reason in sorted(self._refused.items())],
            "without_work": self._without_work(),
            "review": [
                f"{mark.student.label}: {' '.join(mark.to_review)}" for mark in self.marks if mark.to_review
            ],
        }
