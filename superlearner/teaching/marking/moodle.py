"""What Moodle's grading worksheet says about each submission, and which marks Moodle would skip. Pure.

The columns follow ``mod/assign/gradingtable.php``, and the import follows ``feedback/offline/importgradesform.php``.
"""

import re
import unicodedata
from typing import Literal

from superlearner._util.immutable import immutable
from superlearner.teaching.export.parsing import fold
from superlearner.teaching.marking.moodle_languages import LANGUAGES, Language
from superlearner.teaching.marking.sheets import Row, Sheet, number

State = Literal["nothing", "submitted", "draft", "reopened", "unknown"]

#: Stands for a date where there is none.
_NEVER = "-"
#: A year, a day, an hour and a minute, in any order.
_ANY_DATE = re.compile(r"(?=.*\d{4})\D*(\d+\D+){3}\d")
_NOTES: dict[State, str] = {
    "nothing": "The worksheet shows no submission.",
    "draft": "Draft, not submitted.",
    "reopened": "Reopened, and not submitted again.",
}


@immutable
class Participant:
    """A row of the worksheet."""

    state: State = "unknown"
    #: For the teacher. None of them changes a mark.
    notes: tuple[str, ...] = ()
    #: The date of the submission, as it is written.
    submitted_at: str = ""
    #: Moodle creates a grade record for a mark, for feedback, or when a teacher opens the submission.
    has_record: bool = False
    is_locked: bool = False


class Worksheet:
    """A `sheet` whose column `marks` is to be filled. `rows` are those of its participants."""

    def __init__(self, sheet: Sheet, marks: int, rows: list[Row]) -> None:
        self._sheet = sheet
        self._rows = rows
        self.language = next((one for one in LANGUAGES if sheet.find(one.graded_at) is not None), None)
        if language := self.language:
            self._graded_at = sheet.find(language.graded_at)
            self._submitted_at = sheet.find(language.submitted_at)
            self._status = sheet.find(language.status)
            self._can_change = sheet.find(language.can_change)
            ranges = [at for at in map(sheet.find, (language.maximum, language.scale)) if at is not None]
        else:
            dates = [at for at in range(marks + 1, len(sheet.header)) if self._holds_dates(at)]
            self._graded_at = dates[-1] if len(dates) > 1 else None
            self._submitted_at = self._status = self._can_change = None
            ranges = []
        #: Whether `marks` is the column that Moodle imports, as far as is known.
        self.takes_grades = language is None or sheet.find(language.grade) in (None, marks)
        self.has_workflow = language is not None and sheet.find(language.workflow) is not None
        # In every language, the maximum or the scale follows the grade.
        allowed = self._common_cell(ranges[0] if ranges else marks + 1) if self.takes_grades else ""
        self.maximum = number(allowed)
        #: What the worksheet has in place of a maximum.
        self.scale = allowed if self.maximum is None else ""

    @property
    def is_recognised(self) -> bool:
        """Whether the sheet has the dates of the grades, without which Moodle imports nothing."""
        return self._graded_at is not None

    @property
    def has_exported_form(self) -> bool:
        """Whether the file still has the separator, the encoding and the first line that Moodle expects by default."""
        sheet = self._sheet
        has_preamble = bool(sheet.titles) or "sep=" in sheet.prefix
        return (
            sheet.separator == "," and sheet.encoding in ("utf-8", "utf-8-sig", "ascii") and not has_preamble
        )

    @property
    def has_status(self) -> bool:
        """Whether the column of statuses was found."""
        return self._status is not None

    @property
    def submission_heading(self) -> str:
        """The heading of the submissions' dates; empty if it is unknown."""
        return _cell(self._sheet.header, self._submitted_at)

    def _holds_dates(self, column: int) -> bool:
        cells = {_cell(row, column) for row in self._rows} - {_NEVER}
        return all(_ANY_DATE.match(cell) for cell in cells)

    def _common_cell(self, column: int) -> str:
        cells = {" ".join(cell.split()) for row in self._rows for cell in row[column : column + 1]} - {""}
        return cells.pop() if len(cells) == 1 else ""

    def participant(self, row: Row) -> Participant:
        """Read a row."""
        has_record = _cell(row, self._graded_at) not in ("", _NEVER)
        if self.language is None:
            return Participant(has_record=has_record)
        state, notes = _read_status(_cell(row, self._status), self.language)
        is_locked = fold(_cell(row, self._can_change)) == fold(self.language.no)
        return Participant(state, notes, _cell(row, self._submitted_at), has_record, is_locked)

    def has_newer_work(self, participant: Participant, marked: str | None) -> bool:
        """Return whether a submission is known to be later than the one with the date `marked`."""
        if self.language is None or not marked:
            return False
        now = self.language.minute(participant.submitted_at)
        before = () if marked == _NEVER else self.language.minute(marked)
        return now is not None and before is not None and now > before

    def why_skipped(self, participant: Participant, total: float) -> str | None:
        """Return why Moodle would skip a mark with any options of the upload, and what to do; otherwise None."""
        if participant.is_locked and self.takes_grades:
            return (
                "Moodle does not let this grade be changed. Check for a lock or an override in its gradebook, "
                "or the workflow state, then export and mark again"
            )
        if self.maximum is not None and total > self.maximum:
            return (
                f"Moodle skips a mark above its maximum of {self.maximum:g}. "
                "Lower the mark or --points, or raise the maximum and export again"
            )
        if total < 0 and self.takes_grades:
            return "Moodle skips a negative mark. Enter 0 instead"
        return None


def _cell(row: Row, column: int | None) -> str:
    """A spreadsheet may protect a dash with an apostrophe."""
    return "" if column is None else row[column].strip().removeprefix("'")


def _read_status(status: str, language: Language) -> tuple[State, tuple[str, ...]]:
    """Return the state and the notes for a cell such as ``Submitted for grading - 3 days late - Graded``."""
    text = " ".join(unicodedata.normalize("NFKC", status).split())
    first, *others = (part.strip() for part in re.split(r" [-\u2013](?= |$)", text))
    states: dict[str, State] = {
        fold(language.nothing): "nothing",
        fold(language.submitted): "submitted",
        fold(language.draft): "draft",
        fold(language.reopened): "reopened",
    }
    state = states.get(fold(first), "unknown")
    notes = [_NOTES[state]] if state in _NOTES else []
    if state == "unknown" and status:
        notes.append(f"Unknown status, so check for late work or a draft: {status.rstrip(' -')}.")
    if state != "reopened":  # its date is that of the reopening
        delays = (re.fullmatch(language.late, part, re.IGNORECASE) for part in others)
        notes += [f"Late ({delay[1]})." for delay in delays if delay]
    return state, tuple(notes)
