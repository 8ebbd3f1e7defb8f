"""Passes the tasks of one host's steps to the control plane, and their outcomes back."""

import asyncio
from collections.abc import Awaitable, Callable
from typing import Any

from superlearner.core.durability.steps import TaskOrder
from superlearner.errors import SuperlearnerError
from superlearner.sandbox.protocol.actors import TaskEnded

#: Seconds before a request is repeated.
_ASK_AGAIN = 0.5


class TaskRelay:
    """Repeats each request until it is answered, or the host has exited.

    `ask` sends a request to the control plane, in the name of that host, and `write` a frame to the host.
    """

    def __init__(self, ask: Callable[..., Awaitable[Any]], write: Callable[[TaskEnded], None]) -> None:
        self._ask = ask
        self._write = write
        #: The requests for the tasks that have no outcome yet, by id.
        self._running: dict[str, asyncio.Task[None]] = {}
        self._releasing: set[asyncio.Task[None]] = set()

    def run(self, order: TaskOrder) -> None:
        """Have a task run, or find it if it is running already."""
        self._running[order.id] = asyncio.create_task(self._run(order))

    async def _run(self, order: TaskOrder) -> None:
        outcome = await self._insist("run_task", order=order)
        del self._running[order.id]
        self._write(TaskEnded(id=order.id, outcome=outcome))

    def release(self, ids: list[str]) -> None:
        """Have Dask forget these tasks, and not start those that have yet to."""
        for id in ids:
            if (request := self._running.pop(id, None)) is not None:
                request.cancel()
        request = asyncio.create_task(self._insist("release_tasks", ids=ids))
        self._releasing.add(request)
        request.add_done_callback(self._releasing.discard)

    async def _insist(self, verb: str, **fields: Any) -> Any:
        while True:
            try:
                if (response := await self._ask(verb, **fields)) is not None:
                    return response
            except SuperlearnerError, OSError:
                pass  # the control plane is unreachable, or has lost the request with its connection
            await asyncio.sleep(_ASK_AGAIN)

    def close(self) -> None:
        """End the requests. The control plane keeps the tasks for the next host, and releases those that it leaves."""
        for request in (*self._running.values(), *self._releasing):
            request.cancel()
        self._running.clear()
