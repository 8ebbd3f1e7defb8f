"""The time according to the running event loop, which is virtual in a simulation."""

import time
from collections.abc import Callable

from superlearner._util.cpython_compat.event_loops import running_loop


def on_grid(after: float, step: float) -> float:
    """Return the first multiple of `step` after the loop time `after`.

    Aligning periodic checks to this grid lets them share wake-ups, which cost an idle process more than the checks.

    >>> round(on_grid(7.13, 0.1), 6), round(on_grid(0.3, 0.1), 6)
    (7.2, 0.4)
    """
    return (int(after / step + 0.001) + 1) * step  # a timer that fires a little early counts as on time


def unix_time() -> float:
    """Return Unix time in seconds."""
    return float(getattr(running_loop(), "unix_time", time.time)())


def monotonic() -> float:
    """Return monotonic time in seconds, comparable across the processes of a machine."""
    return float(getattr(running_loop(), "monotonic", time.monotonic)())


def call_clock(loop: object) -> Callable[[], float]:
    """Return the clock that times calls, which a node shares with its sandboxes. It never reads 0."""
    return getattr(loop, "unix_time", time.monotonic)
