"""Which lesson a notebook belongs to, and which of a lesson's copies is the current one.

A notebook belongs to the lesson that its ``sl.lesson`` names, or else to the lesson of its file name. The current copy
is the one in which the learner last edited or ran a cell. The page records that in the notebook's metadata, as
``frontend/shared/work_stamp.js`` describes.

``frontend/shared/current_copy.js`` has the same rule for the static site. Both must pass the cases in
``tests/teaching/learner/current_copy_cases.json``.
"""

import re
import zlib
from collections.abc import Iterable, Mapping, Sequence
from pathlib import PurePosixPath
from typing import Any

from superlearner._util.immutable import immutable
from superlearner.teaching.definition.course import is_called

#: The key of `this_notebook.stamp` in an output's metadata, and of the page's stamp in a notebook's.
STAMP = "superlearner"

_OPENS = re.compile(r"""^\w+ *= *(?:\w+\.)*lesson\(\s*["']([^"'\n]{1,80})["']""", re.MULTILINE | re.ASCII)
_PASSED = re.compile(r"^\[passed\] (.{1,200})", re.MULTILINE)


@immutable
class Copy:
    """What the rule needs to know about one notebook."""

    #: Relative to the learner's folder, with forward slashes.
    path: str
    #: None if it belongs to no known lesson.
    lesson: str | None
    #: The Unix time of its latest edit or run. Release 0.10 recorded only some runs, and for earlier ones it is 0.
    worked_at: float
    #: How many exercises have passed according to its saved outputs.
    passes: int
    #: Whether it has been run or edited.
    has_work: bool
    #: Whether Jupyter's file browser has made it from another, and nobody has worked in it since.
    is_duplicate: bool
    #: Whether it was last worked in, or else delivered, under another path: it has been renamed or copied.
    has_moved: bool
    #: Equal for notebooks whose cells have the same source.
    checksum: int
    #: The Unix time at which it was saved.
    modified: float


def named_lesson(code: str) -> str:
    """Return the name or number in the first ``q = sl.lesson(...)`` of a notebook's code; empty if there is none.

    >>> named_lesson('q = sl.lesson("03_back_to_life", cluster)')
    '03_back_to_life'
    """
    opened = _OPENS.search(code)
    return opened[1] if opened else ""


def lesson_of(code: str, path: str, lessons: Sequence[str]) -> str | None:
    """Return which of `lessons` the notebook with this code and path belongs to. The first one wins a shared number.

    >>> lesson_of('q = sl.lesson("2")', "01_crash.ipynb", ["01_crash", "02_watch"])
    '02_watch'
    >>> lesson_of("", "week 1/01_crash-Copy1.ipynb", ["01_crash", "02_watch"])
    '01_crash'
    """
    if named := named_lesson(code):
        return next((lesson for lesson in lessons if is_called(lesson, named)), None)
    name = PurePosixPath(path).name
    matches = (lesson for lesson in lessons if re.match(rf"{re.escape(lesson)}[^A-Za-z0-9]", name))
    return max(matches, key=len, default=None)


def code_of(notebook: Mapping[str, Any]) -> str:
    """Return the source of all code cells."""
    return "\n".join("".join(cell["source"]) for cell in notebook["cells"] if cell["cell_type"] == "code")


def _outputs(notebook: Mapping[str, Any]) -> list[Any]:
    return [output for cell in notebook["cells"] for output in cell.get("outputs", ())]


def stamps_in(notebook: Mapping[str, Any]) -> list[Mapping[str, Any]]:
    """Return what the kernel has recorded with a notebook's outputs."""
    stamps = (output.get("metadata", {}).get(STAMP) for output in _outputs(notebook))
    return [stamp for stamp in stamps if isinstance(stamp, dict)]


def passes_in(notebook: Mapping[str, Any]) -> frozenset[str]:
    """Return the titles of the exercises that have passed according to a notebook's outputs."""
    texts = (one.get("text") or one.get("data", {}).get("text/plain", "") for one in _outputs(notebook))
    return frozenset(_PASSED.findall("\n".join(map("".join, texts))))


def describe(
    path: str, notebook: Any, lessons: Sequence[str], *, modified: float, is_edited: bool
) -> Copy | None:
    """Return the facts about a notebook, given as parsed JSON; None if it is not a notebook, or is empty."""
    try:
        sources = ["".join(cell["source"]) for cell in notebook["cells"]]
        if not any(map(str.strip, sources)):
            return None
        lesson = lesson_of(code_of(notebook), path, lessons)
        stamp = notebook.get("metadata", {}).get(STAMP)
        stamp = stamp if isinstance(stamp, dict) else {}
        runs = (one.get(key) for one in stamps_in(notebook) for key in ("judged_at", "shown_at"))
        times = (time for time in (stamp.get("worked_at"), *runs) if isinstance(time, int | float))
        worked_at = max([0, *times])
        return Copy(
            path=path,
            lesson=lesson,
            worked_at=worked_at,
            passes=len(passes_in(notebook)),
            has_work=is_edited or bool(_outputs(notebook)) or worked_at > 0,
            is_duplicate=stamp.get("duplicate") is True,
            has_moved=path != stamp.get("worked_in", f"{lesson}.ipynb"),
            checksum=zlib.crc32("\0".join(filter(None, sources)).encode(errors="replace")),
            modified=modified,
        )
    except LookupError, TypeError, AttributeError:
        return None


def copies_of(lesson: str, copies: Iterable[Copy]) -> list[Copy]:
    """Return the copies of a lesson, the current one first."""
    own = [copy for copy in copies if copy.lesson == lesson]

    def edited_at(copy: Copy) -> float:
        """Return when its cells were first saved. That tells of an edit without a stamp, as in another editor."""
        twins = (one for one in own if (one.checksum, one.worked_at) == (copy.checksum, copy.worked_at))
        return min(one.modified for one in twins) if copy.has_work else 0

    def order(copy: Copy) -> tuple[Any, ...]:
        latest_work = -copy.worked_at, -copy.passes, not copy.has_work, -edited_at(copy)
        # Copies that tie so far have the same work, so one is a duplicate of the other.
        original = copy.is_duplicate, copy.has_moved, copy.modified
        return *latest_work, *original, len(copy.path), copy.path

    return sorted(own, key=order)
