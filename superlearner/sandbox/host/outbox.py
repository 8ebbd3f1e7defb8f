"""The stored calls of one actor, as a sender and as a receiver; see `superlearner.core.durability.stored_calls`.

As with timers, any thread may store a call, even while a checkpoint is being taken. So it only queues the call, and the
event loop numbers it and adds it to the table.
"""

from __future__ import annotations

import asyncio
import contextvars
import heapq
import sys
import time
import traceback
import uuid
from collections import deque
from collections.abc import Callable
from functools import partial
from typing import Any, NamedTuple

from superlearner.core.durability import stored_calls
from superlearner.core.durability.stored_calls import NO_CALL, SILENCE, Attempt, Dropped, TimerKey
from superlearner.core.health.deliveries import OutboxStatus, count_calls
from superlearner.errors import Overloaded, SuperlearnerError
from superlearner.otp.lowlevel import CALL, Conversion, DurableDict, ServerProcess, peek, without_stamp
from superlearner.otp.messages import one_line
from superlearner.sandbox.host.actor_messages import Delivery, Invoke, MethodResult
from superlearner.sandbox.host.courier import Courier
from superlearner.sandbox.host.held_actors import Reference, held_actors
from superlearner.sandbox.host.stored_arguments import call_text, serialize
from superlearner.sandbox.pickling.parcel import LARGE, Parcel
from superlearner.sandbox.pickling.payload import dumps_error, has_local_code, loads

#: A call's receiver, method, serialised arguments, the Unix time at which it was stored, and its timer if it had one.
Entry = tuple[str, str, bytes, float, *tuple[TimerKey, ...]]
#: Seconds before a failed checkpoint is tried again.
_STORE_AGAIN = 1.0
#: Maximum number of calls that are listed in the log when they are dropped together.
_MAX_LOGGED = 100
_NOT_STORED = "the sender's checkpoint cannot be stored"
_NO_REFUND = (
    "Later calls continue, and nothing is undone in the sender. This actor's log has the call: repeat it, or "
    "compensate for it."
)


class WithOutbox(NamedTuple):
    """The checkpointed form of an actor that has ever sent or received a stored call."""

    object: Any
    #: Identifies it to receivers. Its name would not: an actor that replaces it may begin with lower numbers.
    id: str
    #: Its pending calls by number, oldest first.
    calls: DurableDict[int, Entry]
    #: The number of the last call of each sender, by id. Nothing expires, as a sender may be down for any time.
    #: Under `_timer_slot`, also the latest timer of each sender of delayed calls.
    received: DurableDict[str, Any]
    #: Its timers up to this number were revived by ``restore``.
    revived: int = 0


class Outbox:
    """The stored calls of one actor. Any thread may call `add` and `delay`, but only the event loop the rest."""

    def __init__(self, process: ServerProcess) -> None:
        self._process = process
        self._loop = process.loop
        self._now: Callable[[], float] = getattr(process.loop, "unix_time", time.time)
        #: Empty until the first stored call, which also creates the tables: other actors do not pay for them.
        self._id = ""
        self._calls: DurableDict[int, Entry]
        self._received: DurableDict[str, Any]
        self.revived = 0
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
        #: The id of the sender whose call is running.
        self._running: str | None = None

        #: Takes a checkpoint, and tells its argument whether that is stored. None unless the sandbox is durable.
        self.store_then: Callable[[Callable[[bool], None]], None] | None = None
        #: Sends the status to the node.
        self.on_status: Callable[[OutboxStatus], None] | None = None
        #: Called after a change that the next periodic checkpoint should save.
        self.on_change: Callable[[], None] = lambda: None

    @property
    def in_use(self) -> bool:
        """Whether the actor has ever sent or received a stored call."""
        return bool(self._id)

    def _begin_use(self) -> None:
        if not self._id:
            self._id = uuid.uuid4().hex
            self._calls = DurableDict()
            self._received = DurableDict()

    # -- Storing

    def add(self, receiver: str, method: str, arguments: bytes, *timer: TimerKey) -> None:
        """Store a call; a delayed one comes with its timer."""
        self._new.append(
            ((receiver, method, arguments, self._now(), *timer), held_actors.reference(receiver))
        )
        self._loop.call_soon_threadsafe(self._store, context=self._context)

    def delay(self, timer: TimerKey, receiver: str) -> None:
        """Record that a timer will store a call."""
        self.delayed[timer] = held_actors.reference(receiver)
        self._new_deadlines.append(timer)

    def created(self) -> None:
        """Allow sending once the current handler has returned: only then is the new object in the checkpoints."""

        def allow(_: object) -> None:
            self.is_created = True
            self._store()

        assert self._process.task is not None
        self._process.task.add_done_callback(allow, context=self._context)

    def _take_new(self) -> None:
        """Add the queued calls to the table."""
        if self._new or self.delayed:
            self._begin_use()
        for _ in range(len(self._new)):  # a thread may keep adding more
            entry, _reference = self._new.popleft()
            first = stored_calls.first_number(self._process.kernel.epoch, self._process.pid.serial)
            number = max(first, self._newest + 1)
            self._calls[number] = entry
            self._enqueue(number, entry)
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

    def _enqueue(self, number: int, entry: Entry) -> None:
        receiver, _, arguments, *_ = entry
        if receiver not in self._couriers:
            self._couriers[receiver] = Courier(self._process, receiver, self._request, self._settle)
        courier = self._waiting[receiver] = self._couriers[receiver]
        courier.lane.pending.append(number)
        self._newest = number
        self._resize(len(arguments))
        if self._next_check is None:
            self._next_check = self._loop.call_later(SILENCE, self._check, context=self._context)

    def _resize(self, change: int) -> None:
        self._size += change
        self.is_full = stored_calls.is_full(len(self._calls), self._size)

    def _store(self) -> None:
        """Request a checkpoint with the newest calls."""
        if not self.is_created or not (self._new or self._newest > self._requested):
            return
        if self._process.kernel.in_place:  # one request for all of the method's calls
            self._process.kernel.in_place.postpone(self, partial(self._context.copy().run, self._store))
            return
        self._take_new()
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
        if not self._paused:
            courier.send(self._stored)

    def _request(self, attempt: Attempt) -> Invoke:
        _, method, arguments, _, *timer = peek(self._calls, attempt.number)
        payload = arguments if len(arguments) < LARGE else Parcel.of([arguments], [])
        call = Delivery(self._process.kernel.sandbox, self._id, attempt.number, attempt.after, payload)
        if timer:
            call = call._replace(timer=timer[0], revived=self.revived)
        # The same for every attempt, so that a replay can match them.
        ticket = int(self._id, 16) + attempt.number
        return Invoke(method, call, ticket)  # type: ignore[arg-type] # see `invoke`

    def _settle(self, courier: Courier, answered: list[int], dropped: Dropped | None) -> None:
        """Remove the calls that a courier is done with, if any, and send what is due."""
        if dropped is not None:
            self._report_dropped(courier.receiver, dropped)
        for number in answered if dropped is None else dropped.numbers:
            _, _, arguments, *_ = self._calls.pop(number)
            self._resize(-len(arguments))
            self._removed += 1
            self.on_change()  # no hurry: after a crash, the receiver recognises the repeat
        if dropped is not None and self.store_then is not None:
            self.store_then(lambda _: None)  # the user may now compensate for them, so they must not return

        if courier.lane.pending:
            self._send(courier)
        else:
            courier.recall()
            del self._couriers[courier.receiver]
            self._waiting.pop(courier.receiver, None)
        self._loop.call_soon(self.report)  # after the other answers that have arrived with this one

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

    def _report_dropped(self, receiver: str, dropped: Dropped) -> None:
        for number in dropped.numbers[:_MAX_LOGGED]:
            _, method, arguments, *_ = peek(self._calls, number)
            sys.stderr.write(f"Dropped the stored call {receiver}.{call_text(method, arguments)}\n")
        if (more := len(dropped.numbers) - _MAX_LOGGED) > 0:
            sys.stderr.write(f"... and {more:,} more\n")
        self._alert(f"it dropped {count_calls(len(dropped.numbers))} to {receiver!r}, as {dropped.reason}")

    def _alert(self, reason: str) -> None:
        self._process.kernel.record("state_lost", reason=reason, detail={"advice": _NO_REFUND})

    def _check(self) -> None:
        self._next_check = self._loop.call_later(SILENCE, self._check) if self._couriers else None
        for courier in self._couriers.values():
            courier.inquire_if_silent(self._id)
        self.report()

    def report(self) -> None:
        """Send the status to the node if it has changed."""
        if self._id and self.on_status is not None and (status := self._status()) != self._reported:
            self._reported = status
            self.on_status(status)

    def _status(self) -> OutboxStatus:
        counts = len(self._calls), len(self.delayed), str(self._newest)
        if not self._calls:
            due_at = self._deadlines[0][0] if self._deadlines else None
            return OutboxStatus(*counts, unsaved=self._removed > self._removed_saved, due_at=due_at)
        receiver, method, _, stored_at, *_ = peek(self._calls, next(iter(self._calls)))
        lane = self._couriers[receiver].lane
        error = lane.error or (_NOT_STORED if self._store_failed else "")
        return OutboxStatus(
            *counts, f"{receiver}.{method}", stored_at, error, lane.is_overdue(self._loop.time())
        )

    def waits_for(self, actor: str | None) -> bool:
        """Return whether calls to an actor are pending."""
        return actor in self._couriers

    def overloaded(self) -> MethodResult:
        """Return the reply to an ordinary call while the outbox `is_full`."""
        error = Overloaded(self._process.kernel.sandbox, f"it has {self._status().describe()}")
        error.advice = (
            "The call was not executed. Retry after wait_for_deliveries(), or once that receiver is back."
        )
        return "refused", dumps_error(error)

    # -- Receiving

    def admit(self, method: str, call: Delivery) -> MethodResult | None:
        """Return the reply to a call that must not run; otherwise `finish` must follow."""
        if self.store_then is None:
            return refusal("the receiver is not durable")
        self._begin_use()
        match stored_calls.classify(call.number, call.after, self._received.get(call.sender, NO_CALL)):
            case "duplicate":
                return "duplicate", b""  # like any reply, it waits until the effect is stored
            case "gap":
                return refusal("an earlier call has not arrived")
        if call.timer and stored_calls.is_repeat(
            call.timer, call.revived, self._received.get(_timer_slot(call))
        ):
            self._received[call.sender] = call.number
            self._report_skipped(method, call)
            return "duplicate", b""
        self._running = call.sender
        return None

    def _report_skipped(self, method: str, call: Delivery) -> None:
        sys.stderr.write(
            f"Skipped the stored call {call_text(method, call.arguments)} from {call.source}, which was restored: "
            "this call, or one with a later deadline, has already run.\n"
        )
        if call.timer != self._received[_timer_slot(call)]:  # only the latest is known to have run
            reason = (
                f"it skipped a delayed call of {method}() that a restore of {call.source!r} revived. That call has "
                "already run, unless it was cancelled or an earlier restore discarded it; see this actor's log"
            )
            self._process.kernel.record("stored_calls_diverged", reason=reason)

    def finish(self, method: str, call: Delivery, outcome: MethodResult) -> None:
        """Record a call in the step of the event loop in which its method ends, so that no checkpoint intervenes."""
        self._running = None
        if outcome[0] == "refused" or self._process.dead:
            return
        self._received[call.sender] = call.number
        if call.timer:
            slot = _timer_slot(call)
            self._received[slot] = max(call.timer, self._received.get(slot, call.timer))
        if outcome[0] == "error":
            error = loads(outcome[1], "the error")
            sys.stderr.write(
                f"The stored call {call_text(method, call.arguments)} from {call.source} raised:\n"
            )
            traceback.print_exception(error)
            summary = one_line(error).partition("\n")[0]  # without the frames in its notes
            self._alert(f"a stored call of {method}() from {call.source!r} raised {summary}")

    def has_calls_from(self, sender: str) -> bool:
        """Return whether a call of the sender with this id is running or queued here."""
        entries = map(without_stamp, self._process.mailbox)
        queued = (getattr(caller.request, "arguments", None) for kind, caller in entries if kind == CALL)
        return self._running == sender or any(
            type(one) is Delivery and one.sender == sender for one in queued
        )

    # -- Checkpoints and reloads

    def saved(self, state: Any) -> Any:
        """Return the checkpointed form of `state`."""
        if not (self._id or self._new or self.delayed):
            return state
        self._begin_use()
        self._take_new()
        return WithOutbox(state, self._id, self._calls, self._received, self.revived)

    def restore(self, saved: Any) -> Any:
        """Undo `saved`. The calls wait for a new checkpoint, since this one may exist only on this node."""
        if type(saved) is not WithOutbox:
            return saved
        _, self._id, self._calls, self._received, self.revived = saved
        for number in self._calls:
            self._enqueue(number, peek(self._calls, number))
        return saved.object

    def convert(self, conversion: Conversion) -> None:
        """Convert the arguments of the pending calls to the classes of a reload."""
        self._take_new()
        if not self._id:
            return
        pickles = {number: peek(self._calls, number)[2] for number in self._calls}
        old = {number: data for number, data in pickles.items() if has_local_code(data)}
        values = conversion.convert({number: loads(data, "a stored call") for number, data in old.items()})
        self._replace_arguments({number: serialize(*value) for number, value in values.items()})
        conversion.on_undo.append(partial(self._replace_arguments, old))

    def _replace_arguments(self, pickles: dict[int, bytes]) -> None:
        for number, arguments in pickles.items():
            if number in self._calls:
                receiver, method, before, stored_at, *timer = peek(self._calls, number)
                self._calls[number] = receiver, method, arguments, stored_at, *timer
                self._resize(len(arguments) - len(before))


def _timer_slot(call: Delivery) -> str:
    return f"{call.sender} timer"


def refusal(reason: str) -> MethodResult:
    """Return the reply to a stored call that has not run, and that its sender is to retry."""
    return "refused", dumps_error(SuperlearnerError(reason))
