"""Wakes an event loop from any thread."""

import asyncio
import contextlib
from collections.abc import Callable

from superlearner._util.cpython_compat.event_loops import running_loop


def call_on(loop: asyncio.AbstractEventLoop, callback: Callable[[], object]) -> None:
    """Call a function on a loop: immediately if that is the running one, and never if it is closed."""
    if running_loop() is loop:
        callback()
    else:
        with contextlib.suppress(RuntimeError):  # the loop is closed
            loop.call_soon_threadsafe(callback)


class Wakeup:
    """The done callback through which a task awaits a `concurrent.futures.Future` without ever cancelling it."""

    __slots__ = ("future",)

    def __init__(self, loop: asyncio.AbstractEventLoop) -> None:
        #: What the task awaits; it is done once the task no longer waits.
        self.future: asyncio.Future[None] = loop.create_future()

    def __call__(self, _: object) -> None:
        """Wake the task."""
        call_on(self.future.get_loop(), self._wake)

    def _wake(self) -> None:
        if not self.future.done():
            self.future.set_result(None)
