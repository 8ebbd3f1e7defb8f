"""The piece of output with which a node tells a client that it has dropped others."""

import re

_COUNTED = re.compile(rb"\(some output is omitted: it came too fast; lines: (\d{1,18})\)\n")


def gap(lines: int | None) -> bytes:
    """Return the piece for a number of lines, if that is known. It is text, which any client can show."""
    count = f"; lines: {lines}" if lines else ""
    return f"(some output is omitted: it came too fast{count})\n".encode()


def lines_in_gap(piece: bytes) -> int:
    """Return how many dropped lines a piece stands for.

    >>> lines_in_gap(gap(12)), lines_in_gap(gap(None)), lines_in_gap(b"sold")
    (12, 0, 0)
    """
    found = _COUNTED.fullmatch(piece)
    return int(found[1]) if found else 0
