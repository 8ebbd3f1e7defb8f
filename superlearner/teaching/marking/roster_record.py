"""The file next to a table in a roster's format. It records the last export, and the marks that were given. Pure."""

from collections.abc import Collection, Iterator
from typing import Literal

from pydantic import BaseModel, ValidationError

from superlearner.teaching.marking.headings import assignment, same_assignment
from superlearner.teaching.marking.sheets import InvalidTable, number
from superlearner.teaching.marking.updates import Lacking, equals, mark_in, same_mark

#: The filled cells of a table, by the keys of their row and their column.
Cells = dict[str, dict[str, str]]


class Given(BaseModel):
    """A mark that grading gave."""

    student: str
    total: float
    attempt: int
    lesson: str = ""
    points: dict[str, float] = {}
    #: ``written``: it is in the table, and no export has had it. ``missing``: the table has since started again from
    #: an export without it. ``settled``: it has reached the platform, or was overruled.
    state: Literal["written", "missing", "settled"] = "written"
    #: The name of the file that has a missing mark, if there is one.
    backup: str = ""
    #: Whether one export had a mark in this cell, and the later ones have none.
    is_cleared: bool = False
    #: The date of the marked submission in Moodle's worksheet. Version 0.6 and earlier did not record it.
    submitted_at: str | None = None


class Column(BaseModel):
    """The marks of one assignment."""

    #: By the key of their row, the latest last.
    marks: dict[str, Given] = {}
    #: Only in version 1, where they applied to all marks.
    lesson: str | None = None
    points: dict[str, float] | None = None


class Record(BaseModel):
    """The content of the file."""

    version: Literal[1, 2] = 2
    columns: dict[str, Column] = {}
    #: The last export. Version 1 lacks its headings.
    roster: Cells = {}
    headings: list[str] | None = None

    @classmethod
    def read(cls, content: bytes) -> Record:
        """Parse a file of any version, which may be empty."""
        try:
            record = cls.model_validate_json(content or b"{}")
        except ValidationError:
            raise InvalidTable(
                "has a damaged or newer .record.json file next to it: restore or delete that"
            ) from None
        for name, column in record.columns.items():
            for given in column.marks.values():
                given.lesson = column.lesson or given.lesson
                given.points = column.points or given.points
            record.columns[name] = Column(marks=column.marks)
        record.version = 2
        return record

    def marks(self, column: str) -> dict[str, Given]:
        """Return a column's marks, to read or to change."""
        return self.columns.setdefault(column, Column()).marks

    def all_marks(self) -> Iterator[tuple[str, str, Given]]:
        """Yield each mark, after the keys of its row and its column."""
        for name, column in self.columns.items():
            for key, given in column.marks.items():
                yield key, name, given

    def follow(self, headings: Collection[str], *, is_canvas: bool) -> dict[str, str]:
        """Move the marks of assignments that were renamed or have got an id. Return the new headings by the old."""

        def id_of(name: str) -> str:
            return assignment(name, is_canvas=is_canvas).id

        marked = set(map(id_of, self.columns)) - {""}
        renamed = {}
        # Those without an id come last, so that their marks do not displace later ones.
        for old in sorted(self.columns.keys() - set(headings), key=id_of, reverse=True):
            found = same_assignment(old, headings, is_canvas=is_canvas)
            if len(found) != 1 or (id_of(old) and id_of(found[0]) in marked - {id_of(old)}):
                continue
            [new] = found
            self.columns[new] = Column(marks=self.columns.pop(old).marks | self.marks(new))
            renamed[old] = new
        return renamed

    def note_cleared(self, column: str, export: Cells, *, is_new: bool) -> None:
        """Find the marks that were cleared since the last export. An assignment that `is_new` has none."""
        for key, given in self.marks(column).items():
            if is_new or export.get(key, {}).get(column, "").strip():
                given.is_cleared = False
            elif key in export and _cell(self.roster, key, column):
                given.is_cleared = True

    def compare(self, export: Cells, table: Cells, backup: str) -> list[Lacking]:
        """Find what has become of each mark, now that a new `export` replaces the `table`, which goes to `backup`.

        Return the marks that the export lacks, other than those that are now ``missing``.
        """
        lacking = list(self._lost_edits(export, table, backup))
        for key, column, given in self.all_marks():
            before, now, cell = (_cell(cells, key, column) for cells in (self.roster, export, table))
            is_in_table = equals(cell, given.total)
            if given.state != "missing":
                given.backup = backup if is_in_table else ""
            if equals(now, given.total) or (given.state == "written" and cell and not is_in_table):
                given.state = "settled"
            elif given.state != "settled" and key in export and same_mark(now, before):
                given.state = "missing"
            elif given.state != "settled" or (is_in_table and not now):
                given.state = "settled"
                lacking.append(
                    Lacking(column, given.student, f"{given.total:g}", given.backup, is_overruled=bool(now))
                )
        return lacking

    def _lost_edits(self, export: Cells, table: Cells, backup: str) -> Iterator[Lacking]:
        """Yield the marks that the teacher has typed into the table, and that the export lacks."""
        for key, row in table.items():
            for column, cell in row.items():
                given = self.columns[column].marks.get(key) if column in self.columns else None
                is_student = key.partition(" #")[0] != ""
                is_mark = column in self.columns or number(cell) is not None or same_mark(cell, "EX")
                if not (is_student and is_mark) or (given and equals(cell, given.total)):
                    continue
                if not any(same_mark(cell, _cell(cells, key, column)) for cells in (self.roster, export)):
                    yield Lacking(column, given.student if given else key, cell, backup)


def _cell(cells: Cells, key: str, column: str) -> str:
    return mark_in(cells.get(key, {}).get(column, ""))
