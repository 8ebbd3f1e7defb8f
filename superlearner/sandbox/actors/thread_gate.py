"""Keeps the async methods of a concurrent actor at their ``await`` while a plain method runs in the actor's thread.

The event loop itself goes on, since the plain method may be waiting for a reply that the loop has to deliver.
"""

import asyncio
import weakref
from collections.abc import Coroutine, Generator, Iterator
from contextlib import contextmanager
from typing import Any

from superlearner._util.user_code import is_package_file


class ThreadGate:
    """Pauses coroutines while it is closed. It runs on their event loop, so it never closes within a step."""

    def __init__(self, loop: asyncio.AbstractEventLoop) -> None:
        self._loop = loop
        self.is_closed = False
        self._waiting: list[asyncio.Future[None]] = []
        self._tasks: weakref.WeakSet[asyncio.Task[Any] | None] = weakref.WeakSet()
        loop.set_task_factory(self._create_task)

    @contextmanager
    def closed(self) -> Iterator[None]:
        """Pause the gated coroutines during the block."""
        self.is_closed = True
        try:
            yield
        finally:
            self.is_closed = False
            for waiter in self._waiting:
                if not waiter.done():
                    waiter.set_result(None)
            self._waiting.clear()

    def opening(self) -> asyncio.Future[None]:
        """Return a future that is done when the gate opens."""
        self._waiting.append(self._loop.create_future())
        return self._waiting[-1]

    def gated(self, coroutine: Coroutine[Any, Any, Any]) -> Coroutine[Any, Any, Any]:
        """Gate a coroutine that the current task awaits, and the tasks that it creates, as ``asyncio.gather`` does."""
        self._tasks.add(asyncio.current_task())
        return _Gated(coroutine, self)

    def _create_task(
        self, loop: asyncio.AbstractEventLoop, coroutine: Any, **options: Any
    ) -> asyncio.Task[Any]:
        # Our own tasks carry the calls and replies of plain methods too.
        code = getattr(coroutine, "cr_code", None)
        if asyncio.current_task(loop) not in self._tasks or code is None or is_package_file(code.co_filename):
            return asyncio.Task(coroutine, loop=loop, **options)
        task = asyncio.Task(_Gated(coroutine, self), loop=loop, **options)
        self._tasks.add(task)
        return task


class _Gated(Coroutine[Any, Any, Any]):
    """A coroutine that takes a step only while its gate is open. It shows the frames of the one that it wraps."""

    def __init__(self, coroutine: Coroutine[Any, Any, Any], gate: ThreadGate) -> None:
        self._coroutine = coroutine
        self._gate = gate
        #: What to throw into it once the gate has opened.
        self._error: BaseException | None = None

    def __getattr__(self, name: str) -> Any:
        return getattr(self._coroutine, name)

    def __await__(self) -> Generator[Any, Any, Any]:
        raise TypeError("only its task may run this coroutine")

    def send(self, value: None) -> Any:
        if self._gate.is_closed and not isinstance(self._error, GeneratorExit):
            return next(self._gate.opening().__await__())
        error = self._error
        self._error = None
        return self._coroutine.send(value) if error is None else self._coroutine.throw(error)

    def throw(self, error: Any, *_: Any) -> Any:
        self._error = error
        return self.send(None)

    def close(self) -> None:
        self._coroutine.close()
