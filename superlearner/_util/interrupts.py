"""Lets a blocking call be interrupted at any point, without harm to the event loop that serves it.

An *interrupt* is any exception that a signal handler raises: `KeyboardInterrupt`, a test runner's timeout, or a
`TimeoutError` from a ``SIGALRM`` handler. Python raises it in the main thread, between any two calls. Connections and
synchronous runtimes keep their state on an event loop in another thread, so an interrupt can only damage the few steps
in which the caller hands work over and waits for its outcome. The caller must get that exception, unchanged, and the
next call must work; the interrupted call may or may not take effect.

trio (``_core/_ki.py``) installs a handler that postpones Ctrl-C until its own code is at a safe point. That is not open
to us: the handlers belong to the program, which may change them at any time. Masking signals does not help either,
since another thread would receive them, and Python would still run the handler in the main thread. So the code that
runs in the caller's thread follows three rules instead.

1. **Repair after every exception.** A lock that a later call needs is taken through `locked` or `guarded`, and a
   half-finished hand-over is completed or undone in ``except BaseException``. A repair is harmless after an ordinary
   error, so it does not ask which it was.
2. **Waits return their outcome.** The standard library's futures raise `TimeoutError` for an expired wait and for a
   failed call, which would look like an interrupt. They and `threading.Event` also lock through
   `threading.Condition`, which is written in Python: an interrupt just after it acquires its lock leaves that held,
   and the event loop blocks forever. So wait with `wait_until_done` or `wait_for_event`, from which any exception is
   an interrupt, and read the outcome afterwards.
3. **Handlers of errors let interrupts pass.** Code that falls back after any `Exception`, as pickling does, or after an
   `OSError`, which includes `TimeoutError`, uses `raise_if_interrupt` or `suppress_errors`. The type of an exception
   does not show where it came from, but its traceback does.

This does not cover a second interrupt during a repair, the locking inside `concurrent.futures.wait` and
``as_completed``, or an event loop that runs in the main thread, as a simulated cluster's does: that only survives
Ctrl-C, which `superlearner.testing.virtual.interrupts` defers. Python itself discards an interrupt in a finalizer,
so a blocking call should run none.
An interrupt can also leave another library's lock held, such as cloudpickle's lock for the ids of classes.
"""

from __future__ import annotations

import inspect
import signal
import threading
import traceback
from collections.abc import Callable, Iterator
from concurrent.futures import CancelledError, Future
from contextlib import contextmanager
from itertools import pairwise
from socket import socket
from types import FrameType
from typing import TYPE_CHECKING, Any

from superlearner._util.cpython_compat.stdlib import (
    CANCELLED_STATES,
    DONE_STATES,
    RUNNING_STATE,
    condition_of,
    exception_of,
    get_signal_handler,
    lock_and_waiters_of,
    lock_of,
    result_of,
    state_of,
)

if TYPE_CHECKING:
    import asyncio


# -- Repairing


def guarded[*Arguments, T](
    lock: threading.RLock, work: Callable[[*Arguments], T], *arguments: *Arguments
) -> T:
    """Call `work`, which acquires and releases `lock`; if it raises, make sure that it has released it.

    Even a plain ``with lock:`` needs this, since Python can be interrupted just before it enters the block. The
    caller must not hold the lock.
    """
    try:
        return work(*arguments)
    except BaseException:
        try:  # noqa: SIM105 - `suppress` would give a second interrupt the chance to come first
            lock.release()
        except RuntimeError:  # this thread does not hold it
            pass
        raise


def locked[T](lock: threading.RLock, work: Callable[[], T]) -> T:
    """Call `work` while holding a lock, which no interrupt can leave held. The caller must not hold it."""

    def hold() -> T:
        with lock:
            return work()

    return guarded(lock, hold)


def cancel(future: Future[Any]) -> bool:
    """Cancel a future, as ``future.cancel()`` does."""
    return guarded(lock_of(future), future.cancel)


class InterruptibleFuture[T](Future[T]):
    """A base class for futures that users poll. A subclass must wait with `wait_until_done`."""

    # The state is set after the outcome, in one step, so reading it needs no lock.

    def cancelled(self) -> bool:
        """Return whether the future was cancelled."""
        return state_of(self) in CANCELLED_STATES

    def done(self) -> bool:
        """Return whether the future has finished or was cancelled."""
        return state_of(self) in DONE_STATES

    def running(self) -> bool:
        """Return whether the future is marked as running."""
        return bool(state_of(self) == RUNNING_STATE)

    def add_done_callback(self, fn: Callable[[Future[T]], object]) -> None:
        """Call `fn` with the future once it is done; immediately if it already is."""
        guarded(lock_of(self), Future.add_done_callback, self, fn)


# -- Waiting


def wait_until_done(future: Future[Any], timeout: float | None = None) -> bool:
    """Wait until a future has finished or is cancelled; return False after `timeout` seconds."""
    return state_of(future) in DONE_STATES or guarded(lock_of(future), _wait_on_condition, future, timeout)


def _wait_on_condition(future: Future[Any], timeout: float | None) -> bool:
    # Not ``with``: an interrupt can leave `wait` with the lock released, and a second release would hide it.
    condition = condition_of(future)
    condition.acquire()
    if state_of(future) not in DONE_STATES:
        condition.wait(timeout)
    condition.release()
    return state_of(future) in DONE_STATES


def wait_for_result[T](future: Future[T]) -> T:
    """Return a future's result, or raise its exception, as ``future.result()`` does."""
    __tracebackhide__ = True  # IPython omits this frame from tracebacks
    wait_until_done(future)
    if state_of(future) in CANCELLED_STATES:
        raise CancelledError
    if (error := exception_of(future)) is None:
        result: T = result_of(future)
        return result
    try:
        raise error
    finally:
        del error, future  # they would form a cycle with the traceback


def wait_for_event(event: threading.Event, timeout: float | None = None) -> bool:
    """Wait until an event is set, as ``event.wait(timeout)`` does."""
    if threading.current_thread() is not threading.main_thread():
        return event.wait(timeout)
    # Join the waiters that `set` releases, which needs the event's lock only briefly.
    lock, waiters = lock_and_waiters_of(event)
    waiter = threading.Lock()
    waiter.acquire()
    try:
        _with_plain_lock(lock, lambda: waiters.append(waiter))
        return event.is_set() or waiter.acquire(timeout=-1 if timeout is None else max(timeout, 0))
    finally:
        _with_plain_lock(lock, lambda: waiter in waiters and waiters.remove(waiter))


def _with_plain_lock(lock: threading.Lock, work: Callable[[], object]) -> None:
    """Call `work` while holding a lock that has no owner, so that `guarded` could not tell whether to release it."""
    acquired: list[bool] = []
    try:
        # One built-in call both acquires the lock and records that, so no interrupt can come in between.
        acquired.extend(map(lock.acquire, [True]))
        work()
    finally:
        if acquired:
            lock.release()


# -- Telling interrupts from errors


def is_interrupt(error: BaseException) -> bool:
    """Return whether a caught exception is a `KeyboardInterrupt`, or comes from a signal handler.

    The handler may have been replaced since. It is known by how Python has called it: with a signal's number and the
    interrupted frame, which precedes its own in the traceback. One that deletes its arguments must still be installed.

    >>> import signal
    >>> def ring(number, frame):
    ...     raise TimeoutError
    >>> before = signal.signal(signal.SIGINT, ring)
    >>> for fail in (lambda: signal.raise_signal(signal.SIGINT), lambda: ring(signal.SIGINT, None)):
    ...     try:
    ...         fail()
    ...     except TimeoutError as error:
    ...         print(is_interrupt(error))
    True
    False
    >>> _ = signal.signal(signal.SIGINT, before)
    """
    frames = [frame for frame, _ in traceback.walk_tb(error.__traceback__)]
    return isinstance(error, KeyboardInterrupt) or any(
        map(_is_signal_handler, frames[1:], frames, strict=False)
    )


def _is_signal_handler(frame: FrameType, caller: FrameType) -> bool:
    names, star, _, variables = inspect.getargvalues(frame)
    if any(name not in variables for name in (*names, star) if name):
        handlers = map(get_signal_handler, signal.valid_signals())
        return any(getattr(handler, "__code__", None) is frame.f_code for handler in handlers)
    arguments = [variables[name] for name in names]
    if type(others := variables.get(star or "")) is tuple:
        arguments += others
    return any(type(number) is int and given is caller for number, given in pairwise(arguments))


def raise_if_interrupt(error: BaseException) -> None:
    """Raise a caught exception again if it is an interrupt."""
    if is_interrupt(error):
        raise error


@contextmanager
def suppress_errors(*types: type[Exception]) -> Iterator[None]:
    """Suppress exceptions as `contextlib.suppress` does, but not interrupts."""
    try:
        yield
    except types as error:
        raise_if_interrupt(error)


def let_interrupts_pass(loop: asyncio.AbstractEventLoop) -> None:
    """Stop one of our own loops from swallowing an interrupt in ``call_soon_threadsafe``, which ignores any OSError."""
    # Imported here, because the commands that need no event loop should not wait for asyncio to load.
    from superlearner._util.cpython_compat.event_loops import replace_wakeup

    replace_wakeup(loop, _wake)


def _wake(pipe: socket) -> None:
    try:
        pipe.send(b"\0")
    except OSError as error:  # it is full, so the loop will wake anyway, or the loop is closed
        raise_if_interrupt(error)
