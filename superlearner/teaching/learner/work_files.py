"""Finds a learner's work among the files of a Jupyter server, for "Download my work" and "Import work"."""

import os
from collections.abc import Iterator
from contextlib import suppress
from pathlib import Path

from superlearner.teaching.definition.course import course_folder
from superlearner.teaching.learner.copy_versions import fingerprint, is_untouched, read_manifest


def classify(folder: Path) -> tuple[dict[str, int], list[str]]:
    """Return the size of each file that the learner has changed or created, and the names of the untouched ones."""
    delivered = read_manifest(folder)
    originals = course_folder() / "notebooks"
    work = {}
    untouched = []
    for path, status in _visible_files(folder):
        name = path.relative_to(folder).as_posix()
        versions = delivered.get(name, [])
        original = originals / name
        # In an editable installation they may be one file, which would hide every edit.
        if original.is_file() and not original.samefile(path):
            versions = [*versions, fingerprint(name, original.read_bytes())]
        if versions and is_untouched(path, versions):
            untouched.append(name)
        else:
            work[name] = status.st_size
    return work, untouched


def changed_outside(folder: Path, root: Path, since: float) -> list[str]:
    """Return the files in `root` but not in `folder` that were written after this Unix time."""
    return [
        path.relative_to(root).as_posix()
        for path, status in _visible_files(root)
        if status.st_mtime > since and not path.is_relative_to(folder)
    ]


def _visible_files(folder: Path) -> Iterator[tuple[Path, os.stat_result]]:
    """Yield the regular files that Jupyter's file browser shows, without following links to folders."""
    for parent, folders, names in os.walk(folder):
        folders[:] = sorted(filter(_is_visible, folders))
        for name in sorted(filter(_is_visible, names)):
            path = Path(parent, name)
            with suppress(FileNotFoundError):  # deleted meanwhile
                if path.is_file():
                    yield path, path.stat()


def _is_visible(name: str) -> bool:
    return not name.startswith(".") and name != "__pycache__"
