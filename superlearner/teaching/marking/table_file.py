"""Keeps a table of marks up to date on disk, with backups, while a spreadsheet may have it open."""

import glob
import hashlib
from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager
from itertools import chain, count, filterfalse
from pathlib import Path

from superlearner._util import new_files
from superlearner._util.os_compat.file_locks import FileLock
from superlearner._util.paths import state_dir
from superlearner.teaching.export.parsing import FILE_LIMIT
from superlearner.teaching.marking.marks import Mark
from superlearner.teaching.marking.moodle import Participant
from superlearner.teaching.marking.sheets import InvalidTable
from superlearner.teaching.marking.updates import Lacking, Table, Update


def read_table(path: Path) -> bytes:
    """Return a table's content, up to one byte beyond the limit; nothing if there is no such file."""
    try:
        with path.open("rb") as file:
            return file.read(FILE_LIMIT + 1)
    except FileNotFoundError:
        return b""


def read_record(table: Path) -> bytes:
    """Return the content of the file that records what was written into a table; nothing if there is none."""
    path = _record_of(table)
    return path.read_bytes() if path.exists() else b""


def _record_of(table: Path) -> Path:
    return Path(f"{table.resolve()}.record.json")


@contextmanager
def exclusive(path: Path, announce: Callable[[str], None]) -> Iterator[None]:
    """Wait until no other command of this user is marking into a table, and make later ones wait."""
    folder = state_dir() / "grading"
    folder.mkdir(exist_ok=True)
    file = folder / f"{hashlib.sha256(bytes(path.resolve())).hexdigest()}.lock"
    lock = FileLock(file)
    if not lock.acquire(timeout=0):
        announce(f"Waiting for another command that is marking into {path}.")
        lock.acquire()
    try:
        yield
    finally:
        lock.release()


class TableFile:
    """Enters marks into the file `path`. It reads the file again each time, so edits during a run are kept.

    Raises
    ------
    InvalidTable
        If the file is not such a `table`.
    """

    def __init__(self, path: Path, table: Table, announce: Callable[[str], None]) -> None:
        self.path = path.resolve()
        self.table = table
        self._announce = announce
        self._record = _record_of(path)
        self._pending: list[Mark] = []
        self._written = b""
        self._reasons: dict[str, str] = {}
        self._refused: dict[str, str] = {}
        self._dropped: list[Lacking] = []
        self._latest = self._update(read_table(self.path))
        self.changes = [self._latest.start] if self._latest.start else []
        #: How many marks this run has entered.
        self.entered = 0
        #: The `Mark.identity` of the students whose new mark was not entered, because another is kept.
        self.declined: set[str] = set()
        #: Why marks are still to be written, as the rest of a sentence that starts with the file's name.
        self.problem = ""

    @property
    def own_files(self) -> list[Path]:
        """The table, its record and its backups."""
        return [self.path, self._record, *self.path.parent.glob(f"{glob.escape(self.path.stem)}.backup*")]

    @property
    def kept(self) -> list[str]:
        """A sentence for each mark that the teacher has edited, or that this run has not replaced."""
        edited = {
            who: f"{entry.label} is kept, because {entry.edit}." for who, entry in self._latest.edited.items()
        }
        reasons = edited | self._reasons
        for one in filter(self._is_replaced_by_edit, self._dropped):
            reasons[one.student] += f" The earlier mark was {one.mark}."
        return [f"{who}: {reason}" for who, reason in sorted(reasons.items())]

    def _is_replaced_by_edit(self, earlier: Lacking) -> bool:
        """Return whether the teacher has set another mark in its place, so that there is nothing to restore."""
        is_kept = earlier.column == self._latest.column and earlier.student in self._latest.edited
        return earlier.is_overruled and is_kept

    @property
    def refused(self) -> dict[str, str]:
        """Why a mark cannot be entered or uploaded until the teacher acts, by student."""
        return self._latest.skipped | self._refused

    @property
    def overruled(self) -> set[str]:
        """The `Mark.identity` of the students whose mark the teacher has edited."""
        return self._latest.overruled

    @property
    def to_upload(self) -> dict[str, Participant]:
        """The rows of Moodle's worksheet whose mark is still to be uploaded, by student."""
        return self._latest.to_upload

    @property
    def missing(self) -> list[str]:
        """The earlier marks that the export lacks, in a sentence for each column and backup."""
        places: dict[str, list[str]] = {}
        for one in (*filterfalse(self._is_replaced_by_edit, self._dropped), *self._latest.missing):
            is_saved = one.backup and (self.path.parent / one.backup).exists()
            place = f"{one.column}, saved in {one.backup}" if is_saved else one.column
            places.setdefault(place, []).append(f"{one.student}: {one.mark}")
        return [f"Column {place}. {'; '.join(marks)}." for place, marks in places.items()]

    def with_other_points(self, planned: Sequence[Mark]) -> list[str]:
        """Return the students who were marked with other points, and whom the `planned` marks do not cover."""
        return self.table.with_other_points(read_table(self.path), read_record(self.path), planned)

    def add(self, mark: Mark) -> None:
        """Enter a mark now, or else with the next one."""
        self._pending.append(mark)
        had_problem = bool(self.problem)
        self.problem = ""
        try:
            self._write()
        except OSError as error:
            self.problem = f"is locked or cannot be written ({error.strerror or error})"
        except InvalidTable as error:
            self.problem = str(error)
        if self.problem and not had_problem:
            self._announce(f"{self.path.name} {self.problem}. Grading continues.")

    def _update(self, content: bytes) -> Update:
        return self.table.update(content, read_record(self.path), self._pending, self._next_backup().name)

    def _next_backup(self) -> Path:
        endings = chain([""], (f"_{number}" for number in count(2)))
        paths = (self.path.with_stem(f"{self.path.stem}.backup{ending}") for ending in endings)
        return next(path for path in paths if not path.exists())

    def _write(self) -> None:
        path = self.path
        # LibreOffice and Excel would save their older copy over ours.
        for lock in (f".~lock.{path.name}#", f"~${path.name}"):
            if path.with_name(lock).exists():
                raise InvalidTable(f"is locked by a spreadsheet (if none has it open, delete {lock})")
        content = read_table(path)
        update = self._update(content)
        if update.content != content:
            if content and content != self._written:
                backup = new_files.create_numbered(self._next_backup(), content, like=path)
                self._written = content
                self.changes.append(f"The earlier table is saved as {backup.name}.")
            new_files.replace(path, update.content, like=path)
            self._written = update.content
        self.changes += update.changes
        if update.record:
            new_files.replace(self._record, update.record, like=path)
        self._reasons |= update.kept
        self._dropped += update.dropped
        self.entered += update.entered
        self.declined |= update.declined
        self._refused |= update.refused
        self._latest = update
        self._pending.clear()
