"""`ActorFuture`: the result of a method call that is under way.

It needs no Dask, since it is also used inside sandboxes. `register_with_dask` makes it one of Dask's
`BaseActorFuture`, for whose class programs written for Dask's actors check.
"""

from __future__ import annotations

import asyncio
import math
import threading
from collections.abc import Generator
from concurrent.futures import CancelledError, Future
from datetime import timedelta
from typing import Any, Generic, TypeVar

from superlearner._util.durations import in_seconds
from superlearner.errors import ClusterClosed, SuperlearnerError
from superlearner.sandbox.host.actor import MethodResult
from superlearner.sandbox.pickling import payload

T = TypeVar("T")


class ActorFuture(Generic[T]):
    """The future of one method call; wait with ``result()``, or await it.

    Parameters
    ----------
    outcome
        The future of the `MethodResult`.
    loop
        The event loop that runs the call.
    keeps
        The actor's proxy, kept alive as long as this future, because an unnamed actor stops with its proxy.
    """

    __slots__ = ("__weakref__", "_keeps", "_loop", "_outcome")

    def __init__(self, outcome: Future[MethodResult], loop: asyncio.AbstractEventLoop, keeps: Any) -> None:
        self._outcome = outcome
        self._loop = loop
        self._keeps = keeps

    def __repr__(self) -> str:
        return "<ActorFuture>"

    def __await__(self) -> Generator[Any, None, T]:
        return self._wait().__await__()

    def done(self) -> bool:
        """Return whether the method has finished."""
        return self._outcome.done()

    def result(self, timeout: str | timedelta | float | None = None) -> T:
        """Wait for the method and return its result, or raise its exception.

        `timeout` limits the wait, not the method: seconds, or a Dask duration such as ``"5s"``. When it expires,
        ``TimeoutError`` is raised and you can call `result` again. An invalid duration raises `InvalidSpec`.
        """
        if not self._outcome.done() and asyncio._get_running_loop() is self._loop:  # noqa: SLF001 - None elsewhere
            raise SuperlearnerError(
                "result() would block the event loop that runs the call; the call continues. Await the future instead."
            )
        limit = _seconds(timeout)
        within = timeout if isinstance(timeout, str) or limit is None else f"{limit:g} s"
        if (wait_until := getattr(self._loop, "wait_until", None)) is not None:  # a simulated loop
            wait_until(math.inf if limit is None else limit, self._outcome.done)
            limit = 0.0
        try:
            outcome = self._outcome.result(limit)
        except CancelledError:
            raise ClusterClosed("The connection to the actor was closed during the call.") from None
        except TimeoutError as error:
            if self._outcome.done() and self._outcome.exception() is error:
                raise
            why = self._why_waiting()
            raise TimeoutError(
                f"The method did not finish within {within}{why and f': {why}'}; it was not cancelled. "
                "Call result() again, or await the future."
            ) from None
        return self._value(outcome)  # raises what the method has raised, which may be one of those above

    def _why_waiting(self) -> str:
        """Return why the actor does not run; empty if it does, or if that is not known."""
        if hasattr(self._loop, "wait_until"):
            return ""
        return asyncio.run_coroutine_threadsafe(self._keeps._why_waiting(), self._loop).result()  # noqa: SLF001

    async def _wait(self) -> T:
        pass_time = getattr(self._loop, "pass_time", None)
        if pass_time is not None and asyncio.get_running_loop() is not self._loop:  # a simulated loop
            await pass_time(self._outcome.done)
        # Shielded: who stops waiting does not cancel the call.
        return self._value(await asyncio.shield(asyncio.wrap_future(self._outcome)))

    def _value(self, outcome: MethodResult) -> Any:
        kind, body = outcome
        value = payload.loads(body, "the result")
        if kind == "error":
            raise value
        return value


def _seconds(timeout: str | timedelta | float | None) -> float | None:
    """Return how long to wait; None: without a limit, also for more than a lock can wait."""
    if timeout is None:
        return None
    limit = in_seconds(timeout, "timeout", "the call continues")
    return None if limit > threading.TIMEOUT_MAX else limit


def register_with_dask() -> None:
    """Register `ActorFuture` as one of Dask's `BaseActorFuture`."""
    from distributed.actor import BaseActorFuture

    BaseActorFuture.register(ActorFuture)
