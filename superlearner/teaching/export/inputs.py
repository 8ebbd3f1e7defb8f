"""Finds the handed-in files in folders and zip archives. Reads are bounded, and nothing is written or extracted."""

import io
import os
import re
import time
import zipfile
import zlib
from collections.abc import Callable, Collection, Iterable, Iterator, Mapping
from contextlib import suppress
from pathlib import Path, PurePath
from typing import IO

from superlearner._util.immutable import immutable
from superlearner.teaching.export.homes import (
    PROGRESS,
    home_of_progress,
    homes_among,
    installed_folders,
    is_home,
    is_in_any,
)
from superlearner.teaching.export.parsing import FILE_LIMIT

#: The most bytes that are unpacked from one archive, including archives inside it.
ARCHIVE_LIMIT = 64 * 2**20
#: The file that identifies an archive from the site's *Download my work*, which is one learner's.
WORK_MANIFEST = "superlearner-work.json"
#: The name of such an archive without its extension, also after a browser has numbered it.
WORK_ARCHIVE = re.compile(r"superlearner-work(-\d{4}-\d\d-\d\d)?(\W+\d{1,3}\)?)?")
#: The largest index of an archive, in bytes: about 10,000 files. `zipfile` loads it whole.
_INDEX_LIMIT = 2**20
_UTF8_FLAG = 0x800
_EXPORTS = (".csv", ".json", ".zip")
_CLUTTER = {"__macosx", "thumbs.db", "desktop.ini"}
#: In Big5, GBK and Shift JIS, a character's second byte can be a backslash. The first alternative is a folder whose
#: name ends in an accented letter of a single-byte encoding.
_LEGACY_CHARACTER = re.compile(rb"[A-Za-z][\x80-\xff]\\(?=[A-Za-z0-9])|(?P<pair>[\x81-\xfe].)", re.DOTALL)


@immutable
class Input:
    """One file, on disk or in an archive."""

    #: The path as given, followed by the path inside the folder or archive.
    name: str
    #: At most one byte more than `FILE_LIMIT`.
    content: bytes = b""
    #: Why it could not be read, as the rest of a sentence that starts with its name.
    problem: str = ""
    #: The local time of its last change, from the year to the second.
    modified: tuple[int, ...] = ()


def read_inputs(paths: Iterable[str | Path]) -> Iterator[Input]:
    """Yield each file that may hold progress once, including those below folders and in zip archives."""
    return InputReader(ARCHIVE_LIMIT, {}, only_progress=True).read(paths)


class InputReader:
    """Reads files, archives and the archives directly inside those. Each may unpack to `archive_limit` bytes.

    A file whose name is in `extractors` may exceed `FILE_LIMIT`: its function returns the part that matters.
    Installed libraries and hidden files are skipped, except for a home's progress file. With `only_progress`, so is the
    rest of a home.
    """

    def __init__(
        self,
        archive_limit: int,
        extractors: Mapping[str, Callable[[IO[bytes]], bytes]],
        *,
        only_progress: bool = False,
    ) -> None:
        self._only_progress = only_progress
        self._archive_limit = archive_limit
        self._extractors = extractors
        self._remaining = archive_limit
        self._seen: set[Path] = set()
        #: The names of hidden and installed files, and of files that were reached a second time.
        self.skipped: list[str] = []

    def read(self, paths: Iterable[str | Path]) -> Iterator[Input]:
        """Yield each file that is not skipped."""
        given = list(map(Path, paths))
        classes = {path.parent for path in given if self._only_progress and is_home(path)}
        for path in given:
            if path.is_dir():
                yield from self._read_folder(path, is_beside_home=path.parent in classes)
            else:
                yield from self._read_file(path)

    def _read_folder(self, folder: Path, *, is_beside_home: bool) -> Iterator[Input]:
        below = filter(os.path.isfile, sorted(folder.rglob("*")))
        admitted = self._admitted(str(folder), [file.relative_to(folder) for file in below])
        files = [folder / file for file in admitted]
        homes = homes_among(files) or ({folder} if is_beside_home else set())
        # A link may lead to a classmate's work, which would then be skipped in its own home.
        links = {file for file in files if is_in_any(file, homes) and file.is_symlink()}
        self.skipped += sorted(map(str, links))
        # The folders beside a home are homes too, also of students who have never logged in.
        classes = {home.parent for home in homes if folder in home.parents}
        beside = {one for parent in classes for one in parent.glob("[!.]*") if os.path.isdir(one)}  # noqa: PTH112
        files = self._wanted([file for file in files if file not in links], homes | beside)
        for file in files:
            yield from self._read_file(file)
        for empty in sorted(beside - {parent for file in files for parent in file.parents}):
            yield Input(
                str(empty), problem=f"has no readable {'progress' if self._only_progress else 'files'}"
            )
        if not (files or beside):
            yield Input(str(folder), problem="has no readable progress" if homes else "contains no files")

    def _wanted[P: PurePath](self, files: list[P], homes: Collection[P]) -> list[P]:
        """With `only_progress`, reduce a home to its progress file or, without one, to what may be an export."""
        if not self._only_progress:
            return files
        complete = {home for home in map(home_of_progress, files) if home is not None}

        def is_wanted(file: P) -> bool:
            if is_in_any(file, complete):
                return home_of_progress(file) is not None
            return file.suffix.lower() in _EXPORTS or not is_in_any(file, homes)

        return list(filter(is_wanted, files))

    def _admitted[P: PurePath](self, parent: str, paths: list[P]) -> list[P]:
        """Return the paths below `parent` that may be handed-in files, and list the others as skipped."""
        installed = installed_folders(paths)
        admitted = []
        for path in paths:
            if _is_clutter(path) or is_in_any(path, installed):
                self.skipped.append(f"{parent}/{path.as_posix()}")
            else:
                admitted.append(path)
        return admitted

    def _read_file(self, file: Path) -> Iterator[Input]:
        if file.resolve() in self._seen:
            self.skipped.append(str(file))
            return
        self._seen.add(file.resolve())
        try:
            with file.open("rb") as stream:
                if _is_archive(file):
                    self._remaining = self._archive_limit
                    yield from self._read_archive(str(file), stream)
                else:
                    yield self._input(str(file), stream, time.localtime(file.stat().st_mtime)[:6])
        except OSError as error:
            yield Input(str(file), problem=f"cannot be read ({error.strerror})")

    def _input(self, name: str, stream: IO[bytes], modified: tuple[int, ...]) -> Input:
        extract = self._extractors.get(PurePath(name).name)
        return Input(name, extract(stream) if extract else stream.read(FILE_LIMIT + 1), modified=modified)

    def _read_archive(self, name: str, stream: IO[bytes], *, nested: bool = False) -> Iterator[Input]:
        try:
            if _index_size(stream) > _INDEX_LIMIT:
                yield Input(name, problem="contains too many files")
                return
            archive = zipfile.ZipFile(stream)
        except zipfile.BadZipFile, NotImplementedError, ValueError:
            yield Input(name, problem="is not a valid zip archive")
            return
        files = [member for member in archive.infolist() if not _name_of(member).endswith("/")]
        inside = self._admitted(name, [PurePath(_name_of(member)) for member in files])
        wanted = set(self._wanted(inside, homes_among(inside)))
        members = [member for member in files if PurePath(_name_of(member)) in wanted]
        size = sum(member.file_size for member in members if self._fits(member))
        if not members:
            yield Input(name, problem="contains no files")
        elif size > self._remaining:
            limit = f"the limit of {self._archive_limit // 2**20} MiB"
            yield Input(name, problem=f"unpacks to more than {limit}: unpack the archive first")
        else:
            self._remaining -= size
            for member in sorted(members, key=lambda member: member.filename):
                found = self._read_member(f"{name}/{_name_of(member)}", archive, member)
                if _is_archive(PurePath(found.name)) and not (nested or found.problem):
                    yield from self._read_archive(found.name, io.BytesIO(found.content), nested=True)
                else:
                    yield found

    def _fits(self, member: zipfile.ZipInfo) -> bool:
        return member.file_size <= FILE_LIMIT or PurePath(_name_of(member)).name in self._extractors

    def _read_member(self, name: str, archive: zipfile.ZipFile, member: zipfile.ZipInfo) -> Input:
        if not self._fits(member):
            return Input(name, problem=f"is larger than the limit of {FILE_LIMIT // 2**20} MiB")
        # Only these methods are decompressed in bounded steps.
        if member.compress_type not in (zipfile.ZIP_STORED, zipfile.ZIP_DEFLATED) or member.flag_bits & 1:
            return Input(
                name, problem="is encrypted or uses an unusual compression: unpack the archive first"
            )
        try:
            with archive.open(member) as stream:
                return self._input(name, stream, member.date_time)
        except zipfile.BadZipFile, zlib.error, EOFError, NotImplementedError:
            return Input(name, problem="is damaged")


def _is_clutter(path: PurePath) -> bool:
    parts = path.parts if home_of_progress(path) is None else path.parts[: -len(PROGRESS)]
    return any(part.startswith((".", "~$")) or part.lower() in _CLUTTER for part in parts)


def _is_archive(path: PurePath) -> bool:
    return path.suffix.lower() == ".zip"


def _name_of(member: zipfile.ZipInfo) -> str:
    """Return a member's path. Some archivers write UTF-8 without saying so, and some write backslashes."""
    name = member.filename.replace("\\", "/")
    has_unicode_field = name != member.orig_filename.replace("\\", "/")
    if member.flag_bits & _UTF8_FLAG or has_unicode_field:
        return name
    return decode_name(member.orig_filename.encode("cp437")).replace("\\", "/")


def decode_name(name: bytes) -> str:
    """Decode a file name of unknown encoding. It may come out garbled, but whole, and distinct from other names.

    >>> decode_name("Zoë".encode()), decode_name("Zoë".encode("cp850")), decode_name("功.py".encode("big5"))
    ('Zoë', 'Zoë', 'Ñ%5C.py')
    """
    with suppress(UnicodeError):
        return name.decode()
    whole = _LEGACY_CHARACTER.sub(lambda one: one[0].replace(b"\\", b"%5C") if one["pair"] else one[0], name)
    return whole.decode("cp437")


def _index_size(stream: IO[bytes]) -> int:
    """Return the size of an archive's central directory, from the record at its end."""
    stream.seek(max(0, stream.seek(0, io.SEEK_END) - 2**16 - 22))
    _, found, record = stream.read().rpartition(b"PK\x05\x06")
    return int.from_bytes(record[8:12], "little") if found else 0
