"""Sorts handed-in files by student, copies each student's into a folder of its own, and chooses the one to grade."""

from __future__ import annotations

import re
import shutil
import unicodedata
from collections import Counter
from collections.abc import Collection, Iterator, Sequence
from dataclasses import replace
from itertools import count
from pathlib import Path

from superlearner._util.immutable import immutable
from superlearner.teaching.export.inputs import Input, read_inputs
from superlearner.teaching.export.parsing import FILE_LIMIT
from superlearner.teaching.grading.kernel_history import undefined
from superlearner.teaching.submissions.platforms import (
    GRADESCOPE_ROSTER,
    Student,
    gradescope_roster,
    in_listing,
    in_path,
)
from superlearner.teaching.submissions.source import Unreadable, read_cells

#: The names of code files, also as a browser or an editor on Windows saves them.
_CODE = re.compile(r"\.(py|ipynb)(\.txt|\.json)?$", re.IGNORECASE)
_IMPORTED = re.compile(r"^[ \t]*(?:from|import)\s+(\w+)", re.MULTILINE)
#: The most files that a note lists.
_NAMED_FILES = 3


@immutable
class Submission:
    """What one student has handed in."""

    student: Student
    #: The folder with copies of their files.
    folder: Path
    #: The copy to grade, and the name of its original; None if there is nothing to grade.
    file: Path | None
    origin: str
    #: What was not graded, and why.
    notes: tuple[str, ...]


@immutable
class _File:
    #: The name by which the teacher finds it.
    origin: str
    #: Its path below the given folder or archive, or below the student's own.
    parts: tuple[str, ...]
    copy: Path
    problem: str

    @property
    def is_code(self) -> bool:
        return not self.problem and _CODE.search(self.copy.name) is not None

    @property
    def stem(self) -> str:
        return _stem(self.parts[-1])

    @property
    def entry(self) -> str:
        """The first part of its path, with a slash if that is a folder."""
        is_folder = len(self.parts) > 1 and not self.parts[0].lower().endswith(".zip")
        return self.parts[0] + ("/" if is_folder else "")

    def code(self) -> str:
        try:
            return "\n".join(read_cells(self.copy).values()) if self.is_code else ""
        except Unreadable:  # the submission's notes say why
            return ""


class Collector:
    """Copies submissions into `spool`, one file at a time. `wanted` are the names that the exercises define."""

    def __init__(self, spool: Path, wanted: Collection[str], ignored: Collection[Path] = ()) -> None:
        self._spool = spool
        self._wanted = set(wanted)
        self._ignored = [path.resolve() for path in ignored]
        self._numbers = count()
        self._roster: dict[str, Student] = {}
        #: The files of the students whom a platform has named.
        self._named: dict[Student, list[_File]] = {}
        self._seen: set[Path] = set()
        #: Sentences about files that belong to no student.
        self.warnings: list[str] = []

    def one_student(self, path: Path) -> Submission:
        """Return everything in a file, folder or archive as one submission."""
        return self._submission(Student(_stem(path.name)), list(self._copy(path)))

    def whole_class(self, paths: Sequence[Path]) -> list[Submission]:
        """Return each student's submission, by name."""
        paths = list({path.resolve(): path for path in paths}.values())
        copies = [list(self._copy(path)) for path in paths]  # first, because any of them may be the roster
        entries = [_printable(path.resolve().name) + ("/" if path.is_dir() else "") for path in paths]
        given = in_listing(entries) if len(paths) > 1 else {}
        stems = Counter(_stem(path.resolve().name) for path in paths)
        groups: list[tuple[Student, list[_File]]] = []
        for path, entry, files in zip(paths, entries, copies, strict=True):
            own_name = entry.removesuffix("/")
            unnamed = [file for file in files if not self._assign_by_path(file, own_name)]
            if entry in given:
                student, file_name = given[entry]
                for file in unnamed:
                    self._assign(student, file, (file_name,) if file.parts == (own_name,) else file.parts)
            elif len(paths) > 1:
                name = path.resolve().parent.name if stems[_stem(own_name)] > 1 else _stem(own_name)
                groups += self._one_of_several(
                    _printable(name), unnamed, is_file=_CODE.search(entry) is not None
                )
            else:
                groups += self._only_path(path, unnamed)
        groups += self._named.items()
        submissions = [self._submission(student, files) for student, files in groups]
        return sorted(submissions, key=lambda one: (one.student.name.casefold(), one.student.id, one.origin))

    def _only_path(self, path: Path, files: list[_File]) -> list[tuple[Student, list[_File]]]:
        """Return the students that no platform has named. A single one is named after their folder or archive."""
        found = self._by_layout(self._assign_download(files))
        if len(found) != 1 or self._named:
            return found
        name = files[0].parts[0] if path.is_dir() else path.name
        is_wrapped = len(list(_unwrappings(files))) > 1 or not path.is_dir()
        return [(Student(_stem(name)), found[0][1])] if is_wrapped else found

    def _one_of_several(
        self, name: str, files: list[_File], *, is_file: bool
    ) -> list[tuple[Student, list[_File]]]:
        """Return the student `name`; for a folder or archive with several solutions, a student for each entry."""
        rest = files if is_file else self._assign_download(files)
        if self._has_several_solutions(rest) or len(rest) < len(files):
            return [(Student(f"{name}/{student.name}"), own) for student, own in self._by_layout(rest)]
        return [(Student(name), rest)] if rest else []

    def _assign(self, student: Student, file: _File, parts: tuple[str, ...]) -> None:
        self._named.setdefault(student, []).append(replace(file, parts=parts or file.parts[-1:]))

    def _assign_by_path(self, file: _File, own_name: str) -> bool:
        """Assign a file whose path names its student. The given folder or archive may itself be one student's."""
        found = in_path(file.parts, self._roster) or in_path((own_name, *file.parts), self._roster)
        if found is not None:
            self._assign(found[0], file, found[1])
        return found is not None

    def _assign_download(self, files: list[_File]) -> list[_File]:
        """Assign the files that a platform has named, and return the others, without the folders that wrap them.

        A wrapper may itself be the only submission, unless it holds the solutions of a class.
        """
        *wrapped, innermost = _unwrappings(files)
        named = [level for level in wrapped if in_listing([level[0].entry])]
        is_one_student = named and not self._has_several_solutions(innermost)
        return self._assign_by_listing(named[0] if is_one_student else innermost)

    def _assign_by_listing(self, files: list[_File]) -> list[_File]:
        """Assign the files of the top-level entries that a platform has named, and return the others."""
        named = in_listing(list({file.entry for file in files}))
        for file in files:
            if file.entry in named:
                student, name = named[file.entry]
                self._assign(student, file, tuple(filter(None, (name, *file.parts[1:]))))
        return [file for file in files if file.entry not in named]

    def _copy(self, path: Path) -> Iterator[_File]:
        for found in read_inputs([path]):
            place = Path(found.name).resolve()
            if place in self._seen or any(map(place.is_relative_to, self._ignored)):
                continue
            self._seen.add(place)
            inside = found.name if path == Path() else found.name.removeprefix(str(path))
            parts = tuple(
                _printable(part) for part in re.split(r"[/\\]", inside) if part not in ("", ".", "..")
            )
            parts = parts or (_printable(path.name),)
            if parts[-1] == GRADESCOPE_ROSTER:
                self._read_roster(found)
                continue
            problem = found.problem
            if len(found.content) > FILE_LIMIT:
                problem = f"is larger than the limit of {FILE_LIMIT // 2**20} MiB"
            # A file that was named explicitly is code, whatever it is called.
            is_code = found.name == str(path) or _CODE.search(parts[-1])
            suffix = ".ipynb" if ".ipynb" in parts[-1].lower() else ".py"
            copy = self._spool / f"{next(self._numbers)}{suffix if is_code else ''}"
            copy.write_bytes(found.content)
            yield _File(found.name, parts, copy, problem)

    def _read_roster(self, found: Input) -> None:
        roster = gradescope_roster(found.content)
        if not roster:
            problem = found.problem or "could not be read"
            self.warnings.append(f"{found.name} {problem}, so submissions are named by their folders.")
        self._roster |= roster

    def _by_layout(self, files: list[_File]) -> list[tuple[Student, list[_File]]]:
        """Make a student of each folder, inner archive and loose code file."""
        folders: dict[str, list[_File]] = {}
        loose = []
        for file in files:
            if len(file.parts) > 1:
                folders.setdefault(file.parts[0], []).append(replace(file, parts=file.parts[1:]))
            elif file.is_code or file.problem:
                loose.append(file)
            else:
                self.warnings.append(f"{file.origin} was left out: it is not a Python file or a notebook.")
        groups = []
        for name, inside in folders.items():
            named = in_listing(list({file.entry for file in inside}))
            is_download = len({student.id for student, _ in named.values()}) > 1
            if rest := self._assign_by_listing(inside) if is_download else inside:
                groups.append((Student(_stem(name)), rest))
        imports = {file: set(_IMPORTED.findall(file.code())) for file in loose}
        imported = {name for names in imports.values() for name in names}
        helpers = [file for file in loose if file.stem in imported and not self._defined_by(file)]
        return groups + [(Student(file.stem), [file, *helpers]) for file in loose if file not in helpers]

    def _defined_by(self, file: _File) -> set[str]:
        """Return the exercises' names that a file defines, as opposed to imports."""
        return self._wanted & undefined(file.code())

    def _is_solution(self, file: _File) -> bool:
        """Return whether a file defines an exercise's name, or checks a solution under another name."""
        return bool(self._defined_by(file)) or "q.check(" in file.code()

    def _has_several_solutions(self, files: list[_File]) -> bool:
        """Return whether more than one top-level entry holds a solution."""
        return len({file.parts[0] for file in files if self._is_solution(file)}) > 1

    def _rank(self, file: _File) -> tuple[int, bool, int]:
        """Order a student's files. Of a solution and a copy of the starter, the solution has fewer blanks."""
        return len(self._defined_by(file)), self._is_solution(file), -file.code().count("...")

    def _submission(self, student: Student, files: list[_File]) -> Submission:
        folder = self._spool / f"student-{next(self._numbers)}"
        folder.mkdir()
        notes = [f"{'/'.join(file.parts)} {file.problem}." for file in files if file.problem]
        placed = {}
        for file in files:
            if file.problem:
                continue
            # Without its colon, no part can name a Windows drive.
            target = folder.joinpath(*(part.replace(":", "_") for part in file.parts))
            try:
                if target.exists():
                    target = target.with_stem(f"{target.stem}-{next(self._numbers)}")
                target.parent.mkdir(parents=True, exist_ok=True)
                placed[file] = Path(shutil.copyfile(file.copy, target))
            except OSError as error:
                notes.append(f"{'/'.join(file.parts)} cannot be unpacked ({error.strerror}).")
        code = []
        for file, target in placed.items():
            try:
                if file.is_code:
                    read_cells(target)
                    code.append(file)
            except Unreadable as error:
                notes.append(str(error))
        has_unreadable_code = len(code) < sum(_CODE.search(file.copy.name) is not None for file in files)
        if not code or (has_unreadable_code and not any(map(self._is_solution, code))):
            origin = _printable(files[0].origin) if files else ""
            return Submission(student, folder, None, origin, tuple(notes or [_no_code(files)]))
        chosen = max(code, key=self._rank)
        rivals = ["/".join(file.parts) for file in code if file is not chosen and self._is_solution(file)]
        if rivals:
            notes.append(f"{'/'.join(chosen.parts)} was graded, and not {', '.join(rivals)}.")
        return Submission(student, folder, placed[chosen], _printable(chosen.origin), tuple(notes))


def _unwrappings(files: list[_File]) -> Iterator[list[_File]]:
    """Yield the files, and again with their paths below each folder that wraps them all."""
    yield files
    while files and all(len(file.parts) > 1 and file.parts[0] == files[0].parts[0] for file in files):
        files = [replace(file, parts=file.parts[1:]) for file in files]
        yield files


def _no_code(files: Sequence[_File]) -> str:
    names = [file.parts[-1] for file in files]
    listed = ", ".join(names[:_NAMED_FILES]) + (" and others" if names[_NAMED_FILES:] else "")
    return f"No Python file or notebook was found{f', only {listed}' if names else ''}."


def _stem(name: str) -> str:
    return _printable(_CODE.sub("", re.sub(r"(?i)\.zip$", "", name)) or name)


def _printable(name: str) -> str:
    """Return a name without control characters and undecodable bytes, in one Unicode normal form."""
    name = unicodedata.normalize("NFC", name)
    return "".join("\ufffd" if unicodedata.category(char) in ("Cc", "Cs") else char for char in name)
