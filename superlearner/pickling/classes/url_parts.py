"""Lets the results of `urllib.parse` be pickled again after they were unpickled.

In Python 3.15.1, their ``__getstate__`` raises `TypeError` for an object that no parsing function has made. A state
with one could be saved until its first restore, and never after.
"""

import copyreg
import sys
from typing import Any
from urllib import parse

_RESULTS = (
    parse.DefragResult,
    parse.DefragResultBytes,
    parse.ParseResult,
    parse.ParseResultBytes,
    parse.SplitResult,
    parse.SplitResultBytes,
)


def register() -> None:
    """Register a reducer with `copyreg`, which every pickler consults."""
    if sys.version_info >= (3, 15):
        for cls in _RESULTS:
            copyreg.pickle(cls, _reduce)


def _reduce(result: Any) -> tuple[Any, ...]:
    state = object.__getstate__(result) and result.__getstate__()
    return copyreg.__newobj__, (type(result), *result), state  # type: ignore[attr-defined]
