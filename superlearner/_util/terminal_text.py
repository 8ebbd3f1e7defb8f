"""Makes an application's text safe to print on a terminal."""

import logging
import re
import warnings
from collections.abc import Iterator
from contextlib import contextmanager

#: Control characters that a terminal would obey, except for white space and the sequences that set a colour.
#: A pattern that begins with the set is searched for several times as fast.
_CONTROL = re.compile(r"[\x00-\x08\x0b\x0c\x0e-\x1f\x7f-\x9f](?!(?<=\x1b)\[[0-9;]*m)")


def printable(text: str) -> str:
    r"""Return `text` with its escape codes written out.

    >>> print(printable("\x1b]0;another title\x07"))
    \x1b]0;another title\x07
    """
    return _CONTROL.sub(lambda found: f"\\x{ord(found[0]):02x}", text)


class _PrintableFormatter(logging.Formatter):
    def format(self, record: logging.LogRecord) -> str:
        return printable(super().format(record))


@contextmanager
def printable_logs() -> Iterator[None]:
    r"""Write out the escape codes in warnings, and in the log records that Python prints without a handler.

    >>> with printable_logs():
    ...     print(warnings.formatwarning("\x1b[2J", UserWarning, "<shop>", 0), end="")
    <shop>:0: UserWarning: \x1b[2J
    """
    handler = logging.lastResort or logging.NullHandler()
    previous = handler.formatter
    handler.setFormatter(_PrintableFormatter())
    format_warning = warnings.formatwarning
    warnings.formatwarning = lambda *args, **kwargs: printable(format_warning(*args, **kwargs))
    try:
        yield
    finally:
        warnings.formatwarning = format_warning
        handler.setFormatter(previous)
