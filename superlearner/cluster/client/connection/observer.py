"""A hook for watching, and interrupting, the clusters that a piece of code uses."""

from collections.abc import Iterator
from contextlib import contextmanager
from contextvars import ContextVar
from typing import Any


class Observer:
    """Watches the code in an `observed_by` block. Signals reach only the main thread; this works in any."""

    #: Whether the clusters that the code opens keep their output and warnings out of the running cell.
    is_quiet = True

    def opened(self, cluster: Any) -> None:
        """Record a blocking cluster that the code has opened."""

    def simulating(self, run: Any) -> None:
        """Record a run of a `superlearner.testing.Network` that the code has started."""

    def charting(self) -> None:
        """Note that the code shows its run in a chart of its own."""

    def waiting(self) -> None:
        """Run repeatedly while the code waits for a cluster; raise `KeyboardInterrupt` to interrupt it."""


current_observer: ContextVar[Observer | None] = ContextVar("observer", default=None)


@contextmanager
def observed_by(observer: Observer | None) -> Iterator[None]:
    """Set the observer for the block; None shields the block from the current one."""
    token = current_observer.set(observer)
    try:
        yield
    finally:
        current_observer.reset(token)
