"""The rule that decides whether a new mark replaces the one in a table. Pure.

What happens to a mark in the table:

- A mark from an earlier run: replaced, and printed if it changes.
- A mark that was edited, in the table or on the platform: kept and listed.
- A mark that was cleared: entered again, unless the exports show that it was cleared on the platform. Moodle
  clears it for a new attempt, so work that was submitted there since is entered.
- A mark for a later attempt, or for a student whose new upload cannot be graded: kept and listed. Its feedback page is
  kept too.
- A mark that came with the roster: kept and listed if it differs. A zero in Canvas's export is replaced and printed
  if the student has never been marked, since Canvas can give it to missing work automatically.
- A mark from version 0.4, which has no record: kept and listed if it differs. A mark that grading can give is
  replaced if it was for another file, or is a zero without a remark in its row.
- A mark for another lesson in a roster's column: kept and listed, unless it is a zero and this lesson gives points,
  since students may have chosen different projects. If both lessons give points, the run fails.
"""

import re
from collections.abc import Sequence
from dataclasses import dataclass, field
from typing import Protocol

from superlearner._util.immutable import immutable
from superlearner.teaching.export.parsing import fold
from superlearner.teaching.marking.marks import Mark
from superlearner.teaching.marking.moodle import Participant
from superlearner.teaching.marking.sheets import number
from superlearner.teaching.submissions.platforms import Student

#: The platforms export marks with two decimal places.
_ROUNDING = 0.00501
#: What Blackboard exports for an attempt without a mark, followed by the mark of an earlier attempt, if any.
#: The German, French and Dutch terms are those of help.blackboard.com.
_PLACEHOLDER = re.compile(
    r"(needs (grading|marking)|in progress|necesita calificación|benotung erforderlich"
    r"|nécessite une notation|cijfer nodig|precisa de (nota|avaliação)) ?(\((?P<mark>.*)\))?"
)


@immutable
class Entry:
    """A student's mark as it stands in a table."""

    cell: str
    #: Whether it differs from what was written, or is one that grading cannot give. None: its source is unknown.
    edited: bool | None
    #: The upload that it was given for.
    attempt: int = 0
    #: The lesson that it was given for, unless that is the one being marked.
    other_lesson: str = ""
    #: Whether the platform's export has this cell.
    is_exported: bool = False
    #: Whether it is empty because the mark was cleared on the platform.
    is_cleared: bool = False

    @property
    def label(self) -> str:
        """The cell, as the subject of a sentence."""
        return self.cell.strip() or "the empty cell"

    @property
    def edit(self) -> str:
        """Where an edit comes from, as a clause."""
        if self.is_cleared:
            return "it was cleared on the platform"
        return "it was set on the platform" if self.is_exported else "you have edited it"

    def competes_with(self, total: float | None) -> bool:
        """Return whether another lesson and this one both give points, and the teacher has not yet decided."""
        return bool(self.other_lesson and not self.edited and number(self.cell) and total)


@immutable
class Lacking:
    """An earlier mark that the platform's export does not have."""

    column: str
    student: str
    mark: str
    #: The name of the file that has it, if there is one.
    backup: str
    #: Whether its cell has since been given another mark on the platform.
    is_overruled: bool = False


def mark_in(cell: str) -> str:
    """Return a cell without a platform's placeholder.

    >>> [mark_in(cell) for cell in ("Needs Grading", "Needs Grading(2.00)", "EX")]
    ['', '2.00', 'EX']
    """
    match = _PLACEHOLDER.fullmatch(fold(cell))
    return (match["mark"] or "") if match else cell.strip()


def same_mark(cell: str, other: str) -> bool:
    """Return whether two cells hold the same number or text."""
    value = number(mark_in(other))
    return fold(mark_in(cell)) == fold(mark_in(other)) if value is None else equals(mark_in(cell), value)


def equals(cell: str, points: float) -> bool:
    """Return whether a cell holds this number."""
    value = number(cell)
    return value is not None and abs(value - points) < _ROUNDING


def why_kept(entry: Entry, total: float | None, attempt: int) -> str | None:
    """Return why `entry` stays, given the `total` of an upload; None if it is replaced.

    >>> why_kept(Entry("0.5", edited=True), 1, attempt=0)
    'you have edited it; grading gives 1'
    """
    if not entry.cell.strip() and not entry.is_cleared:
        return None
    if total is None:
        return "this submission could not be graded"
    if entry.edited:
        return f"{entry.edit}; grading gives {total:g}"
    if entry.competes_with(total) or (entry.other_lesson and total == 0):
        return f"it is for {entry.other_lesson}; this lesson gives {total:g}"
    if 0 < attempt < entry.attempt and not entry.other_lesson:  # Canvas numbers the files of both lessons
        return f"it is for a later attempt; this one gets {total:g}"
    if entry.edited is None and not equals(entry.cell, total):
        return f"you may have edited it; grading gives {total:g}"
    return None


@dataclass
class Update:
    """A table's new content, and what the teacher is told about it."""

    content: bytes = b""
    #: The new content of the file that records what was written, for a table that has no room for that.
    record: bytes = b""
    #: The roster's column that takes the marks, as `Lacking` names it.
    column: str = ""
    #: A sentence for each mark that changes, and for anything else that happens to the table.
    changes: list[str] = field(default_factory=list)
    #: Why a mark stays, by student.
    kept: dict[str, str] = field(default_factory=dict)
    #: The marks that the teacher has edited, by student, whether or not this run has graded them.
    edited: dict[str, Entry] = field(default_factory=dict)
    #: The `Mark.identity` of those students.
    overruled: set[str] = field(default_factory=set)
    #: The `Mark.identity` of the students whose new mark was not entered, because another is kept.
    declined: set[str] = field(default_factory=set)
    #: Why a mark cannot be entered until the teacher acts, by student. These make the run fail.
    refused: dict[str, str] = field(default_factory=dict)
    #: The rows of Moodle's worksheet whose mark is still to be uploaded, by student.
    to_upload: dict[str, Participant] = field(default_factory=dict)
    #: Why Moodle would not take a cell that is in the table, by student, whether or not this run has graded them.
    skipped: dict[str, str] = field(default_factory=dict)
    #: How many marks were entered.
    entered: int = 0
    #: A sentence that says whether the earlier table or the export is the starting point.
    start: str = ""
    #: The marks that are still to reach the platform, and are not in the table.
    missing: list[Lacking] = field(default_factory=list)
    #: The other marks that this update leaves behind, such as those of a deleted assignment.
    dropped: list[Lacking] = field(default_factory=list)

    def replaces(self, who: str, entry: Entry, mark: Mark) -> bool:
        """Apply the rule to one row, and report its outcome."""
        cell = entry.cell.strip()
        if reason := why_kept(entry, mark.total, mark.student.attempt):
            sentence = f"{entry.label} is kept, because {reason}."
            if entry.competes_with(mark.total):
                self.refused[who] = (
                    f"{sentence} Type the sum into the table, or use an assignment for each lesson."
                )
            else:
                self.kept[who] = sentence
            self.declined.add(mark.identity)
        elif mark.total is not None:
            self.entered += 1
            if cell and not equals(cell, mark.total):
                self.changes.append(f"{who}: {cell} -> {mark.total:g}")
        return reason is None


class Table(Protocol):
    """A format for the marks of a class."""

    def knows(self, student: Student) -> bool:
        """Return whether a student had a row before this run."""

    def match(self, students: Sequence[Student]) -> dict[Student, str]:
        """Prepare for these students, and return why some of them can have no row."""

    def absent(self) -> list[str]:
        """Return the students of a roster whom `match` has found no submission for, and who have no mark."""

    def notes(self, student: Student) -> tuple[str, ...]:
        """Return what the platform's export says about the submission of a matched student."""

    def with_other_points(self, content: bytes, record: bytes, planned: Sequence[Mark]) -> list[str]:
        """Return the students who were marked with other points, and whom the `planned` marks do not cover."""

    def update(self, content: bytes, record: bytes, marks: Sequence[Mark], backup: str) -> Update:
        """Enter marks into a table, which may be empty. Raise `InvalidTable` if it is another kind of file.

        `backup` is the name under which `content` is saved if it changes.
        """
