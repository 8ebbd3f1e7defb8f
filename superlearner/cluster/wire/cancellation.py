"""Cancellation that does not lose a connection that has just been established.

If a task is cancelled after the future that it awaits has got its result, but before the task resumes, asyncio drops
that result. While Dask connects, it is an open Tornado stream, which the event loop keeps alive and nobody can close.
Trio and AnyIO avoid this by cancelling a task only while it waits; the same rule is applied here to one coroutine.
"""

import asyncio
import types
from collections.abc import Callable, Coroutine, Generator
from typing import Any, cast


async def cancel_only_while_waiting[T](work: Coroutine[Any, Any, T], discard: Callable[[T], object]) -> T:
    """Await `work`, but defer a cancellation that would drop a result until its next wait.

    If `work` returns first, its result is passed to `discard` and the cancellation is raised here.
    """
    task = asyncio.current_task()
    assert task is not None
    before = task.cancelling()

    def is_cancelled() -> bool:
        # False again once a timeout inside `work` has withdrawn its request.
        return task.cancelling() > before

    try:
        result = await _drive(work, is_cancelled)
    except Exception:
        if is_cancelled():
            raise asyncio.CancelledError from None
        raise
    if is_cancelled():
        discard(result)
        raise asyncio.CancelledError
    return result


@types.coroutine
def _drive[T](work: Coroutine[Any, Any, T], is_cancelled: Callable[[], bool]) -> Generator[Any, None, T]:
    """Step through `work` as ``await`` does, looking at each future that it waits for."""
    error: BaseException | None = None
    deferred = False
    while True:
        try:
            future = work.send(None) if error is None else work.throw(error)
        except StopIteration as end:
            return cast("T", end.value)
        if deferred and future is not None:
            deferred = False
            if is_cancelled():
                future.cancel()
        error = None
        try:
            yield future
        except BaseException as thrown:
            if isinstance(thrown, asyncio.CancelledError) and future is not None and not future.cancelled():
                deferred = True
            else:
                error = thrown
