"""Wakes an event loop from any thread."""

import asyncio
import contextlib
from collections.abc import Callable, Coroutine
from concurrent.futures import Future
from typing import Any

from superlearner._util.cpython_compat.event_loops import running_loop


def call_on(loop: asyncio.AbstractEventLoop, callback: Callable[[], object]) -> None:
    """Call a function on a loop: immediately if that is the running one, and never if it is closed."""
    if running_loop() is loop:
        callback()
    else:
        with contextlib.suppress(RuntimeError):  # the loop is closed
            loop.call_soon_threadsafe(callback)


def submit[T](work: Coroutine[Any, Any, T], loop: asyncio.AbstractEventLoop) -> Future[T]:
    """Run a coroutine as `asyncio.run_coroutine_threadsafe` does, but free its task in the loop's thread.

    Before Python 3.14, freeing a task runs a finalizer, in which Python would discard an interrupt of the caller.
    """
    future: Future[T] = Future()
    running: list[asyncio.Task[T]] = []

    def start() -> None:
        running.append(loop.create_task(work))
        running[0].add_done_callback(finish)
        future.add_done_callback(on_done)

    def finish(task: asyncio.Task[T]) -> None:
        running.clear()  # before the caller wakes, or it may be left with the last reference
        if task.cancelled():
            future.cancel()
        if future.set_running_or_notify_cancel():
            if (error := task.exception()) is None:
                future.set_result(task.result())
            else:
                future.set_exception(error)

    def on_done(done: Future[T]) -> None:
        if done.cancelled():
            call_on(loop, cancel)

    def cancel() -> None:
        for task in running:
            task.cancel()

    loop.call_soon_threadsafe(start)
    return future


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
