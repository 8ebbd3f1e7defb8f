"""The time according to the running event loop, which is virtual in a simulation."""

from __future__ import annotations

import time
from asyncio import _get_running_loop


def on_grid(after: float, step: float) -> float:
    """Return the first multiple of `step` after a time of an event loop.

    Checks of many things at these times wake an idle process a few times a second, not once for each. In such a
    process a wake-up costs more than a check.

    >>> round(on_grid(7.13, 0.1), 6), round(on_grid(0.3, 0.1), 6)
    (7.2, 0.4)
    """
    return (int(after / step + 0.001) + 1) * step  # a timer that fires a little early counts as on time


def unix_time() -> float:
    """Return Unix time in seconds."""
    return float(getattr(_get_running_loop(), "unix_time", time.time)())


def monotonic() -> float:
    """Return the seconds of a clock that never goes back, the same for all processes of a machine."""
    return float(getattr(_get_running_loop(), "monotonic", time.monotonic)())
