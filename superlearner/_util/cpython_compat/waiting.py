"""What a task or a thread is waiting for, read from the private parts of asyncio and `concurrent.futures`."""
# ruff: noqa: SLF001

import asyncio
import inspect
import threading
from collections.abc import Callable, Iterable, Iterator
from types import FrameType
from typing import Any, NamedTuple

#: Yields the frames of a coroutine and of those that it awaits.
FramesOf = Callable[[Any], Iterable[FrameType]]
#: The callbacks that `asyncio.wrap_future` and `asyncio.shield` add to their futures, and their names for the original.
_WRAPPERS = {"_chain_future": "source", "shield": "inner"}


class Awaited(NamedTuple):
    """A task or a future of either kind that is being waited for."""

    future: Any
    #: False if a ``timeout`` argument, or another future, can end the wait without it.
    is_needed: bool


def awaited_by_task(task: asyncio.Task[Any], frames_of: FramesOf) -> Iterator[Awaited]:
    """Yield a task, and every unfinished task and future that it waits for, directly or through the others."""
    seen = set()
    stack = [Awaited(task, True)]
    while stack:
        future, is_needed = stack.pop()
        if future is None or future.done() or (future, is_needed) in seen:
            continue
        seen.add((future, is_needed))
        if isinstance(future, asyncio.Task):
            parts, needs_all = _parts_of_task(future, frames_of)
            is_needed = is_needed and needs_all
        else:
            parts = _parts_of_future(future)
        yield Awaited(future, is_needed)
        stack += (Awaited(part, is_needed) for part in parts)


def _parts_of_task(task: Any, frames_of: FramesOf) -> tuple[list[Any], bool]:
    if task._fut_waiter is None:  # it is about to run, perhaps for the first time
        return [], True
    parts = [task._fut_waiter]
    needs_all = True
    for frame in frames_of(task.get_coro()):
        if frame.f_code is asyncio.TaskGroup.__aexit__.__code__:
            parts += frame.f_locals["self"]._tasks
        elif frame.f_code is asyncio.wait_for.__code__:
            needs_all &= frame.f_locals["timeout"] is None
        elif frame.f_code is asyncio.wait.__code__:
            variables = frame.f_locals
            parts += variables["fs"]
            has_no_choice = variables["return_when"] == asyncio.ALL_COMPLETED or len(variables["fs"]) == 1
            needs_all &= has_no_choice and variables["timeout"] is None
    return parts, needs_all


def _parts_of_future(future: Any) -> list[Any]:
    parts = list(getattr(future, "_children", ()))  # of `asyncio.gather`
    for callback, _context in getattr(future, "_callbacks", None) or ():
        if inspect.isfunction(callback) and str(callback.__module__).startswith("asyncio."):
            name = _WRAPPERS.get(callback.__qualname__.partition(".")[0], "")
            parts.append(inspect.getclosurevars(callback).nonlocals.get(name))
    return parts


def awaited_by_thread(innermost: FrameType | None, futures: Iterable[Any]) -> list[Awaited]:
    """Return those of the `concurrent.futures` futures that a thread is blocked on, given its innermost frame."""
    if innermost is None or innermost.f_code is not threading.Condition.wait.__code__:
        return []
    variables = innermost.f_locals
    condition = variables.get("self")
    found = []
    needs_all = False
    for future in futures:
        waiters = [waiter for waiter in list(future._waiters) if waiter.event._cond is condition]
        if waiters or future._condition is condition:
            found.append(future)
        needs_all |= any(getattr(waiter, "stop_on_exception", None) is False for waiter in waiters)
    is_needed = variables.get("timeout") is None and (needs_all or len(found) == 1)
    return [Awaited(future, is_needed) for future in found]


def blocks_a_thread(future: Any) -> bool:
    """Return whether any thread is waiting for a `concurrent.futures.Future`."""
    return bool(future._waiters or future._condition._waiters)


def done_callbacks(future: Any) -> list[Callable[..., object]]:
    """Return the callbacks of an unfinished `concurrent.futures.Future`."""
    return list(future._done_callbacks)
