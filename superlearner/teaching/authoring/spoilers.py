"""Recognises outputs and files that show a worked solution or another answer."""

import ast
import base64
import gzip
import json
import re
from collections.abc import Iterable, Iterator, Mapping
from contextlib import suppress
from html import unescape
from pathlib import Path
from typing import Any

from superlearner.teaching.authoring.written_solutions import written_solutions
from superlearner.teaching.definition.check import Prediction
from superlearner.teaching.definition.lesson import MARKER, InvalidLesson, Lesson
from superlearner.teaching.definition.lesson_files import files_in
from superlearner.teaching.definition.lesson_text import prose

#: A shorter line, such as ``return state``, gives nothing away and may occur anywhere.
_TELLING = 20
#: The data of a saved run; see `superlearner.views.web.saved`.
_PACKED = re.compile(r'data-sl-\w+="(H4sI[\w+/=]+)"')
#: What may differ between two copies of an answer: white space, quotation marks, and Markdown's emphasis.
_LAYOUT = re.compile(r"""[\s"'`*\\]""")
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
    Raises `InvalidLesson` if a file has a whole answer of its own lesson, unless that is published anyway.
    """
    wanted: dict[tuple[str, str], set[str]] = {}
    unpublished = {}
    for lesson in originals:
        if not lesson.is_published:
            unpublished[lesson.name] = lesson
        with suppress(InvalidLesson):  # `lessons check` reports it
            wanted |= {(lesson.name, id): lines for id, lines in answers(lesson).items()}
    for lesson in shared:
        secrets = list(_secrets(unpublished[lesson.name])) if lesson.name in unpublished else []
        for name, path in files_in(lesson.folder).items():
            text = _text_of(path)
            literal = path.read_text("utf-8-sig", errors="replace").replace("'", '"')
            for what, parts in secrets:
                if all(_bare(part) in text for part in parts):
                    raise InvalidLesson(
                        f"{lesson.name}/{name} gives away {what}; nothing was written. Remove that from the file. In "
                        "lesson.md, you can also put it between <!-- BEGIN SOLUTION --> and <!-- END SOLUTION -->."
                    )
            for (owner, id), lines in wanted.items():
                # Without its layout, a short line such as `return "a"` would be found in `return await`.
                found = sum(
                    _bare(line) in text if len(line) >= _TELLING else line.replace("'", '"') in literal
                    for line in lines
                )
                if found == len(lines) or found >= max(2, len(lines) / 2):
                    yield (
                        f"Warning: {lesson.name}/{name} gives away the exercise {id!r} of {owner}: "
                        f"it has {found} of the solution's {len(lines)} main lines."
                    )


def _secrets(lesson: Lesson) -> Iterator[tuple[str, set[str]]]:
    """Yield a description of each answer that is long enough to recognise, and the parts that make it up."""
    for id, lines in answers(lesson).items():
        code = {line.partition("  # ")[0] for line in lines if not line.startswith("#")}
        if max(map(len, code), default=0) >= _TELLING:
            yield f"the exercise {id!r}: it has the whole solution", code
    for one in lesson.questions().values():
        if isinstance(one, Prediction) and len(one.why) >= _TELLING:
            yield f"the prediction {one.id!r}: it repeats its why", {one.why}
    hidden = written_solutions(lesson)
    written: list[tuple[int, list[str]]] = []
    for number, line in prose(lesson.text()):
        if number in hidden and (marker := MARKER.match(line.upper())) and marker[1] == "BEGIN":
            written.append((number, []))
        elif number in hidden and written and not MARKER.match(line.upper()):
            written[-1][1].append(line)
    for number, paragraphs in written:
        if len(answer := " ".join(paragraphs).strip()) >= _TELLING:
            yield f"the written answer at lesson.md:{number}: it repeats its text", {answer}


def _text_of(path: Path) -> str:
    """Return a file's `_bare` text; for a module, also its strings, which may be written in pieces."""
    text = path.read_text("utf-8-sig", errors="replace")
    if path.suffix == ".py":
        text += " ".join(
            str(node.value) for node in ast.walk(ast.parse(text)) if isinstance(node, ast.Constant)
        )
    return _bare(text)


def _bare(text: str) -> str:
    return _LAYOUT.sub("", text)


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
