"""How a checkpoint saves a thread's lock: as a new one, at a moment when it is free.

While a lock is held, the data that it guards may be half changed, and nothing would release it after a restore.
"""

import pickle
import threading
import time
from collections.abc import Callable
from concurrent.futures import Future
from typing import Any, NoReturn

from superlearner._util.cpython_compat.stdlib import is_owned, lock_behind
from superlearner.errors.phrases import HELD_LOCK
from superlearner.pickling.objects.reduction import Reducer

#: Seconds that one attempt to save a state waits for its locks.
LOCK_WAIT = 1.0


class LockHeld(pickle.PicklingError):
    """A state was not pickled, because one of its locks is held."""

    def __init__(self, lock: Any) -> None:
        super().__init__(HELD_LOCK)
        self.lock = lock


def once_unlocked[T](dump: Callable[[], T]) -> T:
    """Return the result of `dump`; if it meets a held lock, wait for that and start again, for up to `LOCK_WAIT`."""
    deadline = None
    while True:
        try:
            return dump()
        except LockHeld as held:
            deadline = deadline or time.monotonic() + LOCK_WAIT
            left = deadline - time.monotonic()
            # It is not kept during `dump`, in which a ``__getstate__`` may acquire it.
            if left <= 0 or not _is_free(held.lock, left):
                raise


def _is_free(lock: Any, timeout: float = 0) -> bool:
    if type(lock) is _RLock and is_owned(lock):
        return False
    if not lock.acquire(timeout=timeout):
        return False
    lock.release()
    return True


def _reduce_lock(lock: Any) -> Any:
    if not _is_free(lock):
        raise LockHeld(lock)
    return _new_lock, (type(lock) is _RLock,)


def _new_lock(is_reentrant: bool) -> Any:
    """Return a lock. Checkpoints refer to this function, since the standard ones differ between versions of Python."""
    return threading.RLock() if is_reentrant else threading.Lock()


def _reduce_condition(condition: threading.Condition) -> Any:
    """Leave out the waiting threads, as for the events and queues that are built on it."""
    return threading.Condition, (lock_behind(condition),)


def _refuse(work: Any) -> NoReturn:
    """Refuse what would be restored without the thread that completes it."""
    raise TypeError(f"cannot pickle {type(work).__name__!r} object")


_RLock = type(threading.RLock())
REDUCERS: dict[type, Reducer] = {
    type(threading.Lock()): _reduce_lock,
    _RLock: _reduce_lock,
    threading.Condition: _reduce_condition,
    **dict.fromkeys((threading.Thread, threading.Timer, Future), _refuse),
}
