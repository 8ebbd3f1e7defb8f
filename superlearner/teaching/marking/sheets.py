"""Reads a CSV file as any spreadsheet has saved it, and writes it back in the same form."""

import csv
import io
import json
import re
import unicodedata
from collections import Counter
from collections.abc import Callable
from dataclasses import dataclass, field

from superlearner.teaching.export.parsing import SAVE_AS_UTF8, decode, fold, has_unknown_bytes

#: Repeated byte order marks, and Excel's line that declares the separator.
_PREFIX = re.compile(r"\ufeff*(?:sep=(?P<separator>[,;\t|])(?:\r\n?|\n))?")
#: The most cells of a table, once its short rows are padded.
_CELL_LIMIT = 2_000_000

Row = list[str]


class InvalidTable(ValueError):
    """A table cannot be used. The message is the rest of a sentence that starts with the file's name."""

    #: What to do, if the error knows that better than the command.
    advice = ""


class LegacyTable(InvalidTable):
    """Text must be matched in a table that is in a legacy code page."""

    advice = SAVE_AS_UTF8

    def __init__(self, what: str) -> None:
        super().__init__(f"is not in UTF-8, so {what} cannot be matched")


@dataclass
class Sheet:
    """A table whose rows are as long as its header, and the form of its file."""

    header: Row
    rows: list[Row] = field(default_factory=list)
    #: The rows above the header.
    titles: list[Row] = field(default_factory=list)
    #: Excel needs a byte order mark to recognise UTF-8.
    encoding: str = "utf-8-sig"
    #: Whether the file is in a legacy code page. Its bytes are kept, but only its ASCII can be matched or shown.
    is_legacy: bool = False
    prefix: str = ""
    separator: str = ","
    newline: str = "\n"
    decimal: str = "."

    def find(self, name: str) -> int | None:
        """Return the index of a column."""
        wanted = heading(name)
        found = [at for at, cell in enumerate(self.header) if heading(cell) == wanted]
        if len(found) > 1:
            found = [at for at in found if self.header[at] == name]
            if len(found) != 1:
                raise InvalidTable(f"has two columns named {name!r}")
        return found[0] if found else None

    def column(self, name: str) -> int:
        """Return the index of a column, which is added if it is missing."""
        found = self.find(name)
        return self.add_column(name) if found is None else found

    def add_column(self, name: str) -> int:
        """Append an empty column, and return its index."""
        self.header.append(name)
        for row in self.rows:
            row.append("")
        return len(self.header) - 1

    def add_row(self) -> Row:
        """Append an empty row, and return it."""
        self.rows.append([""] * len(self.header))
        return self.rows[-1]

    def format(self, points: float) -> str:
        """Write a number as the file's other numbers are written."""
        return f"{points:.12g}".replace(".", self.decimal)

    def encode(self) -> bytes:
        """Return the file's content."""
        lines = []
        for row in (*self.titles, self.header, *self.rows):
            line = io.StringIO()
            csv.writer(line, delimiter=self.separator).writerow(row)  # quotes both kinds of line break
            lines.append(line.getvalue().removesuffix("\r\n") + self.newline)
        text = self.prefix + "".join(lines)
        outgrows_ascii = self.encoding == "ascii" and not text.isascii()
        return text.encode("utf-8-sig" if outgrows_ascii else self.encoding, "surrogateescape")


def read_sheet(content: bytes, is_header: Callable[[Row], bool]) -> Sheet:
    """Parse a file. If no row `is_header`, the header is the first row that is mostly filled.

    Raises
    ------
    InvalidTable
        If it is not CSV, or too large.
    """
    try:
        text = decode(content)
    except ValueError as error:
        raise InvalidTable(str(error)) from None
    prefix = _PREFIX.match(text)
    assert prefix is not None
    separator, rows = _split(text[prefix.end() :].rstrip("\x1a\0"), prefix["separator"] or ",;\t|", is_header)
    filled = [sum(bool(cell.strip()) for cell in row) for row in rows]
    if not any(filled):
        raise InvalidTable("is empty")
    width = max(map(len, rows))
    if width * len(rows) > _CELL_LIMIT:
        raise InvalidTable(f"has more than {_CELL_LIMIT:,} cells")
    half = max(filled) / 2
    starts = [at for at, row in enumerate(rows) if is_header(row)] or [
        at for at, n in enumerate(filled) if n > half
    ]
    header, *body = (row + [""] * (width - len(row)) for row in rows[starts[0] :])
    newline = re.search(r"\r\n?|\n", text)
    encoding = json.detect_encoding(content)
    return Sheet(
        header,
        body,
        titles=rows[: starts[0]],
        encoding="ascii" if encoding == "utf-8" and text.isascii() else encoding,
        is_legacy=has_unknown_bytes(text),
        prefix=prefix[0],
        separator=separator,
        newline=newline[0] if newline else "\n",
        decimal=_decimal_mark(body, separator),
    )


def _split(text: str, separators: str, is_header: Callable[[Row], bool]) -> tuple[str, list[Row]]:
    """Return the separator that gives a header and the most rows of equal length, and those rows."""

    def score(separator: str) -> tuple[bool, int, int]:
        rows = list(csv.reader(io.StringIO(text, newline=""), delimiter=separator))
        widths = Counter(len(row) for row in rows if len(row) > 1)
        count, width = max(((count, width) for width, count in widths.items()), default=(0, 0))
        return any(map(is_header, rows)), count, width

    try:
        separator = max(separators, key=score)
        is_spaced = f'{separator} "' in text and f'{separator}"' not in text
        lines = io.StringIO(text, newline="")
        return separator, list(
            csv.reader(lines, delimiter=separator, skipinitialspace=is_spaced, strict=True)
        )
    except csv.Error as error:
        raise InvalidTable(f"is not valid CSV ({error}): save it again from a spreadsheet") from None


def _decimal_mark(rows: list[Row], separator: str) -> str:
    numbers = (re.fullmatch(r"\s*\d+([.,])\d{1,2}\s*", cell) for row in rows for cell in row)
    marks = Counter(match[1] for match in numbers if match)
    return max(marks, key=marks.__getitem__, default="," if separator == ";" else ".")


def heading(cell: str) -> str:
    """Return a column's name without what may differ between two copies of a table."""
    return re.sub(r"[\s_]+", " ", fold(cell)).lstrip("'").replace(",", ".")


def identifier(cell: str) -> str:
    """Return an id without what a spreadsheet adds or drops.

    >>> {identifier(cell) for cell in ("'04711", "4711.0", " 4,711", '="4711"')}
    {'4711'}
    """
    text = fold(cell).lstrip("'=").strip('"')
    whole = re.fullmatch(r"(\d+|\d{1,3}(?:[., ']\d{3})+)(?:[.,]00?)?", text)
    return (re.sub(r"\D", "", whole[1]).lstrip("0") or "0") if whole else text


def letters(text: str) -> str:
    """Return the ASCII letters and digits of a text, which survive every encoding."""
    return re.sub(r"[^a-z0-9]", "", unicodedata.normalize("NFC", text).lower())


def number(cell: str) -> float | None:
    """Return the number in a cell, if that is all that it holds.

    >>> number("2,50"), number("EX")
    (2.5, None)
    """
    text = fold(cell).lstrip("'").replace(",", ".")
    return float(text) if re.fullmatch(r"[+-]?(\d+\.?\d*|\.\d+)(e[+-]?\d+)?", text) else None
