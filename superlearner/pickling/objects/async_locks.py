"""How a checkpoint saves asyncio's locks, semaphores and conditions: without the holds of unfinished work.

Nothing would release those after a restore, and a retried call would wait for itself. What a finished call has acquired
is state, and stays acquired. Since asyncio records no owner, `track_holds` wraps ``acquire`` and ``release`` to count:

- each ``async with`` block, in any task, until it exits;
- any other use within `one_call`, until that ends.
"""

import asyncio
import copyreg
import functools
import sys
from collections import Counter
from collections.abc import Awaitable, Callable
from contextvars import ContextVar
from typing import Any

from superlearner._util.cpython_compat.async_locks import state_after_release, state_without_waiters
from superlearner.pickling.objects.reduction import Reducer

#: The attributes that count a lock's holds by blocks and by open calls, while there are any.
_IN_BLOCKS = "superlearner_in_blocks"
_IN_CALLS = "superlearner_in_calls"
#: The code that acquires a lock for a block, and that releases it.
_ENTERS = (asyncio.Lock.__aenter__.__code__, asyncio.Condition.wait.__code__)
_EXIT = asyncio.Lock.__aexit__.__code__


class _Call:
    """What a call and its tasks have acquired outside blocks, less what they have released."""

    def __init__(self) -> None:
        self.is_open = True
        #: By id, as a subclass may be unhashable.
        self.locks: dict[int, Any] = {}
        self.counts: Counter[int] = Counter()

    def close(self) -> None:
        self.is_open = False
        for key, lock in self.locks.items():
            _count(lock, _IN_CALLS, -self.counts[key])
        self.locks.clear()


_call: ContextVar[_Call] = ContextVar("superlearner_call_with_locks")


async def one_call[T](method: Awaitable[T]) -> T:
    """Await a method. Until it ends, checkpoints leave out what it does to locks."""
    call = _Call()
    _call.set(call)  # never reset: an abandoned coroutine is closed in another context
    try:
        return await method
    finally:
        call.close()


def _count(lock: Any, name: str, change: int) -> None:
    if count := vars(lock).pop(name, 0) + change:
        vars(lock)[name] = count


def _count_in_call(lock: Any, change: int) -> None:
    call = _call.get(None)
    if call is not None and call.is_open:
        call.locks[id(lock)] = lock
        call.counts[id(lock)] += change
        _count(lock, _IN_CALLS, change)


def _counting_acquire(acquire: Callable[[Any], Awaitable[bool]]) -> Any:
    @functools.wraps(acquire)
    async def wrapper(self: Any) -> bool:
        is_block = sys._getframe(1).f_code in _ENTERS  # noqa: SLF001 - documented, despite the underscore
        result = await acquire(self)
        if is_block:
            _count(self, _IN_BLOCKS, 1)
        else:
            _count_in_call(self, 1)
        return result

    return wrapper


def _counting_release(release: Callable[[Any], None]) -> Any:
    @functools.wraps(release)
    def wrapper(self: Any) -> None:
        release(self)
        # A lock has only one holder, and a condition releases it in the middle of a block.
        ends_block = isinstance(self, asyncio.Lock) or sys._getframe(1).f_code is _EXIT  # noqa: SLF001
        if ends_block and _IN_BLOCKS in vars(self):
            _count(self, _IN_BLOCKS, -1)
        else:
            _count_in_call(self, -1)

    return wrapper


def _state_of(lock: Any) -> dict[str, Any]:
    if isinstance(lock, asyncio.Condition):
        return state_without_waiters(lock)
    state = state_after_release(lock, vars(lock).get(_IN_BLOCKS, 0) + vars(lock).get(_IN_CALLS, 0))
    return {name: value for name, value in state.items() if name not in (_IN_BLOCKS, _IN_CALLS)}


@functools.cache
def track_holds() -> None:
    """Count the holds of all locks in this process from now on. Call it before any code of an application runs."""
    cls: Any
    for cls in (asyncio.Lock, asyncio.Semaphore):
        cls.acquire = _counting_acquire(cls.acquire)
        cls.release = _counting_release(cls.release)
    # For their subclasses, and for every other pickle: a reply may contain a class whose methods use a global lock.
    for cls in (asyncio.Lock, asyncio.Semaphore, asyncio.Condition):
        cls.__getstate__ = _state_of


def _reduce(lock: Any) -> Any:
    return copyreg.__newobj__, (type(lock),), _state_of(lock)  # type: ignore[attr-defined]


REDUCERS: dict[type, Reducer] = dict.fromkeys(
    (asyncio.Lock, asyncio.Semaphore, asyncio.BoundedSemaphore, asyncio.Condition), _reduce
)
