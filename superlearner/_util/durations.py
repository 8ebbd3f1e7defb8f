"""Reads durations: seconds, a ``timedelta`` of Python, pandas or NumPy, or a string such as ``"5s"``.

Strings have Dask's units, but are parsed here, since importing Dask costs a sandbox several megabytes.
"""

from __future__ import annotations

import math
import re
import sys
from datetime import timedelta
from numbers import Real
from typing import Any

from superlearner.errors import InvalidSpec

_UNITS = (
    ("ns", "nanosecond", 1e-9),
    ("us", "microsecond", 1e-6),
    ("ms", "millisecond", 1e-3),
    ("s", "second", 1),
    ("m", "minute", 60),
    ("h", "hour", 3600),
    ("d", "day", 86_400),
    ("w", "week", 604_800),
)
_SECONDS_PER = {name: seconds for symbol, word, seconds in _UNITS for name in (symbol, word, f"{word}s")}
_NUMBER_AND_UNIT = re.compile(r"(?P<number>[\d.].*?)? *(?P<unit>[A-Za-z]*)")
#: The space in ``"1 000 ms"``.
_THOUSANDS_SEPARATOR = re.compile(r"(?<=\d) (?=\d{3}(?!\d))")
_USE_SECONDS = "Use seconds, or a string such as '5s'."


class _Ambiguous(ValueError):
    """A duration has no definite length; the message says what to write instead."""


def in_seconds(value: Any, option: str, otherwise: str) -> float:
    """Return a duration in seconds; if it is invalid, raise `InvalidSpec` with the consequence `otherwise`.

    >>> in_seconds("200 ms", "timeout", "nothing was done"), in_seconds(5, "timeout", "nothing was done")
    (0.2, 5.0)
    >>> in_seconds("soon", "timeout", "nothing was done")
    Traceback (most recent call last):
        ...
    superlearner.errors.InvalidSpec: timeout='soon' is not a valid duration; nothing was done. Use seconds, ...
    """
    advice = _USE_SECONDS
    try:
        seconds = _read(value)
    except _Ambiguous as error:
        advice = str(error)
    except (ValueError, OverflowError):
        pass
    else:
        if not math.isnan(seconds):
            return seconds
    raise InvalidSpec(f"{option}={value!r} is not a valid duration; {otherwise}. {advice}")


def _read(value: Any) -> float:
    if isinstance(value, str):
        return _parse(value)
    if isinstance(value, timedelta):
        return value.total_seconds()
    numpy = sys.modules.get("numpy")
    # This comes before the test for `Real`, because NumPy counts a timedelta64 as an integer.
    if isinstance(value, getattr(numpy, "timedelta64", ())):
        return _from_numpy(value, numpy)
    if isinstance(value, Real) and not isinstance(value, bool):
        return float(value)
    raise ValueError(value)


def _parse(text: str) -> float:
    match = _NUMBER_AND_UNIT.fullmatch(text.strip())
    if match is None or not match[0]:
        raise ValueError(text)
    if match["unit"] == "M":
        raise _Ambiguous("'M' can mean months or minutes: write 'minutes', or give the number of days.")

    unit = match["unit"].lower() or "s"
    if unit not in _SECONDS_PER:
        raise ValueError(text)
    number = _THOUSANDS_SEPARATOR.sub("", match["number"] or "1")
    return float(number) * _SECONDS_PER[unit]


def _from_numpy(value: Any, numpy: Any) -> float:
    unit, _ = numpy.datetime_data(value.dtype)
    if unit in ("Y", "M"):
        raise _Ambiguous("Months and years vary in length: give the number of days.")
    return float(value / numpy.timedelta64(1, "s"))
