"""Learners work on copies of the notebooks. Updates replace untouched copies, and never a learner's work."""

import contextlib
import errno
import itertools
import json
import os
import posixpath
import re
from collections.abc import Callable, Iterable, Iterator, Mapping
from dataclasses import dataclass, field
from pathlib import Path

from superlearner._util.new_files import create, create_numbered, replace
from superlearner.errors import SuperlearnerError
from superlearner.teaching.definition.course import DASHBOARD, added_folder, course_folder
from superlearner.teaching.definition.lesson import Lesson, all_lessons, find_lessons
from superlearner.teaching.definition.lesson_files import notebook_files
from superlearner.teaching.definition.notebook import render
from superlearner.teaching.learner.copy_versions import (
    LEGACY_FINGERPRINTS,
    MANIFEST,
    fingerprint,
    is_blank,
    is_damaged,
    is_untouched,
    read_manifest,
)
from superlearner.teaching.learner.current_copy import Copy, copies_of
from superlearner.teaching.learner.saved_copies import saved_copies

#: How many files a message names.
_MAX_LISTED = 3
#: The end of each of `offer_names`.
_OFFER = re.compile(r"_updated(_\d+)?\.ipynb$")


class CopyFailed(SuperlearnerError):
    """A copy could not be written; the learner's work is unchanged."""

    code = "copy_failed"


@dataclass
class NotebookCopies:
    """What `copy_notebooks` has changed."""

    new: list[Path] = field(default_factory=list)
    #: Untouched copies that were replaced by a newer version.
    updated: list[Path] = field(default_factory=list)
    #: Each file with the learner's work, and the file next to it that has the newer version.
    offered: dict[Path, Path] = field(default_factory=dict)
    #: Files that were empty, and have their content again.
    restored: list[Path] = field(default_factory=list)
    #: Each lesson's only notebook, if it cannot be read. It may still hold work, so it stays.
    damaged: list[Path] = field(default_factory=list)

    def notices(self) -> list[str]:
        """Return what the learner should know about newer versions, and about repairs."""
        updated = [f"Updated: {_listed(self.updated)}."] if self.updated else []
        restored = [f"Restored what was empty: {_listed(self.restored)}."] if self.restored else []
        offered = [
            f"Kept your {kept.name}; the new version is {offer.name}." for kept, offer in self.offered.items()
        ]
        damaged = [
            f"Your {path.name} cannot be read, and was left as it is. The Course panel offers a fresh copy."
            for path in self.damaged
        ]
        return updated + restored + offered + damaged

    def summary(self, folder: Path) -> str:
        """Return where the copies are, and what has changed."""
        notebooks = [path for path in self.new if path.suffix == ".ipynb"]
        new = f" (new: {_listed(notebooks)})" if notebooks else ""
        return "\n".join([f"Your notebooks are in {folder}{new}.", *self.notices()])


def _listed(paths: list[Path]) -> str:
    """Name a few files, or count many."""
    return ", ".join(path.name for path in paths) if len(paths) <= _MAX_LISTED else f"{len(paths)} files"


def home_folder() -> Path:
    """Return where a learner's copies belong: ``~/superlearner``.

    A clone of the source code often has that name. Beside one, it is ``~/superlearner-notebooks``.
    """
    try:
        folder = Path.home() / "superlearner"
    except RuntimeError:
        raise CopyFailed("You have no home folder. Name another: `superlearner lab DIR`.") from None
    is_clone = (folder / "superlearner" / "__init__.py").exists()
    return folder.with_name("superlearner-notebooks") if is_clone else folder


def holds_copies(folder: Path) -> bool:
    """Return whether `copy_notebooks` has filled `folder`, in this release or an earlier one."""
    if os.path.lexists(folder / MANIFEST):
        return True
    is_built = bool(find_lessons(folder.parent / "lessons")) and folder.name == "notebooks"
    return not is_built and any(
        is_untouched(folder / name, known) for name, known in LEGACY_FINGERPRINTS.items()
    )


def last_worked_on(folder: Path) -> Path | None:
    """Return the notebook that was worked in last. Of a lesson's copies, only the current one counts."""
    copies = [copy for copy in saved_copies(folder) if copy.has_work]
    current = (copy for copy in copies if not copy.lesson or copy == copies_of(copy.lesson, copies)[0])
    last = max(current, key=lambda copy: copy.worked_at or copy.modified, default=None)
    return folder / last.path if last else None


def copy_notebooks(folder: Path, only: Lesson | None = None) -> NotebookCopies:
    """Bring the copies in `folder` up to date: those of the course and the added lessons, or `only` one lesson's.

    Missing files are created, and so is the folder; a notebook that was renamed or moved is not missing. Untouched
    copies are replaced. If the current copy has work in it, each new version is offered once, next to it, as
    ``01_topic_updated.ipynb``. An empty file is restored. After a failure no new file is left.

    Raises
    ------
    CopyFailed
        With the reason and what to do.
    """
    with _explained(folder):
        # `lab` opens an existing folder without copies as it is, so a new one gets everything.
        files = _lesson_files([only]) if only and folder.exists() else _all_files()
        update = _Update(folder)
        update.create(files | update.files_for_moved_copies([only] if only else all_lessons(folder)))
    with _explained(folder, "Not every notebook was updated in"):
        update.finish()
    return update.copies


def _all_files() -> dict[str, bytes]:
    notebooks = course_folder() / "notebooks"
    course = [*sorted(notebooks.glob("*.ipynb")), *sorted(notebooks.glob("figures/*.svg"))]
    files = {path.relative_to(notebooks).as_posix(): path.read_bytes() for path in course}
    return files | _lesson_files(find_lessons(added_folder()))


def _lesson_files(lessons: Iterable[Lesson]) -> dict[str, bytes]:
    files = {}
    for lesson in lessons:
        files[f"{lesson.name}.ipynb"] = render(lesson).encode()
        files |= {name: path.read_bytes() for name, path in notebook_files(lesson).items()}
    return files


def offer_names(copy: Path) -> Iterator[Path]:
    """Yield the names under which newer versions of `copy` are offered."""
    for suffix in itertools.chain([""], (f"_{number}" for number in itertools.count(2))):
        yield copy.with_stem(f"{copy.stem}_updated{suffix}")


class _Update:
    """One update of a folder: first the new files, which can be undone, then the replacements."""

    def __init__(self, folder: Path) -> None:
        self.copies = NotebookCopies()
        self._folder = folder
        self._recorded = read_manifest(folder)
        self._versions = dict(self._recorded)
        self._saved = saved_copies(folder)
        self._created: list[Path] = []
        self._replacements: dict[Path, bytes] = {}

    def files_for_moved_copies(self, lessons: Iterable[Lesson]) -> dict[str, bytes]:
        """Return the figures and modules that current copies in subfolders need next to them."""
        files: dict[str, bytes] = {}
        for lesson in lessons:
            copies = copies_of(lesson.name, self._saved)
            if copies and (subfolder := posixpath.dirname(copies[0].path)):
                needed = notebook_files(lesson).items()
                files |= {f"{subfolder}/{name}": path.read_bytes() for name, path in needed}
        return files

    def create(self, files: Mapping[str, bytes]) -> None:
        """Create the missing files and the offers, all or none."""
        folders = {self._folder / parent for name in files for parent in Path(name).parents}
        new_folders = [folder for folder in folders if not folder.exists()]
        try:
            for name, content in files.items():
                self._deliver(name, content)
        except BaseException:
            for path in self._created:
                path.unlink()
            for folder in sorted(new_folders, reverse=True):
                with contextlib.suppress(OSError):
                    folder.rmdir()
            raise

    def finish(self) -> None:
        """Replace the untouched copies, and record the versions."""
        for path, content in self._replacements.items():
            replace(path, content)
        if self._versions != self._recorded:
            replace(self._folder / MANIFEST, json.dumps(self._versions, indent=1).encode())

    def _deliver(self, name: str, content: bytes) -> None:
        latest = fingerprint(name, content)
        delivered = self._recorded.get(name, [])
        known = [*LEGACY_FINGERPRINTS.get(name, ()), *delivered]
        self._versions[name] = [*(version for version in delivered if version != latest), latest]
        found = copies_of(name.removesuffix(".ipynb"), self._saved)
        copies = [self._folder / copy.path for copy in found] or [self._folder / name]
        current = copies[0]
        current.parent.mkdir(parents=True, exist_ok=True)
        if self._create(current, content):
            self.copies.new.append(current)
            return
        left = current.read_bytes() if not found and current.is_file() else content
        if is_blank(name, left) and not is_blank(name, content) and not current.is_symlink():
            self._replacements[current] = _backup(current) or content
            self.copies.restored.append(current)
            return
        outdated = [
            one for one in copies if not one.is_file() or fingerprint(name, one.read_bytes()) != latest
        ]
        untouched = [copy for copy in outdated if is_untouched(copy, known)]
        is_news = set(delivered[-1:] or known) != {latest}  # the copy may stem from another version
        if is_news and current in outdated and current not in untouched:
            names = offer_names(current.with_name(Path(name).name))
            self.copies.offered[current] = self._offer(names, content, [*known, latest])
        elif is_damaged(name, left):
            self.copies.damaged.append(current)
        for copy in untouched:
            if copy not in self._replacements:  # an earlier offer
                self._replacements[copy] = content
                self.copies.updated.append(copy)

    def _offer(self, names: Iterator[Path], content: bytes, known: list[str]) -> Path:
        offer = next(one for one in names if is_untouched(one, known) or self._create(one, content))
        if offer not in self._created:
            self._replacements[offer] = content
        return offer

    def _create(self, path: Path, content: bytes) -> bool:
        if created := create(path, content):
            self._created.append(path)
        return created


def _backup(path: Path) -> bytes | None:
    """Return what Jupyter has kept of a notebook: during a save that did not finish, or as its checkpoint."""
    checkpoint = path.parent / ".ipynb_checkpoints" / f"{path.stem}-checkpoint{path.suffix}"
    for backup in (path.with_name(f".~{path.name}"), checkpoint):
        with contextlib.suppress(OSError):
            content = backup.read_bytes()
            if not is_blank(path.name, content) and not is_damaged(path.name, content):
                return content
    return None


def newer_version(folder: Path, copy: Copy, copies: Iterable[Copy]) -> Copy | None:
    """Return the untouched update that has been offered for a copy's lesson, unless the copy is of that version.

    A cell's id is a hash of its original source, and stays when the learner edits it.
    """
    for offer in copies_of(copy.lesson, copies) if copy.lesson else ():
        is_offer = not offer.has_work and _OFFER.search(offer.path)
        if is_offer and not _cell_ids(folder / offer.path) <= _cell_ids(folder / copy.path):
            return offer
    return None


def _cell_ids(path: Path) -> set[object]:
    try:
        return {cell.get("id") for cell in json.loads(path.read_bytes())["cells"]}
    except (
        OSError,
        ValueError,
        LookupError,
        TypeError,
        AttributeError,
    ):  # it has changed since it was listed
        return set()


def fresh_copy(
    lesson: Lesson, folder: Path, is_reserved: Callable[[Path], bool] = lambda _path: False
) -> Path:
    """Write the untouched notebook of `lesson` into `folder` under the first free name, and return the new file.

    The names are ``01_topic.ipynb``, ``01_topic_2.ipynb``, ``01_topic_3.ipynb`` and so on, except reserved ones.

    Raises
    ------
    CopyFailed
        With the reason and what to do.
    """
    suffixes = itertools.chain([""], (f"_{number}" for number in itertools.count(2)))
    names = (folder / f"{lesson.name}{suffix}.ipynb" for suffix in suffixes)
    with _explained(folder):
        content = render(lesson).encode()
        return next(path for path in names if not is_reserved(path) and create(path, content))


def fresh_notebook(name: str, folder: Path) -> Path | None:
    """Like `fresh_copy`, for the lesson or other notebook of the course with this name; None if there is none."""
    if name == DASHBOARD:
        original = course_folder() / "notebooks" / f"{DASHBOARD}.ipynb"
        with _explained(folder):
            return create_numbered(folder / original.name, original.read_bytes())
    return next((fresh_copy(lesson, folder) for lesson in all_lessons(folder) if lesson.name == name), None)


@contextlib.contextmanager
def _explained(folder: Path, outcome: str = "No notebook was copied into") -> Iterator[None]:
    """Turn an `OSError` into one that says what to do."""
    try:
        yield
    except OSError as error:
        raise CopyFailed(f"{outcome} {folder}: {_reason(folder, error)}") from error


def _reason(folder: Path, error: OSError) -> str:
    other = "use another folder: `superlearner lab DIR`."
    match error.errno:
        case errno.EACCES | errno.EPERM | errno.EROFS:
            return f"you have no write permission ({error.strerror}). Change that, or {other}"
        case errno.EEXIST | errno.ENOTDIR:
            file = next((path for path in (folder, *folder.parents) if path.is_file()), folder)
            return f"{file} is not a folder. Rename it, or {other}"
        case errno.ENOSPC | errno.EDQUOT:
            return f"the disk is full ({error.strerror}). Free some space and try again, or {other}"
        case _:
            return f"{error.strerror or error}. Fix that, or {other}"
