"""The private parts of asyncio's locks, semaphores and conditions."""
# ruff: noqa: SLF001

import asyncio
from typing import Any


def state_after_release(lock: Any, count: int) -> dict[str, Any]:
    """Return the attributes of a lock or a semaphore without its loop and waiters, after `count` releases.

    A negative count stands for acquisitions. A permit that a waiter has got, but has not yet taken, is free too.
    """
    state = {name: value for name, value in vars(lock).copy().items() if name != "_loop"}
    if isinstance(lock, asyncio.Lock):
        return state | vars(asyncio.Lock()) | {"_locked": lock.locked() > count}
    granted = sum(waiter.done() and not waiter.cancelled() for waiter in tuple(lock._waiters or ()))
    value = max(0, lock._value + granted + count)
    return state | vars(asyncio.Semaphore(min(value, state.get("_bound_value", value))))


def state_without_waiters(condition: Any) -> dict[str, Any]:
    """Return the attributes of a condition without its loop and waiters, and with its lock's current methods."""
    state = {name: value for name, value in vars(condition).items() if name != "_loop"}
    return state | vars(asyncio.Condition(condition._lock))
