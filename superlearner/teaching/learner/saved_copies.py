"""Finds the notebooks in a learner's folder and its subfolders, for the rule of `current_copy`."""

import json
import os
from collections import deque
from collections.abc import Iterator
from contextlib import suppress
from dataclasses import replace
from functools import lru_cache
from pathlib import Path
from urllib.parse import quote

from superlearner.teaching.definition.course import DASHBOARD
from superlearner.teaching.definition.lesson import LessonNotFound, in_search_order
from superlearner.teaching.learner.copy_versions import LEGACY_FINGERPRINTS, fingerprint, read_manifest
from superlearner.teaching.learner.current_copy import Copy, copies_of, describe

#: How many folders are searched, nearest first. JupyterLab may be serving a whole home folder.
MAX_FOLDERS = 1000


def saved_copies(folder: Path) -> list[Copy]:
    """Return every readable notebook in `folder` and its subfolders, whether or not it belongs to a lesson."""
    lessons = lesson_names(folder)
    delivered = read_manifest(folder)
    copies = []
    for path in _notebooks(folder):
        with suppress(OSError):  # deleted meanwhile, or another user's
            status = path.stat()
            copy, version = _read(
                folder, path, lessons, status.st_mtime, (status.st_size, status.st_ctime_ns)
            )
            if copy is None:
                continue
            name = f"{copy.lesson}.ipynb"
            # Without a record of what was delivered, an edit cannot be told from another version.
            is_edited = name in delivered and version not in (
                *delivered[name],
                *LEGACY_FINGERPRINTS.get(name, ()),
            )
            copies.append(replace(copy, has_work=True) if is_edited else copy)
    return copies


def current_path(folder: Path, lesson: str) -> Path | None:
    """Return the current copy of a lesson, where no notebook is known to be open; None if it has no copy."""
    copies = copies_of(lesson, saved_copies(folder))
    return folder / copies[0].path if copies else None


def link_to(path: Path, folder: Path) -> str:
    """Return the relative URL of `path` for a notebook in `folder`."""
    return quote(Path(os.path.relpath(path, folder)).as_posix(), errors="surrogateescape")


def lesson_names(folder: Path | None = None) -> tuple[str, ...]:
    """Return the lessons that a notebook in `folder` can belong to, in the order that `lesson_of` needs."""
    try:
        lessons = in_search_order(folder)
    except LessonNotFound:
        return ()
    return (*(lesson.name for lesson in lessons), DASHBOARD)


def _notebooks(folder: Path) -> Iterator[Path]:
    """Yield the notebooks that Jupyter's file browser shows, without following links to folders."""
    waiting = deque([folder])
    for _ in range(MAX_FOLDERS):
        if not waiting:
            return
        with suppress(OSError), os.scandir(waiting.popleft()) as found:
            entries = {entry.name: entry for entry in found if not entry.name.startswith(".")}
            # A virtual environment has the package's own notebooks.
            for name in sorted(entries.keys() - {"site-packages"}):
                if entries[name].is_dir(follow_symlinks=False):
                    waiting.append(Path(entries[name]))
                elif name.endswith(".ipynb") and entries[name].is_file():
                    yield Path(entries[name])


@lru_cache(maxsize=2048)
def _read(
    folder: Path, path: Path, lessons: tuple[str, ...], modified: float, _change: object
) -> tuple[Copy | None, str]:
    """Return the facts about a file, and its fingerprint. The last two arguments invalidate the cache."""
    content = path.read_bytes()
    try:
        notebook = json.loads(content)
    except ValueError, RecursionError:
        return None, ""
    relative = path.relative_to(folder).as_posix()
    copy = describe(relative, notebook, lessons, modified=modified, is_edited=False)
    return copy, fingerprint(path.name, content)
