"""Reports the messages of a traced sandbox as they happen; see `superlearner.core.message_reports`."""

import asyncio
import itertools
from collections.abc import Iterator
from contextlib import contextmanager
from typing import Any, NamedTuple

from superlearner._util.clocks import unix_time
from superlearner._util.value_parts import class_attribute
from superlearner.core.durability.shards import split_entities
from superlearner.core.history import Event
from superlearner.core.message_reports import MESSAGE, TIMER, MessageReport, Phase, message_text
from superlearner.otp.lowlevel import CALL, CAST, INFO, Entry, Kernel, Pid, Process, Sender, current, label
from superlearner.otp.messages import Down, ExitSignal, Timeout
from superlearner.otp.tracing import Tracer
from superlearner.pickling.classes.read_only import is_read_only
from superlearner.sandbox.actors.shard import Shard, only_reads
from superlearner.sandbox.actors.timers import TIMER_DUE
from superlearner.sandbox.calls.actor_messages import INTERNAL, Invoke, Read, is_retry, is_stored
from superlearner.sandbox.calls.call_texts import chosen_id, request_text, ticket_of, timer_text
from superlearner.sandbox.calls.caller_reports import on_timeout, reply_report
from superlearner.sandbox.calls.hook_context import START_HOOK
from superlearner.sandbox.calls.ticketed import Ticketed, split_ticket
from superlearner.sandbox.host.reports.state_reports import StateReports

#: Maximum burst of messages during a recording, and of a sandbox that is traced for life; messages per second after it.
RECORDING_BURST = 5000
BURST = 600
RATE = 100
#: Seconds between two reports of how many messages were skipped.
SKIP_INTERVAL = 0.25
_VERBS = {CALL: "call", CAST: "cast", INFO: "send"}


class _Pending(NamedTuple):
    """What the report of a reply needs from its request, which the sender has dropped by then."""

    id: str
    request_type: type
    read_only: bool


def trace_for(kernel: Kernel, seconds: float) -> None:
    """Report a kernel's messages from now on, for that long."""
    reporter = kernel.tracer
    if not isinstance(reporter, MessageReporter):
        reporter = MessageReporter(kernel)
        reporter.take_over(kernel.tracer)
    reporter.report_states()
    reporter.expire_in(seconds)


@contextmanager
def arriving(kernel: Kernel, ticket: str) -> Iterator[None]:
    """Report the message that the block delivers with this ticket, if the kernel is traced."""
    reporter = kernel.tracer
    if not isinstance(reporter, MessageReporter):
        yield
        return
    reporter.arriving_ticket = ticket
    try:
        yield
    finally:
        reporter.arriving_ticket = ""


class MessageReporter(Tracer):
    """A tracer that stays installed until it expires, and passes each report to the kernel's event listener."""

    permanent = True

    def __init__(self, kernel: Kernel) -> None:
        super().__init__(kernel)
        assert kernel.on_event is not None
        self._emit = kernel.on_event
        self._prefix = f"{kernel.sandbox} {unix_time()}"
        self._numbers = itertools.count()
        self._states = StateReports(kernel, self._report)
        self._burst = BURST
        self._budget = float(BURST)
        self._filled_at = kernel.loop.time()
        #: The messages skipped since that was last reported; None if no such report is due.
        self._skipped: int | None = None
        #: When the current call to another sandbox began; it may arrive before `note_call` runs.
        self._sending_since: float | None = None
        #: The ticket of the message from outside that is being delivered; see `arriving`.
        self.arriving_ticket = ""
        #: The newest pending calls.
        self._unanswered: dict[Sender, _Pending] = {}
        self._expiry: asyncio.TimerHandle | None = None
        self._report(MessageReport("started", unix_time(), "", target=f"{kernel.sandbox}/"))

    def expire_in(self, seconds: float) -> None:
        """Set or move the time at which the reports end, and allow a new burst."""
        self._budget = self._burst = RECORDING_BURST
        if self._expiry is not None:
            self._expiry.cancel()
        self._expiry = self._kernel.loop.call_later(seconds, self._expire)

    def _expire(self) -> None:
        self._kernel.tracer = None
        if self.collectors:
            Tracer(self._kernel).take_over(self)

    def new_states(self, *, of_all: bool) -> list[Event]:
        """Return the reports of the states that have changed; see `StateReports.changes`."""
        return list(map(self._event, self._states.changes(of_all=of_all)))

    def report_states(self) -> None:
        """Report all states, since the request may come from a recording that has seen none of them."""
        for report in self._states.current():
            self._report(report)

    def _report_state(self, pid: Pid) -> None:
        if report := self._states.change(self._kernel.processes.get(pid)):
            self._report(report)

    def sent(self, target: Process, entry: Entry) -> Entry:
        """Report a message that enters a worker's mailbox."""
        kind, message = entry
        if kind in _VERBS and target.type != "supervisor":
            source = message.pid if isinstance(message, Down | ExitSignal) else self._sender(entry)
            address = self._address(target)
            if kind == CALL:
                self._call_delivered(message, target, address)
            elif source != target.pid and not _is_own_reminder(message):
                self._begin("delivered", source, address, message, _VERBS[kind])
        return super().sent(target, entry) if self.collectors else entry

    def _call_delivered(self, sender: Sender, target: Process, address: str) -> None:
        # An actor's call to itself is queued as if it came from outside.
        is_own = sender.pid == self._kernel.outside and current.get(None) is target
        caller = target.pid if is_own else sender.pid
        request = sender.request
        if caller in self._kernel.processes and sender.future is not None:
            request = self._ticketed(request)
            self.note_call(address, request, caller, None, sender.future)
        if id := self._begin("delivered", caller, address, request):
            self._expect_reply(
                sender, _Pending(id, type(sender.request), _only_reads(sender.request, target))
            )

    def _expect_reply(self, sender: Sender, call: _Pending) -> None:
        self._unanswered[sender] = call
        if len(self._unanswered) > self._burst:
            del self._unanswered[next(iter(self._unanswered))]

    def note_timer(self, timer: Sender, method: str, args: Any, kwargs: Any) -> None:
        """Report a timer as a message from its actor to itself."""
        if self._admit():
            id = self._new_id()
            address = self._address(self._kernel.processes[timer.pid])
            entities, _ = split_entities(kwargs)
            text = ".".join(filter(None, [entities.receiver, timer_text(method, args, kwargs)]))
            self._report(
                MessageReport(
                    "delivered", unix_time(), id, text, str(timer.pid), address, TIMER, source_name=address
                )
            )
            self._expect_reply(timer, _Pending(id, Invoke, read_only=False))

    def note_timer_end(self, timer: Sender, result: Any) -> None:
        """Report the result of a timer's method as a reply."""
        self._report_reply(timer.pid, timer, result)

    def sent_remote(self, address: str, entry: Entry) -> Any:
        """Return a message to another sandbox with a ticket, and report it unless it is a call."""
        kind, content = entry
        message = self._ticketed(content.request if kind == CALL else content)
        if kind == CALL:
            self._sending_since = unix_time()
        else:
            self._begin("sent", self._sender(entry), address, message, _VERBS[kind])
        if self.collectors:
            super().sent_remote(address, entry)
        return message

    def _ticketed(self, message: Any) -> Any:
        return message if ticket_of(message) else Ticketed(self._new_id(), message)

    def _new_id(self) -> str:
        return f"{self._prefix} {next(self._numbers)}"

    def note_call(
        self, address: str, request: Any, caller: Pid, request_id: str | None, reply: asyncio.Future[Any]
    ) -> None:
        """Report a call by a process of this sandbox, and later its outcome."""
        if id := self._begin("sent", caller, address, request, request_id=request_id):
            self._report_state(caller)
            forget = on_timeout(
                self._kernel.loop,
                ticket_of(request),
                lambda: self._report(MessageReport("timed_out", unix_time(), id)),
            )
            reply.add_done_callback(lambda _: forget())
            request_type = type(split_ticket(request).content)
            reply.add_done_callback(lambda _: self._call_ended(id, request_type, reply))

    def _call_ended(self, id: str, request_type: type, reply: asyncio.Future[Any]) -> None:
        error = asyncio.CancelledError() if reply.cancelled() else reply.exception()
        if error is None:
            self._report(reply_report("returned", id, request_type, reply.result()))
        else:
            self._report(MessageReport("failed", unix_time(), id, type(error).__name__))

    def note_duplicate(self, target: Any, request: Any, caller: Pid, request_id: str) -> None:
        """Report a repeated request that gets the stored reply."""
        self._begin("duplicate", caller, f"{self._kernel.sandbox}/{target}", request, request_id=request_id)

    def note_reply(self, callee: Pid, sender: Sender, value: Any) -> None:
        """Report a reply."""
        self._report_reply(callee, sender, value)
        if self.collectors:
            super().note_reply(callee, sender, value)

    def _report_reply(self, callee: Pid, sender: Sender, value: Any) -> None:
        if call := self._unanswered.pop(sender, None):
            self._report_state(callee)
            report = reply_report("replied", call.id, call.request_type, value)
            has_changed_nothing = call.read_only or getattr(sender, "covered", False)
            self._report(report._replace(read_only=has_changed_nothing))

    def _begin(
        self,
        phase: Phase,
        source: Any,
        target: str,
        message: Any,
        verb: str = "call",
        request_id: str | None = None,
    ) -> str | None:
        """Emit a message's first report and return its id; None above the rate limit, and for a proxy's own request."""
        at = self._sending_since or unix_time()
        self._sending_since = None
        ticket, message = split_ticket(message)
        if type(message) in INTERNAL or not self._admit():
            return None
        id = self._new_id()
        process = self._kernel.processes.get(source) if isinstance(source, Pid) else None
        pid = "" if source == self._kernel.outside else str(source)
        name = "" if process is None else self._address(process)
        text = request_text(message)
        if isinstance(message, Down | ExitSignal):
            verb = "signal"
            text = f"{type(message).__name__}({message_text(message.reason)})"
        chosen = chosen_id(message, request_id)
        report = MessageReport(
            phase,
            at,
            id,
            text,
            pid,
            target,
            verb,
            chosen,
            name,
            ticket=ticket or self.arriving_ticket,
            stored=is_stored(message),
            is_retry=is_retry(message),
        )
        if verb == "call":
            self._report(report)
        else:  # no reply follows: let the handler run first, so that the new state is reported too
            self._kernel.loop.call_soon(self._report, report)
        return id

    def _admit(self) -> bool:
        now = self._kernel.loop.time()
        self._budget = min(self._burst, self._budget + RATE * (now - self._filled_at))
        self._filled_at = now
        if self._budget >= 1:
            self._budget -= 1
            return True
        if self._skipped is None:
            self._skipped = 1
            self._report_skipped()
        else:
            self._skipped += 1
        return False

    def _report_skipped(self) -> None:
        if not self._skipped:
            self._skipped = None
            return
        self._report(
            MessageReport("skipped", unix_time(), "", str(self._skipped), target=f"{self._kernel.sandbox}/")
        )
        self._skipped = 0
        self._kernel.loop.call_later(SKIP_INTERVAL, self._report_skipped)

    def _address(self, process: Process) -> str:
        return f"{self._kernel.sandbox}/{label(process)}"

    def _report(self, report: MessageReport) -> None:
        self._emit(self._event(report))

    def _event(self, report: MessageReport) -> Event:
        kernel = self._kernel
        detail = report._asdict()
        return Event(MESSAGE, sandbox=kernel.sandbox, node=kernel.node, epoch=kernel.epoch, detail=detail)


def _is_own_reminder(message: Any) -> bool:
    """Return whether a process has queued this for itself. After a restore, that happens outside the process."""
    return message is TIMER_DUE or message is START_HOOK or type(message) is Timeout


def _only_reads(request: Any, callee: Process) -> bool:
    if type(request) is not Invoke:
        return type(request) is Read
    actor = getattr(callee, "state", None)
    if type(actor) is Shard:
        return only_reads(actor, request.method)
    return is_read_only(class_attribute(type(actor), request.method))
