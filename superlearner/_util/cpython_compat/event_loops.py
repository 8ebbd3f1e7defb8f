"""The private parts of asyncio."""
# ruff: noqa: SLF001

import asyncio
from collections import deque
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from functools import partial
from socket import socket
from typing import Any

Loop = asyncio.AbstractEventLoop

#: Returns this thread's running loop, or None instead of raising.
running_loop: Callable[[], Loop | None] = asyncio._get_running_loop
#: Replaces the running loop. If a task may be running, use `switch_loop`.
set_running_loop = asyncio._set_running_loop
#: The code that runs each callback of an event loop, including the steps of tasks.
CALLBACK_CODE = asyncio.Handle._run.__code__
#: The name of the timer callback that ends an `asyncio.sleep`.
SLEEP_CALLBACK = "_set_result_unless_cancelled"


def replace_wakeup(loop: Any, wake: Callable[[socket], None]) -> None:
    """Make ``call_soon_threadsafe`` wake a loop with a function that writes a null byte; only asyncio's own loops."""
    if (pipe := getattr(loop, "_csock", None)) is not None:
        loop._write_to_self = partial(wake, pipe)


def switch_loop(
    loop: Loop | None, task: asyncio.Task[Any] | None = None
) -> tuple[Loop | None, asyncio.Task[Any] | None]:
    """Replace this thread's running loop and current task; return the arguments that switch back.

    A thread has one current task, not one per loop, so the two must change together.
    """
    outer = running_loop()
    outer_task = None
    if outer is not None and (outer_task := asyncio.current_task(outer)) is not None:
        asyncio._leave_task(outer, outer_task)
    set_running_loop(loop)
    if loop is not None and task is not None:
        asyncio._enter_task(loop, task)
    return outer, outer_task


@contextmanager
def switched_loop(loop: Loop | None) -> Iterator[None]:
    """Run the block with another running loop or none, and outside of any task."""
    outer = switch_loop(loop)
    try:
        yield
    finally:
        switch_loop(*outer)


@contextmanager
def as_new_thread() -> Iterator[None]:
    """Run the block as in a new thread: it has no running event loop, and `asyncio.get_event_loop` creates none."""
    events: Any = asyncio.events
    policy = events._get_event_loop_policy()  # the public function is deprecated
    local = vars(policy._local) if hasattr(policy, "_local") else {}
    before = dict(local)
    local.update(_loop=None, _set_called=True)
    try:
        with switched_loop(None):
            yield
    finally:
        local.clear()
        local.update(before)


def allow_abandoning(task: asyncio.Task[Any]) -> None:
    """Let a task be garbage-collected while it is pending, without an error in the log."""
    task._log_destroy_pending = False  # type: ignore[attr-defined]


def scheduled_handles(loop: Loop) -> list[asyncio.Handle]:
    """Return the timers and the ready callbacks of one of asyncio's own loops; none for another kind."""
    return [*getattr(loop, "_scheduled", ()), *ready_handles(loop)]


def ready_handles(loop: Loop) -> list[asyncio.Handle]:
    """Return only its ready callbacks."""
    return list(getattr(loop, "_ready", ()))


def callback_of(handle: object) -> Any:
    """Return what an `asyncio.Handle` calls; None for another kind of handle."""
    return getattr(handle, "_callback", None)


def unbound_state(primitive: object) -> dict[str, Any]:
    """Return the attributes of a queue or an event, without its loop and its waiters."""
    state = {name: value for name, value in vars(primitive).items() if name != "_loop"}
    return state | {name: deque() for name in ("_waiters", "_getters", "_putters") if name in state}
