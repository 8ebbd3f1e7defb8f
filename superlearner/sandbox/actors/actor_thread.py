"""The thread that an actor's ``__init__``, ``__setstate__``, hooks and plain methods share, so that they may block."""

import asyncio
import functools
import inspect
import sys
import threading
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from contextvars import Context
from types import FrameType
from typing import Any

from superlearner.otp.lowlevel import Process, this_process
from superlearner.sandbox.actors.method_calls import guarded, stepped

_local = threading.local()


class ActorThread:
    """The thread of one actor. `context` returns the context in which its next piece of code runs, in any thread."""

    def __init__(self, process: Process, context: Callable[[], Context]) -> None:
        self._process = process
        self.context = context
        self.executor = ThreadPoolExecutor(1, thread_name_prefix="actor", initializer=self._enter)
        #: 0 until the thread exists; always in a simulated cluster, which runs everything in one thread.
        self.id = 0

    def _enter(self) -> None:
        _local.thread = self
        self.id = threading.get_ident()

    def is_current(self) -> bool:
        """Return whether the calling code runs in this thread, or in its simulation."""
        is_simulated = getattr(self._process.loop, "executor", None) is self.executor
        return is_simulated or getattr(_local, "thread", None) is self

    def frame(self) -> FrameType | None:
        """Return the thread's innermost frame; None if there is no such thread."""
        return sys._current_frames().get(self.id)  # noqa: SLF001 - documented, despite the underscore

    def submit(self, work: Callable[..., Any], *args: Any) -> asyncio.Future[Any]:
        """Call `work` in the thread and the context; its exception is wrapped in `Raised`."""
        here = functools.partial(self.context().run, guarded, work, *args)
        return self._process.loop.run_in_executor(self.executor, here)

    async def run(self, name: str, work: Callable[..., Any], *args: Any) -> Any:
        """Run `work` as the process's current method `name`; a returned coroutine runs on the event loop."""
        process = this_process(name)
        process.current = name
        with process.kernel.in_place:
            value = await self.submit(work, *args)
            return await stepped(value, self.context()) if inspect.iscoroutine(value) else value
