"""The images, data and modules that a lesson's notebook needs next to it."""

import os
import re
import shutil
from collections.abc import Iterable, Iterator, Mapping
from pathlib import Path, PurePosixPath
from typing import Protocol

from superlearner._util.simulated_mode import SIMULATED_VARIABLE
from superlearner.teaching.definition.progress_path import CLASS_VARIABLE, PROGRESS_VARIABLE

#: Names the folder that holds the lessons, where it is neither above the working directory nor in the package.
LESSONS_VARIABLE = "SUPERLEARNER_LESSONS"
#: The file that only a lesson without solutions has. It holds the walkthroughs that needed them.
RECORDINGS = "without_solutions.json"
#: What editors and merge tools leave beside a file. It may hold the solutions, and nothing would remove them.
_BACKUP = re.compile(
    r".*~ | \#.*\# | .*\.(bak|orig|rej|sw[op]) | .*\.(md|py)\.(backup|old|save|tmp|\d+)(\.\d+)?",
    re.IGNORECASE | re.VERBOSE,
)
_IMPORT = re.compile(r"^\s*(?:#\s*)?(?:from\s+(\w+)|import\s+([\w., ]+))", re.MULTILINE)


class LessonSource(Protocol):
    """What this module needs of a `Lesson`."""

    @property
    def folder(self) -> Path:
        """The lesson's folder."""

    def text(self) -> str:
        """Return the content of its ``lesson.md``."""


def notebooks_of(lesson: LessonSource) -> Path:
    """Return the folder into which `lesson` is built: ``notebooks``, next to the folder of lessons."""
    return lesson.folder.absolute().parent.parent / "notebooks"


def files_in(folder: Path) -> dict[str, Path]:
    """Return the files below `folder` by relative POSIX path, without those that `is_ignored` names."""
    found = {path.relative_to(folder).as_posix(): path for path in sorted(folder.rglob("*"))}
    return {name: path for name, path in found.items() if not is_ignored(name) and path.is_file()}


def is_ignored(name: str) -> bool:
    """Return whether a relative path is no file of a lesson: a notebook, a cache, a hidden file or a backup.

    >>> [is_ignored(name) for name in ("data/a.csv", "data/.DS_Store", "__pycache__/bank.pyc", "draft.ipynb")]
    [False, True, True, True]
    >>> all(map(is_ignored, ("lesson.md~", "#lesson.md#", "check.py.bak", "check.py.orig", "lesson.md.~2~")))
    True
    """
    parts = PurePosixPath(name).parts
    return name.endswith(".ipynb") or any(
        part.startswith(".") or part in ("__pycache__", "__MACOSX") or _BACKUP.fullmatch(part)
        for part in parts
    )


def notebook_files(lesson: LessonSource) -> dict[str, Path]:
    """Return the files that belong next to the lesson's notebook, by their path from there.

    These are the files in the lesson's folder, and those in ``notebooks`` that its text names. A module counts only if
    a cell imports it, directly or indirectly: one that only ``check.py`` imports may give answers away.
    """
    text = lesson.text()
    own = files_in(lesson.folder)
    candidates = files_in(notebooks_of(lesson)) | own
    for name in ("lesson.md", "check.py", RECORDINGS):
        candidates.pop(name, None)
    chosen = {
        name: path
        for name, path in candidates.items()
        if not name.endswith(".py") and (name in own or re.search(rf"(?<![\w/-]){re.escape(name)}\b", text))
    }
    sources = [text]
    while sources:
        for module in _imported(sources.pop()):
            for name in candidates.keys() - chosen.keys():
                if name.endswith(".py") and re.match(rf"{module}[./]", name):
                    chosen[name] = candidates[name]
                    sources.append(chosen[name].read_text("utf-8", errors="replace"))
    return dict(sorted(chosen.items()))


def clashes(lessons: Iterable[LessonSource]) -> Iterator[tuple[str, Path, Path]]:
    """Yield each name that two different `notebook_files` have, with their paths: all notebooks share one folder."""
    first: dict[str, Path] = {}
    for lesson in lessons:
        for name, path in notebook_files(lesson).items():
            if first.setdefault(name, path).read_bytes() != path.read_bytes():
                yield name, first[name], path


def prepare_scratch(
    lesson: LessonSource, work: Path, *, real: bool = False, inherited: Mapping[str, str] = os.environ
) -> dict[str, str]:
    """Create `work` with copies of the `notebook_files`; return the environment for running the lesson there.

    The progress file is put next to that folder. The environment also has the `inherited` variables.
    """
    work.mkdir()
    for name, path in notebook_files(lesson).items():
        (work / name).parent.mkdir(parents=True, exist_ok=True)
        shutil.copyfile(path, work / name)
    return dict(inherited) | {
        SIMULATED_VARIABLE: "0" if real else "1",
        LESSONS_VARIABLE: str(lesson.folder.absolute().parent),
        PROGRESS_VARIABLE: str(work.with_name("progress.json")),
        CLASS_VARIABLE: "",  # or the teacher would see the scratch progress as this user's
        "PYTHONUTF8": "1",
    }


def _imported(source: str) -> set[str]:
    r"""Return a superset of the top-level modules that `source` imports, also in commented starters.

    >>> sorted(_imported("from bank.rules import LIMIT\n    # import a, b"))
    ['a', 'b', 'bank']
    """
    return {word for match in _IMPORT.findall(source) for word in re.findall(r"\w+", " ".join(match))}
