"""superlearner's own table of marks. A column records what was written in each row, so that edits can be detected."""

import hashlib
import re
import unicodedata
from collections import Counter
from collections.abc import Iterable, Mapping, Sequence
from urllib.parse import quote

from superlearner.teaching.export.gradebook import as_text
from superlearner.teaching.export.parsing import legible
from superlearner.teaching.marking.marks import Mark, Scheme, with_slashes
from superlearner.teaching.marking.sheets import (
    InvalidTable,
    Row,
    Sheet,
    heading,
    identifier,
    letters,
    number,
    read_sheet,
)
from superlearner.teaching.marking.updates import Entry, Update, equals
from superlearner.teaching.submissions.platforms import Student, canvas_name

#: Plain ASCII without separators, which no spreadsheet changes. Tables of version 0.4 have no such column.
_RECORD = re.compile(
    r"(?P<scheme>lesson=(?P<lesson>\S+) points=\w+) student=(?P<student>\w+) attempt=(?P<attempt>\d{1,20}) "
    r"passed=(?P<passed>[yn]*) notes=(?P<notes>\w+)"
)


def recorded_points(scheme: Scheme, content: bytes, optional: Iterable[str] = ()) -> Mapping[str, float]:
    """Return the points with which the lesson was marked into a table; nothing if it never was.

    `optional` are the ids of challenges, which the table may count although `scheme` does not.
    """
    sheet = _read(content)
    earlier = _earlier_scheme(scheme, sheet)
    if earlier is None or earlier.points.keys() != scheme.points.keys():
        widened = Scheme(scheme.lesson, {**dict.fromkeys(optional, 1), **scheme.points})
        earlier = _earlier_scheme(widened, sheet)
    return earlier.points if earlier else {}


class OwnTable:
    """The `Table` that is written without a roster. `content` is the file before the run."""

    def __init__(self, scheme: Scheme, content: bytes) -> None:
        self._scheme = scheme
        rows = _open(scheme, content)
        self._known = set(rows.by_student)
        self._courses = {_course(rows.student(row)) for row in rows.sheet.rows} - {""}
        self._submitted: Counter[str] = Counter()

    def knows(self, student: Student) -> bool:
        """Return whether a student had a row before this run, or is named like the classmates who had."""
        return _key(student) in self._known or _course(student) in self._courses

    def match(self, students: Sequence[Student]) -> dict[Student, str]:
        """Every student gets a row."""
        self._submitted = Counter(map(_key, students))
        return {}

    def absent(self) -> list[str]:
        """There is no roster that says who should have handed in."""
        return []

    def notes(self, student: Student) -> tuple[str, ...]:
        """There is no export to take notes from."""
        return ()

    def with_other_points(self, content: bytes, record: bytes, planned: Sequence[Mark]) -> list[str]:
        """Return the students who were marked with other points, and whom the `planned` marks do not cover."""
        rows = _open(self._scheme, content)
        if rows.scheme.columns == self._scheme.columns:
            return []
        covered = [rows.find(one, has_namesake=self._submitted[_key(one.student)] > 1) for one in planned]
        return [rows.student(row).label for row in rows.marked() if row not in covered]

    def update(self, content: bytes, record: bytes, marks: Sequence[Mark], backup: str) -> Update:
        """Enter marks into a table, or replace a table of another lesson."""
        rows = _open(self._scheme, content)
        update = Update()
        if content and (rows.is_new or list(rows.scheme.points) != list(self._scheme.points)):
            rows = _Rows(self._scheme, Sheet([]))
            update.changes.append("The table was for another lesson or other exercises, so it is replaced.")
        elif rows.scheme.columns != self._scheme.columns:
            update.changes += rows.change_points(self._scheme)
        for mark in marks:
            row = rows.find(mark, has_namesake=self._submitted[_key(mark.student)] > 1)
            if row is None:
                earlier = self._known - self._submitted.keys()
                update.changes += [
                    f"{mark.student.label} gets a new row. Check whether this is the same person as {other}."
                    for other in rows.lookalikes(mark.student, earlier)
                ]
                if mark.is_anonymous:
                    update.changes.append(
                        f"{mark.submission.origin} names no student, so it gets its own row."
                    )
                rows.write(rows.add(mark.student), mark)
                update.entered += mark.total is not None
            elif update.replaces(rows.student(row).label, rows.entry(row, mark.submission.origin), mark):
                if not mark.student.id and rows.names_other_file(row, mark):
                    update.changes.append(
                        f"{mark.student.name}: {mark.submission.origin} replaces {legible(rows.file(row))}. "
                        "If these are two people, rename one file and mark both again."
                    )
                rows.write(row, mark)
        for row, entry in rows.edited():
            update.edited[rows.student(row).label] = entry
            update.overruled |= {rows.student(row).label, with_slashes(rows.file(row))}
        update.content = rows.sheet.encode()
        return update


class _Rows:
    """One version of the table."""

    def __init__(self, scheme: Scheme, sheet: Sheet) -> None:
        self.scheme = scheme
        self.sheet = sheet
        self.is_new = not sheet.header
        self._name = self.sheet.column("student")
        self._id = self.sheet.column("id")
        self._scores = [self.sheet.column(as_text(name)) for name in scheme.columns]
        self._notes = self.sheet.column("notes")
        self._file = self.sheet.column("file")
        self._page = self.sheet.column("feedback")
        self._record = self.sheet.column("record")
        self.by_student: dict[str, list[Row]] = {}
        for row in self.sheet.rows:
            record = _parse(row[self._record])
            self.by_student.setdefault(record["student"] if record else _key(self.student(row)), []).append(
                row
            )

    def marked(self) -> list[Row]:
        """Return the rows of graded files whose total is a number."""
        graded = (row for row in self.sheet.rows if row[self._record] or row[self._file])
        return [row for row in graded if number(row[self._scores[0]]) is not None]

    def change_points(self, scheme: Scheme) -> list[str]:
        """Convert all unedited marks at once, so that an interrupted run mixes no points. Return what has changed."""
        changes = []
        for row in self.marked():
            entry = self.entry(row, "")
            if entry.edited:
                continue
            scores = scheme.scores(self._passed(row))
            for at, score in zip(self._scores, scores, strict=False):
                row[at] = self.sheet.format(score)
            if not equals(entry.cell, scores[0]):
                changes.append(f"{self.student(row).label}: {entry.cell} -> {scores[0]:g}")
        for row in self.sheet.rows:
            if record := _parse(row[self._record]):
                row[self._record] = record[0].replace(record["scheme"], _scheme_record(scheme))
        for at, name in zip(self._scores, scheme.columns, strict=True):
            self.sheet.header[at] = as_text(name)
        self.scheme = scheme
        return changes

    def _passed(self, row: Row) -> list[bool]:
        if record := _parse(row[self._record]):
            return [flag == "y" for flag in record["passed"]]
        return [bool(number(row[at])) for at in self._scores[1:]]

    def student(self, row: Row) -> Student:
        return Student(legible(_text(row[self._name])), legible(_text(row[self._id])))

    def find(self, mark: Mark, *, has_namesake: bool) -> Row | None:
        """Return a student's row. Where the name does not identify it, the file must."""
        student = mark.student
        rows = self.by_student.get(_key(student), [])
        # The name that a file gets depends on the paths that are given with it.
        for row in rows if rows and student.id else self.sheet.rows:
            if with_slashes(self.file(row)) == with_slashes(mark.submission.origin):
                return row
        for row in rows:
            if self.file(row) and mark.is_from_home(self.file(row)):
                return row
        return rows[0] if len(rows) == 1 and not (has_namesake or mark.is_anonymous) else None

    def lookalikes(self, student: Student, keys: set[str]) -> list[str]:
        """Return the students among `keys` who share a name or an id with `student`."""

        def names(one: Student) -> set[str]:
            return {identifier(one.name.rpartition("/")[2]), identifier(one.id)} - {""}

        others = [self.student(row) for key in keys for row in self.by_student.get(key, ())]
        return sorted(one.label for one in others if names(student) & names(one))

    def file(self, row: Row) -> str:
        return _text(row[self._file])

    def names_other_file(self, row: Row, mark: Mark) -> bool:
        """Return whether a row is for another file, which is not in the student's home either."""
        file = with_slashes(self.file(row))
        return file not in ("", with_slashes(mark.submission.origin)) and not mark.is_from_home(file)

    def add(self, student: Student) -> Row:
        """Add a row. Only a table that is sorted by name gets it in the middle, where it moves the rows below."""
        names = [self.student(row).name.casefold() for row in self.sheet.rows]
        has_formulas = any(cell.startswith("=") for row in self.sheet.rows for cell in row)
        row = self.sheet.add_row()
        row[self._name] = as_text(student.name)
        if names == sorted(names) and not has_formulas:
            self.sheet.rows.sort(key=lambda row: self.student(row).name.casefold())
        return row

    def entry(self, row: Row, origin: str) -> Entry:
        cells = [row[at] for at in self._scores]
        record = _parse(row[self._record])
        passed = self._passed(row)
        written = zip(cells, self.scheme.scores(passed), strict=False)
        edited = not passed or any(cell.strip() and not equals(cell, score) for cell, score in written)
        if record:
            return Entry(cells[0], edited, int(record["attempt"]))
        if edited or (self.file(row) and _upload(self.file(row)) != _upload(origin)):
            return Entry(cells[0], edited)
        # Version 0.4 gave such zeros to correct work too, which a regrade must be able to fix.
        is_bare_zero = equals(cells[0], 0) and not self._has_remarks(row)
        return Entry(cells[0], False if is_bare_zero else None)

    def _has_remarks(self, row: Row) -> bool:
        """Return whether a row has notes, or anything in the teacher's own columns."""
        plain = {self._name, self._id, *self._scores, self._file, self._page}
        return any(cell.strip() not in ("", "Late.") for at, cell in enumerate(row) if at not in plain)

    def edited(self) -> list[tuple[Row, Entry]]:
        entries = [(row, self.entry(row, "")) for row in self.sheet.rows if row[self._file]]
        return [(row, entry) for row, entry in entries if entry.edited and entry.cell.strip()]

    def write(self, row: Row, mark: Mark) -> None:
        record = _parse(row[self._record])
        if record is None:
            row[self._name] = as_text(mark.student.name)
            row[self._id] = _id_cell(mark.student.id) or row[self._id]
        lasting = _without_own_notes(_text(row[self._notes]), record["notes"] if record else "")
        own_notes = " ".join(note for note in mark.notes if note not in lasting)
        row[self._notes] = as_text(" ".join(filter(None, (lasting, self._displaced(row, mark), own_notes))))
        for at, score in zip(self._scores, mark.scores, strict=False):
            row[at] = self.sheet.format(score)
        row[self._file] = as_text(mark.submission.origin)
        if mark.page and (not row[self._page].strip() or row[self._page].endswith(".html")):
            row[self._page] = as_text(mark.page)
        key = record["student"] if record else _key(mark.student)
        passed = "".join("y" if one.outcome == "passed" else "n" for one in mark.grades if mark.scores)
        row[self._record] = (
            f"{_scheme_record(self.scheme)} student={key} attempt={mark.student.attempt} "
            f"passed={passed} notes={_digest(own_notes)}"
        )

    def _displaced(self, row: Row, mark: Mark) -> str:
        """Return a note that preserves a row's mark if only a file's name says that `mark` is the same person's."""
        total = row[self._scores[0]].strip()
        is_same_file = not self.names_other_file(row, mark) and not mark.is_anonymous
        is_same_person = mark.student.id or is_same_file
        if is_same_person or not total or mark.total is None or equals(total, mark.total):
            return ""
        return f"Earlier mark: {total} for {self.file(row)}."


def _read(content: bytes) -> Sheet:
    sheet = read_sheet(content, _is_header) if content else Sheet([])
    if content and not _is_header(sheet.header):
        raise InvalidTable("exists and is not an earlier table of marks")
    return sheet


def _open(scheme: Scheme, content: bytes) -> _Rows:
    """Return a table with the points that it has; an empty one if it is for another lesson."""
    sheet = _read(content)
    earlier = _earlier_scheme(scheme, sheet)
    return _Rows(earlier, sheet) if earlier else _Rows(scheme, Sheet([]))


def _earlier_scheme(scheme: Scheme, sheet: Sheet) -> Scheme | None:
    """Return the lesson's exercises and points as a table has them; None if it is for another lesson."""
    at = sheet.find("record")
    records = [] if at is None else list(filter(None, (_parse(row[at]) for row in sheet.rows)))
    if {record["scheme"] for record in records} == {_scheme_record(scheme)}:
        return scheme
    matches = (re.fullmatch(r"(.+) \(of (\S+)\)", heading(cell)) for cell in sheet.header)
    stated = {match[1]: value for match in matches if match and (value := number(match[2])) is not None}
    # The lesson's author may have added, renamed or removed exercises since.
    earlier = Scheme(
        scheme.lesson, {id: stated[heading(id)] for id in scheme.points if heading(id) in stated}
    )
    if not equals(str(stated.get("total")), earlier.most):
        earlier = Scheme(scheme.lesson, {**earlier.points, "others": stated.get("total", 0) - earlier.most})
    if records:
        return (
            earlier if any(record["lesson"] == quote(scheme.lesson).lower() for record in records) else None
        )
    return earlier if earlier.points.keys() == scheme.points.keys() else None


def _scheme_record(scheme: Scheme) -> str:
    return f"lesson={quote(scheme.lesson).lower()} points={_digest(*scheme.columns)}"


def _without_own_notes(cell: str, digest: str) -> str:
    """Remove the notes that have this digest from either end of a cell, which leaves what the teacher has added."""
    for at in range(len(cell) + 1):
        if _digest(cell[:at]) == digest:
            return cell[at:].strip()
        if _digest(cell[at:]) == digest:
            return cell[:at].strip()
    return cell


def _upload(origin: str) -> str:
    """Identify a file. Canvas gives it the same name in every download."""
    path = with_slashes(origin)
    return next(filter(canvas_name, reversed(path.split("/"))), path)


def _is_header(row: Row) -> bool:
    if not any("total" in cell.lower() for cell in row):
        return False
    names = [heading(cell) for cell in row]
    return "student" in names and any(name.startswith("total (of ") for name in names)


def _parse(record: str) -> re.Match[str] | None:
    return _RECORD.fullmatch(" ".join(record.lower().split()))


def _text(cell: str) -> str:
    return unicodedata.normalize("NFC", cell).strip().removeprefix("'")


def _key(student: Student) -> str:
    """Identify a student. An id alone does not, since a table may hold the ids of groups or of two platforms."""
    return _digest(identifier(student.id), letters(student.name)) if student.id else _digest(student.name)


def _course(student: Student) -> str:
    """Return the course in a name such as ``cs_425_200001_lab1``."""
    match = None if student.id else canvas_name(student.name)
    return student.name[: match.end("id")] if match else ""


def _digest(*texts: str) -> str:
    return hashlib.sha256("\n".join(texts).encode(errors="replace")).hexdigest()[:12]


def _id_cell(id: str) -> str:
    """Leave a number that a spreadsheet keeps exactly as it is, so that it matches the platform's own gradebook.

    >>> [_id_cell(id) for id in ("4711", "007", "=1")]
    ['4711', "'007", "'=1"]
    """
    return id if re.fullmatch(r"[1-9][0-9]{0,10}", id) else as_text(id)
