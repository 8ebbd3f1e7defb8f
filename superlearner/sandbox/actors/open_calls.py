"""The calls that this host has made through proxies, until they have their replies. Stored calls are not among them."""

import asyncio
import threading
from collections.abc import Container
from concurrent.futures import Future
from functools import partial
from typing import Any, NamedTuple

from superlearner._util.cpython_compat.event_loops import running_loop
from superlearner._util.cpython_compat.waiting import blocks_a_thread, done_callbacks
from superlearner._util.wakeups import Wakeup
from superlearner.otp.lowlevel import AsyncRun, Process, async_run
from superlearner.sandbox.actors.timers import timers_here
from superlearner.sandbox.calls.actor_messages import Invoke, Read
from superlearner.sandbox.calls.hook_context import START_HOOK

#: The packages that add callbacks to calls for their own bookkeeping. A function of `otp` is the application's choice.
_OWN_CALLBACKS = ("superlearner._util.", "superlearner.cluster.", "superlearner.sandbox.")


class OpenCall(NamedTuple):
    """A call of a method, or the read of an attribute."""

    receiver: str
    name: str
    ticket: int
    #: Whether it may have an effect, and a restored actor would not make it again.
    may_be_lost: bool
    #: The async callback that has made it. All code of an actor has the same.
    run: AsyncRun | None


class OpenCalls:
    """The open calls of one host; any thread may add one."""

    def __init__(self) -> None:
        # Reentrant, since a finalizer may make a call at any point.
        self._lock = threading.RLock()
        self._calls: dict[Future[Any], OpenCall] = {}
        #: How many may be lost, by receiver and run. A durable reply's checkpoint has no time to count a backlog.
        self._counts: dict[tuple[str, AsyncRun | None], int] = {}
        #: How many have been added.
        self.made = 0

    def add(self, future: Future[Any], receiver: str, request: Invoke | Read, caller: Process) -> None:
        """Track a call. This runs in the calling thread, as a checkpoint may precede its sending by the event loop."""
        if isinstance(request, Invoke):
            is_repeated = caller.current == START_HOOK and _is_in_handler(caller)
            call = OpenCall(receiver, request.method, request.ticket, not is_repeated, async_run.get())
        else:
            call = OpenCall(receiver, request.attribute, request.ticket, False, None)
        with self._lock:
            self._calls[future] = call
            self.made += 1
            if call.may_be_lost:
                key = receiver, call.run
                self._counts[key] = self._counts.get(key, 0) + 1
        future.add_done_callback(self._remove)
        timers = timers_here()
        if call.may_be_lost and timers is not None and (turn := timers.own_turn()) is not None:
            turn.open_calls[future] = receiver
            future.add_done_callback(partial(_forget, turn.open_calls))

    def _remove(self, future: Future[Any]) -> None:
        with self._lock:
            call = self._calls.pop(future)
            key = call.receiver, call.run
            if call.may_be_lost and (left := self._counts.pop(key) - 1):
                self._counts[key] = left

    def __bool__(self) -> bool:
        return bool(self._calls)

    def by_future(self) -> dict[Future[Any], OpenCall]:
        """Return the calls, oldest first."""
        return self._calls.copy()

    def may_be_lost(self, unsaved: Container[AsyncRun | None]) -> dict[str, int]:
        """Return how many calls to each receiver a crash may lose, besides those of callbacks that are `unsaved`."""
        with self._lock:
            counts = self._counts.copy()
        totals: dict[str, int] = {}
        for (receiver, run), count in counts.items():
            if run not in unsaved:
                totals[receiver] = totals.get(receiver, 0) + count
        return totals

    def callbacks(self) -> list[Any]:
        """Return the callbacks of the application that replies will run, as opposed to waking a task."""
        callbacks = (callback for future in self.by_future() for callback in done_callbacks(future))
        return [one for one in callbacks if not _module_of(one).startswith((*_OWN_CALLBACKS, "asyncio."))]

    def awaited(self) -> list[OpenCall]:
        """Return the calls whose replies a task, a thread or a callback of the application is waiting for."""
        return [
            call
            for future, call in self.by_future().items()
            if wakeups_of(future) or blocks_a_thread(future) or not all(map(_is_ours, done_callbacks(future)))
        ]


def wakeups_of(future: Future[Any]) -> list[asyncio.Future[None]]:
    """Return the futures on which tasks await a call."""
    return [one.future for one in done_callbacks(future) if type(one) is Wakeup and not one.future.done()]


def _forget(calls: dict[Future[Any], str], future: Future[Any]) -> None:
    del calls[future]  # in a function of this package, so that `awaited` does not count the callback


def _is_ours(callback: Any) -> bool:
    return _module_of(callback).startswith(_OWN_CALLBACKS)


def _module_of(callback: Any) -> str:
    function = callback.func if isinstance(callback, partial) else callback
    return str(getattr(function, "__module__", ""))


def _is_in_handler(process: Process) -> bool:
    """Return False in a task that runs beside the process's current handler."""
    return running_loop() is not process.loop or asyncio.current_task() is process.task
