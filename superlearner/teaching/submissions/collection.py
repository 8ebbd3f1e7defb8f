"""Sorts handed-in files by student, and accounts for each of them."""

import os
import re
import unicodedata
from collections import Counter
from collections.abc import Callable, Collection, Iterator, Mapping, Sequence
from dataclasses import replace
from itertools import count
from pathlib import Path, PurePath

from superlearner.teaching.export.homes import (
    NOTEBOOKS,
    PROGRESS,
    absolute,
    course_notebooks,
    home_around,
    home_of_progress,
    homes_among,
    is_home,
)
from superlearner.teaching.export.inputs import WORK_MANIFEST, Input, InputReader, decode_name
from superlearner.teaching.export.parsing import FILE_LIMIT
from superlearner.teaching.loader.source import Unreadable
from superlearner.teaching.submissions.attempts import Fate, Submission, assemble
from superlearner.teaching.submissions.files import CODE, File, Handout, Outline, outline, stem
from superlearner.teaching.submissions.platforms import (
    GRADESCOPE_ROSTER,
    Student,
    blackboard_receipt,
    canvas_name,
    gradescope_roster,
    in_listing,
    in_path,
    only_submitters,
)

#: The most bytes that are unpacked from one download. They go to disk, one file at a time.
DOWNLOAD_LIMIT = 2 * 2**30
#: The folder in which a download carries earlier versions of the student's code. They were not handed in.
_KEPT_CODE = "progress_code"


class Collector:
    """Copies submissions into `spool`, one file at a time.

    `ignored` are the command's own outputs. `knows` returns whether the table of marks has a student, which settles a
    name that can be read in two ways. Unless it `has_roster`, that table may only repeat an earlier guess, so a
    doubtful folder is still reported.
    """

    def __init__(
        self,
        spool: Path,
        handout: Handout,
        ignored: Collection[Path] = (),
        knows: Callable[[Student], bool] = lambda _: False,
        *,
        has_roster: bool = False,
    ) -> None:
        self._spool = spool
        self._handout = handout
        self._ignored = [path.resolve() for path in ignored]
        self._knows = knows
        self._has_roster = has_roster
        self._reader = InputReader(DOWNLOAD_LIMIT, {GRADESCOPE_ROSTER: only_submitters})
        self._numbers = count()
        self._roster: dict[str, Student] = {}
        #: The files of the students whom a platform has named, by name and id.
        self._named: dict[tuple[str, str], tuple[Student, list[File]]] = {}
        #: The origin and the fate of each file, by its copy.
        self._origins: dict[Path, str] = {}
        self._fates: dict[Path, Fate] = {}
        #: The folders that count as one student, but may hold a class.
        self._possible_classes: list[str] = []
        #: Sentences about files that belong to no student, followed by the `doubts`.
        self.warnings: list[str] = []
        #: Sentences about layouts that can be read in two ways, each with a remedy.
        self.doubts: list[str] = []

    def files(self) -> dict[Fate, list[str]]:
        """Return the name of every file that was found, by what has become of it."""
        hidden = [_printable(name) for name in self._reader.skipped]
        names: dict[Fate, list[str]] = {"graded": [], "superseded": [], "ignored": hidden}
        for copy, origin in self._origins.items():
            names[self._fates.get(copy, "ignored")].append(origin)
        return names

    def one_student(self, path: Path) -> Submission:
        """Return everything in a file, folder or archive as one submission."""
        return self._submission(Student(_stem(path.name)), list(self._copy(path)))

    def whole_class(self, paths: Sequence[Path]) -> list[Submission]:
        """Return each student's submission, by name."""
        paths = list({path.resolve(): path for path in paths}.values())
        has_several_paths = len(paths) > 1
        homes = self._homes_around(paths)
        groups = self._by_home(homes)
        paths = [path for path in paths if path not in homes]
        copies = [list(self._copy(path)) for path in paths]  # first, because any of them may be the roster
        entries = [_printable(path.resolve().name) + ("/" if path.is_dir() else "") for path in paths]
        solutions = {entry for entry, files in zip(entries, copies, strict=True) if _solutions(files)}
        given = in_listing(entries, solutions, self._knows) if has_several_paths else {}
        classes = {path.parent for path in paths if is_home(path)}
        stems = Counter(_stem(path.resolve().name) for path in paths)
        for path, entry, files in zip(paths, entries, copies, strict=True):
            own_name = entry.removesuffix("/")
            with_progress = {home_of_progress(PurePath(*file.parts)) for file in files}
            unnamed = [file for file in files if not self._assign_by_path(file, own_name, with_progress)]
            if entry in given:
                student, file_name = given[entry]
                for file in unnamed:
                    self._assign(student, file, (file_name,) if file.parts == (own_name,) else file.parts)
            elif path.is_dir() and path.parent in classes and _has_moved_notebooks(unnamed):
                groups += self._by_layout([replace(file, parts=(own_name, *file.parts)) for file in unnamed])
            elif has_several_paths:
                name = _stem(own_name)
                folder = path.resolve().parent.name
                if stems[name] > 1 or (
                    _is_from_site(files) and Student(name).is_generic and self._knows(Student(folder))
                ):
                    name = folder
                groups += self._one_of_several(
                    _printable(name), unnamed, is_file=CODE.search(entry) is not None
                )
            else:
                groups += self._only_path(path, unnamed)
        if doubtful := [student.name for student, _ in groups if canvas_name(student.name)]:
            self.doubts.append(
                f"Names such as {doubtful[0]} may not be Canvas's, so each file counts as one student. "
                "If several are one student's, put them into a folder."
            )
        if folders := ", ".join(self._possible_classes):
            self.doubts.append(
                f"These folders have several solutions, but count as one student each: {folders}. "
                "If one holds a class, mark that folder alone, and delete any row that is named after it."
            )
        self.warnings += self.doubts
        groups += self._named.values()
        submissions = list(self._submissions(groups))
        return sorted(submissions, key=lambda one: (one.student.name.casefold(), one.student.id, one.origin))

    def _homes_around(self, paths: Sequence[Path]) -> dict[Path, Path]:
        """Return the home of each path that is, or is in, a student's folder of notebooks.

        A single home may be the teacher's, with the class's files in it. It counts only if it is given as that
        folder, or as the lesson's notebook under names that superlearner and Jupyter choose.
        """
        homes = {path: home for path in paths if (home := home_around(absolute(path)))}
        usual = re.compile(rf"{NOTEBOOKS}(/{re.escape(self._handout.lesson)}(_updated|-Copy)?[\d_]*\.ipynb)?")

        below = (absolute(path).relative_to(home).as_posix() for path, home in homes.items())
        return homes if len(set(homes.values())) > 1 or all(map(usual.fullmatch, below)) else {}

    def _by_home(self, homes: Mapping[Path, Path]) -> list[tuple[Student, list[File]]]:
        """Make a student of each home, from the paths that were given for it."""
        groups: dict[Path, list[File]] = {}
        for path, home in homes.items():
            below = absolute(path).relative_to(home).parts
            for file in self._copy(path):
                parts = (*below, *file.parts) if path.is_dir() or file.origin != str(path) else below
                groups.setdefault(home, []).append(replace(file, parts=parts))
        return [(Student(_printable(home.name)), files) for home, files in groups.items()]

    def _only_path(self, path: Path, files: list[File]) -> list[tuple[Student, list[File]]]:
        """Return the students that no platform has named. A single one gets the first telling name in their path."""
        found = self._by_layout(self._assign_download(files))
        if len(found) != 1 or self._named:
            return found
        [(student, own)] = found
        outer = Student(_stem(path.resolve().name))
        first = next((file for file in files if file.parts[-1] == WORK_MANIFEST), files[0])
        inner = [Student(_stem(part)) for part in first.parts[:-1]]
        if _is_home(own):
            wrappers = next(file.parts for file in files if file.copy == own[0].copy)[: -len(own[0].parts)]
            if wrappers or path.is_dir():
                return [(Student(_stem(wrappers[-1])) if wrappers else outer, own)]
            inner = []
        if not path.is_dir():
            folder = Student(_printable(path.parent.name))
            names = [outer, *inner, student, *filter(self._knows, [folder])]
        elif len(list(_unwrappings(files))) > 1:
            names = [*inner, student, outer]
        else:
            names = [student, outer]
        return [(next((one for one in names if one.name and not one.is_generic), names[0]), own)]

    def _one_of_several(
        self, name: str, files: list[File], *, is_file: bool
    ) -> list[tuple[Student, list[File]]]:
        """Return the student `name`; for a folder or archive with several solutions, a student for each entry."""
        rest = files if is_file else self._assign_download(files)
        if _has_several_authors(rest) or len(rest) < len(files):
            return [(Student(f"{name}/{student.name}"), own) for student, own in self._by_layout(rest)]
        return [(Student(name), rest)] if rest else []

    def _assign(self, student: Student, file: File, parts: tuple[str, ...]) -> None:
        _, files = self._named.setdefault((student.name, student.id), (student, []))
        files.append(replace(file, parts=parts or file.parts[-1:], owner=student))

    def _assign_by_path(self, file: File, own_name: str, homes: Collection[PurePath | None]) -> bool:
        """Assign a file whose path names its student. The given folder or archive may itself be one student's.

        The names inside one of the `homes` are the student's own choice, so they name nobody.
        """
        around = [folder.parts for folder in PurePath(*file.parts).parents if folder in homes]
        naming = min(around, key=len, default=file.parts)
        found = in_path(naming, self._roster) or in_path((own_name, *naming), self._roster)
        if found is not None:
            self._assign(found[0], file, (*found[1], *file.parts[len(naming) :]))
        return found is not None

    def _assign_download(self, files: list[File]) -> list[File]:
        """Assign the files that a platform has named, and return the others, without the folders that wrap them.

        A wrapper may itself be the only submission, unless it holds the solutions of a class.
        """
        *wrapped, innermost = _unwrappings(files)
        innermost, doubts = self._beside_strays(innermost)
        self.doubts += doubts
        named = [level for level in wrapped if self._listing(level)]
        is_one_student = named and not _has_several_authors(innermost)
        return self._assign_by_listing(named[0] if is_one_student else innermost)

    def _beside_strays(self, files: list[File]) -> tuple[list[File], list[str]]:
        """Unwrap the folder that holds a class, although something else lies beside it. Return the doubts too.

        A folder with several solutions may also be one student's. It is the class if nothing beside it may be a
        classmate's, if its name is generic, or if a platform or the table of marks knows its entries.
        """
        if _is_one_learners(files):
            return files, []
        named = self._listing(files)
        has_homes = any(map(_is_home, _folders(files).values()))
        classes = []
        for name, inside in _folders([file for file in files if file.entry not in named]).items():
            owner = Student(_stem(name))
            if sum(file.outline.is_solution for file in inside) <= 1 or self._knows(owner):
                continue
            if has_homes and _has_moved_notebooks(inside):
                continue
            *_, entries = _unwrappings(inside)
            entries, doubts = self._beside_strays(entries)
            outside = [file for file in files if file.parts[0] != name]
            is_alone = not any(map(self._may_be_classmates, outside))
            is_known = sum(self._knows(Student(author)) for author in _authors(entries)) > 1
            is_download = self._is_download(entries)
            if not _has_several_authors(entries) or not (
                is_alone or owner.is_generic or is_known or is_download
            ):
                continue
            if not (doubts or is_download or (is_known and self._has_roster)):
                doubts.append(
                    f"{name} counts as a class, so each solution in it is marked separately. If it is one student's "
                    "folder, leave only the solution to grade in it, mark again, and delete any surplus rows."
                )
            if twice := sorted(_authors(entries) & _authors(outside)):
                doubts.append(
                    f"These names occur both in {name} and beside it: {', '.join(twice)}. "
                    "Remove the work that does not count, or rename a namesake's, and mark again."
                )
            classes.append(([*entries, *outside], doubts))
        return classes[0] if len(classes) == 1 else (files, [])

    def _may_be_classmates(self, file: File) -> bool:
        """Return whether a file is a solution, or is filed under what may be a student's name."""
        student = Student(_stem(file.parts[0]))
        is_work = file.outline.is_solution and not file.outline.is_untouched
        has_own_folder = len(file.parts) > 1 and not student.is_generic
        return is_work or has_own_folder or self._knows(student)

    def _is_download(self, files: list[File]) -> bool:
        """Return whether a platform has named the top-level entries after several students."""
        return len({student.id for student, _ in self._listing(files).values()}) > 1

    def _assign_by_listing(self, files: list[File]) -> list[File]:
        """Assign the files of the top-level entries that a platform has named, and return the others."""
        named = self._listing(files)
        for file in files:
            if file.entry in named:
                student, name = named[file.entry]
                self._assign(student, file, tuple(filter(None, (name, *file.parts[1:]))))
        return [file for file in files if file.entry not in named]

    def _listing(self, files: list[File]) -> dict[str, tuple[Student, str]]:
        if _is_home(files):  # its student has named the entries
            return {}
        return in_listing({file.entry for file in files}, _solutions(files), self._knows)

    def _copy(self, path: Path) -> Iterator[File]:
        for found in self._reader.read([path]):
            if any(map(Path(found.name).resolve().is_relative_to, self._ignored)):
                continue
            inside = found.name if path == Path() else found.name.removeprefix(str(path))
            parts = _split(_printable(inside)) or (_printable(path.name),)
            # A file that was named explicitly is code, whatever it is called.
            is_code = found.name == str(path) or CODE.search(parts[-1])
            suffix = ".ipynb" if ".ipynb" in parts[-1].lower() else ".py"
            copy = self._spool / f"{next(self._numbers)}{suffix if is_code else ''}"
            self._origins[copy] = _printable(found.name)
            self._roster |= blackboard_receipt(parts[-1], found.content)
            if parts[-1] == GRADESCOPE_ROSTER:
                self._read_roster(found)
            elif _KEPT_CODE not in parts[:-1]:
                yield self._file(found, parts, copy)

    def _file(self, found: Input, parts: tuple[str, ...], copy: Path) -> File:
        file = File(self._origins[copy], parts, copy, found.problem, Outline(), found.modified)
        if len(found.content) > FILE_LIMIT:
            return replace(file, problem=f"is larger than the limit of {FILE_LIMIT // 2**20} MiB")
        copy.write_bytes(found.content)
        if file.problem or not file.is_code:
            return file
        try:
            return replace(file, outline=outline(copy, self._handout, parts[-1]))
        except Unreadable as error:
            return replace(file, problem=error.problem)

    def _read_roster(self, found: Input) -> None:
        roster = gradescope_roster(found.content)
        if not roster:
            problem = found.problem or "could not be read"
            self.warnings.append(f"{found.name} {problem}, so submissions are named by their folders.")
        self._roster |= roster

    def _by_layout(self, files: list[File]) -> list[tuple[Student, list[File]]]:
        """Make a student of each folder, inner archive and loose code file."""
        if _is_one_learners(files):
            return [(Student(Path(WORK_MANIFEST).stem), files)]
        loose = []
        for file in files:
            if len(file.parts) > 1:
                continue
            if file.is_code or file.problem:
                loose.append(file)
            else:
                self.warnings.append(f"{file.origin} was left out: it is not a Python file or a notebook.")
        groups = []
        for name, inside in _folders(files).items():
            student = Student(_stem(name))
            if _holds_homes(inside):  # as a domain's folder does
                groups += [(Student(f"{name}/{one.name}"), own) for one, own in self._by_layout(inside)]
                continue
            if rest := self._assign_by_listing(inside) if self._is_download(inside) else inside:
                groups.append((student, rest))
            if _may_hold_class(rest) and not (self._has_roster and self._knows(student)):
                self._possible_classes.append(name)
        imported = {name for file in loose for name in file.outline.imports}
        helpers = [file for file in loose if file.stem in imported and not file.outline.is_solution]
        return groups + [(Student(file.stem), [file, *helpers]) for file in loose if file not in helpers]

    def _submissions(self, groups: Sequence[tuple[Student, list[File]]]) -> Iterator[Submission]:
        """Yield each student's submission. A folder beside a home is a home too, whatever is left in it."""
        named = [(student, files, _named_after(student, files)) for student, files in groups]
        classes = {folder.parent for _, files, folder in named if folder and _is_home(files)}
        for student, files, folder in named:
            yield self._submission(student, files, folder if folder and folder.parent in classes else None)

    def _submission(self, student: Student, files: list[File], home: Path | None = None) -> Submission:
        folder = self._spool / f"student-{next(self._numbers)}"
        folder.mkdir()
        if _is_home(files):  # its other files were not handed in, so their problems do not matter
            files = [file for file in files if file.is_code or not file.problem]
        submission, fates = assemble(student, files, folder, home)
        self._fates |= fates
        return submission


def _split(path: str) -> tuple[str, ...]:
    r"""Return the parts of a path. A file that was unpacked from Windows may have its folders in its name.

    >>> _split(r"/class/ann\work.py")
    ('class', 'ann', 'work.py')

    A folder's backslash stays, as in the home of the domain account ``CAMPUS\cy``.
    """
    folder, _, name = path.replace(os.sep, "/").rpartition("/")
    return tuple(part for part in (*folder.split("/"), *name.split("\\")) if part not in ("", ".", ".."))


def _folders(files: list[File]) -> dict[str, list[File]]:
    """Return the files of each top-level folder and inner archive, with their paths below it."""
    folders: dict[str, list[File]] = {}
    for file in files:
        if len(file.parts) > 1:
            folders.setdefault(file.parts[0], []).append(replace(file, parts=file.parts[1:]))
    return folders


def _solutions(files: list[File]) -> set[str]:
    """Return the top-level entries that hold a solution."""
    return {file.entry for file in files if file.outline.is_solution}


def _authors(files: list[File]) -> set[str]:
    """Return the students' names, if each top-level entry with a solution is a student's."""
    return {_stem(entry.rstrip("/")) for entry in _solutions(files)}


def _may_hold_class(files: list[File]) -> bool:
    """Return whether a folder has several solutions for this lesson, and is not one learner's home or archive."""
    *_, entries = _unwrappings(files)
    attempts = {file.parts for file in entries if file.outline.is_worked}
    return len(attempts) > 1 and not _is_one_learners(entries)


def _is_one_learners(files: list[File]) -> bool:
    return _is_from_site(files) or _is_home(files)


def _is_home(files: list[File]) -> bool:
    """Return whether these are the files of a home folder.

    Without a progress file, the folder of notebooks may be one student's upload, beside those of classmates.
    """
    if any(file.parts == PROGRESS for file in files):
        return True
    has_notebooks = PurePath() in homes_among(PurePath(*file.parts) for file in files)
    return has_notebooks and _solutions(files) <= {f"{NOTEBOOKS}/"}


def _holds_homes(files: list[File]) -> bool:
    """Return whether a folder is no home itself, but has several."""
    return not _is_home(files) and sum(map(_is_home, _folders(files).values())) > 1


def _has_moved_notebooks(files: list[File]) -> bool:
    """Return whether the course's notebooks are here, but not where a home has them."""
    *_, entries = _unwrappings(files)
    return not _is_one_learners(entries) and any(file.entry in course_notebooks() for file in entries)


def _is_from_site(files: list[File]) -> bool:
    return any(file.parts == (WORK_MANIFEST,) for file in files)


def _has_several_authors(files: list[File]) -> bool:
    return len(_solutions(files)) > 1 and not _is_one_learners(files)


def _unwrappings(files: list[File]) -> Iterator[list[File]]:
    """Yield the files, and again with their paths below each folder that wraps them all, down to a home."""
    yield files
    while files and all(len(file.parts) > 1 and file.parts[0] == files[0].parts[0] for file in files):
        if _is_home(files):
            return
        files = [replace(file, parts=file.parts[1:]) for file in files]
        yield files


def _named_after(student: Student, files: list[File]) -> Path | None:
    """Return the folder around a student's files that has the student's name, if there is one."""
    paths = [absolute(file.origin) for file in files]
    named = (folder for path in paths[:1] for folder in path.parents if folder.name == student.name)
    return next((folder for folder in named if all(path.is_relative_to(folder) for path in paths)), None)


def _stem(name: str) -> str:
    return stem(_printable(name))


def _printable(name: str) -> str:
    """Return a name without control characters and undecodable bytes. Different names stay different."""
    parts = (
        decode_name(os.fsencode(part)) if re.search("[\udc80-\udcff]", part) else part
        for part in name.split("/")
    )
    name = unicodedata.normalize("NFC", "/".join(parts))
    return "".join(
        f"%{ord(char):02X}" if unicodedata.category(char) in ("Cc", "Cs") else char for char in name
    )
