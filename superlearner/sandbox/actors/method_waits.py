"""Finds what an actor's running methods wait for; `superlearner.core.health.deadlocks` looks for cycles in that.

It samples at the node's pings, and only methods that were running at the previous one, so calls do no work for it.
"""

import asyncio
import logging
import weakref
from collections.abc import Hashable, Mapping
from concurrent.futures import Future
from typing import Any, NamedTuple

from superlearner._util.cpython_compat.waiting import awaited_by_task, awaited_by_thread
from superlearner.core.durability import entity_queues
from superlearner.core.health.deadlocks import Call, WaitingMethod, Waits
from superlearner.otp.lowlevel import Kernel
from superlearner.sandbox.actors.concurrent_calls import ConcurrentCalls
from superlearner.sandbox.actors.entities.waiting_entities import WaitingEntities
from superlearner.sandbox.actors.method_calls import method_frames
from superlearner.sandbox.actors.open_calls import OpenCall, OpenCalls, wakeups_of
from superlearner.sandbox.actors.server import PROCESS, ActorServer

logger = logging.getLogger(__name__)
Task = asyncio.Task[Any]


class _Running(NamedTuple):
    """A running method, timer or hook."""

    name: str
    ticket: int
    may_use_thread: bool = True
    #: The tickets of the concurrent calls that wait for its thread, or for its entity.
    blocks: tuple[int, ...] = ()


class MethodWaits:
    """Watches the actor of one host."""

    def __init__(self, kernel: Kernel, actor: ActorServer, calls: OpenCalls) -> None:
        self._process = kernel.find(PROCESS)
        self._actor = actor
        self._calls = calls
        #: What identifies the wait of each method's task at the last sample; empty if it was working.
        self._waits: dict[Task, set[Hashable]] = {}
        #: The tasks that have only waited since the sample before that: for the same replies, or on an empty queue.
        self.idle: set[Task] = set()

    def sample(self) -> Waits | None:
        """Return the methods that cannot return without replies from actors, if there are any."""
        try:
            return self._sample()
        except Exception:  # a library's own kind of task or future must not kill the host
            logger.debug("The waits of the actor's methods could not be read.", exc_info=True)
            self.idle = set()
            return None

    def _sample(self) -> Waits | None:
        before = self._waits
        running = self._running()
        self._waits = {task: set() for task in running}
        lasting = [task for task in running if task in before]
        calls = self._calls.by_future() if lasting else {}
        by_waiter = _by_waiter({future: _with_entity(future, call) for future, call in calls.items()})
        methods = []
        holds_thread = False
        for task in lasting:
            method = running[task]
            awaited = list(awaited_by_task(task, method_frames))
            if method.may_use_thread:
                awaited += awaited_by_thread(self._actor.thread.frame(), calls)
            if any(one.future in by_waiter for one in awaited) or _is_at_queue(task):
                self._waits[task] = {weakref.ref(one.future) for one in awaited}
            if needed := [
                by_waiter[one.future] for one in awaited if one.is_needed and one.future in by_waiter
            ]:
                methods.append(_waiting_method(method, needed))
                holds_thread |= method.may_use_thread
        self.idle = {task for task in lasting if before[task] and self._waits[task] == before[task]}
        if not methods:
            return None
        slots = 1 if (concurrent := self._concurrent()) is None else concurrent.limit
        if self._actor.waiting is not None:
            slots = entity_queues.MAX_WAITING
        return Waits(self._process.loop.time(), methods, is_full=len(methods) >= slots or holds_thread)

    def _concurrent(self) -> ConcurrentCalls | None:
        """Return the concurrent calls, if any is running. ``__init__`` and the hooks always run alone."""
        return self._actor.concurrent if self._actor.concurrent_calls() else None

    def _running(self) -> dict[Task, _Running]:
        if (waiting := self._actor.waiting) is not None:
            return self._running_in_shard(waiting)
        calls = self._concurrent()
        if calls is None:
            only = self._process.task
            return {} if only is None else {only: _Running(self._process.current or "", self._actor.ticket)}
        running = {}
        for task, (name, _) in calls.running.items():
            if task in calls.began:
                has_thread = calls.thread.locked() and name == calls.in_thread
                others = tuple(
                    ticket for other, ticket in calls.tickets.items() if has_thread and other is not task
                )
                running[task] = _Running(name, calls.tickets[task], has_thread, others)
        return running

    def _running_in_shard(self, waiting: WaitingEntities) -> dict[Task, _Running]:
        running = {}
        for task, (name, _) in self._actor.concurrent_calls().items():
            if (call := waiting.tasks.get(task)) is None:
                running[task] = _Running(name, self._actor.ticket)
            else:
                behind = tuple(other.request.ticket for other in waiting.queues.behind(call))
                running[task] = _Running(name, call.request.ticket, False, behind)
        return running


def _with_entity(future: Future[Any], call: OpenCall) -> OpenCall:
    """Give a call of an entity the name that its proxy has for it."""
    label: str = getattr(future, "_label", "")
    return call._replace(name=label.removesuffix("(…)")) if label else call


def _by_waiter(calls: Mapping[Future[Any], OpenCall]) -> dict[Hashable, OpenCall]:
    """Index calls by their futures, and by those on which tasks await them."""
    return {key: call for future, call in calls.items() for key in (future, *wakeups_of(future))}


def _is_at_queue(task: Task) -> bool:
    return any(frame.f_code is asyncio.Queue.get.__code__ for frame in method_frames(task.get_coro()))


def _waiting_method(method: _Running, needed: list[OpenCall]) -> WaitingMethod:
    # Of many calls of one method, the last starts last. Tickets are too large for a frame's integers.
    last = {(call.receiver, call.name): call.ticket for call in sorted(needed, key=lambda call: call.ticket)}
    calls = [Call(receiver, name, str(ticket)) for (receiver, name), ticket in last.items()]
    return WaitingMethod(method.name, str(method.ticket), calls, list(map(str, method.blocks)))
