"""Dask futures as arguments of actors: the caller waits for their results, and sends these instead.

As in ``client.submit``, a future may be nested in lists, tuples, sets and dicts.
"""

from __future__ import annotations

import asyncio
import sys
from collections.abc import Awaitable, Callable, Coroutine, Mapping, Sequence
from concurrent.futures import Future as CallFuture
from contextlib import AbstractContextManager
from typing import TYPE_CHECKING, Any

from superlearner.cluster.client.connection.cancelled_calls import queued_in_client
from superlearner.cluster.dask_compat.results import result_of

if TYPE_CHECKING:
    from distributed import Future

_CONTAINERS = (dict, list, set, tuple)


def find_futures(arguments: Any) -> list[Future[Any]]:
    """Return the futures in `arguments`."""
    if (dask := sys.modules.get("distributed")) is None:  # then there are no futures
        return []
    found = []
    pending = [arguments]
    seen = set()
    while pending:
        value = pending.pop()
        if isinstance(value, dask.Future):
            found.append(value)
        elif type(value) in _CONTAINERS and id(value) not in seen:
            seen.add(id(value))
            pending.extend(value.values() if type(value) is dict else value)
    return found


async def results_of(futures: Sequence[Future[Any]]) -> dict[Any, Any]:
    """Wait for futures, and return their results by key; raise the exception of one that has failed."""
    from distributed import get_client

    results: dict[Any, Any] = {}
    for future in futures:
        if future.key not in results:
            if future.client is None:  # it was unpickled here
                future.bind_client(get_client())
            fetching = asyncio.run_coroutine_threadsafe(_result(future), future.client.loop.asyncio_loop)
            results[future.key], error = await asyncio.wrap_future(fetching)
            if error is not None:
                raise error
    return results


async def _result(future: Future[Any]) -> tuple[Any, Exception | None]:
    """Await a future on its client's loop; return its error, so that cancellation cannot reach the caller."""
    try:
        return await result_of(future), None
    except (Exception, asyncio.CancelledError) as error:
        if future.cancelled() or not isinstance(error, Exception):
            return None, RuntimeError(
                f"The argument {future!r} was cancelled; nothing was sent to the actor."
            )
        return None, error


def with_results(value: Any, results: Mapping[Any, Any], within: tuple[int, ...] = ()) -> Any:
    """Return `value` with each future replaced by its result; containers without a future are not copied."""
    if isinstance(value, sys.modules["distributed"].Future):
        return results[value.key]
    if type(value) not in _CONTAINERS or id(value) in within:
        return value
    old = value.values() if type(value) is dict else value
    new = [with_results(item, results, (*within, id(value))) for item in old]
    if all(a is b for a, b in zip(old, new, strict=True)):
        return value
    return dict(zip(value, new, strict=True)) if type(value) is dict else type(value)(new)


class HeldCalls:
    """The calls of one proxy that wait for futures, and the later calls that must not overtake them."""

    def __init__(self) -> None:
        #: The futures of the calls that have not been sent.
        self.unsent: set[object] = set()
        self._turn = asyncio.Lock()

    def send[T](
        self,
        future: CallFuture[Any],
        prepare: Callable[[], Awaitable[Any]],
        send: Callable[[Any], Awaitable[T]],
        waiting: AbstractContextManager[None],
    ) -> Coroutine[Any, Any, T]:
        """Return a coroutine that sends the request from `prepare` after those of all earlier calls.

        It is inside `waiting` until then.
        """
        # First: if the call is withdrawn, as after an interrupt, the coroutine may never start.
        future.add_done_callback(self._forget)
        self.unsent.add(future)

        async def in_turn() -> T:
            try:
                with queued_in_client(), waiting:
                    async with self._turn:
                        request = await prepare()
            finally:
                self.unsent.discard(future)
            return await send(request)

        return in_turn()

    def _forget(self, future: object) -> None:
        # Not `unsent.discard` itself: a host takes a callback from outside this package for code that awaits the reply.
        self.unsent.discard(future)
