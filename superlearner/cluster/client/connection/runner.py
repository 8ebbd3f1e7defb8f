"""Runs coroutines for synchronous callers, on one background event loop per cluster object."""

import asyncio
import os
import threading
from collections.abc import Coroutine
from concurrent.futures import CancelledError
from typing import Any, cast

from superlearner._util.cpython_compat.stdlib import release_import_lock
from superlearner._util.interrupts import (
    cancel,
    let_interrupts_pass,
    wait_for_event,
    wait_for_result,
    wait_until_done,
)
from superlearner.cluster.client.connection.observer import current_observer
from superlearner.errors import ClusterClosed, SuperlearnerError
from superlearner.pickling.classes import copies as class_copies

#: Seconds between two calls of an observer during a wait.
_OBSERVE_INTERVAL = 0.1


class Runner:
    """Lets one class offer a blocking and an awaitable interface.

    Blocking: `run` waits for the result, which a background thread computes. Awaitable: `run` returns the
    coroutine. An interrupt in a blocking call cancels the work; see `superlearner._util.interrupts`.

    A running `loop` replaces the background thread's own.
    """

    def __init__(self, *, asynchronous: bool, loop: asyncio.AbstractEventLoop | None = None) -> None:
        release_import_lock()  # connecting imports modules in other threads
        self.asynchronous = asynchronous
        self._pid = os.getpid()
        self._loop = loop
        self._thread: threading.Thread | None = None
        if not asynchronous and loop is None:
            self._loop = asyncio.new_event_loop()
            let_interrupts_pass(self._loop)
            self._thread = threading.Thread(target=self._serve, name="superlearner-client", daemon=True)
            self._thread.start()

    def _serve(self) -> None:
        assert self._loop is not None
        asyncio.set_event_loop(self._loop)
        try:
            self._loop.run_forever()
        finally:
            self._loop.run_until_complete(self._loop.shutdown_asyncgens())
            self._loop.close()

    @property
    def forked(self) -> bool:
        """Whether this is a forked child, which has neither the thread nor the connections."""
        return os.getpid() != self._pid

    def refuse_fork(self) -> None:
        """Raise `ClusterClosed` in a forked child."""
        if self.forked:
            raise ClusterClosed(
                f"This cluster object belongs to process {self._pid}, from which this process was forked; "
                "nothing was done."
            )

    def run[T](self, work: Coroutine[Any, Any, T]) -> T:
        """Return the result of `work`, or in asynchronous mode `work` itself."""
        if self.asynchronous:
            return cast("T", work)
        if self.forked:
            work.close()
            self.refuse_fork()
        if self._loop is None or self._loop.is_closed():
            work.close()
            raise ClusterClosed("This cluster object has been closed.")
        if threading.current_thread() is self._thread:
            work.close()
            raise SuperlearnerError(
                "A blocking method was called on the connection's own thread, for example from a subscribe() handler, "
                "and would deadlock; nothing was done. Put the work on a queue and run it in another thread."
            )
        __tracebackhide__ = True  # IPython omits this frame from tracebacks
        class_copies.current_task()  # `work` inherits it, for the classes of its reply
        future = asyncio.run_coroutine_threadsafe(work, self._loop)
        try:
            if (observer := current_observer.get()) is not None:
                observer.waiting()
                while not wait_until_done(future, _OBSERVE_INTERVAL):
                    observer.waiting()
            return wait_for_result(future)
        except SuperlearnerError as error:
            # The message is complete; frames of this client's own code would only hide it.
            raise error.with_traceback(None)  # noqa: B904 - keeps any existing cause
        except CancelledError:
            if not future.cancelled():  # raised by the work itself, as by an actor's __init__
                raise
            raise ClusterClosed("This cluster object was closed during the request.") from None
        except BaseException:
            cancel(future)
            raise
        finally:
            # Break the reference cycle between the error's traceback and this frame: it would keep the message alive.
            del future, work

    def sleep(self, seconds: float) -> Any:
        """Sleep by the loop's clock, or return an awaitable that does."""
        return self.run(asyncio.sleep(seconds))

    def wait(self, happened: threading.Event, timeout: float) -> bool:
        """Wait until work on the loop has set `happened`; return False after `timeout` seconds."""
        return wait_for_event(happened, timeout)

    def close(self) -> None:
        """Cancel the running work and stop the thread."""
        if self._loop is None or self._thread is None or not self._thread.is_alive():
            return
        loop = self._loop

        async def cancel_all() -> None:
            tasks = [task for task in asyncio.all_tasks() if task is not asyncio.current_task()]
            for task in tasks:
                task.cancel()
            await asyncio.gather(*tasks, return_exceptions=True)

        wait_for_result(asyncio.run_coroutine_threadsafe(cancel_all(), loop))
        loop.call_soon_threadsafe(loop.stop)
        if threading.current_thread() is not self._thread:
            self._thread.join()
