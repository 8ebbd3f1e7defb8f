"""Reads a syllabus from YAML, and finds the one that is installed.

The file is read as YAML's nodes, and not as values. So every mistake has a line, and ``010`` or ``no`` stays text.
"""

from __future__ import annotations

import datetime as dt
import json
import re
import sys
from collections.abc import Collection
from contextlib import suppress
from pathlib import Path
from typing import TYPE_CHECKING

from superlearner.errors import SuperlearnerError
from superlearner.errors.base import did_you_mean
from superlearner.teaching.definition.course import course_folder
from superlearner.teaching.definition.pasted_yaml import with_plain_spaces
from superlearner.teaching.definition.progress_path import default_path
from superlearner.teaching.definition.syllabus import Listed, Syllabus, Week

if TYPE_CHECKING:
    from yaml import Node

#: The most bytes in a syllabus.
SYLLABUS_LIMIT = 64 * 2**10
#: The name of the installed copy.
FILE_NAME = "syllabus.yaml"
_NAME = re.compile(r"[0-9]{1,9}|(?=.*[^\W\d])\w[\w.-]{0,99}")
_SECTIONS = re.compile(r"(?P<name>.*?) ?\((?P<first>[0-9]{1,3})(?: ?[-\N{EN DASH}] ?(?P<last>[0-9]{1,3}))?\)")
_DATE = re.compile(r"(\d{4})[-/](\d\d?)[-/](\d\d?)")


class InvalidSyllabus(SuperlearnerError, ValueError):
    """A syllabus has a mistake. The message names its line."""

    code = "invalid_syllabus"


class _Mistake(Exception):
    def __init__(self, line: int, problem: str) -> None:
        self.line = line
        self.problem = problem


def installed_path() -> Path:
    """Return where the syllabus is: next to the progress file or, on the static site, with the lessons."""
    return (
        course_folder() / FILE_NAME if sys.platform == "emscripten" else default_path().with_name(FILE_NAME)
    )


def installed() -> tuple[Syllabus | None, str]:
    """Return the installed syllabus, if there is one. If it is broken, return None and a notice for the learner."""
    path = installed_path()
    try:
        return (parse(read_bounded(path), str(path)) if path.exists() else None), ""
    except (InvalidSyllabus, OSError) as error:
        return None, f"Your syllabus cannot be read, so the whole course is shown. Tell your teacher: {error}"


def read_bounded(path: Path) -> bytes:
    """Return enough of a file for `parse` to read or refuse it."""
    with path.open("rb") as file:
        return file.read(SYLLABUS_LIMIT + 1)


def parse(content: bytes, name: str) -> Syllabus:
    """Read the content of the file `name`. Whether its lessons exist is not checked.

    Raises
    ------
    InvalidSyllabus
        If it has a mistake.
    """
    try:
        return _syllabus(_compose(_decode(content)))
    except _Mistake as mistake:
        raise InvalidSyllabus(f"{name}:{mistake.line}: {mistake.problem}") from None


def refuse_lost_text(content: bytes, name: str) -> None:
    """Raise `InvalidSyllabus` if YAML reads part of a title or a note as a comment, a tag, an anchor or an escape.

    `parse` accepts such a file, because an earlier release may have installed it.
    """
    text = _decode(content)
    for week in _fields(_compose(text), "a syllabus", required=["weeks"])["weeks"].value:
        for key, value in week.value:
            if key.value not in ("title", "note"):
                continue
            if escape := _lost_escape(value, text):
                raise InvalidSyllabus(
                    f"{name}:{_line(value)}: YAML would drop {escape} from this {key.value}. Use single quotes, or "
                    "write the backslash twice."
                )
            if lost := _lost_text(value, text):
                raise InvalidSyllabus(
                    f"{name}:{_line(value)}: YAML would drop {lost!r} from this {key.value}. Put quotes around the "
                    f"whole {key.value}, or move a comment to a line of its own."
                )


def _lost_escape(node: Node, text: str) -> str:
    """Return the first escape in double quotes that names a space or a control character, if any."""
    source = text[node.start_mark.index : node.end_mark.index]
    escapes = re.findall(r"\\.", source) if source.startswith('"') else []
    return next((escape for escape in escapes if escape[1] in "0abtnvfreNLP_"), "")


def _lost_text(node: Node, text: str) -> str:
    source = text[node.start_mark.index : node.end_mark.index]
    if source.startswith(("!", "&")):
        return source.split()[0]
    rest_of_line = text[node.end_mark.index :].partition("\n")[0].strip()
    is_plain = node.style is None  # type: ignore[attr-defined]  # `parse` has checked that it is a scalar
    return rest_of_line if is_plain and rest_of_line.startswith("#") else ""


def _decode(content: bytes) -> str:
    if len(content) > SYLLABUS_LIMIT:
        raise _Mistake(1, f"a syllabus may have at most {SYLLABUS_LIMIT // 2**10} KiB.")
    try:
        text = content.decode(json.detect_encoding(content))
    except UnicodeDecodeError as error:
        line = error.object.count(b"\n", 0, error.start) + 1
        raise _Mistake(
            line, "this is not UTF-8: open the file in your editor and save it as UTF-8."
        ) from None
    return with_plain_spaces(text)


def _compose(text: str) -> Node:
    import yaml

    try:
        loader = yaml.SafeLoader(text)
        root: Node | None = loader.get_single_node()
    except yaml.MarkedYAMLError as error:
        # A quote or a bracket that is never closed is noticed only on a later line.
        is_unclosed = re.search("flow|quoted|simple key", error.context or "")
        mark = error.context_mark if is_unclosed else error.problem_mark
        advice = "Indent with spaces, close each bracket, and put quotes around text that has a colon."
        raise _Mistake(
            mark.line + 1 if mark else 1, f"this is not valid YAML ({error.problem}). {advice}"
        ) from None
    except yaml.reader.ReaderError as error:
        line = text.count("\n", 0, error.position) + 1
        raise _Mistake(line, "this has a control character. Save the file as plain text in UTF-8.") from None
    except ValueError, OverflowError:  # PyYAML passes the number of an escape to `chr` unchecked
        raise _Mistake(
            loader.line + 1, "this escape names no character. Type the character itself."
        ) from None
    except RecursionError:
        raise _Mistake(1, "this is nested too deeply to be a syllabus.") from None
    if root is None:
        raise _Mistake(1, "the file is empty. A syllabus begins with `weeks:`.")
    return root


def _line(node: Node) -> int:
    return int(node.start_mark.line) + 1


def _kind(node: Node) -> str:
    """Return ``scalar``, ``sequence`` or ``mapping``."""
    return str(node.id)  # type: ignore[attr-defined]  # each subclass has it


def _is_blank(node: Node) -> bool:
    return node.tag.endswith(":null")


def _fields(
    node: Node, what: str, required: Collection[str], optional: Collection[str] = ()
) -> dict[str, Node]:
    known = [*required, *optional]
    listed = ", ".join(f"`{key}:`" for key in known)
    if _kind(node) != "mapping":
        raise _Mistake(
            _line(node), f"this must be {what}, which has {listed}. A space must follow each colon."
        )
    fields: dict[str, Node] = {}
    for key, value in node.value:
        name = _text(key, "a key")
        if name not in known:
            advice = did_you_mean(name.lower(), known) or f"It has {listed}."
            raise _Mistake(_line(key), f"{what} has no {name!r}. {advice}")
        if name in fields:
            raise _Mistake(_line(key), f"`{name}` occurs twice in {what}. Each week must begin with a dash.")
        fields[name] = value
    for name in required:
        if name not in fields:
            raise _Mistake(_line(node), f"{what} needs `{name}:`.")
    return fields


def _text(node: Node | None, what: str) -> str:
    if node is None or _is_blank(node):
        return ""
    if _kind(node) != "scalar":
        raise _Mistake(
            _line(node), f"{what} must be text. If it has a colon or a bracket, put quotes around it."
        )
    # An escape in double quotes can name half of a character, which no page could show.
    return " ".join(node.value.encode(errors="replace").decode().split())


def _syllabus(node: Node) -> Syllabus:
    weeks = _fields(node, "a syllabus", required=["weeks"])["weeks"]
    if _kind(weeks) != "sequence" or not weeks.value:
        raise _Mistake(_line(weeks), "`weeks` must be a list, in which each week begins with `- title:`.")
    return Syllabus(tuple(map(_week, weeks.value)))


def _week(node: Node) -> Week:
    fields = _fields(node, "a week", required=["title", "lessons"], optional=["date", "note"])
    title = _text(fields["title"], "a title")
    if not title:
        raise _Mistake(
            _line(fields["title"]), "the title is empty. If it begins with #, put quotes around it."
        )
    return Week(
        title, _lessons(fields["lessons"]), _date(fields.get("date")), _text(fields.get("note"), "a note")
    )


def _lessons(node: Node) -> tuple[Listed, ...]:
    if _is_blank(node):
        raise _Mistake(_line(node), "no lessons are listed. For a week without any, write `lessons: []`.")
    return tuple(map(_listed, node.value if _kind(node) == "sequence" else [node]))


def _listed(node: Node) -> Listed:
    name, sections = _text(node, "a lesson"), None
    if match := _SECTIONS.fullmatch(name):
        first, last = sorted(int(match[end] or match["first"]) for end in ("first", "last"))
        name, sections = match["name"], range(first, last + 1)
    if not _NAME.fullmatch(name):
        raise _Mistake(
            _line(node),
            f"{name!r} is not the number or the name of a lesson. List each one, as in "
            "`lessons: [1, 2, museum, break_it (1-5)]`.",
        )
    return Listed(str(int(name)) if name.isdecimal() else name, _line(node), sections)


def _date(node: Node | None) -> dt.date | None:
    text = _text(node, "a date")
    if node is None or not text:
        return None
    if match := _DATE.fullmatch(text):
        with suppress(ValueError):
            return dt.date(*map(int, match.groups()))
    raise _Mistake(_line(node), f"{text!r} is not a date. Write the year, month and day, as in 2027-02-15.")
