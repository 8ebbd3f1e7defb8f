"""The outline of the lessons in a learner's folder, for the Course panel.

Reading a lesson's questions runs its ``check.py``, which takes seconds for the whole course. A subprocess does that,
so that a teacher's code neither runs in the Jupyter server nor stays in its memory, and the result is cached.
"""

import hashlib
import json
import os
import subprocess
import sys
import tempfile
from collections.abc import Iterator
from contextlib import suppress
from dataclasses import asdict
from pathlib import Path

import superlearner
from superlearner._util.os_compat.process_trees import module_arguments
from superlearner._util.paths import write_private
from superlearner._util.simulated_mode import simulated_mode
from superlearner.errors import SuperlearnerError
from superlearner.teaching.definition.course import DASHBOARD
from superlearner.teaching.definition.lesson import Lesson, all_lessons
from superlearner.teaching.definition.progress_path import default_path
from superlearner.teaching.definition.syllabus_file import installed
from superlearner.teaching.learner.copy_versions import read_manifest
from superlearner.teaching.learner.notebook_copies import newer_version
from superlearner.teaching.learner.saved_copies import saved_copies
from superlearner.teaching.site.outline import glossary_file, outline
from superlearner.teaching.site.payloads import CopyList, ListedCopy, Outline
from superlearner.teaching.site.weekly_outline import by_week

#: Seconds in which the lessons must be read.
PATIENCE = 120


class NoOutline(SuperlearnerError):
    """The lessons could not be read."""

    code = "no_outline"
    advice = "Run `superlearner lessons list` to find the lesson that is broken."


def cached_outline(folder: Path) -> Outline:
    """Return the outline of the lessons that have their notebooks in `folder`, by week if there is a syllabus.

    Raises
    ------
    NoOutline
        If reading them crashes Python, or takes too long.
    """
    syllabus, notice = installed()
    course = by_week(_by_part(folder), syllabus)
    return course | {"notice": notice} if notice else course


def _by_part(folder: Path) -> Outline:
    lessons = _lessons_in(folder)
    if not lessons:
        return {"parts": []}
    cache = default_path().with_name(".course-outline.json")  # hidden, as it may be among the learner's files
    digest = _digest(folder, lessons)
    with suppress(OSError, ValueError, LookupError, TypeError):
        cached: Outline = json.loads(cache.read_bytes())[digest]
        if isinstance(cached, dict):
            return cached
    read = _read_in_subprocess(folder)
    with suppress(OSError):  # then it is read again next time
        cache.parent.mkdir(parents=True, exist_ok=True, mode=0o700)
        write_private(cache, json.dumps({digest: read}))
    return read


def listed_copies(folder: Path) -> CopyList:
    """Return the copies of lessons in `folder`."""
    copies = [copy for copy in saved_copies(folder) if copy.lesson]
    updates = (newer_version(folder, copy, copies) for copy in copies)
    paths = (new.path if new else None for new in updates)
    return CopyList(
        [ListedCopy(**asdict(copy), update=path) for copy, path in zip(copies, paths, strict=True)]
    )


def _lessons_in(folder: Path) -> list[Lesson]:
    names = _names_in(folder)
    return [lesson for lesson in all_lessons(folder) if lesson.name in names]


def _names_in(folder: Path) -> set[str | None]:
    """Return the lessons that have a copy, or had one that is now damaged or deleted."""
    files = (*read_manifest(folder), *(path.name for path in folder.glob("*.ipynb")))
    return {copy.lesson for copy in saved_copies(folder)} | {name.removesuffix(".ipynb") for name in files}


def _digest(folder: Path, lessons: list[Lesson]) -> str:
    """Return a hash of everything that the outline depends on."""
    setting = (
        superlearner.__version__,
        simulated_mode(),
        DASHBOARD in _names_in(folder),
        list(_installation()),
    )
    digest = hashlib.sha256(repr(setting).encode())
    for lesson in lessons:
        digest.update(bytes(lesson.folder))
        for path in (lesson.folder / "lesson.md", *sorted(lesson.folder.glob("*.py"))):
            with suppress(OSError):
                digest.update(path.read_bytes())
    return digest.hexdigest()


def _installation() -> Iterator[tuple[str, int, int]]:
    """Yield the path, size and time of each of our own files. In a clone, they change while the version stays."""
    paths = [str(glossary_file())]
    for parent, folders, files in os.walk(Path(superlearner.__file__).parent):
        folders[:] = set(folders) - {"__pycache__", "frontend"}
        paths += (f"{parent}/{name}" for name in files)
    for path in sorted(paths):
        with suppress(OSError):  # deleted meanwhile
            status = os.stat(path)  # noqa: PTH116 - a Path for each file would take longer than the call
            yield path, status.st_size, status.st_mtime_ns


def _read_in_subprocess(folder: Path) -> Outline:
    with tempfile.TemporaryDirectory(prefix="superlearner-outline-") as work:
        result = Path(work, "outline.json")  # not the standard output, to which a lesson may print
        command = [sys.executable, *module_arguments(__name__), str(folder), str(result)]
        try:
            subprocess.run(
                command, stdin=subprocess.DEVNULL, capture_output=True, timeout=PATIENCE, check=True
            )
            read: Outline = json.loads(result.read_bytes())
        except (subprocess.SubprocessError, OSError) as error:
            raise NoOutline("The lessons could not be read.") from error
    return read


def _write(folder: Path, result: Path) -> None:
    read = outline(_lessons_in(folder), simulated=simulated_mode(), dashboard=DASHBOARD in _names_in(folder))
    result.write_text(json.dumps(read), "utf-8")


if __name__ == "__main__":
    _write(*map(Path, sys.argv[1:]))
