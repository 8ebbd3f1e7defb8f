"""An actor as the receiver of stored calls: it runs each once, and in its sender's order."""

import sys
from collections.abc import Callable, Iterable, Iterator, Mapping
from functools import cached_property
from typing import Any, Protocol

from superlearner.core.durability import stored_calls
from superlearner.core.durability.failed_calls import Past
from superlearner.core.durability.stored_calls import NO_CALL
from superlearner.core.retry import MAX_DEATHS
from superlearner.errors import SuperlearnerError
from superlearner.otp.lowlevel import CALL, Sender, ServerProcess, without_stamp
from superlearner.pickling.conversion.conversion import Conversion
from superlearner.pickling.conversion.replaced_classes import ReplacedClasses
from superlearner.pickling.objects.durable_dict import DurableDict
from superlearner.sandbox.actors.stored_calls.failed_calls import FailingCall
from superlearner.sandbox.actors.stored_calls.failures import SKIPPED
from superlearner.sandbox.actors.stored_calls.outbox import Outbox
from superlearner.sandbox.actors.stored_calls.stored_arguments import (
    call_text,
    serialize,
)
from superlearner.sandbox.actors.turns.turn import Turn
from superlearner.sandbox.calls.actor_messages import Delivery, MethodResult, is_stored
from superlearner.sandbox.calls.call_texts import entities_of
from superlearner.sandbox.payloads.payload import dumps_error, loads
from superlearner.sandbox.protocol.actors import StoredCallId


class OutsideMailbox(Protocol):
    """The calls of a shard that have left its mailbox, and have not finished."""

    def queued_callers(self) -> list[Sender]:
        """Return the callers of those that have not begun, oldest first."""

    def has_calls_from(self, sender: str) -> bool:
        """Return whether one is a stored call of the sender with this id."""

    def withdraw(self, sender: Sender) -> None:
        """Forget one that has not begun."""


class Inbox:
    """The stored calls to one actor, on its event loop. Its own `outbox` keeps those that fail, and retries them."""

    def __init__(self, process: ServerProcess, outbox: Outbox) -> None:
        self._process = process
        self._outbox = outbox
        self.replaced = ReplacedClasses()
        #: The lines about converted arrivals that are in the log.
        self._logged: set[str] = set()
        #: Whether it refuses stored calls, so that a reload precedes them.
        self.awaits_reload = False
        #: By sender: the arguments of the call that was refused for that, whose classes the reload must replace too.
        self._refused: dict[str, bytes] = {}
        #: The id of the sender whose call is running.
        self._running: str | None = None
        self.outside_mailbox: OutsideMailbox | None = None

        #: Tells the node which call begins; and, with None, that it has ended.
        self.on_running: Callable[[StoredCallId | None], None]
        #: Returns whether a request in the mailbox has run in a batch, or is running.
        self.has_started: Callable[[Any], bool]
        #: As in `Timers`, for the calls that it retries on itself: no sender survives to count how often they kill it.
        self.report_own: Callable[[str, bool], None]
        self.own_deaths: Mapping[str, int] = {}

    @cached_property
    def received(self) -> DurableDict[str, Any]:
        """See `WithOutbox.received`. It is created on first use, so that other actors do not pay for it."""
        return DurableDict()

    def admit(self, method: str, call: Delivery) -> MethodResult | None:
        """Return the reply to a call that must not run; otherwise `finish` must follow."""
        if not self._outbox.is_durable:
            return refusal("the receiver is not durable")
        if self.awaits_reload:
            self._refused[call.sender] = bytes(call.arguments)
            return refusal("the receiver waits for its declaration or reload")
        if self._refused:
            self._refused.pop(call.sender, None)
        self._outbox.begin_use()
        match stored_calls.classify(call.number, call.after, self.received.get(call.sender, NO_CALL)):
            case "duplicate":
                return "duplicate", b""  # like any reply, it waits until the effect is stored
            case "gap":
                return refusal("an earlier call has not arrived")
        if call.timer and stored_calls.is_repeat(
            call.timer, call.revived, self.received.get(_timer_slot(call))
        ):
            self.received[call.sender] = call.number
            self._report_skipped(method, call)
            return "duplicate", b""
        if self._outbox.is_own(call) and self._outbox.is_cancelled(call.number):
            self._count(call)
            return "duplicate", b""
        if call.number in self.received.get(_skip_slot(call.sender), ()):
            return self._refuse_for_good(method, call, SKIPPED)
        if self._outbox.is_own(call):
            self.report_own(str(call.number), True)
            if self.own_deaths.get(str(call.number), 0) >= MAX_DEATHS:
                why = f"was given up, as the actor's process died {MAX_DEATHS} times during its retry"
                return self._refuse_for_good(method, call, why)
        self.note_running(call)
        return None

    def note_running(self, call: Delivery) -> None:
        """Record that a call occupies the actor."""
        self._running = call.sender
        self.on_running(call.id)

    def count_ordinary(self, first: Delivery, queued: Iterable[Delivery]) -> int:
        """Count the calls that can run in turn after the admitted one, until one needs `admit` or a conversion."""
        last = {first.sender: first.number}
        count = 0
        for call in queued:
            if call.timer or call.past or call.deaths or self._refused or self._outbox.is_own(call):
                break
            if _skip_slot(call.sender) in self.received or self._replaced_classes_in(call):
                break
            previous = last.get(call.sender) or self.received.get(call.sender, NO_CALL)
            if stored_calls.classify(call.number, call.after, previous) != "new":
                break
            last[call.sender] = call.number
            count += 1
        return count

    def skip(self, sender: str, number: int) -> None:
        """Have a call fail without running when it arrives, unless the restored checkpoint counts it."""
        self._outbox.begin_use()
        skips = self.received.get(_skip_slot(sender), ())
        if number > self.received.get(sender, NO_CALL) and number not in skips:
            # In the checkpoints, because this actor may crash or migrate before the sender repeats the call.
            self.received[_skip_slot(sender)] = (*skips, number)
            self._outbox.on_change()

    def _refuse_for_good(self, method: str, call: Delivery, what: str) -> MethodResult:
        """Keep a call as failed instead of running it."""
        self._count(call)
        self._outbox.failures.keep_undone(self._failing(method, call), what)
        return "error", dumps_error(SuperlearnerError(f"The call {what}."))

    def _report_skipped(self, method: str, call: Delivery) -> None:
        sys.stderr.write(
            f"Skipped the stored call {call_text(method, call.arguments)} from {call.source}, which was restored: "
            "this call, or one with a later deadline, has already run.\n"
        )
        if call.timer != self.received[_timer_slot(call)]:  # only the latest is known to have run
            reason = (
                f"it skipped a delayed call of {entities_of(call.arguments).method(method)}() that a restore of "
                f"{call.source!r} revived. That call has "
                "already run, unless it was cancelled or an earlier restore discarded it; see this actor's log"
            )
            self._process.kernel.record("stored_calls_diverged", reason=reason)

    def finish(self, method: str, call: Delivery, outcome: MethodResult, turn: Turn | None) -> None:
        """Record a call in the step of the event loop in which its method ends, so that no checkpoint intervenes."""
        was_noted = self._running is not None
        self._running = None
        if self._process.dead:
            return
        if was_noted:
            self.on_running(None)
        if outcome[0] == "refused":
            self._end_own(call)
            return
        self._count(call)
        if outcome[0] == "error":
            self._outbox.failures.keep_raised(self._failing(method, call), outcome[1], turn)

    def _count(self, call: Delivery) -> None:
        """Record that a call must not run again."""
        self.received[call.sender] = call.number
        if (slot := _skip_slot(call.sender)) in self.received:
            later = tuple(number for number in self.received.pop(slot) if number > call.number)
            if later:
                self.received[slot] = later
        if call.timer:
            slot = _timer_slot(call)
            self.received[slot] = max(call.timer, self.received.get(slot, call.timer))
        self._end_own(call)

    def _end_own(self, call: Delivery) -> None:
        if self._outbox.is_own(call):
            self.report_own(str(call.number), False)

    def _queued(self) -> Iterator[tuple[int | None, Any, Delivery]]:
        """Yield the position in the mailbox, the caller and the content of each stored call that waits here."""
        for caller in self.outside_mailbox.queued_callers() if self.outside_mailbox else ():
            if is_stored(caller.request):
                yield None, caller, caller.request.arguments
        for position, (kind, caller) in enumerate(map(without_stamp, self._process.mailbox)):
            if kind == CALL and is_stored(caller.request):
                yield position, caller, caller.request.arguments

    def has_calls_from(self, sender: str) -> bool:
        """Return whether a call of the sender with this id is running or queued here."""
        if self.outside_mailbox and self.outside_mailbox.has_calls_from(sender):
            return True
        return self._running == sender or any(call.sender == sender for _, _, call in self._queued())

    def return_calls_from(self, sender: str) -> None:
        """Refuse the queued calls of the sender with this id, which then sends them again."""
        for position, caller, call in reversed(list(self._queued())):
            if call.sender != sender or self.has_started(caller.request):
                continue
            if position is not None:
                del self._process.mailbox[position]
            elif self.outside_mailbox:
                self.outside_mailbox.withdraw(caller)
            self._process.kernel.reply(caller, refusal("the sender was reloaded"))

    def with_current_classes(self, call: Delivery) -> Delivery:
        """Convert a call that has classes which a reload here has replaced: its sender may be reloaded later."""
        if not (names := self._replaced_classes_in(call)):
            return call
        try:
            arguments = serialize(*self.replaced.convert(loads(call.arguments)))
        except Exception:  # it does not load or fit, so it is handled as any call from other code
            return call
        line = f"Converting the stored calls from {call.source} that have an earlier version of {', '.join(names)}.\n"
        if line not in self._logged:
            self._logged.add(line)
            sys.stderr.write(line)
        return call._replace(arguments=arguments)

    def _replaced_classes_in(self, call: Delivery) -> list[str]:
        return self.replaced.names_in(bytes(call.arguments)) if self.replaced else []

    def _failing(self, method: str, call: Delivery) -> FailingCall:
        return FailingCall(call.source, self._outbox.name, method, bytes(call.arguments), Past(*call.past))

    def queued_arguments(self) -> list[bytes]:
        """Return the arguments of the calls that wait here, or wait for a reload."""
        return [*self._refused.values(), *(bytes(call.arguments) for _, _, call in self._queued())]

    def note_reload(self, conversion: Conversion) -> None:
        """Remember the classes that a reload replaces; see `with_current_classes`."""
        self.replaced.note(conversion)


def _skip_slot(sender: str) -> str:
    return f"{sender} skip"


def _timer_slot(call: Delivery) -> str:
    return f"{call.sender} timer"


def refusal(reason: str) -> MethodResult:
    """Return the reply to a stored call that has not run, and that its sender is to retry."""
    return "refused", dumps_error(SuperlearnerError(reason))
