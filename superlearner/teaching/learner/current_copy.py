"""Which lesson a notebook belongs to, and which of a lesson's copies is the current one.

A notebook belongs to the lesson that its ``sl.lesson`` names, or else to the lesson of its file name. The open copy is
current, or else the one that was judged last.

``frontend/shared/current_copy.js`` has the same rule for the static site. Both must pass the cases in
``tests/teaching/learner/current_copy_cases.json``.
"""

from __future__ import annotations

import re
from collections.abc import Iterable, Mapping, Sequence
from pathlib import PurePosixPath
from typing import Any

from superlearner._util.immutable import immutable
from superlearner.teaching.definition.course import is_called

#: The key of `this_notebook.stamp` in an output's metadata.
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
    #: The Unix time of its latest saved verdict. It is 0 without one, and for verdicts of releases before 0.10.
    judged_at: float
    #: How many exercises have passed according to its saved outputs.
    passes: int
    #: Whether it has been run or edited.
    has_work: bool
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
    """Return the facts about a notebook, given as parsed JSON; None if it is not a notebook."""
    try:
        times = [stamp.get("judged_at") for stamp in stamps_in(notebook)]
        return Copy(
            path=path,
            lesson=lesson_of(code_of(notebook), path, lessons),
            judged_at=max([0, *(time for time in times if isinstance(time, int | float))]),
            passes=len(passes_in(notebook)),
            has_work=is_edited or bool(_outputs(notebook)),
            modified=modified,
        )
    except (LookupError, TypeError, AttributeError):
        return None


def copies_of(lesson: str, copies: Iterable[Copy], open_paths: Sequence[str] = ()) -> list[Copy]:
    """Return the copies of a lesson, the current one first. `open_paths` begins with the one that was used last."""

    def order(copy: Copy) -> tuple[Any, ...]:
        opened = open_paths.index(copy.path) if copy.path in open_paths else len(open_paths)
        # Equal stamps mean a duplicate, such as a backup. It is newer, but must not displace its original.
        saved = copy.modified if copy.has_work and not copy.judged_at else 0
        return opened, -copy.judged_at, -copy.passes, not copy.has_work, -saved, len(copy.path), copy.path

    return sorted((copy for copy in copies if copy.lesson == lesson), key=order)
