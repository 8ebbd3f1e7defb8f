"""Recognises outputs and files that show a worked solution."""

import base64
import gzip
import json
import re
from collections.abc import Iterable, Iterator, Mapping
from contextlib import suppress
from html import unescape
from typing import Any

from superlearner.teaching.definition.lesson import InvalidLesson, Lesson
from superlearner.teaching.definition.lesson_files import files_in

#: A shorter line, such as ``return state``, gives nothing away and may occur anywhere.
_TELLING = 20
#: The data of a saved run; see `superlearner.views.web.saved`.
_PACKED = re.compile(r'data-sl-\w+="(H4sI[\w+/=]+)"')
_TAG = re.compile(r"<[^<>]*>")


def solution_lines(lesson: Lesson) -> set[str]:
    """Return the lines of the worked solutions that the learner's notebook does not have anywhere."""
    given = "\n".join(lesson.cut(cell, solution=False) for cell in lesson.cells())
    given = given.replace("`", "")  # as a page shows the text
    return {line for lines in answers(lesson).values() for line in lines if line not in given}


def answers(lesson: Lesson) -> dict[str, set[str]]:
    """Return the telling lines that each worked solution adds to its starter; of a short one, the longest line."""
    found = {}
    for cell in lesson.cells():
        if cell.exercise:
            blank = lesson.cut(cell, solution=False)
            solved = map(str.strip, lesson.cut(cell, solution=True).splitlines())
            if lines := [line for line in solved if line not in blank]:
                telling = {line for line in lines if len(line) >= _TELLING}
                found[cell.exercise] = telling or {max(lines, key=len)}
    return found


def give_aways(shared: Iterable[Lesson], originals: Iterable[Lesson]) -> Iterator[str]:
    """Yield a warning for each file of `shared` that has at least half of a worked solution of `originals`.

    One line of a longer solution is not enough: a lesson's examples and mistakes commonly share one with it.
    Raises `InvalidLesson` if a file has a whole solution of its own lesson, unless that is published anyway.
    """
    wanted: dict[tuple[str, str], set[str]] = {}
    unpublished = set()
    for lesson in originals:
        if not lesson.is_published:
            unpublished.add(lesson.name)
        with suppress(InvalidLesson):  # `lessons check` reports it
            wanted |= {(lesson.name, id): lines for id, lines in answers(lesson).items()}
    for lesson in shared:
        for name, path in files_in(lesson.folder).items():
            text = path.read_text("utf-8", errors="replace")
            for (owner, id), lines in wanted.items():
                found = sum(line in text for line in lines)
                is_whole = found == len(lines) and max(map(len, lines)) >= _TELLING
                if is_whole and owner == lesson.name and owner in unpublished:
                    raise InvalidLesson(
                        f"{owner}/{name} gives away the exercise {id!r}: it has the whole solution; nothing was "
                        "written. Remove the solution from that file, or move the file out of the lesson's folder."
                    )
                if found == len(lines) or found >= max(2, len(lines) / 2):
                    yield (
                        f"Warning: {lesson.name}/{name} gives away the exercise {id!r} of {owner}: "
                        f"it has {found} of the solution's {len(lines)} main lines."
                    )


def reveals(content: Any, lines: set[str]) -> bool:
    """Return whether any text in `content`, which is plain data, has one of `lines`.

    >>> reveals({"text/html": "<b>return</b> a &lt; b"}, {"return a < b"})
    True
    """
    text = "\n".join(_texts(content))
    return any(line in text for line in lines)


def _texts(content: Any) -> Iterator[str]:
    """Yield each string as it is and as a browser shows it, and the strings of the saved runs in it."""
    if isinstance(content, str):
        yield content
        yield unescape(_TAG.sub("", content))
        for packed in _PACKED.findall(content):
            yield from _texts(json.loads(gzip.decompress(base64.b64decode(packed))))
    elif isinstance(content, Mapping | list):
        for item in content.values() if isinstance(content, Mapping) else content:
            yield from _texts(item)
