"""A table of marks in the format of a roster.

The platform's export is the truth. While it stays the same, marks are added to the earlier table. Any other export
replaces that table whole, so that an upload cannot undo what was changed on the platform.
"""

from collections import Counter
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import replace

from superlearner.teaching.export.parsing import SAVE_AS_UTF8, legible
from superlearner.teaching.marking.headings import assignment, same_assignment
from superlearner.teaching.marking.marks import Mark, Scheme
from superlearner.teaching.marking.moodle import State
from superlearner.teaching.marking.roster import Roster, points_possible
from superlearner.teaching.marking.roster_record import Cells, Given, Record
from superlearner.teaching.marking.sheets import (
    InvalidTable,
    LegacyTable,
    Row,
    Sheet,
    heading,
    identifier,
    number,
    read_sheet,
)
from superlearner.teaching.marking.updates import Entry, Lacking, Update, equals, mark_in, same_mark, why_kept
from superlearner.teaching.submissions.platforms import Student


def recorded_points(scheme: Scheme, roster: Roster, record: bytes) -> Mapping[str, float]:
    """Return the points with which the lesson was last marked into the roster's column; nothing if it never was."""
    known = Record.read(record)
    columns = _column_keys(roster.sheet)
    known.follow(columns, is_canvas=roster.is_canvas)
    marks = reversed(known.marks(columns[roster.marks]).values())
    return next((one.points for one in marks if one.lesson == scheme.lesson), {})


class RosterTable:
    """The `Table` that is a roster with one column filled. With `in_place`, the roster's own file is that table."""

    def __init__(self, scheme: Scheme, roster: Roster, *, in_place: bool) -> None:
        self._scheme = scheme
        self._roster = roster
        self._in_place = in_place
        self._key_name = roster.sheet.header[roster.key]
        self._marks_name = roster.sheet.header[roster.marks]
        self._keys: dict[Student, list[str]] = {}
        #: The rows that may belong to a submission.
        self._claimed: set[int] = set()
        columns = _column_keys(roster.sheet)
        self._column = columns[roster.marks]
        self._headings = columns[:-1] if roster.is_new_column else columns
        self._export = self._cells(roster.sheet)
        worksheet = roster.worksheet
        rows = self._rows(roster.sheet).items()
        self._participants = {key: worksheet.participant(row) for key, row in rows} if worksheet else {}

    def knows(self, student: Student) -> bool:
        """Return whether the roster has a student, under the same name."""
        rows = self._roster.candidates(student)[0]
        return any(not student.id or self._roster.has_name(row, student.name) for row in rows)

    def match(self, students: Sequence[Student]) -> dict[Student, str]:
        """Find each student's row, and return why some have none."""
        roster = self._roster
        is_for_moodle = any(map(roster.is_worksheet_for, students))
        if roster.sheet.is_legacy and (is_for_moodle or roster.worksheet):  # a lock could go unnoticed
            raise LegacyTable("Moodle's names, headings and statuses")
        if roster.is_new_column and is_for_moodle:  # Moodle would ignore it
            raise InvalidTable(
                f"has no column {self._marks_name!r}, only: {', '.join(roster.sheet.header[:-1])}"
            )
        found = {student: roster.candidates(student) for student in students}
        claims = Counter(rows[0] for student in students for rows in found[student] if len(rows) == 1)
        self._claimed = {row for members in found.values() for rows in members for row in rows}
        keys = list(self._export)
        problems = {}
        for student, members in found.items():
            who = "A member of this group" if len(members) > 1 else "This student"
            for rows in members:
                if not rows:
                    problems[student] = f"{who} is not in the roster under this id and name."
                    if roster.sheet.is_legacy and not student.label.isascii():
                        problems[student] += f" The roster is not in UTF-8: {SAVE_AS_UTF8}."
                elif len(rows) > 1:
                    problems[student] = f"{who} matches {len(rows)} rows of the roster."
                elif claims[rows[0]] > 1:
                    problems[student] = (
                        f"{who} has several submissions, and it is unknown which is the latest."
                    )
                else:
                    self._keys.setdefault(student, []).append(keys[rows[0]])
        return problems

    def absent(self) -> list[str]:
        """Return the students for whom `match` has found no submission, and who have no mark."""
        roster = self._roster
        return [
            roster.label(row)
            for at, row in enumerate(roster.sheet.rows)
            if at not in self._claimed and roster.is_student(row) and not row[roster.marks].strip()
        ]

    def notes(self, student: Student) -> tuple[str, ...]:
        """Return what Moodle's worksheet says about the submission of a student, or of a group's members."""
        rows = [self._participants[key] for key in self._keys.get(student, ()) if key in self._participants]
        return tuple(dict.fromkeys(note for row in rows for note in row.notes))

    def with_other_points(self, content: bytes, record: bytes, planned: Sequence[Mark]) -> list[str]:
        """Return the students who were marked with other points, and whom the `planned` marks do not cover."""
        known = Record.read(record)
        cells = self._cells(self._start(content, known, Update(), backup=""))
        attempts = {key: one.student.attempt for one in planned for key in self._keys.get(one.student, ())}
        students = []
        for key, given in known.marks(self._column).items():
            if key not in cells or given.lesson != self._scheme.lesson or given.points == self._scheme.points:
                continue
            entry = self._entry(key, cells[key].get(self._column, ""), given)
            is_covered = key in attempts and not 0 < attempts[key] < given.attempt
            if number(entry.cell) is not None and not is_covered:
                students.append(given.student)
        return students

    def update(self, content: bytes, record: bytes, marks: Sequence[Mark], backup: str) -> Update:
        """Enter marks into the export, or into the earlier table if that was made from the same export."""
        update = Update(column=self._column)
        known = Record.read(record)
        sheet = self._start(content, known, update, backup)
        at = sheet.column(self._marks_name)
        rows = self._rows(sheet)
        given = known.marks(self._column)
        for mark in marks:
            for key in self._keys.get(mark.student, ()):
                if key not in rows:
                    raise InvalidTable(f"has lost the row of {mark.student.label}")
                total = self._give(mark, key, rows[key][at], known, update)
                if total is not None and not equals(rows[key][at], total):
                    rows[key][at] = sheet.format(total)
        if self._roster.is_new_column and (possible := points_possible(sheet)):
            others = [sum(one.points.values()) for one in given.values() if one.lesson != self._scheme.lesson]
            possible[at] = sheet.format(max([self._scheme.most, *others]))
        self._report(self._cells(sheet), known, update)
        self._check_upload(sheet, given, update)
        update.content = sheet.encode()
        update.record = known.model_dump_json(exclude_none=True).encode()
        return update

    def _check_upload(self, sheet: Sheet, given: Mapping[str, Given], update: Update) -> None:
        """Sort the new cells, including those that the teacher has typed, by whether Moodle would take them."""
        worksheet = self._roster.worksheet
        if worksheet is None:
            return
        marks_at = sheet.column(self._marks_name)
        key_at = sheet.column(self._key_name)
        for key, row in self._rows(sheet).items():
            cell = row[marks_at].strip()
            if key not in self._participants or not self._is_new(key, cell):
                continue
            participant = self._participants[key]
            if self._in_place:  # the mark in a locked row may be the one that Moodle has exported
                participant = replace(participant, is_locked=False)
            who = given[key].student if key in given else legible(row[key_at])
            total = number(cell)
            if total is None:
                if worksheet.takes_grades:
                    update.skipped[who] = (
                        f"the table has {cell!r}, but Moodle needs a number. Type one, or clear the cell."
                    )
            elif reason := worksheet.why_skipped(participant, total):
                update.skipped[who] = f"the table has {cell}, but {reason}."
            else:
                update.to_upload[who] = participant

    def _is_new(self, key: str, cell: str) -> bool:
        """Return whether a cell has a mark that the platform lacks. In place, there is no export to compare with."""
        exported = "" if self._in_place else self._export[key].get(self._column, "")
        return bool(cell) and not same_mark(cell, exported)

    def _give(self, mark: Mark, key: str, cell: str, known: Record, update: Update) -> float | None:
        """Record a mark, and return its total if that replaces the `cell`."""
        who = mark.student.label + (f", {key}" if len(self._keys[mark.student]) > 1 else "")
        given = known.marks(self._column)
        entry = self._entry(key, cell, given.get(key))
        if key not in given and not entry.edited and self._may_be_renamed(key, known):
            entry = replace(entry, edited=None)
        is_new_attempt = key in given and not cell.strip() and self._has_newer(key, given[key], "submitted")
        if is_new_attempt and entry.is_cleared:
            entry = Entry("", edited=False)
        if self._holds_back(who, key, entry, mark, update):
            update.declined.add(mark.identity)
            return None
        replaces = update.replaces(who, entry, mark)
        if mark.total is None:
            return None
        if replaces and is_new_attempt:
            update.changes.append(
                f"{who}: new work was submitted since the mark of {given[key].total:g}, so {mark.total:g} is "
                "entered. Make sure that your download has that work."
            )
        elif replaces and key in given and self._is_missing(key, self._column, cell, given[key]):
            # The exports cannot tell a forgotten upload from a mark that was taken back before the next export.
            update.changes.append(
                f"{who}: the export has {mark_in(cell) or 'no mark'}, as if {given[key].total:g} was never uploaded, "
                f"so {mark.total:g} is entered."
            )
        if replaces or key not in given:
            is_exported = equals(self._export[key].get(self._column, ""), mark.total)
            given.pop(key, None)
            given[key] = Given(
                student=who,
                total=mark.total,
                attempt=mark.student.attempt,
                lesson=self._scheme.lesson,
                points=dict(self._scheme.points),
                state="written" if replaces and not is_exported else "settled",
                submitted_at=self._participants[key].submitted_at if self._participants else None,
            )
        elif entry.edited and not entry.other_lesson:
            given[key].points = dict(self._scheme.points)
        return mark.total if replaces else None

    def _has_newer(self, key: str, given: Given, state: State) -> bool:
        """Return whether Moodle's worksheet shows work in this state that is later than the marked work."""
        worksheet = self._roster.worksheet
        row = self._participants.get(key)
        if worksheet is None or row is None:
            return False
        return row.state == state and worksheet.has_newer_work(row, given.submitted_at)

    def _holds_back(self, who: str, key: str, entry: Entry, mark: Mark, update: Update) -> bool:
        """Return whether Moodle's worksheet rules a mark out, and report why."""
        worksheet = self._roster.worksheet
        if worksheet is None or mark.total is None:
            return False
        row = self._participants[key]
        if row.state == "reopened" and not entry.cell:
            update.kept[who] = (
                "the empty cell is kept, because the attempt was reopened and has no work yet; "
                f"the earlier work gets {mark.total:g}."
            )
            return True
        is_exported = equals(self._export[key].get(self._column, ""), mark.total)
        if is_exported or why_kept(entry, mark.total, mark.student.attempt):
            return False
        if reason := worksheet.why_skipped(row, mark.total):
            update.refused[who] = f"grading gives {mark.total:g}, but {reason}."
        return reason is not None

    def _follow_attempts(self, known: Record, update: Update) -> None:
        """Account for the cells that Moodle has emptied for a new attempt, even if no export has shown their marks."""
        worksheet = self._roster.worksheet
        if worksheet is None:
            return
        in_this_run = {key for keys in self._keys.values() for key in keys}
        for key, given in known.marks(self._column).items():
            if given.submitted_at is None:
                given.submitted_at = known.roster.get(key, {}).get(heading(worksheet.submission_heading))
            if key not in self._export or self._export[key].get(self._column, "").strip():
                continue
            row = self._participants[key]
            is_waiting = row.state == "reopened" or (row.has_record and self._has_newer(key, given, "draft"))
            if is_waiting:
                given.is_cleared = True
                given.state = "settled"
            if is_waiting or (key in in_this_run and self._has_newer(key, given, "submitted")):
                # The mark stays with its own attempt, so the teacher is not told to restore it.
                own = (self._column, given.student)
                update.dropped = [one for one in update.dropped if (one.column, one.student) != own]

    def _may_be_renamed(self, key: str, known: Record) -> bool:
        """Return whether a student's mark for this lesson is in a column that the export lacks.

        That may be this column, if its assignment was renamed before an export had shown its id.
        """
        marks = (
            column.marks.get(key) for name, column in known.columns.items() if name not in self._headings
        )
        return any(one and one.state == "missing" and one.lesson == self._scheme.lesson for one in marks)

    def _entry(self, key: str, cell: str, given: Given | None) -> Entry:
        cell = mark_in(cell)
        is_exported = same_mark(cell, self._export.get(key, {}).get(self._column, ""))
        on_platform = is_exported and not self._in_place
        if given is not None:
            if given.is_cleared and not cell and on_platform:
                return Entry(cell, edited=True, is_cleared=True)
            if self._is_missing(key, self._column, cell, given):
                cell = f"{given.total:g}"
            other_lesson = "" if given.lesson == self._scheme.lesson else given.lesson
            return Entry(cell, not equals(cell, given.total), given.attempt, other_lesson, on_platform)
        if self._roster.is_canvas and equals(cell, 0):  # its policy for missing work gives this
            return Entry(cell, edited=not is_exported)
        could_be_graded = any(equals(cell, total) for total in self._scheme.totals())
        return Entry(cell, None if could_be_graded else True, is_exported=on_platform)

    def _is_missing(self, key: str, column: str, cell: str, given: Given) -> bool:
        """Return whether a mark was never uploaded, and the teacher has not typed another into its cell."""
        return given.state == "missing" and same_mark(cell, self._export.get(key, {}).get(column, ""))

    def _report(self, cells: Cells, known: Record, update: Update) -> None:
        """List the marks that were given, and that the table does not have."""
        for key, column, given in known.all_marks():
            if key not in cells:
                continue
            cell = mark_in(cells[key].get(column, ""))
            if self._is_missing(key, column, cell, given) or (self._in_place and not cell):
                update.missing.append(Lacking(column, given.student, f"{given.total:g}", given.backup))
            elif column == self._column and (cell or given.is_cleared) and not equals(cell, given.total):
                update.edited[given.student] = self._entry(key, cell, given)
                update.overruled.add(given.student.removesuffix(f", {key}"))

    def _start(self, content: bytes, known: Record, update: Update, backup: str) -> Sheet:
        """Return the sheet that takes the marks, and bring the record up to date with the export."""
        export = self._roster.sheet
        earlier = self._read(content) if content else None
        if earlier is not None and (self._in_place or self._continues(earlier, known)):
            sheet = earlier
            sheet.column(self._marks_name)
            known.follow(_column_keys(sheet), is_canvas=self._roster.is_canvas)
            if not self._in_place:
                update.start = (
                    "The export is the same as last time, so this continues from the earlier table."
                )
        else:
            sheet = replace(export, header=list(export.header), rows=[list(row) for row in export.rows])
            names = known.follow(_column_keys(sheet), is_canvas=self._roster.is_canvas)
            known.roster = _renamed(known.roster, names)
            table = _renamed(self._cells(earlier), names) if earlier else {}
            self._note_cleared(known, names)
            update.dropped = known.compare(self._export, table, backup)
            if earlier is not None:
                update.start = "This run starts from the export, which replaces the earlier table."
        self._follow_attempts(known, update)
        known.roster = self._export
        known.headings = self._headings
        return sheet

    def _note_cleared(self, known: Record, renamed: Mapping[str, str]) -> None:
        """An assignment that was deleted and created again is empty too, but has another id or none yet."""

        def id_of(name: str) -> str:
            return assignment(name, is_canvas=self._roster.is_canvas).id

        recreated = {new for old, new in renamed.items() if id_of(old) != id_of(new)}
        for column in known.columns.keys() & {*self._headings, self._column}:
            is_new = column in recreated or column not in self._headings
            known.note_cleared(column, self._export, is_new=is_new)

    def _continues(self, earlier: Sheet, known: Record) -> bool:
        """Return whether the export is the recorded one, and the earlier table still has its rows and columns."""
        columns = set(_column_keys(earlier))
        added = columns - set(self._headings)
        recorded = known.roster
        if known.headings is None:
            # Version 1 recorded a new assignment's points with the export, and could give an assignment two columns.
            if any(same_assignment(name, self._headings, is_canvas=self._roster.is_canvas) for name in added):
                return False
            new = {name for name in added if not name.endswith(")")}
            recorded = {key: {name: row[name] for name in row.keys() - new} for key, row in recorded.items()}
        is_same = recorded == self._export and known.headings in (None, self._headings)
        filled = {key for key, row in self._export.items() if heading(self._key_name) in row}
        return is_same and columns >= set(self._headings) and self._rows(earlier).keys() >= filled

    def _read(self, content: bytes) -> Sheet:
        sheet = read_sheet(content, lambda row: heading(self._key_name) in map(heading, row))
        columns = set(_column_keys(sheet))
        is_own_table = any(
            name.startswith("total (of ") for name in columns - {*self._headings, self._column}
        )
        if heading(self._key_name) not in columns or is_own_table:
            raise InvalidTable("exists and is not an earlier table in the roster's format")
        return sheet

    def _rows(self, sheet: Sheet) -> dict[str, Row]:
        at = sheet.column(self._key_name)
        return dict(zip(_distinct(identifier(row[at]) for row in sheet.rows), sheet.rows, strict=True))

    def _cells(self, sheet: Sheet) -> Cells:
        columns = _column_keys(sheet)
        return {
            key: {column: legible(cell) for column, cell in zip(columns, row, strict=True) if cell}
            for key, row in self._rows(sheet).items()
        }


def _renamed(cells: Cells, names: Mapping[str, str]) -> Cells:
    """Rename columns. Of two that get one name, the first has priority."""
    return {
        key: {names.get(column, column): cell for column, cell in reversed(row.items())}
        for key, row in cells.items()
    }


def _column_keys(sheet: Sheet) -> list[str]:
    return _distinct(map(heading, sheet.header))


def _distinct(names: Iterable[str]) -> list[str]:
    """Number the names that repeat.

    >>> _distinct(["a", "b", "a"])
    ['a', 'b', 'a #2']
    """
    seen: Counter[str] = Counter()
    numbered = []
    for name in names:
        seen[name] += 1
        numbered.append(name if seen[name] == 1 else f"{name} #{seen[name]}")
    return numbered
