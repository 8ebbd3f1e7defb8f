"""Notices when a solution reads the one clock that is not simulated, which may explain its failure."""

import sys
from collections.abc import Callable
from types import FrameType
from typing import Any

from superlearner._util.user_code import is_user_code

REAL_CLOCK = (
    "Your code read the real time with datetime, which does not follow the simulated time. "
    "If it needs a clock, use time.monotonic() or time.time()."
)
_READERS = ("datetime.now", "datetime.utcnow")


def reads_real_clock(play: Callable[[], object]) -> bool:
    """Return whether the user's code calls ``datetime.now`` during `play`; False while a profiler is running."""
    if sys.getprofile() is not None:
        return False
    has_read = False

    def note_call(frame: FrameType, event: str, function: Any) -> None:
        nonlocal has_read
        if event == "c_call" and function.__qualname__ in _READERS and is_user_code(frame.f_code):
            has_read = True

    sys.setprofile(note_call)
    try:
        play()
    finally:
        sys.setprofile(None)
    return has_read
