"""An actor as the sender of stored calls; see `superlearner.core.durability.stored_calls`.

As with timers, any thread may store a call, even while a checkpoint is being taken. So it only queues the call, and the
event loop numbers it and adds it to the table.
"""

import asyncio
import contextvars
import heapq
import time
import uuid
from collections import deque
from collections.abc import Callable
from functools import partial
from typing import Any, NamedTuple

from superlearner._util.stored_names import stored_as
from superlearner.core.durability import stored_calls
from superlearner.core.durability.failed_calls import FailedRecord, Past
from superlearner.core.durability.stored_calls import NO_CALL, SILENCE, Attempt, Dropped, TimerKey
from superlearner.core.health.deliveries import OutboxStatus
from superlearner.errors import NotSerializable, Overloaded
from superlearner.otp.lowlevel import ServerProcess
from superlearner.pickling.conversion.conversion import Conversion
from superlearner.pickling.objects.durable_dict import DurableDict, peek
from superlearner.sandbox.actors.held_actors import Reference, held_actors
from superlearner.sandbox.actors.stored_calls.courier import Courier
from superlearner.sandbox.actors.stored_calls.failed_calls import FailedTable, FailingCall, Table
from superlearner.sandbox.actors.stored_calls.failures import Failures
from superlearner.sandbox.actors.stored_calls.pending_steps import PendingSteps
from superlearner.sandbox.actors.stored_calls.stored_arguments import converted, has_code
from superlearner.sandbox.calls.actor_messages import Delivery, Invoke, MethodResult
from superlearner.sandbox.calls.call_texts import entities_of
from superlearner.sandbox.payloads.parcel import LARGE, Parcel
from superlearner.sandbox.payloads.payload import dumps_error

__name__ = stored_as("sandbox.host.outbox")

#: Seconds before a failed checkpoint is tried again.
_STORE_AGAIN = 1.0
#: Seconds that a reload waits for the receivers to return its queued calls.
_RETURN_TIMEOUT = 2.0
_NOT_STORED = "the sender's checkpoint cannot be stored"
#: The number of receivers that the alert about overdue calls names.
_MAX_OVERDUE = 5


class Entry(NamedTuple):
    """A pending call. Checkpoints have it as a plain tuple, which may lack the last fields."""

    receiver: str
    method: str
    #: ``(args, kwargs)``, serialised.
    arguments: bytes
    #: The Unix time at which it was stored.
    stored_at: float
    timer: TimerKey | None = None
    #: Of a retry: the actor that first made the call, and the call's `Past`.
    source: str | None = None
    past: tuple[Any, ...] = ()


class WithOutbox(NamedTuple):
    """The checkpointed form of an actor that has ever sent or received a stored call."""

    object: Any
    #: Identifies it to receivers. Its name would not: an actor that replaces it may begin with lower numbers.
    id: str
    #: Its pending calls by number, oldest first.
    calls: DurableDict[int, tuple[Any, ...]]
    #: The number of the last call of each sender, by id. Nothing expires, as a sender may be down for any time.
    #: Under keys of their own, `Inbox` also has the latest timer of each sender of delayed calls, and calls to skip.
    received: DurableDict[str, Any]
    #: Its timers up to this number were revived by ``restore``.
    revived: int = 0
    failed: Table | None = None
    #: See `OutboxStatus.is_self_contained`.
    is_self_contained: bool = False


class Outbox:
    """The calls of one sender. Any thread may call `add`, `delay` and `cancel_failed`; only the loop the rest."""

    def __init__(self, process: ServerProcess) -> None:
        self._process = process
        self._loop = process.loop
        self._now: Callable[[], float] = getattr(process.loop, "unix_time", time.time)
        #: Empty until the first stored call, which also creates the table: other actors do not pay for one.
        self.id = ""
        self._calls: DurableDict[int, tuple[Any, ...]]
        self._is_self_contained = True
        #: They are saved as timers. The outbox only counts them, in its status and its limits.
        self.steps = PendingSteps(process, self)
        self.revived = 0
        self.failures = Failures(process, self._now, self._prepare_to_keep, self.report)
        #: The number of the pending retry of each failed timer.
        self._retries: dict[TimerKey, int] = {}
        #: The number of pending calls that are retries.
        self._retrying = 0
        #: The cancelled timers whose failed calls and retries the tables may still have.
        self._cancelled: deque[TimerKey] = deque()
        #: The receivers of the pending calls that the latest reload has converted.
        self._converted_for: set[str] = set()
        #: The calls that the table still lacks. A reference keeps an unnamed receiver alive.
        self._new: deque[tuple[Entry, Reference]] = deque()
        #: The receivers of the calls that wait for a timer, by the timer's key.
        self.delayed: dict[TimerKey, Reference] = {}
        #: A heap of those keys, including some removed ones, and the keys that it still lacks.
        self._deadlines: list[TimerKey] = []
        self._new_deadlines: deque[TimerKey] = deque()
        self._couriers: dict[str, Courier] = {}
        #: The newest call that is in the table, that a checkpoint was requested for, and that is in a stored one.
        self._newest = self._requested = self._stored = NO_CALL
        #: The couriers with calls that are not stored yet.
        self._waiting: dict[str, Courier] = {}
        self._store_failed = False
        self._is_store_due = self._is_report_due = False
        #: The receivers that had overdue calls at the last check.
        self._overdue: list[str] = []
        #: How many calls have left the table, and how many of those a stored checkpoint is known to lack.
        self._removed = self._removed_saved = 0
        self._is_saving_answers = False
        self._size = 0
        self.is_full = False
        #: Whether the actor's object exists, and its creation can no longer fail.
        self.is_created = False
        self._paused = True
        self._next_check: asyncio.TimerHandle | None = None
        self._reported: OutboxStatus | None = None
        #: Callbacks must not inherit the context of the method or hook that has stored a call.
        self._context = contextvars.Context()

        #: Takes a checkpoint, and tells its argument whether that is stored. None unless the sandbox is durable.
        self.store_then: Callable[[Callable[[bool], None]], None] | None = None
        #: Sends the status to the node.
        self.on_status: Callable[[OutboxStatus], None] | None = None
        #: Called after a change that the next periodic checkpoint should save.
        self.on_change: Callable[[], None] = lambda: None
        #: Sets a failed step again; raises `NotSerializable` if it does not load.
        self.retry_step: Callable[[FailedRecord], None]

    @property
    def in_use(self) -> bool:
        """Whether the actor has ever sent or received a stored call."""
        return bool(self.id)

    @property
    def is_durable(self) -> bool:
        """Whether the actor can receive stored calls, and hold failed ones."""
        return self.store_then is not None

    @property
    def name(self) -> str:
        """The name of the actor."""
        return str(self._process.kernel.sandbox)

    @property
    def failed(self) -> FailedTable:
        """The failed calls that the actor holds."""
        return self.failures.table

    def begin_use(self) -> None:
        """Have checkpoints include the stored calls from now on."""
        self._is_self_contained = False
        self._ensure_id()

    def _ensure_id(self) -> None:
        if not self.id:
            self.id = uuid.uuid4().hex
            self._calls = DurableDict()

    def is_own(self, call: Delivery) -> bool:
        """Return whether this actor has sent a call to itself."""
        return call.sender == self.id

    # -- Storing

    def add(
        self,
        receiver: str,
        method: str,
        arguments: bytes,
        timer: TimerKey | None = None,
        source: str | None = None,
        past: tuple[Any, ...] = (),
    ) -> None:
        """Store a call; see `Entry`."""
        entry = Entry(receiver, method, arguments, self._now(), timer, source, past)
        self._new.append((entry, held_actors.reference(receiver)))
        if not self._is_store_due:  # waking the loop costs as much as a small call, so once for a batch
            self._is_store_due = True
            self._loop.call_soon_threadsafe(self._on_added, context=self._context)

    def _on_added(self) -> None:
        self._is_store_due = False  # first, or a call that a thread adds meanwhile could be missed
        self._store()

    def delay(self, timer: TimerKey, receiver: str) -> None:
        """Record that a timer will store a call."""
        self.delayed[timer] = held_actors.reference(receiver)
        self._new_deadlines.append(timer)

    def created(self) -> None:
        """Allow sending once the current handler has returned: only then is the new object in the checkpoints."""

        def allow(_: object) -> None:
            self.is_created = True
            self._store()
            self.steps.store()

        assert self._process.task is not None
        self._process.task.add_done_callback(allow, context=self._context)

    def take_new(self) -> None:
        """Add the queued calls to the table, count the new steps, and apply the queued cancellations."""
        if self._new or self.delayed:
            self.begin_use()
        if self.steps.newest:
            self._ensure_id()
            self.steps.take_new()
            self._resize(0)
        for _ in range(len(self._new)):  # a thread may keep adding more
            entry, _reference = self._new.popleft()
            first = stored_calls.first_number(self._process.kernel.epoch, self._process.pid.serial)
            number = max(first, self._newest + 1)
            self._calls[number] = tuple(entry)
            self._enqueue(number, entry)
        self._take_cancelled()
        if self._deadlines or self._new_deadlines:
            self.update_deadlines()
        # Before the checkpoint: the node must know of a call before the sender of its cause gets an answer.
        self.report()

    def update_deadlines(self) -> None:
        """Find the first delay to end. Call it between methods, so that a call stays due until it is pending."""
        for _ in range(len(self._new_deadlines)):
            heapq.heappush(self._deadlines, self._new_deadlines.popleft())
        if len(self._deadlines) > 2 * len(self.delayed):
            self._deadlines = sorted(self.delayed.copy())
        while self._deadlines and self._deadlines[0] not in self.delayed:
            heapq.heappop(self._deadlines)

    def _entry(self, number: int) -> Entry:
        return Entry(*peek(self._calls, number))

    def _enqueue(self, number: int, entry: Entry) -> None:
        receiver = entry.receiver
        if receiver not in self._couriers:
            self._couriers[receiver] = Courier(self._process, receiver, self._request, self._settle)
        courier = self._waiting[receiver] = self._couriers[receiver]
        courier.lane.pending.append(number)
        self._newest = number
        self._retrying += bool(entry.past)
        if entry.past and (timer := Past(*entry.past).timer) is not None:
            self._retries[timer] = number
        self._resize(len(entry.arguments))
        if self._next_check is None:
            self._next_check = self._loop.call_later(SILENCE, self._check, context=self._context)

    @property
    def _count(self) -> int:
        return len(self._calls) + len(self.steps.pending)

    def _resize(self, change: int) -> None:
        self._size += change
        self.is_full = stored_calls.is_full(self._count, self._size + self.steps.size)

    def _store(self) -> None:
        """Request a checkpoint with the newest calls."""
        if not self.is_created or not (self._new or self._newest > self._requested):
            return
        changes = self._process.kernel.in_place
        with changes.lock:
            if changes.excludes_checkpoint:  # one request for all of the method's calls
                changes.postpone(self, partial(self._context.copy().run, self._store))
                return
            self.take_new()
        if not self._paused and self.store_then is not None:
            self._requested = self._newest
            self.store_then(partial(self._on_stored, self._newest))

    def _on_stored(self, newest: int, is_stored: bool) -> None:
        self._store_failed = not is_stored
        if is_stored:
            self._stored = max(self._stored, newest)
            waiting = self._waiting
            self._waiting = {
                name: one for name, one in waiting.items() if one.lane.pending[-1] > self._stored
            }
            for courier in waiting.values():
                self._send(courier)
        elif newest == self._requested:
            self._requested = self._stored
            self._loop.call_later(_STORE_AGAIN, self._store)
        self.report()

    # -- Sending

    def pause(self, paused: bool) -> None:
        """Send only while this instance serves the sandbox. A stop waits for no call: the next host sends it again."""
        self._paused = paused
        for courier in self._couriers.values():
            if paused:
                courier.recall()
            else:
                self._send(courier)
        self._store()

    def _send(self, courier: Courier) -> None:
        if not self._paused and not courier.unsaved_drops:
            courier.send(self._stored)

    def _request(self, attempt: Attempt) -> Invoke:
        receiver, method, arguments, _, timer, source, past = self._entry(attempt.number)
        payload = arguments if len(arguments) < LARGE else Parcel.of([arguments], [])
        call = Delivery(source or self.name, self.id, attempt.number, attempt.after, payload, past=past)
        if deaths := self._couriers[receiver].lane.deaths(attempt.number):
            call = call._replace(deaths=deaths)
        if timer:
            call = call._replace(timer=timer, revived=self.revived)
        # The same for every attempt, so that a replay can match them.
        ticket = int(self.id, 16) + attempt.number
        return Invoke(method, call, ticket)  # type: ignore[arg-type] # see `invoke`

    def _settle(self, courier: Courier, answered: list[int], dropped: Dropped | None) -> None:
        """Remove the calls that a courier is done with, if any, and send what is due."""
        if dropped is not None:
            self._keep_dropped(courier.receiver, dropped)
        for number in answered if dropped is None else dropped.numbers:
            entry = Entry(*self._calls.pop(number))
            self._resize(-len(entry.arguments))
            self._retrying -= bool(entry.past)
            if entry.past and (timer := Past(*entry.past).timer) and self._retries.get(timer) == number:
                del self._retries[timer]
            self._removed += 1
            self.on_change()  # no hurry: after a crash, the receiver recognises the repeat
        if dropped is not None:
            courier.unsaved_drops += 1
            self._save_drop(courier)

        if courier.lane.pending:
            self._send(courier)
        else:
            courier.recall()
            del self._couriers[courier.receiver]
            self._waiting.pop(courier.receiver, None)
        if not self._is_report_due:  # after the other answers that have arrived with this one
            self._is_report_due = True
            self._loop.call_soon(self._report_answers)

    def _report_answers(self) -> None:
        self._is_report_due = False
        self.report()

    def _save_drop(self, courier: Courier) -> None:
        """Store that calls were dropped, and only then send the later ones.

        A crash before that makes them pending again. Had a later call run, the receiver would take them for duplicates.
        """

        def finish(is_stored: bool) -> None:
            if is_stored:
                courier.unsaved_drops -= 1
                self._send(courier)
            else:
                self._loop.call_later(_STORE_AGAIN, self._save_drop, courier)

        assert self.store_then is not None
        self.store_then(finish)

    def save_answers(self) -> None:
        """Take a checkpoint without the answered calls; only on request, as it would double the cost of a call."""
        removed = self._removed

        def finish(is_stored: bool) -> None:
            self._is_saving_answers = False
            if is_stored:
                self._removed_saved = removed
                self.report()

        if self.store_then is not None and not (self._paused or self._is_saving_answers):
            self._is_saving_answers = True
            self.store_then(finish)

    def _keep_dropped(self, receiver: str, dropped: Dropped) -> None:
        entries = [self._entry(number) for number in dropped.numbers]
        calls = [
            FailingCall(entry.source or self.name, receiver, entry.method, entry.arguments, Past(*entry.past))
            for entry in entries
        ]
        self.failures.keep_dropped(calls, _name_of(entries[0]), dropped.reason)

    def _check(self) -> None:
        self._next_check = self._loop.call_later(SILENCE, self._check) if self._couriers else None
        for courier in self._couriers.values():
            courier.inquire_if_silent(self.id)
        now = self._loop.time()
        self._overdue = [name for name, courier in self._couriers.items() if courier.lane.is_overdue(now)]
        self.report()

    def report(self) -> None:
        """Send the status to the node if it has changed."""
        if self.id and self.on_status is not None and (status := self._status()) != self._reported:
            self._reported = status
            self.on_status(status)

    def _status(self) -> OutboxStatus:
        status = OutboxStatus(
            self._count,
            len(self.delayed),
            str(self._newest),
            failed=len(self.failed),
            newest_failed=self.failed.newest,
            retrying=self._retrying + self.steps.retrying,
            steps=len(self.steps.pending),
            newest_step=self.steps.newest,
            is_self_contained=self._is_self_contained,
        )
        if (step := next(iter(self.steps.pending.values()), None)) is not None:  # a stored call comes first
            status = status._replace(oldest=step.name, stored_at=step.key[0])
        if not self._calls:
            due_at = self._deadlines[0][0] if self._deadlines else None
            return status._replace(unsaved=self._removed > self._removed_saved, due_at=due_at)
        oldest = self._lane_status(self._entry(next(iter(self._calls))).receiver)
        overdue = [
            self._lane_status(name).describe()
            for name in self._overdue[:_MAX_OVERDUE]
            if name in self._couriers and self._couriers[name].lane.is_overdue(self._loop.time())
        ]
        return status._replace(
            oldest=oldest.oldest, stored_at=oldest.stored_at, error=oldest.error, overdue="; ".join(overdue)
        )

    def _lane_status(self, receiver: str) -> OutboxStatus:
        """Return the status of the pending calls to one receiver."""
        lane = self._couriers[receiver].lane
        first = self._entry(lane.pending[0])
        error = lane.error or (_NOT_STORED if self._store_failed else "")
        return OutboxStatus(len(lane.pending), oldest=_name_of(first), stored_at=first.stored_at, error=error)

    @property
    def has_pending(self) -> bool:
        """Whether any call has yet to be delivered, other than those that wait for a timer."""
        return bool(self._new or self._couriers)

    def waits_for(self, actor: str | None) -> bool:
        """Return whether calls to an actor are pending."""
        return actor in self._couriers

    def overloaded(self) -> MethodResult:
        """Return the reply to an ordinary call while the outbox `is_full`."""
        limit = stored_calls.limit_at(self._count)
        error = Overloaded(
            self.name, f"it has {self._status().describe()}, which exceeds the limit of {limit}"
        )
        if_stuck = ", or once that receiver is back" if self._calls else ""
        error.advice = f"The call was not executed. Retry after wait_for_deliveries(){if_stuck}."
        return "refused", dumps_error(error)

    # -- Failed calls

    def _prepare_to_keep(self) -> None:
        self._ensure_id()
        self._take_cancelled()  # first: a timer that has cancelled itself, and then raised, is kept

    def cancel_failed(self, timer: TimerKey) -> None:
        """Discard the failed call of a timer, and keep its pending retry from running, if it has either."""
        if self.id:
            self._cancelled.append(timer)
            self._loop.call_soon_threadsafe(self._take_cancelled, context=self._context)

    def _take_cancelled(self) -> None:
        """Apply the queued cancellations. `saved` does so too, so each is stored with the call that made it."""
        has_changed = False
        for _ in range(len(self._cancelled)):  # a thread may keep adding more
            timer = self._cancelled.popleft()
            if self.failed.take_timer(timer) is not None:
                has_changed = True
            if (number := self._retries.pop(timer, None)) is not None:
                # It stays pending, since it may be in flight, and the later calls would see a gap without it.
                entry = self._entry(number)
                past = Past(*entry.past)._replace(is_cancelled=True)
                self._calls[number] = tuple(entry._replace(past=tuple(past)))
                has_changed = True
        if has_changed:
            self.on_change()
            self.report()

    def is_cancelled(self, number: int) -> bool:
        """Return whether a call of this actor to itself is the retry of a timer that was cancelled since."""
        self._take_cancelled()
        return number in self._calls and Past(*self._entry(number).past).is_cancelled

    def settle_failed(self, ids: list[str], *, retry: bool) -> list[str]:
        """Retry or discard failed calls, and return the ids of those that were kept.

        A retry leaves one table and enters the other in one step, so every checkpoint has the call exactly once.
        """
        self._take_cancelled()  # first: a step's retry would no longer be found by its cancellation
        records = [record for id in ids if (record := self.failed.take(id)) is not None]
        if retry and (misfits := [misfit for record in records if (misfit := self._retry(record))]):
            self.failures.keep_misfits(misfits)
        if records:
            self.take_new()
            self.on_change()
        return [record.id for record in records]

    def _retry(self, record: FailedRecord) -> FailedRecord | None:
        """Retry a call; return it, with the reason, if it does not fit the actor's code."""
        if record.misfit:
            return record
        if not Past(*record.past).step:
            self.add(record.receiver, record.method, record.arguments, source=record.sender, past=record.past)
            return None
        try:
            self.retry_step(record)
        except NotSerializable as error:
            return record._replace(misfit=error.what())
        return None

    # -- Checkpoints and reloads

    @property
    def needs_saving(self) -> bool:
        """Whether it is in use, or will be once it has taken the queued calls."""
        return bool(self.id or self._new or self.delayed or self.steps.newest)

    def saved(self, state: Any, received: DurableDict[str, Any]) -> WithOutbox:
        """Return the checkpointed form of `state`."""
        self._ensure_id()
        self.take_new()
        return WithOutbox(
            state, self.id, self._calls, received, self.revived, self.failed.table, self._is_self_contained
        )

    def restore(self, saved: WithOutbox) -> None:
        """Undo `saved`. The calls wait for a new checkpoint, since this one may exist only on this node."""
        _, self.id, self._calls, _, self.revived, failed, self._is_self_contained = saved
        self.failures.table = FailedTable(failed)
        for number in self._calls:
            self._enqueue(number, self._entry(number))

    def _pending_arguments(self) -> dict[int, bytes]:
        return {number: self._entry(number).arguments for number in self._calls} if self.id else {}

    def has_pending_code(self) -> bool:
        """Return whether the arguments of a pending call contain a class or a function."""
        return any(map(has_code, self._pending_arguments().values()))

    def arguments(self) -> list[bytes]:
        """Return the arguments of the pending and the failed calls."""
        return [*self._pending_arguments().values(), *self.failed.arguments().values()]

    def convert(self, conversion: Conversion, return_own: Callable[[], None]) -> None:
        """Convert those arguments to the classes of a reload; `return_own` takes back its queued calls to itself."""
        self.take_new()
        if not self.is_durable:
            return
        pending = self._pending_arguments()
        new = converted(pending, conversion)
        self._converted_for = {self._entry(number).receiver for number in new}
        self._replace_arguments(new)
        conversion.on_undo.append(partial(self._replace_arguments, {key: pending[key] for key in new}))

        if self.name in self._converted_for:  # now, since they would run as soon as it resumes
            return_own()

        self.failed.convert(conversion)

    async def recall_converted(self) -> None:
        """After a reload, have the receivers return the calls that wait there with their old arguments."""
        couriers = [courier for name, courier in self._couriers.items() if name in self._converted_for]
        if requests := [courier.ask_to_return(self.id) for courier in couriers]:
            await asyncio.wait(requests, timeout=_RETURN_TIMEOUT)

    def _replace_arguments(self, pickles: dict[int, bytes]) -> None:
        for number, arguments in pickles.items():
            if number in self._calls:
                before = self._entry(number)
                self._calls[number] = tuple(before._replace(arguments=arguments))
                self._resize(len(arguments) - len(before.arguments))


def _name_of(call: Entry) -> str:
    """Return the method of a call, after its actor or its entity."""
    entities = entities_of(
        call.arguments if len(call.arguments) < LARGE else None
    )  # it is read for each status
    return entities.method(call.method) if entities.receiver else f"{call.receiver}.{call.method}"
