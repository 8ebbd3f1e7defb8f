"""Reads durations: seconds, a ``timedelta`` of Python, pandas or NumPy, or a string such as ``"5s"``.

Every public option that takes a duration converts it here, so only plain numbers are stored or sent. NaN is always
refused: one in an event loop's heap would stall all its timers.

Strings have Dask's units, but are parsed here, since importing Dask costs a sandbox several megabytes.
"""

from __future__ import annotations

import math
import re
import sys
from datetime import timedelta
from numbers import Real
from typing import TYPE_CHECKING, Any, SupportsFloat, TypeAlias

from superlearner.errors import InvalidSpec

Duration: TypeAlias = SupportsFloat | str | timedelta
if TYPE_CHECKING:
    #: A field that is given as a `Duration`, and read as a number; see `convert_fields`.
    Seconds: TypeAlias = float | Any
else:
    Seconds = float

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

_ABOUT_CALLS = "The third argument of call() is the timeout. To send several values, put them in a tuple."


class _Ambiguous(ValueError):
    """A duration has no definite length; the message says what to write instead."""


def in_seconds(value: Any, option: str, otherwise: str = "nothing was done") -> float:
    """Return a duration in seconds; if it is invalid, raise `InvalidSpec` with the consequence `otherwise`.

    >>> in_seconds("200 ms", "timeout"), in_seconds(5, "timeout")
    (0.2, 5.0)
    >>> in_seconds("soon", "timeout")
    Traceback (most recent call last):
        ...
    superlearner.errors.InvalidSpec: timeout='soon' is not a valid duration; nothing was done. Use seconds, ...
    """
    advice = _USE_SECONDS
    try:
        seconds = _read(value)
    except _Ambiguous as error:
        advice = str(error)
    except ValueError, OverflowError:
        pass
    else:
        if not math.isnan(seconds):
            return seconds
    raise InvalidSpec(f"{option}={value!r} is not a valid duration; {otherwise}. {advice}")


def wait_seconds(value: Any, option: str = "timeout") -> float:
    """Return a time to wait in seconds, which may be 0 or infinite, but not negative.

    >>> wait_seconds(-1)
    Traceback (most recent call last):
        ...
    superlearner.errors.InvalidSpec: timeout=-1 must be a number of seconds, 0 or more; nothing was done.
    """
    seconds = in_seconds(value, option)
    if seconds < 0:
        raise InvalidSpec(f"{option}={value!r} must be a number of seconds, 0 or more; nothing was done.")
    return seconds


def optional_timeout(value: Any, option: str = "timeout") -> float | None:
    """Like `wait_seconds`, but None stays None, and an integer stays one, so that errors quote it as given."""
    if value is None:
        return None
    seconds = wait_seconds(value, option)
    return value if type(value) is int else seconds


def call_timeout(value: Any) -> float | None:
    """Like `optional_timeout`, for ``call(target, request, timeout)``, where it may be meant as part of the request."""
    if value is None:
        return None
    try:
        seconds = wait_seconds(value)
    except InvalidSpec as error:
        error.args = (f"{error} {_ABOUT_CALLS}",)
        raise
    return value if type(value) is int else seconds


def as_seconds(value: Any) -> Any:
    """Return a duration as a plain number, and any other value unchanged, for callers that report their own errors.

    >>> [as_seconds(value) for value in ("2 minutes", 5, "brutal_kill", None)]
    [120.0, 5, 'brutal_kill', None]
    """
    if type(value) is int:
        return value
    try:
        return _read(value)
    except ValueError, OverflowError:
        return value


def is_wait(seconds: Any) -> bool:
    """Return whether the result of `as_seconds` is a time to wait: 0 or more, including infinity."""
    return type(seconds) in (int, float) and seconds >= 0


def convert_fields(spec: object, *options: str, positive: bool = False) -> None:
    """Replace durations in the fields of a frozen dataclass with seconds; `positive` also excludes infinity."""
    for option in options:
        value = getattr(spec, option)
        seconds = in_seconds(value, option)
        if positive and not 0 < seconds < math.inf:
            raise InvalidSpec(f"{option}={value!r} must be a positive number of seconds.")
        # An integer stays one, because the versions of an application are told apart by their pickles.
        if type(value) is not int:
            object.__setattr__(spec, option, seconds)


def _read(value: Any) -> float:
    if type(value) in (float, int):
        return float(value)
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
        if match["number"]:
            symbols = ", ".join(symbol for symbol, _, _ in _UNITS)
            raise _Ambiguous(f"Use seconds, or one of the units {symbols}, as in '5m' or '5 minutes'.")
        raise ValueError(text)
    number = _THOUSANDS_SEPARATOR.sub("", match["number"] or "1")
    return float(number) * _SECONDS_PER[unit]


def _from_numpy(value: Any, numpy: Any) -> float:
    unit, _ = numpy.datetime_data(value.dtype)
    if unit in ("Y", "M"):
        raise _Ambiguous("Months and years vary in length: give the number of days.")
    return float(value / numpy.timedelta64(1, "s"))
