"""A lesson as one zip file: a teacher packs it, and a student adds it."""

import io
import re
import shutil
import stat
import tempfile
import unicodedata
import zipfile
import zlib
from collections.abc import Iterable, Mapping
from pathlib import Path, PurePosixPath
from typing import NamedTuple

from superlearner._util.new_files import create, replace
from superlearner.errors import SuperlearnerError
from superlearner.teaching.authoring.assignment import without_solutions
from superlearner.teaching.authoring.build import unbuildable
from superlearner.teaching.authoring.spoilers import give_aways
from superlearner.teaching.authoring.withheld_predictions import remaining_answers
from superlearner.teaching.definition.course import added_folder, course_folder
from superlearner.teaching.definition.lesson import Lesson, all_lessons, find_lessons
from superlearner.teaching.definition.lesson_files import clashes, files_in, is_ignored, notebook_files

#: The most files, and the most uncompressed bytes, in one lesson.
MAX_FILES = 500
MAX_BYTES = 50 * 2**20
#: One part of a path that means the same on Linux, macOS and Windows.
_PORTABLE = re.compile(
    r'(?!(con|prn|aux|nul|com\d|lpt\d)(\.|$))[^\\:*?"<>|\x00-\x1f]{1,120}(?<![. ])', re.IGNORECASE
)
#: Marks an archive that `pack` may replace.
_COMMENT = b"superlearner lesson"


class InvalidPackage(SuperlearnerError, ValueError):
    """A lesson cannot be packed or added."""

    code = "invalid_package"


class Packed(NamedTuple):
    """What `pack` has written."""

    #: The files in the package, by their paths in the lesson's folder.
    files: list[str]
    #: Without solutions: one for each answer that the package may still give away.
    warnings: list[str]


def pack(lesson: Lesson, path: Path, *, solutions: bool = True) -> Packed:
    """Write `lesson` with its files into the zip file `path`. Only an earlier package is replaced.

    Raises
    ------
    InvalidPackage
        If a student could not add the lesson, or `path` cannot be written.
    InvalidLesson
        If its solutions cannot be left out.
    """
    warnings: list[str] = []
    try:
        files = _read_folder(lesson, skip=path)
        if not solutions:
            files, warnings = _assignment(lesson, files)
        content = io.BytesIO()
        with zipfile.ZipFile(content, "w", zipfile.ZIP_DEFLATED) as archive:
            archive.comment = _COMMENT
            for name, data in files.items():
                archive.writestr(name, data)
        _save(path, content.getvalue())
    except (InvalidPackage, OSError) as error:
        raise InvalidPackage(f"{lesson.name} was not packed: {_reason(error)}.") from None
    return Packed([name.partition("/")[2] for name in files], warnings)


def add(source: Path) -> Lesson:
    """Install the lesson in a zip file or folder for this user, replacing an earlier version. None of its code runs.

    Raises
    ------
    InvalidPackage
        If `source` is not one lesson within the limits, or conflicts with an installed lesson.
    """
    try:
        files = _read_folder(Lesson(source.resolve())) if source.is_dir() else _read_archive(source)
        added_folder().mkdir(parents=True, exist_ok=True)
        with tempfile.TemporaryDirectory(prefix=".", dir=added_folder()) as staging:
            return _install(files, Path(staging))
    except (InvalidPackage, OSError) as error:
        raise InvalidPackage(f"{source} was not added: {_reason(error)}.") from None


def _assignment(lesson: Lesson, files: Mapping[str, bytes]) -> tuple[dict[str, bytes], list[str]]:
    """Return a lesson's `files` without its solutions, and the answers that they give away nevertheless."""
    with tempfile.TemporaryDirectory(prefix="superlearner-pack-") as work:
        original = _write(files, Path(work) / "original")
        copy = without_solutions(original, Path(work) / "lessons")
        warnings = [*give_aways([copy], [*all_lessons(), lesson]), *remaining_answers(original)]
        return _read_folder(copy), warnings


def _write(files: Mapping[str, bytes], folder: Path) -> Lesson:
    for name, data in files.items():
        (folder / name).parent.mkdir(parents=True, exist_ok=True)
        (folder / name).write_bytes(data)
    [lesson] = find_lessons(folder)
    return lesson


def _save(path: Path, content: bytes) -> None:
    if not create(path, content):
        if not path.is_file() or not path.read_bytes().endswith(_COMMENT):
            raise InvalidPackage(
                f"{path} exists and is not a lesson package. Choose another name with --output"
            )
        replace(path, content)


def _reason(error: InvalidPackage | OSError) -> str:
    if isinstance(error, InvalidPackage):
        return error.what().rstrip(".")
    return f"{error.strerror or error} ({error.filename}). Fix that and try again"


def _install(files: Mapping[str, bytes], staging: Path) -> Lesson:
    staged = _write(files, staging / "lessons")
    if broken := unbuildable([staged]):
        raise InvalidPackage(f"{broken[0]} Ask its author for a corrected package")
    _check_conflicts(staged)
    target = added_folder() / staged.name
    previous = staging / "previous"
    if target.exists():
        target.rename(previous)
    try:
        staged.folder.rename(target)
    except OSError:
        if previous.exists():
            shutil.move(previous, target)
        raise
    return Lesson(target)


def _check_conflicts(lesson: Lesson) -> None:
    """Refuse files that would collide with another lesson's in the student's one folder of notebooks."""
    for other in find_lessons(added_folder()):
        for name, _, _ in clashes([lesson, other] if other.name != lesson.name else []):
            raise InvalidPackage(
                f"the lesson {other.name} has a different file named {name}. Ask the author to rename one, or "
                f"delete {other.folder} first"
            )


def _read_folder(lesson: Lesson, skip: Path | None = None) -> dict[str, bytes]:
    if not (lesson.folder / "lesson.md").is_file():
        raise InvalidPackage("it has no lesson.md. Name the folder of one lesson, or its zip file")
    paths = {
        f"{lesson.name}/{name}": path
        for name, path in (notebook_files(lesson) | files_in(lesson.folder)).items()
        if skip is None or path.resolve() != skip.resolve()
    }
    _validate([(name, path.stat().st_size) for name, path in paths.items()])
    return {name: path.read_bytes() for name, path in paths.items()}


def _read_archive(path: Path) -> dict[str, bytes]:
    # Opening an archive reads its whole directory, which must therefore be bounded first.
    _check_size(1, path.stat().st_size - 2**20)
    try:
        with zipfile.ZipFile(path) as archive:
            members = [member for member in archive.infolist() if not member.is_dir()]
            _check_paths(member.filename for member in members)
            members = [member for member in members if not is_ignored(member.filename)]
            _validate([(member.filename, member.file_size) for member in members])
            return {member.filename: _read_member(archive, member) for member in members}
    except zipfile.BadZipFile, zlib.error, EOFError, UnicodeDecodeError, NotImplementedError:
        raise InvalidPackage("it is not a zip file, or it is damaged. Download it again") from None


def _read_member(archive: zipfile.ZipFile, member: zipfile.ZipInfo) -> bytes:
    # The other compression methods ignore the limit of a read.
    plain = member.compress_type in (zipfile.ZIP_STORED, zipfile.ZIP_DEFLATED) and not member.flag_bits & 1
    if not plain or stat.S_ISLNK(member.external_attr >> 16):
        raise InvalidPackage(
            f"{member.filename} is a link, is encrypted or has an unusual compression. "
            "Create the file with `superlearner lessons pack`"
        )
    with archive.open(member) as file:
        return file.read(member.file_size + 1)


def _validate(sizes: list[tuple[str, int]]) -> None:
    """Check that the files, given by path and size, are one lesson that can be installed on any platform."""
    _check_size(len(sizes), sum(size for _, size in sizes))
    names = [name for name, _ in sizes]
    _check_paths(names)
    folders = {name.partition("/")[0] for name in names}
    lesson = min(folders, default="")
    if len(folders) != 1 or f"{lesson}/lesson.md" not in names:
        raise InvalidPackage(
            "it must contain exactly one folder, with a lesson.md. Create the file with `superlearner lessons pack`"
        )
    if lesson.casefold() in {path.stem for path in (course_folder() / "notebooks").glob("*.ipynb")}:
        raise InvalidPackage(
            f"{lesson} is the name of a notebook of the course. Give the lesson another name"
        )
    paths = [PurePosixPath(unicodedata.normalize("NFC", name).casefold()) for name in names]
    parents = {parent for path in paths for parent in path.parents}
    for name, path in zip(names, paths, strict=True):
        if paths.count(path) > 1 or path in parents:
            raise InvalidPackage(f"the name {name} is used twice, ignoring case. Rename one")


def _check_size(files: int, size: int) -> None:
    if files > MAX_FILES or size > MAX_BYTES:
        raise InvalidPackage(
            f"a lesson may have at most {MAX_FILES} files and {MAX_BYTES // 2**20} MiB. Share large data separately"
        )


def _check_paths(names: Iterable[str]) -> None:
    for name in names:
        if not all(_PORTABLE.fullmatch(part) for part in name.split("/")):
            raise InvalidPackage(
                f"the path {name!r} leaves the lesson's folder, or is not valid on every platform. Rename the file"
            )
