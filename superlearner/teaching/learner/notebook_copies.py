"""Learners work on copies of the notebooks. Updates replace untouched copies, and never a learner's work."""

from __future__ import annotations

import contextlib
import errno
import itertools
import json
import os
from collections.abc import Iterable, Iterator, Mapping
from dataclasses import dataclass, field
from pathlib import Path

from superlearner._util.new_files import create, create_numbered, replace
from superlearner.errors import SuperlearnerError
from superlearner.teaching.definition.course import added_folder, course_folder
from superlearner.teaching.definition.lesson import Lesson, find_lessons
from superlearner.teaching.definition.lesson_files import notebook_files
from superlearner.teaching.definition.notebook import render
from superlearner.teaching.learner.copy_versions import (
    MANIFEST,
    RELEASED,
    fingerprint,
    has_outputs,
    is_untouched,
    read_manifest,
)

#: How many files a message names.
_MAX_LISTED = 3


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

    def notices(self) -> list[str]:
        """Return what the learner should know about newer versions."""
        updated = [f"Updated: {_listed(self.updated)}."] if self.updated else []
        return updated + [
            f"Kept your {kept.name}; the new version is {offer.name}." for kept, offer in self.offered.items()
        ]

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


def notebook_folder() -> Path:
    """Return the folder of the notebook that this kernel belongs to, else the working directory.

    Jupyter's server names the notebook in ``JPY_SESSION_NAME`` when it starts the kernel; other programs that run
    notebooks do not.
    """
    folder = Path(os.environ.get("JPY_SESSION_NAME", "")).parent
    return folder if folder.is_absolute() and folder.is_dir() else Path.cwd()


def holds_copies(folder: Path) -> bool:
    """Return whether `copy_notebooks` has filled `folder`, in this release or an earlier one."""
    if os.path.lexists(folder / MANIFEST):
        return True
    is_built = bool(find_lessons(folder.parent / "lessons")) and folder.name == "notebooks"
    return not is_built and any(is_untouched(folder / name, known) for name, known in RELEASED.items())


def last_worked_on(folder: Path) -> Path | None:
    """Return the notebook that was saved last, of those in `folder` that the learner has run or edited."""
    delivered = read_manifest(folder)
    saved = {}
    for path in folder.glob("[!.]*.ipynb"):
        with contextlib.suppress(OSError):
            is_edited = path.name in delivered and not is_untouched(path, delivered[path.name])
            if has_outputs(path.name, path.read_bytes()) or is_edited:
                saved[path] = path.stat().st_mtime
    return max(saved, key=saved.__getitem__, default=None)


def copy_notebooks(folder: Path, only: Lesson | None = None) -> NotebookCopies:
    """Bring the copies in `folder` up to date: those of the course and the added lessons, or `only` one lesson's.

    Missing files are created, and so is the folder. Untouched copies are replaced. Next to any other file each new
    version is offered once, as ``01_topic_updated.ipynb``. After a failure no new file is left.

    Raises
    ------
    CopyFailed
        With the reason and what to do.
    """
    with _explained(folder):
        # `lab` opens an existing folder without copies as it is, so a new one gets everything.
        files = _lesson_files([only]) if only and folder.exists() else _all_files()
        update = _Update(folder)
        update.create(files)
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
        self._created: list[Path] = []
        self._replacements: dict[Path, bytes] = {}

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
        copy = self._folder / name
        current = fingerprint(name, content)
        delivered = self._recorded.get(name, [])
        known = [*RELEASED.get(name, ()), *delivered]
        self._versions[name] = [*(version for version in delivered if version != current), current]
        copy.parent.mkdir(parents=True, exist_ok=True)
        if self._create(copy, content):
            self.copies.new.append(copy)
        elif copy.is_file() and fingerprint(name, copy.read_bytes()) == current:
            return
        elif is_untouched(copy, known):
            self._replacements[copy] = content
            self.copies.updated.append(copy)
        elif set(delivered[-1:] or known) != {current}:  # the copy may stem from another version
            self.copies.offered[copy] = self._offer(copy, content, [*known, current])

    def _offer(self, copy: Path, content: bytes, known: list[str]) -> Path:
        offer = next(
            one for one in offer_names(copy) if is_untouched(one, known) or self._create(one, content)
        )
        if offer not in self._created:
            self._replacements[offer] = content
        return offer

    def _create(self, path: Path, content: bytes) -> bool:
        if created := create(path, content):
            self._created.append(path)
        return created


def fresh_copy(lesson: Lesson, folder: Path) -> Path:
    """Write the untouched notebook of `lesson` into `folder` under the first free name, and return the new file.

    The names are ``01_topic.ipynb``, ``01_topic_2.ipynb``, ``01_topic_3.ipynb`` and so on.

    Raises
    ------
    CopyFailed
        With the reason and what to do.
    """
    with _explained(folder):
        return create_numbered(folder / f"{lesson.name}.ipynb", render(lesson).encode())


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
