"""Fetches the result of a Dask future in a task that may be cancelled."""

from __future__ import annotations

import asyncio
from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from distributed import Future


async def result_of[T](future: Future[T]) -> T:
    """Await a future on its client's loop.

    A client shares one request among concurrent fetches. Cancelling one of them would cancel the others, and if the
    request has not begun, every later one too. Only the fetch is shielded, not the wait for the task.
    """
    has_failed = await future.exception() is not None
    result: T = await (future if has_failed else asyncio.shield(future))
    return result
