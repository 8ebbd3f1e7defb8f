"""Waits for a `concurrent.futures.Future` in a way that survives a keyboard interrupt.

A future takes its lock through `threading.Condition`, which is written in Python, so an interrupt can arrive between
any two of its steps. An interrupt just after the lock is acquired leaves it held, and the event loop that completes the
future blocks forever. One just after ``wait`` releases the lock makes the ``with`` block release it a second time, and
the resulting RuntimeError hides the interrupt.
"""

from __future__ import annotations

import threading
from collections.abc import Callable
from concurrent.futures import CancelledError, Future
from contextlib import suppress
from functools import wraps
from typing import Any, TypeVar, cast

from superlearner._util.cpython_compat.stdlib import lock_of, result_of

T = TypeVar("T")
Method = TypeVar("Method", bound=Callable[..., Any])


def release_if_held(lock: threading.RLock) -> None:
    """Release a lock that an interrupt may have left held.

    Even a plain ``with lock:`` needs this, since Python 3.14 can be interrupted just before it enters the block.
    """
    with suppress(RuntimeError):  # this thread does not hold it
        lock.release()


def _interruptible(method: Method) -> Method:
    """Make a method of `Future` free the lock after an interrupt, and raise that interrupt.

    The caller must not hold the lock. This does not suit ``result``, whose RuntimeError could come from the work.
    """

    @wraps(method)
    def wrapper(future: Future[Any], /, *args: Any, **kwargs: Any) -> Any:
        try:
            return method(future, *args, **kwargs)
        except KeyboardInterrupt:
            release_if_held(lock_of(future))
            raise
        except RuntimeError as error:
            if isinstance(error.__context__, KeyboardInterrupt):
                raise error.__context__ from None
            raise

    return cast("Method", wrapper)


_exception = _interruptible(Future.exception)


class InterruptibleFuture(Future[T]):
    """A base class for futures that users poll and wait for. A subclass must build ``result`` on ``exception``."""

    add_done_callback = _interruptible(Future.add_done_callback)
    cancelled = _interruptible(Future.cancelled)
    done = _interruptible(Future.done)
    exception = _exception
    running = _interruptible(Future.running)


def wait_until_done(future: Future[Any], timeout: float | None = None) -> bool:
    """Wait until a future has finished or is cancelled; return False after `timeout` seconds."""
    try:
        with suppress(CancelledError):
            _exception(future, timeout)
    except TimeoutError:
        return False
    return True


def wait_for_result(future: Future[T]) -> T:
    """Return a future's result, or raise its exception, as ``future.result()`` does."""
    __tracebackhide__ = True  # IPython omits this frame from tracebacks
    if (error := _exception(future)) is None:
        return cast("T", result_of(future))
    try:
        raise error
    finally:
        del error, future  # they would form a cycle with the traceback
