"""The thread of a synchronous runtime: runs the event loop, and work submitted by other threads.

Plain code may block the event loop, so nothing on the loop could stop it. The waiting thread interrupts such code.
"""

import asyncio
import logging
import math
import threading
import time
from collections.abc import Callable, Coroutine
from concurrent.futures import CancelledError, Future
from contextlib import suppress
from typing import Any

from superlearner._util.interrupts import (
    cancel,
    guarded,
    let_interrupts_pass,
    wait_for_event,
    wait_for_result,
    wait_until_done,
)
from superlearner.errors import NoProcess, NotInProcess
from superlearner.otp._runtime.blocking import Blocking, Interrupted, find_blocking, interrupt

logger = logging.getLogger(__name__)

#: Seconds between checks for blocking code.
_CHECK_INTERVAL = 0.01
#: Seconds for which code may block the event loop after everything was killed; enough to unwind.
UNWIND_TIME = 0.05
#: The same, after an interrupt of a waiting method or of the runtime's ``with`` block.
INTERRUPT_TIME = 1.0
#: Seconds of failed interrupts after which code is assumed to be blocked outside Python.
_INTERRUPT_LIMIT = 1.0
#: Seconds that the remaining tasks have to finish before the event loop closes.
_CANCEL_TIMEOUT = 1.0
#: Replaces the time at which a blocking call began, once the warning about it is logged.
_ALREADY_LOGGED = -math.inf
_ABANDONED = (
    "%s blocks the event loop and cannot be interrupted. Its thread is abandoned until this returns:\n%s"
)


class LoopBlocked(Exception):
    """The event loop has not started the submitted work."""


class LoopThread:
    """A daemon thread that runs an event loop until `main` is done, then closes it."""

    def __init__(self, main: Callable[[], Coroutine[Any, Any, None]]) -> None:
        self._main = main
        self._thread = threading.Thread(target=self._run, name="superlearner-runtime", daemon=True)
        self._begun = threading.Event()
        #: Set when the thread has exited or was abandoned.
        self.over = threading.Event()
        self._abandoned = False
        #: Guards `_open`: no work may be submitted to a closing event loop.
        self._lock = threading.RLock()
        self._open = True
        self._loop: asyncio.AbstractEventLoop | None = None
        #: Work submitted by other threads: its tasks, and the futures of its results.
        self._tasks: set[asyncio.Task[Any]] = set()
        self._answers: set[Future[Any]] = set()
        #: When the event loop last started submitted work.
        self._last_work = 0.0
        #: The blocking call found by the last check, and when it began.
        self._blocking: tuple[Blocking | None, float] = (None, 0.0)

    def start(self) -> None:
        try:
            self._thread.start()
        except RuntimeError:  # the thread limit may be reached
            self._abandon()
            raise

    def _run(self) -> None:
        # Not the default loop, which may be uvloop: `find_blocking` needs the frames of asyncio's own.
        loop = asyncio.SelectorEventLoop()
        let_interrupts_pass(loop)
        self._loop = loop
        self._task = loop.create_task(self._run_main())
        try:
            while not self._task.done():
                # These may escape from a task or callback created by a handler; only that task fails.
                with suppress(SystemExit, KeyboardInterrupt, Interrupted):
                    loop.run_until_complete(self._task)
            loop.run_until_complete(loop.shutdown_asyncgens())
        finally:
            loop.close()
            self._finish()

    async def _run_main(self) -> None:
        self._begun.set()
        if self._open:
            with suppress(asyncio.CancelledError):
                await self._main()
        self.close()
        # Cancel the tasks that handlers have created; submitted work is still completed.
        others = asyncio.all_tasks() - {asyncio.current_task()}
        for task in others - self._tasks:
            task.cancel()
        if others:
            await asyncio.wait(others, timeout=_CANCEL_TIMEOUT)

    def close(self) -> None:
        with self._lock:
            self._open = False

    def _finish(self) -> None:
        for answer in list(self._answers):
            answer.cancel()
        self._blocking = None, 0.0  # it may refer to large objects
        self.over.set()

    def _abandon(self) -> None:
        self._abandoned = True
        self._finish()

    # -- Work from other threads --------------------------------------------------------------------

    def _schedule(self, start: Callable[[asyncio.AbstractEventLoop], Future[Any]], what: str) -> Future[Any]:
        """Call `start` while the event loop cannot close, and track the future that it returns."""
        if threading.current_thread() is self._thread:
            raise NotInProcess(
                f"rt.{what}() inside a process would deadlock: use the functions of superlearner.otp."
            )
        return guarded(self._lock, self._start_if_open, start)

    def _start_if_open(self, start: Callable[[asyncio.AbstractEventLoop], Future[Any]]) -> Future[Any]:
        with self._lock:
            if not self._open or self._loop is None:
                raise NoProcess("root")
            answer = start(self._loop)
            self._answers.add(answer)
        return answer

    def submit(self, work: Callable[[], Coroutine[Any, Any, Any]], what: str) -> Future[Any]:
        """Run a coroutine on the event loop; raise `NoProcess` if the loop has stopped."""
        return self._schedule(lambda loop: asyncio.run_coroutine_threadsafe(self._run_work(work), loop), what)

    async def _run_work(self, work: Callable[[], Coroutine[Any, Any, Any]]) -> Any:
        task = asyncio.current_task()
        assert task is not None
        self._last_work = time.monotonic()
        self._tasks.add(task)
        try:
            return await work()
        finally:
            self._tasks.discard(task)

    def call(self, work: Callable[[], Any], what: str) -> Future[Any]:
        """Call a plain function on the event loop, without a task."""

        def start(loop: asyncio.AbstractEventLoop) -> Future[Any]:
            answer: Future[Any] = Future()
            loop.call_soon_threadsafe(_run_callback, answer, work)
            return answer

        return self._schedule(start, what)

    def result(self, answer: Future[Any], limit: float | None = None) -> Any:
        """Wait for a result; raise `LoopBlocked` if the event loop has not started the work within `limit` seconds."""
        try:
            if self._wait_for(answer, limit):
                return wait_for_result(answer)
            now = time.monotonic()
            asked = now - (limit or 0.0)
            self._look(asked if self._last_work < asked else now)
            raise LoopBlocked
        except CancelledError:  # the event loop stopped first
            raise NoProcess("root") from None
        finally:
            self._answers.discard(answer)

    def _wait_for(self, answer: Future[Any], limit: float | None) -> bool:
        """Wait until `answer` is done; return False if it was withdrawn after `limit` seconds."""
        try:
            return wait_until_done(answer, limit) or (not cancel(answer) and wait_until_done(answer))
        except BaseException:  # an interrupt, since the work's own error is not raised here
            cancel(answer)
            self._interrupt_blocking()
            raise

    # -- Shutdown -----------------------------------------------------------------------------------

    def wait(self, timeout: float | None = None) -> bool:
        """Wait until the thread has exited; return False after `timeout` seconds."""
        if not wait_for_event(self.over, timeout):
            return False
        if not self._abandoned:
            self._thread.join()
        return True

    def blocked(
        self, until: threading.Event, patience: float | None = None, limit: float = math.inf
    ) -> Blocking | None:
        """Wait up to `limit` seconds for `until`; return early with any call that blocks the event loop too long.

        The threshold is `patience` seconds, or by default the `shutdown` of the process's child spec.
        """
        end = time.monotonic() + limit
        while not wait_for_event(until, _CHECK_INTERVAL) and not self.over.is_set():
            now = time.monotonic()
            if now >= end:
                break
            busy, since = self._look(now)
            if busy is not None and now - since > busy.time_allowed(patience):
                return busy
        return None

    def _look(self, since: float) -> tuple[Blocking | None, float]:
        """Return the call that the event loop is running, and when it began: `since`, unless it is already known."""
        busy = find_blocking(self._thread)
        if busy != self._blocking[0]:
            self._blocking = busy, since
        return self._blocking

    def unblock(self, until: threading.Event, patience: float, limit: float = math.inf) -> Blocking | None:
        """Wait as `blocked` does, and interrupt blocking code; return code that cannot be interrupted."""
        end = time.monotonic() + limit
        first = None
        began = 0.0
        while (busy := self.blocked(until, patience, end - time.monotonic())) is not None:
            now = time.monotonic()
            if busy != first:
                first = busy
                began = now
            if now - began > _INTERRUPT_LIMIT:
                if self._blocking[1] != _ALREADY_LOGGED:
                    self._blocking = busy, _ALREADY_LOGGED
                    logger.warning(_ABANDONED, busy, busy.stack)
                return busy
            interrupt(self._thread, busy, anywhere=now - began > _INTERRUPT_LIMIT / 2)
        return None

    def _interrupt_blocking(self) -> None:
        """Interrupt code that blocks the event loop, without stopping anything else."""
        turned = threading.Event()
        if self._post(turned.set):
            _run_in_thread(lambda: self.unblock(turned, INTERRUPT_TIME))

    def _post(self, callback: Callable[[], object]) -> bool:
        try:
            assert self._loop is not None
            self._loop.call_soon_threadsafe(callback)
        except RuntimeError:  # the event loop is closed
            return False
        return True

    def end(self, kill: Callable[[], None], mark_all_dead: Callable[[Blocking], None]) -> None:
        """Stop the thread: call `kill` on its event loop, and interrupt code that blocks the loop.

        Code that waits outside of Python cannot be interrupted. Then `mark_all_dead` is called in another thread, and
        this thread is abandoned; it closes its event loop when that code returns.
        """
        self.close()
        _run_in_thread(lambda: self._end(kill, mark_all_dead))
        self.wait()

    def _end(self, kill: Callable[[], None], mark_all_dead: Callable[[Blocking], None]) -> None:
        if not self._begun.wait(_INTERRUPT_LIMIT):  # interrupted before it could start
            self._abandon()
            return
        self._post(lambda: self._task.cancel() if self._abandoned else kill())
        if (left := self.unblock(self.over, UNWIND_TIME)) is not None:
            mark_all_dead(left)
            self._abandon()


def _run_in_thread(work: Callable[[], object]) -> None:
    """Call `work` in another thread and wait for it, so that an interrupt only ends the wait."""
    done = threading.Event()

    def run() -> None:
        try:
            work()
        finally:
            done.set()

    threading.Thread(target=run, name="superlearner-runtime-end", daemon=True).start()
    wait_for_event(done)


def _run_callback(answer: Future[Any], work: Callable[[], Any]) -> None:
    try:
        value = work()
        error = None
    except Exception as raised:
        value = None
        error = raised
    if not answer.set_running_or_notify_cancel():
        return
    if error is None:
        answer.set_result(value)
    else:
        answer.set_exception(error)
