"""Skips ``breakpoint()`` and ``pdb.set_trace()`` in code that runs many times, where no prompt could be answered."""

import bdb
import sys
import threading
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from types import MethodType
from typing import Any

from superlearner.testing.virtual import patches
from superlearner.testing.virtual.patches import Attribute, Patch, StandIn

ADVICE = (
    "breakpoint() and pdb.set_trace() do not work here, because your code is run many times and with a time limit. "
    "Use print() instead: its output is shown with the run. For a protocol, select a step in the debugger, whose code "
    "view shows the lines that ran and their values."
)

#: For each open block, a function that returns whether it skips the breakpoint that this thread has reached.
_blocks: list[Callable[[], bool]] = []
_lock = threading.RLock()


class _Skipper(StandIn):
    """Stands in for a function or method that starts a debugger."""

    def __call__(self, /, *args: Any, **kwargs: Any) -> Any:
        answers = [skips() for skips in tuple(_blocks)]  # every block is told
        return None if any(answers) else self.original(*args, **kwargs)

    def __get__(self, instance: Any, owner: type | None = None) -> Any:
        return self if instance is None else MethodType(self, instance)


#: The debuggers of Python, IPython and pytest all derive from `bdb.Bdb`.
_PATCHES = [
    Patch(Attribute(sys, "breakpointhook"), _Skipper),
    Patch(Attribute(bdb.Bdb, "set_trace"), _Skipper),
]


def are_skipped() -> bool:
    """Return whether a block of `skipping_breakpoints` is open."""
    return bool(_blocks)


@contextmanager
def skipping_breakpoints(skips: Callable[[], bool]) -> Iterator[None]:
    """Call `skips` at each breakpoint in the block, and start no debugger if it returns true."""
    with _lock:
        _blocks.append(skips)
        patches.apply(_PATCHES)
    try:
        yield
    finally:
        with _lock:
            _blocks.remove(skips)
            if not _blocks:
                patches.restore(_PATCHES)
