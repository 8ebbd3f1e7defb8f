"""Parses an export or a progress file, also after an editor or a spreadsheet has saved it again. Pure."""

import csv
import io
import json
import re
import unicodedata
from collections.abc import Iterable, Iterator, Mapping
from contextlib import suppress
from dataclasses import replace
from datetime import datetime
from typing import Any, get_args

from superlearner.errors import SuperlearnerError
from superlearner.teaching.definition.check import Outcome
from superlearner.teaching.export.rows import Course, Row, to_rows
from superlearner.teaching.learner.progress import is_valid, read_entries

#: The largest file that is read, in bytes. One learner's export has about 10 kB.
FILE_LIMIT = 8 * 2**20
_REQUIRED = ("lesson", "question", "done", "outcome", "first")
#: How many lines may precede the header.
_TITLE_LINES = 50
#: Spreadsheets translate booleans into the user's language.
_BOOLEANS = {
    **dict.fromkeys(
        ["true", "yes", "y", "1", "wahr", "vrai", "verdadero", "verdadeiro", "vero", "waar"], True
    ),
    **dict.fromkeys(["false", "no", "n", "0", "falsch", "faux", "falso", "onwaar", ""], False),
}
_NUMBER = re.compile(r"(\d{0,9})([.,]0{1,2})?(E\+00)?")
_OTHER_FORMATS = {
    b"PK\x03\x04": "is a spreadsheet or an archive: save it as CSV",
    b"\xd0\xcf\x11\xe0": "is an Excel workbook: save it as CSV",
    b"%PDF": "is a PDF, not a CSV file",
}
#: The remedy for a table in a legacy code page, which no program can identify reliably.
SAVE_AS_UTF8 = 'save it as UTF-8 (in Excel, as "CSV UTF-8")'


class InvalidProgress(SuperlearnerError, ValueError):
    """A file is not an export of a learner's progress."""

    code = "invalid_progress"
    advice = 'Learners export their progress with sl.progress().to_csv("progress.csv").'


def parse(name: str, content: bytes, course: Course) -> list[Row]:
    """Return the rows of a CSV export or a JSON progress file.

    Raises
    ------
    InvalidProgress
        If the file is something else, or is ambiguous. The message starts with `name` and gives the cause.
    """
    try:
        text = decode(content).strip("\ufeff\x1a\0")
        rows = _from_json(text, course) if text.lstrip().startswith(("{", "[")) else _from_csv(text, course)
    except (ValueError, csv.Error) as error:
        raise InvalidProgress(f"{name} {error}.") from None
    if not rows:
        raise InvalidProgress(f"{name} has a header but no rows.")
    return rows


def decode(content: bytes) -> str:
    """Return the text of a table. Bytes that are not UTF-8 are kept, as `has_unknown_bytes` describes.

    Raises
    ------
    ValueError
        With the rest of a sentence, for a file that is too large, damaged or in a binary format.
    """
    if len(content) > FILE_LIMIT:
        raise ValueError(f"is larger than the limit of {FILE_LIMIT // 2**20} MiB")
    for signature, cause in _OTHER_FORMATS.items():
        if content.startswith(signature):
            raise ValueError(cause)
    try:
        return content.decode(json.detect_encoding(content), "surrogateescape")
    except UnicodeDecodeError as error:
        raise ValueError(f"is not valid {error.encoding.upper()} ({error.reason}): {SAVE_AS_UTF8}") from None


def has_unknown_bytes(text: str) -> bool:
    """Return whether a text has bytes that were not UTF-8, which `decode` keeps as lone surrogates."""
    return legible(text) != text


def legible(text: str) -> str:
    """Return a text that can be shown or stored as Unicode.

    >>> legible(decode("Paweł".encode("cp1250")))
    'Pawe?'
    """
    return text.encode(errors="replace").decode()


def _from_json(text: str, course: Course) -> list[Row]:
    if has_unknown_bytes(text):
        raise ValueError("is not valid JSON: save it as UTF-8")
    try:
        document = json.loads(text, object_hook=_fold_object)
    except (ValueError, RecursionError) as error:
        raise ValueError(f"is not valid JSON ({error})") from None
    if isinstance(document, dict) and "nbformat" in document:
        raise ValueError("is a notebook, not a progress export")
    if not is_valid(document):
        raise ValueError(_why_not_progress(document))
    recorded = {}
    for lesson, entries in read_entries(document).items():
        name = _spelling(lesson, course)
        recorded[name] = {_spelling(id, course.get(name, ())): entry for id, entry in entries.items()}
    learner = fold(document.get("learner") or "")
    saved = _date(str(document.get("saved", "")))
    return [replace(row, learner=learner, exported=saved) for row in to_rows(course, recorded)]


def _why_not_progress(document: Any) -> str:
    if not isinstance(document, dict) or "version" not in document:
        return "is JSON, but not a progress file"
    if not is_valid({"version": document["version"]}):
        return f"has the format version {document['version']!r:.40}, which this release cannot read"
    with suppress(AttributeError):
        for lesson, entries in document.get("lessons", {}).items():
            for id, entry in entries.items():
                for field, value in entry.items():
                    if not is_valid(
                        {"version": document["version"], "lessons": {lesson: {id: {field: value}}}}
                    ):
                        return f"has the invalid value {value!r:.40} for {field} of {lesson}/{id}"
    return "is a damaged progress file"


def _fold_object(found: dict[str, Any]) -> dict[str, Any]:
    folded = {fold(key): fold(value) if isinstance(value, str) else value for key, value in found.items()}
    numbers = {
        key: _NUMBER.fullmatch(str(folded.get(key))) for key in ("version", "tries", "hints", "best_steps")
    }
    return folded | {key: int(number[1] or 0) for key, number in numbers.items() if number}


def _from_csv(text: str, course: Course) -> list[Row]:
    if not text.strip():
        raise ValueError("is empty")
    rows = []
    seen: dict[tuple[str, str], int] = {}
    for line, cells in _records(text):
        try:
            row = _row(cells, course)
        except ValueError as error:
            raise ValueError(f"has an error in line {line}: {error}") from None
        key = row.lesson, row.question
        if not row.learner and seen.setdefault(key, line) != line:
            raise ValueError(
                f"has the question {row.question!r} in lines {seen[key]} and {line}, without learner ids. "
                "If it combines several learners, pass their files separately"
            )
        rows.append(row)
    return rows


def _records(text: str) -> Iterator[tuple[int, dict[str, str]]]:
    """Yield each data row with its line number. Titles, blank rows, totals and repeated headers are skipped."""
    lines = io.StringIO(text, newline=None)
    start, delimiter, header = _find_header(lines)
    reader = csv.reader(lines, delimiter=delimiter, skipinitialspace=True)
    for values in reader:
        line = start + reader.line_num
        names = _column_names(values)
        if set(_REQUIRED) <= set(names):
            header = names
            continue
        cells = dict(zip(header, (value.strip() for value in values), strict=False))
        if not (cells.get("question") or cells.get("outcome")):
            continue
        if not set(_REQUIRED) - {"first"} <= cells.keys() or any(map(str.strip, values[len(header) :])):
            raise ValueError(f"has {len(values)} columns in line {line}, but {len(header)} in its header")
        yield line, cells


def _find_header(lines: Iterable[str]) -> tuple[int, str, list[str]]:
    """Consume lines up to the header; return its line number, the delimiter and the column names."""
    missing = list(_REQUIRED)
    for number, line in zip(range(1, _TITLE_LINES + 1), lines, strict=False):
        for delimiter in ",;\t|":
            names = _column_names(next(csv.reader([line], delimiter=delimiter, skipinitialspace=True), []))
            missing = min(missing, [name for name in _REQUIRED if name not in names], key=len)
            if not missing:
                if twice := [name for name in names if name and names.count(name) > 1]:
                    raise ValueError(f"has two columns named {twice[0]!r}")
                return number, delimiter, names
    raise ValueError(f"is not a progress export: it has no column named {', '.join(missing)}")


def _column_names(values: Iterable[str]) -> list[str]:
    return [re.sub(r"[\s-]+", "_", fold(value.lstrip("\ufeff"))) for value in values]


def _row(cells: Mapping[str, str], course: Course) -> Row:
    if not (cells["lesson"] and cells["question"]):
        raise ValueError("the lesson or the question is empty")
    lesson = _spelling(cells["lesson"], course)
    return Row(
        lesson=lesson,
        question=_spelling(cells["question"], course.get(lesson, ())),
        kind=fold(cells.get("kind", "")),
        done=_boolean(cells, "done"),
        outcome=_outcome(cells, "outcome") or "not tried",
        first=_outcome(cells, "first"),
        sure=fold(cells.get("sure", "")),
        tries=_count(cells, "tries"),
        hints=_count(cells, "hints"),
        solution_shown=_boolean(cells, "solution_shown"),
        mistake=fold(cells.get("mistake", "")),
        learner=_learner(cells.get("learner", "")),
        exported=_date(cells.get("exported", "")),
        best_steps=_count(cells, "best_steps") or None,
    )


def fold(value: Any) -> str:
    """Return text without the differences of case, spacing and Unicode form.

    Unknown bytes are escaped, so that they match only themselves.
    """
    text = str(value).encode(errors="backslashreplace").decode()
    return " ".join(unicodedata.normalize("NFKC", text).split()).casefold()


def _learner(id: str) -> str:
    if has_unknown_bytes(id):
        raise ValueError(f"the learner {legible(id)[:40]!r} is not written in UTF-8: {SAVE_AS_UTF8}")
    return fold(id)


def _spelling(name: str, known: Iterable[str]) -> str:
    """Return `name` in the letter case that the course uses."""
    folded = fold(name)
    return next((other for other in known if other.casefold() == folded), folded)


def _boolean(cells: Mapping[str, str], column: str) -> bool:
    value = _BOOLEANS.get(fold(cells.get(column, "")))
    if value is None:
        raise ValueError(f"{column} is {cells[column][:40]!r}, but must be True or False")
    return value


def _outcome(cells: Mapping[str, str], column: str) -> str:
    value = fold(cells.get(column, ""))
    if value not in ("", *get_args(Outcome)):
        raise ValueError(
            f"{column} is {cells[column][:40]!r}, but must be one of: {', '.join(get_args(Outcome))}"
        )
    return value


def _count(cells: Mapping[str, str], column: str) -> int:
    number = _NUMBER.fullmatch(cells.get(column, ""))
    if number is None:
        raise ValueError(f"{column} is {cells[column][:40]!r}, but must be a whole number")
    return int(number[1] or 0)


def _date(text: str) -> str:
    """Normalise an ISO date. Any other format counts as unknown: dates only order a learner's exports."""
    try:
        return datetime.fromisoformat(text.upper()).strftime("%Y-%m-%dT%H:%M:%SZ")
    except ValueError:
        return ""
