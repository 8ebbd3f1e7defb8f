"""Formats numbers given in their base unit (bytes, seconds). A missing value shows as "–", never as 0."""

from collections import Counter
from collections.abc import Iterator, Sequence
from datetime import UTC, datetime, tzinfo
from unicodedata import combining, east_asian_width

UNKNOWN = "–"

_STEPS = ((2**30, "GiB"), (2**20, "MiB"), (2**10, "KiB"))
_HOUR = 3600
_DAY = 24 * _HOUR


def size(count: float | None) -> str:
    """Format a number of bytes in the largest unit that keeps it above 1.

    >>> size(67_108_864), size(1536), size(12), size(None)
    ('64.0 MiB', '1.5 KiB', '12 B', '–')
    """
    if count is None:
        return UNKNOWN
    for step, unit in _STEPS:
        if count >= step:
            return f"{count / step:.1f} {unit}"
    return f"{count:.0f} B"


def seconds(value: float | None) -> str:
    """Format a duration with a precision that suits its scale.

    >>> seconds(0.000_42), seconds(0.1234), seconds(2.5), seconds(75), seconds(7_500), seconds(None)
    ('0.4 ms', '123 ms', '2.5 s', '1 min 15 s', '2 h 05 min', '–')
    """
    if value is None:
        return UNKNOWN
    if value < 0.010:
        return f"{value * 1000:.1f} ms"
    # These limits are just below 1 s and 60 s, so that rounding never gives "1000 ms" or "60.0 s".
    if value < 0.9995:
        return f"{value * 1000:.0f} ms"
    if value < 59.95:
        return f"{value:.1f} s"
    whole = round(value)
    if whole < _HOUR:
        return f"{whole // 60} min {whole % 60:02d} s"
    if whole < 2 * _DAY:
        return f"{whole // _HOUR} h {whole % _HOUR // 60:02d} min"
    return f"{whole // _DAY} days"


def age(at: float | None, now: float) -> str:
    """Format the time since `at`; 0 or None means never.

    >>> age(100.0, 103.24), age(100.0, 100.2), age(0.0, 100.0)
    ('3.2 s ago', 'just now', '–')
    """
    if not at:
        return UNKNOWN
    return "just now" if now - at < 1.0 else f"{seconds(now - at)} ago"


def percent(value: float | None) -> str:
    """Format a percentage.

    >>> percent(3.14), percent(42.0), percent(None)
    ('3.1 %', '42 %', '–')
    """
    if value is None:
        return UNKNOWN
    return f"{value:.1f} %" if value < 10 else f"{value:.0f} %"


def share(value: float | None) -> str:
    """Format a fraction as a percentage.

    >>> share(0.5), share(None)
    ('50 %', '–')
    """
    return percent(None if value is None else value * 100)


def rate(value: float | None) -> str:
    """Format bytes per second.

    >>> rate(2048), rate(None)
    ('2.0 KiB/s', '–')
    """
    return UNKNOWN if value is None else f"{size(value)}/s"


def utc(at: float) -> str:
    """Format a Unix time as ISO 8601, to the millisecond.

    >>> utc(43_384.12)
    '1970-01-01T12:03:04.120Z'
    """
    return datetime.fromtimestamp(at, UTC).isoformat(timespec="milliseconds").replace("+00:00", "Z")


def clock(at: float | None, tz: tzinfo | None = None) -> str:
    """Format the time of day with milliseconds, in local time unless `tz` is given.

    >>> from datetime import UTC
    >>> clock(43_384.12, UTC), clock(0.0)
    ('12:03:04.120', '–')
    """
    if not at:
        return UNKNOWN
    return datetime.fromtimestamp(at, tz).time().isoformat("milliseconds")


def after(start: float, at: float) -> str:
    """Format a time relative to `start`.

    >>> after(100.0, 100.0), after(100.0, 101.5)
    ('+0.000 s', '+1.500 s')
    """
    return f"{at - start:+.3f} s"


def number(value: int | None) -> str:
    """Format an integer with a space between thousands.

    >>> number(1234567), number(3), number(None)
    ('1 234 567', '3', '–')
    """
    return UNKNOWN if value is None else f"{value:,}".replace(",", " ")


def count(value: int, one: str, many: str | None = None) -> str:
    """Format a number with its noun.

    >>> count(1, "node"), count(3, "node"), count(2, "process", "processes")
    ('1 node', '3 nodes', '2 processes')
    """
    return f"{number(value)} {one if value == 1 else many or one + 's'}"


def states(words: Sequence[str]) -> str:
    """Count rows by state, the most frequent first; a single row needs no count.

    >>> states(["failed", "running", "running"]), states(["running"])
    (': 2 running, 1 failed', '')
    """
    counted = ", ".join(f"{number(many)} {word}" for word, many in Counter(words).most_common())
    return f": {counted}" if len(words) > 1 else ""


def shorten(text: str, width: int) -> str:
    """Truncate `text` to `width` characters, including an ellipsis.

    >>> shorten("a_long_process_name", 10), shorten("short", 10)
    ('a_long_pr…', 'short')
    """
    return text if len(text) <= width else text[: width - 1] + "…"


def ending(text: str, width: int) -> str:
    """Truncate `text` at its start, because sandbox ids tend to differ at the end.

    >>> ending("lesson-museum-9bd2-log", 10), ending("shop", 10)
    ('…-9bd2-log', 'shop')
    """
    return text if len(text) <= width else "…" + text[1 - width :]


def _columns(text: str) -> int:
    """Return how many columns of a terminal a text takes.

    >>> _columns("Ann"), _columns("\u674e")
    (3, 2)
    """
    if text.isascii():
        return len(text)
    return sum(2 if east_asian_width(letter) in ("W", "F") else 1 for letter in text if not combining(letter))


def table(header: tuple[str, ...], rows: Sequence[tuple[str, ...]]) -> str:
    """Align columns with two spaces between them.

    >>> print(table(("node", "cpu"), [("alpha", "3 %"), ("b", "–")]))
    node   cpu
    alpha  3 %
    b      –
    """
    columns = map(_padded, zip(header, *rows, strict=True))
    return "\n".join("  ".join(row).rstrip() for row in zip(*columns, strict=True))


def _padded(cells: Sequence[str]) -> Iterator[str]:
    """Pad cells to the width of the widest. Each distinct text is measured once, as long tables repeat most."""
    widths = {cell: _columns(cell) for cell in set(cells)}
    widest = max(widths.values())
    padded = {cell: cell + " " * (widest - width) for cell, width in widths.items()}
    return map(padded.__getitem__, cells)
