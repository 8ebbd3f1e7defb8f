"""Orders the tasks of one actor's steps, and keeps their outcomes until the steps have run. Nothing here is saved."""

from __future__ import annotations

import contextvars
from collections import deque
from collections.abc import Callable
from dataclasses import dataclass
from functools import partial
from typing import TYPE_CHECKING

from superlearner.core.durability.steps import TaskOrder, TaskOutcome
from superlearner.core.durability.stored_calls import TimerKey
from superlearner.errors import NotSerializable
from superlearner.otp.lowlevel import ServerProcess
from superlearner.sandbox.actors.steps.task import Task
from superlearner.sandbox.payloads.payload import dumps, dumps_error
from superlearner.sandbox.protocol.actors import ReleaseTasks, RunTask

if TYPE_CHECKING:
    from superlearner.sandbox.actors.stored_calls.outbox import Outbox

#: Seconds before a failed checkpoint is tried again.
_STORE_AGAIN = 1.0


@dataclass(slots=True, eq=False)
class PendingStep:
    """A step, until a stored checkpoint no longer has it. Its task is in the timers' table, which a reload converts."""

    key: TimerKey
    #: These three are its task's.
    id: str
    name: str
    size: int
    is_retry: bool
    outcome: TaskOutcome | None = None


class PendingSteps:
    """The steps of one host. Any thread may call the methods up to `has_pending`; only the loop the rest."""

    def __init__(self, process: ServerProcess, outbox: Outbox) -> None:
        self._process = process
        self._outbox = outbox
        self._loop = process.loop
        #: The steps whose timers are set.
        self._set: dict[TimerKey, PendingStep] = {}
        #: The steps that `pending` still lacks.
        self._added: deque[PendingStep] = deque()
        #: The steps that wait for a checkpoint to be requested: to order their tasks, and to release them.
        self._to_order: deque[PendingStep] = deque()
        self._to_release: deque[PendingStep] = deque()
        #: The steps that count as pending, by id, oldest first.
        self.pending: dict[str, PendingStep] = {}
        #: Their bytes, and how many of them are retries.
        self.size = 0
        self.retrying = 0
        #: The id of this host's newest step; empty if it has had none.
        self.newest = ""
        #: Whether a checkpoint is requested. There is one request at a time, which all steps meanwhile share.
        self._is_storing = False
        #: Whether a call of `store` is scheduled.
        self._is_store_due = False
        self._paused = True
        #: Callbacks must not inherit the context of the method that has submitted a step.
        self._context = contextvars.Context()

        #: Returns the task of a step; None if a thread has just cancelled it.
        self.task_of: Callable[[TimerKey], Task | None]
        #: Makes the timer of a step due.
        self.on_outcome: Callable[[TimerKey], None]
        #: Sends a frame to the node.
        self.write: Callable[[RunTask | ReleaseTasks], None]

    def add(self, key: TimerKey, task: Task) -> None:
        """Note a step before its timer is set, so that no checkpoint has one that the outbox does not know of."""
        step = self._set[key] = PendingStep(key, task.id, task.name, task.size, bool(task.past))
        self.newest = task.id
        self._added.append(step)

    def begin(self, key: TimerKey) -> None:
        """Order the task of a step whose timer is set, once a checkpoint with it is stored."""
        self._queue(self._to_order, self._set[key])

    def end(self, key: TimerKey) -> None:
        """If a timer that was removed is a step, release its task once a checkpoint without it is stored."""
        if (step := self._set.pop(key, None)) is not None:
            step.outcome = None
            self._queue(self._to_release, step)

    def _queue(self, queue: deque[PendingStep], step: PendingStep) -> None:
        queue.append(step)
        if not self._is_store_due:
            self._is_store_due = True
            self._loop.call_soon_threadsafe(self.store, context=self._context)

    def is_waiting(self, key: TimerKey) -> bool:
        """Return whether a timer is a step whose task has no outcome yet."""
        step = self._set.get(key)
        return step is not None and step.outcome is None

    def outcome(self, key: TimerKey) -> TaskOutcome | None:
        """Return the outcome of a step's task; None if it has none, or the timer is no step."""
        step = self._set.get(key)
        return None if step is None else step.outcome

    @property
    def has_pending(self) -> bool:
        """Whether any step is pending, also one that `take_new` has yet to count."""
        return bool(self.pending or self._added)

    def take_new(self) -> None:
        """Count the steps that were added."""
        for step in _take_all(self._added):
            self.pending[step.id] = step
            self.size += step.size
            self.retrying += step.is_retry

    def pause(self, paused: bool) -> None:
        """Order tasks only while the timers may run: a reload that is expected may be about to fix a function."""
        self._paused = paused
        self.store()

    def store(self) -> None:
        """Request a checkpoint that has the new steps, and lacks those that have ended."""
        self._is_store_due = False
        if not self.newest or not self._outbox.is_created:
            return
        changes = self._process.kernel.in_place
        with changes.lock:
            if changes.excludes_checkpoint:  # one request for all of the method's steps
                changes.postpone(self, partial(self._context.copy().run, self.store))
                return
            self._outbox.take_new()
        if self._paused or self._is_storing or not (self._to_order or self._to_release):
            return

        then = partial(self._on_stored, _take_all(self._to_order), _take_all(self._to_release))
        self._is_storing = True
        if self._outbox.store_then is None:  # a reload has taken the actor's durability away
            self._loop.call_soon(then, True)
        else:
            self._outbox.store_then(then)

    def _on_stored(self, new: list[PendingStep], ended: list[PendingStep], is_stored: bool) -> None:
        self._is_storing = False
        if not is_stored or self._paused:
            self._to_order.extendleft(reversed(new))
            self._to_release.extend(ended)
            self._loop.call_later(_STORE_AGAIN, self.store, context=self._context)
            return

        self.take_new()
        for step in new:
            self._order(step)
        for step in ended:
            del self.pending[step.id]
            self.size -= step.size
            self.retrying -= step.is_retry
        if ended:
            self.write(ReleaseTasks(ids=[step.id for step in ended]))
            self._outbox.report()
        self.store()

    def _order(self, step: PendingStep) -> None:
        if self._set.get(step.key) is not step or (task := self.task_of(step.key)) is None:
            return  # it was cancelled
        try:
            work = dumps((task.fn, task.args), "the step")
        except NotSerializable as error:
            self.finish(step.id, TaskOutcome(is_error=True, body=dumps_error(error)))
        else:
            self.write(RunTask(order=TaskOrder(task.id, work, task.retries, task.priority, task.resources)))

    def finish(self, id: str, outcome: TaskOutcome) -> None:
        """Handle the outcome of a task."""
        step = self.pending.get(id)
        if step is not None and self._set.get(step.key) is step:
            step.outcome = outcome
            self.on_outcome(step.key)


def _take_all(queue: deque[PendingStep]) -> list[PendingStep]:
    return [queue.popleft() for _ in range(len(queue))]  # a thread may keep adding more
