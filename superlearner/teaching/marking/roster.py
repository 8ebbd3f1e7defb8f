"""Finds the students and the column of marks in Canvas's gradebook, Moodle's grading worksheet or another roster.

The rules follow Canvas's ``gradebook_importer.rb``, and Moodle's ``importgradeslib.php`` and ``downloader.php``.
"""

import html
import re
from collections.abc import Iterable
from functools import cached_property
from itertools import combinations

from superlearner.teaching.export.gradebook import as_text
from superlearner.teaching.export.homes import login_of
from superlearner.teaching.export.parsing import fold, legible
from superlearner.teaching.marking.headings import assignment, same_assignment
from superlearner.teaching.marking.moodle import Worksheet
from superlearner.teaching.marking.sheets import (
    InvalidTable,
    LegacyTable,
    Row,
    Sheet,
    heading,
    identifier,
    letters,
    number,
    read_sheet,
)
from superlearner.teaching.submissions.platforms import MEMBERS, Student

_ID_HEADING = re.compile(r"\b(s|user|student)?id\b|identif|username|login|e-?mail")
_CANVAS_RESERVED = (
    "student",
    "lastname",
    "firstname",
    "sis user id",
    "sis login id",
    "integration id",
    "section",
)
#: Moodle's "Participant 17", in any language.
_PARTICIPANT = re.compile(r"(\D{2,})(\d+)")
#: A number with fewer digits may be a year, a mark or a row's number, so it is an id only under such a heading.
_ID_DIGITS = 5
#: The columns of a Moodle worksheet before that of the group: at least the identifier and the status.
_BEFORE_GROUP = 2
#: What Moodle's ``clean_filename`` removes.
_NOT_IN_FILE_NAME = re.compile(r"""[&<>"`|':\\/]""")


def points_possible(sheet: Sheet) -> Row | None:
    """Return the row in which Canvas has the points of each assignment."""
    return next((row for row in sheet.rows if "points possible" in map(fold, row)), None)


class Roster:
    """A table of students, whose `column` takes the marks. `id_column` restricts where students are looked up.

    Raises
    ------
    InvalidTable
        If the file or one of the columns cannot be used.
    """

    def __init__(self, content: bytes, column: str, id_column: str | None) -> None:
        wanted = {heading(column), heading(id_column or "id")}
        self.sheet = read_sheet(content, lambda row: len(row) > 1 and bool(wanted & set(map(heading, row))))
        for name in (column, id_column or ""):
            if self.sheet.is_legacy and not name.isascii():
                raise LegacyTable(f"the column {name!r}")
        headings = [heading(cell) for cell in self.sheet.header]
        self.is_canvas = {"id", "section"} <= set(headings) and bool({"student", "lastname"} & set(headings))
        self._canvas_id = headings.index("id") if self.is_canvas else None
        self._possible = points_possible(self.sheet)
        #: The rows of each id, for each column.
        self._index = [self._rows_by_id(at) for at in range(len(headings))]
        self._participant_column, self._participants = self._find_participants()
        found = self._find_marks(column)
        self.is_new_column = found is None
        if self.is_new_column and heading("End-of-Line Indicator") in headings:
            raise InvalidTable(
                f"has no grade item {column!r}, and Brightspace could not import it as a new column. Create the "
                "item in Brightspace, and export the grades again, as points"
            )
        #: The index of the column of marks.
        self.marks = self.sheet.add_column(as_text(column, digits=True)) if found is None else found
        self._is_explicit = id_column is not None
        self._id_columns = [self._require(id_column)] if id_column else self._find_ids()
        #: The column that identifies a row in every export of this roster.
        self.key = self._canvas_id if self._canvas_id is not None else self._id_columns[0]
        is_read_only = self._possible is not None and "read only" in self._possible[self.marks]
        is_about_student = self.is_canvas and heading(column) in _CANVAS_RESERVED
        if self.marks in (self.key, self._participant_column) or is_read_only or is_about_student:
            raise InvalidTable(f"cannot take marks in its column {column!r}")
        #: None unless the roster is Moodle's grading worksheet.
        self.worksheet = self._as_worksheet()

    def _as_worksheet(self) -> Worksheet | None:
        rows = [self.sheet.rows[at] for places in self._participants.values() for at in places]
        if not rows:
            return None
        worksheet = Worksheet(self.sheet, self.marks, rows)
        return worksheet if worksheet.is_recognised else None

    def _rows_by_id(self, column: int) -> dict[str, list[int]]:
        found: dict[str, list[int]] = {}
        for at, row in enumerate(self.sheet.rows):
            if row[column].strip() and row is not self._possible and row != self.sheet.header:
                found.setdefault(_id_in(row[column]), []).append(at)
        return found

    def _find_participants(self) -> tuple[int | None, dict[str, list[int]]]:
        """Return Moodle's column of identifiers, and the rows of each participant's number."""
        at = self.sheet.find("identifier") or 0
        ids = self._index[at]
        matches = list(filter(None, map(_PARTICIPANT.fullmatch, ids)))
        is_uniform = len({match[1] for match in matches}) == 1 and 2 * len(matches) > len(ids)
        if not is_uniform or self._holds_names(at):
            return None, {}
        return at, {match[2]: ids[match[0]] for match in matches}

    def _find_marks(self, name: str) -> int | None:
        """Return the index of a column, given its heading or its assignment's title."""
        if (exact := self.sheet.find(name)) is not None:
            return exact
        headings = [heading(cell) for cell in self.sheet.header]
        found = [one for one in headings if re.sub(r" \(\d+\)$", "", one) == heading(name)]
        found = found or same_assignment(heading(name), headings, is_canvas=self.is_canvas)
        if len(found) > 1:
            raise InvalidTable(f"has two assignments named {name!r}: give --column with the whole heading")
        return headings.index(found[0]) if found else None

    def _require(self, name: str) -> int:
        found = self.sheet.find(name)
        if found is None:
            raise InvalidTable(f"has no column {name!r}, only: {legible(', '.join(self.sheet.header))}")
        return found

    def _is_unique(self, column: int) -> bool:
        return 2 * len(self._index[column]) > max(map(len, self._index))

    def _is_id(self, column: int) -> bool:
        return self._is_explicit or _ID_HEADING.search(heading(self.sheet.header[column])) is not None

    def _find_ids(self) -> list[int]:
        """Return the columns that tell students apart, the best one first."""
        columns = [at for at in range(len(self._index)) if self._is_id(at) or self._is_unique(at)]
        columns = [at for at in columns if self._index[at] and (at != self.marks or self._is_id(at))]
        if not columns:
            raise InvalidTable("has no column of ids")
        return sorted(
            columns, key=lambda at: (not (self._is_id(at) and self._is_unique(at)), -len(self._index[at]))
        )

    def is_student(self, row: Row) -> bool:
        """Return whether a row is a student's, and not an empty one or a further heading."""
        return bool(row[self.key].strip()) and row is not self._possible and row != self.sheet.header

    def label(self, row: Row) -> str:
        """Return a row's name and id, for a message."""
        names = [cell for at, cell in enumerate(row) if cell and at != self.key and self._holds_names(at)]
        return legible(f"{' '.join(names)} ({row[self.key]})" if names else row[self.key])

    def is_worksheet_for(self, student: Student) -> bool:
        """Return whether this is a Moodle worksheet, and the student comes from Moodle too."""
        return student.platform == "moodle" and bool(self._participants)

    def maximum(self) -> float | None:
        """Return the points that the platform allows in the column of marks, if the roster says so."""
        if self.worksheet is not None:
            return self.worksheet.maximum
        if self._possible is not None:
            return number(self._possible[self.marks])
        if (points := assignment(self.sheet.header[self.marks], is_canvas=False).points) is not None:
            return points
        following = {cell for row in self.sheet.rows for cell in row[self.marks + 1 : self.marks + 2] if cell}
        return number(following.pop()) if self._participant_column == 0 and len(following) == 1 else None

    def candidates(self, student: Student) -> list[list[int]]:
        """Return, for the student or for each member of a group, the rows that may be theirs."""
        if self.is_worksheet_for(student) and (not self._is_explicit or self.key == self._participant_column):
            return self._in_worksheet(student)
        if student.platform == "brightspace":
            return [self._in_brightspace(student)]
        if student.platform == "canvas" and (pair := self._pair_named_like_canvas(student)):
            return pair
        if student.platform == "canvas" and self._canvas_id is not None and not self._is_explicit:
            return [self._index[self._canvas_id].get(identifier(student.id), [])]
        if student.platform:
            return self._by_platform_id(student)
        if student.id:  # the number of an upload to Gradescope
            return [[]]
        name = student.name.rpartition("/")[2]
        whole = self._look_up([name], self._id_columns) or self._look_up([login_of(name)], self._id_columns)
        return [whole] if whole else self._by_ids(re.split(r"[\W_]+", name))

    def _by_ids(self, words: Iterable[str]) -> list[list[int]]:
        """Return the rows of each student whose id is among the words of a file's name."""
        ids = [word for word in words if sum(map(str.isdigit, word)) >= _ID_DIGITS]
        found = {id: tuple(self._look_up([id], self._id_columns)) for id in ids}
        # An unknown number of the same length may be a partner's mistyped id, so it is reported.
        lengths = {len(id) for id in ids if found[id]}
        members = dict.fromkeys(found[id] for id in ids if len(id) in lengths)
        return [list(rows) for rows in members] or [[]]

    def _pair_named_like_canvas(self, student: Student) -> list[list[int]]:
        """Return the rows of a pair whose ids, as in ``team_200001_200002_work.py``, look like a user and a file."""
        if self._canvas_id is not None and identifier(student.id) in self._index[self._canvas_id]:
            return []
        members = self._by_ids([student.id, str(student.attempt)])
        return members if len(members) > 1 and all(members) else []

    def _in_brightspace(self, student: Student) -> list[int]:
        """Its export lacks the number in its file names, so find the rows whose cells make up the student's name."""
        if self._is_explicit and (rows := self._look_up([student.id], self._id_columns)):
            return rows
        words = _words(student.name)
        covered: dict[int, set[int]] = {}
        for start, end in combinations(range(len(words) + 1), 2):
            for row in self._rows_by_words.get(words[start:end], ()):
                covered.setdefault(row, set()).update(range(start, end))
        named = sorted(row for row, places in covered.items() if len(places) == len(words))
        # Some sites put the username before the name.
        username = "#" + student.name.partition(" ")[0]
        return named or [at for at, row in enumerate(self.sheet.rows) if username in row]

    @cached_property
    def _rows_by_words(self) -> dict[tuple[str, ...], list[int]]:
        found: dict[tuple[str, ...], list[int]] = {}
        for at, row in enumerate(self.sheet.rows):
            for cell in row:
                found.setdefault(_words(cell), []).append(at)
        return found

    def _by_platform_id(self, student: Student) -> list[list[int]]:
        columns = [at for at in self._id_columns if at != self._canvas_id or self._is_explicit]
        found = [self._look_up([id], columns) for id in student.id.split(MEMBERS)]
        if self._is_explicit:
            return found if any(found) else [self._look_up([student.name], columns)]
        if student.platform == "moodle":
            # Outside its worksheet, a participant's number may be somebody else's id.
            return [[row for row in found[0] if self.has_name(row, student.name)]]
        return found

    def _look_up(self, ids: Iterable[str], columns: list[int]) -> list[int]:
        rows: set[int] = set()
        for id in map(_id_in, ids):
            is_short = id.isdigit() and len(id) < _ID_DIGITS
            for at in columns:
                rows.update(self._index[at].get(f"#{id}", ()))
                if not is_short or self._is_id(at):
                    rows.update(self._index[at].get(id, ()))
        return sorted(rows)

    def _in_worksheet(self, student: Student) -> list[list[int]]:
        """A group's folder has the group's number, which may also be a participant's."""
        groups = self._groups.get(heading(student.name), {})
        members = sorted({row for rows in groups.values() for row in rows})
        if len(groups) > 1:  # their names differ only in what Moodle has removed
            return [members]
        own = [row for row in self._participants.get(student.id, ()) if self.has_name(row, student.name)]
        return [[row] for row in members] or [own]

    @cached_property
    def _groups(self) -> dict[str, dict[str, list[int]]]:
        """The rows of each possible group, by its name in a download and then by its name in the worksheet."""
        columns = [at for at in range(_BEFORE_GROUP, len(self._index)) if not self._holds_names(at)]
        found: dict[str, dict[str, list[int]]] = {}
        for place, row in enumerate(self.sheet.rows):
            for name in (row[at] for at in columns):
                cleaned = [_NOT_IN_FILE_NAME.sub("", one) for one in (name, html.escape(name, quote=False))]
                for folder in {name, *cleaned}:
                    found.setdefault(heading(folder), {}).setdefault(heading(name), []).append(place)
        return found

    def _holds_names(self, column: int) -> bool:
        return re.search(r"name|nom|naam|^student$", self.sheet.header[column].lower()) is not None

    def has_name(self, row: int, name: str) -> bool:
        """Return whether a row agrees with a name, which a platform may have shortened or prefixed."""
        if not any(cell for at, cell in enumerate(self.sheet.rows[row]) if self._holds_names(at)):
            return True
        own = letters(name)
        cells = [
            cell
            for at, cell in enumerate(self.sheet.rows[row])
            if at < _BEFORE_GROUP or self._holds_names(at)
        ]
        words = [list(filter(None, map(letters, cell.split()))) for cell in cells if number(cell) is None]
        return any(
            "".join(one).startswith(own) or (one and all(word in own for word in one)) for one in words
        )


def _id_in(cell: str) -> str:
    """Return the `identifier` of a cell, after the ``#`` with which Brightspace starts its ids."""
    id = identifier(cell)
    return f"#{identifier(id[1:])}" if id.startswith("#") else id


def _words(name: str) -> tuple[str, ...]:
    return tuple(re.sub(r"[^\w\s]", "", fold(name)).split())
