"""The calls of an actor with ``max_concurrency`` above 1: each runs in its own task, and replies when that is done."""

import asyncio
from collections.abc import Callable, Coroutine
from typing import Any

from superlearner.otp.lowlevel import Process
from superlearner.sandbox.actors.thread_gate import ThreadGate


class ConcurrentCalls:
    """The running calls of one process; at most `limit`."""

    def __init__(self, process: Process, limit: int) -> None:
        self._process = process
        self.limit = limit
        #: The name of the method that each task runs and its start time, oldest first.
        self.running: dict[asyncio.Task[Any], tuple[str, float]] = {}
        #: The ticket of each task's call.
        self.tickets: dict[asyncio.Task[Any], int] = {}
        #: When each task's method began, by `Kernel.clock`. The others wait for a plain method.
        self.began: dict[asyncio.Task[Any] | None, float] = {}
        #: The name of the method that is using the actor's thread.
        self.in_thread: str | None = None
        #: Held by the call that uses the actor's thread, and by an async one just before it begins.
        self.thread = asyncio.Lock()
        self.gate = ThreadGate(process.loop)
        #: Set while the next call waits for a free slot.
        self.waiting: asyncio.Future[None] | None = None
        #: The ticket of the waiting call; None once it is withdrawn.
        self._ticket: int | None = None
        #: Whether the waiting call must not start, as the sandbox is stopping; and whether it never will.
        self._held = False
        self.abandoned = False
        process.exited().add_done_callback(lambda _: self.cancel())

    async def free_slot(self, ticket: int) -> bool:
        """Wait until a call may start; return False if it is withdrawn. Later calls stay in the server's mailbox."""
        self._ticket = ticket
        while self._ticket is not None and (self._held or len(self.running) >= self.limit):
            self.waiting = self._process.loop.create_future()
            try:
                await self.waiting
            finally:
                self.waiting = None
        return self._ticket is not None

    def hold(self, held: bool) -> bool:
        """Set whether the next call waits even for a free slot; return whether one is held now."""
        self._held = held and self.waiting is not None
        if not held and self.waiting is not None and not self.waiting.done():
            self.waiting.set_result(None)
        return self._held

    def abandon(self) -> None:
        """Withdraw the waiting call without a reply."""
        self.abandoned = True
        if self._ticket is not None:
            self.withdraw(self._ticket)

    def withdraw(self, ticket: int) -> bool:
        """Withdraw the call that is waiting for a slot if it has this ticket; return whether it was withdrawn."""
        if self.waiting is None or self._ticket != ticket:
            return False
        self._ticket = None
        self._held = False
        if not self.waiting.done():
            self.waiting.set_result(None)
        return True

    def start(
        self,
        name: str,
        call: Coroutine[Any, Any, Any],
        reply: Callable[[asyncio.Task[Any]], None],
        *,
        atomic: bool,
    ) -> None:
        """Run a call and pass its finished task to `reply`; if it is `atomic`, no checkpoint is taken meanwhile."""
        # Before the task's first step: a checkpoint in between would count this call as saved.
        changes = self._process.kernel.in_place
        changes.begin(atomic=atomic)

        def finish(task: asyncio.Task[Any]) -> None:
            del self.running[task]
            del self.tickets[task]
            reply(task)
            self.began.pop(task, None)
            changes.end(atomic=atomic)
            if self.waiting is not None and not self.waiting.done():
                self.waiting.set_result(None)

        task = self._process.loop.create_task(call)
        self.running[task] = name, self._process.loop.time()
        self.tickets[task] = self._ticket or 0  # it has just got its slot
        task.add_done_callback(finish)

    def note_begin(self) -> None:
        """Record that the method of the current task begins."""
        self.began[asyncio.current_task()] = self._process.kernel.clock()

    @property
    def not_begun(self) -> int:
        """The number of calls that have left the mailbox, but whose methods have not begun."""
        return len(self.running) - len(self.began) + (self.waiting is not None)

    @property
    def blocking(self) -> str | None:
        """The method that waiting calls wait for: the one in the thread, or else the oldest."""
        if self.thread.locked():
            return self.in_thread
        return next((name for name, _ in self.running.values()), None)

    def cancel(self) -> None:
        """Cancel the running calls."""
        for task in self.running:
            task.cancel()

    async def drained(self, timeout: float | None = None) -> bool:
        """Wait for the running calls; return False if some remain after `timeout` seconds."""
        if self.running:
            await asyncio.wait(self.running, timeout=timeout)
        return not self.running

    def describe(self) -> str:
        """Return the names of the running methods."""
        return ", ".join(dict.fromkeys(f"{name}()" for name, _ in self.running.values()))
