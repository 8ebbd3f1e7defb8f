"""Tracing: records which messages processes send and receive, in the order of a Lamport clock.

Each process has a counter. Sending a message increments it, and the message carries its value; the receiver sets its
own counter above that. So a cause always has a smaller number than its effect, whatever the wall clocks say.
"""

import asyncio
from collections.abc import Callable, Iterable, Mapping
from dataclasses import field
from typing import Any, Literal

from superlearner._util.clocks import unix_time
from superlearner._util.immutable import immutable
from superlearner._util.value_text import ValueText
from superlearner.otp._pid import Pid
from superlearner.otp._processes.class_host import ClassHost
from superlearner.otp._processes.excerpts import public_repr
from superlearner.otp._processes.kernel import Kernel, label
from superlearner.otp._processes.process import (
    CALL,
    CAST,
    INFO,
    SYSTEM,
    TRACED,
    Entry,
    Process,
    Sender,
    current,
)

#: Stands for the kind of an entry in the trace of a reply, which passes no mailbox.
_REPLY = -1
_FORMS = {CALL: "call", CAST: "cast", INFO: "info", SYSTEM: "system", _REPLY: "reply"}
#: Characters of a message that a trace keeps.
_MAX_MESSAGE_LENGTH = 200
_MESSAGE_TEXT = ValueText(_MAX_MESSAGE_LENGTH, depth=4, items=10)


@immutable
class TraceEvent:
    """One message sent or received."""

    kind: Literal["send", "receive"]
    #: The Lamport clock of `pid` at that moment.
    clock: int
    #: The process that sent or received it.
    pid: str
    #: The process on the other side.
    peer: str
    #: ``call``, ``cast``, ``info``, ``reply`` or ``system``.
    form: str
    #: The message as text, shortened.
    message: str
    #: The message's number: the same for its ``send`` and ``receive`` events.
    id: int
    #: Unix time in seconds.
    at: float
    #: The message without the attributes of objects; a caller with ``read`` access gets it as `message` too.
    public_message: str = field(default="", repr=False, compare=False)


class Messages(list[TraceEvent]):
    """The messages sent and received during a trace; a notebook displays them as a sequence diagram."""

    def __init__(self, events: Iterable[TraceEvent] = (), names: Mapping[str, str] | None = None) -> None:
        super().__init__(events)
        #: The names of the processes that have one, by pid.
        self.names = dict(names or {})

    def _repr_mimebundle_(self, include: Any = None, exclude: Any = None) -> dict[str, str]:
        from superlearner.views.text.sequence_diagram import diagram, text

        return {"text/plain": text(self, self.names), "text/html": diagram(self, self.names)}


@immutable
class Trace:
    """A trace started by `start_trace`, as recorded so far."""

    id: str
    #: The requested events, in the order in which they happened.
    events: tuple[TraceEvent, ...]
    #: The total number of events, to be passed as `since` to the next read.
    total: int
    #: Whether it is still recording.
    running: bool
    #: Unix time in seconds.
    began: float
    #: When it ends or ended: Unix time in seconds.
    ends: float
    #: Maximum number of events.
    limit: int


class Collector:
    """A running trace; keeps the first `limit` events, only of messages from or to `pids` if these are given."""

    def __init__(self, limit: int, pids: frozenset[str] | None = None) -> None:
        self.events: list[TraceEvent] = []
        self.limit = limit
        self.on_full: Callable[[], None] | None = None
        self._pids = pids

    def add(self, event: TraceEvent) -> None:
        """Record an event, up to the limit."""
        if self._pids is not None and event.pid not in self._pids and event.peer not in self._pids:
            return
        if len(self.events) < self.limit:
            self.events.append(event)
        if len(self.events) >= self.limit and self.on_full is not None:
            self.on_full()


class Stamped:
    """A mailbox entry with the clock value of its sender."""

    __slots__ = ("clock", "entry", "id", "sender", "tracer")

    def __init__(self, tracer: Tracer, entry: Entry, sender: Pid, clock: int, id: int) -> None:
        self.tracer = tracer
        self.entry = entry
        self.sender = sender
        self.clock = clock
        self.id = id

    def received(self, process: Process) -> Entry:
        """Return the entry, and record that `process` has received it."""
        self.tracer.note_receive(process.pid, self.sender, self.clock, self.entry, self.id)
        return self.entry


class Tracer:
    """Stamps and records messages while there is at least one collector."""

    #: Whether it stays installed without a collector.
    permanent = False

    def __init__(self, kernel: Kernel) -> None:
        self._kernel = kernel
        self._clocks: dict[Pid, int] = {}
        self._ids = 0
        self.collectors: list[Collector] = []

    def take_over(self, previous: Tracer | None) -> None:
        """Become the kernel's tracer, and continue the traces of the `previous` one."""
        if previous is not None:
            self.collectors = previous.collectors
            self._clocks = previous._clocks  # noqa: SLF001 - of the same class
            self._ids = previous._ids  # noqa: SLF001
        self._kernel.tracer = self

    def sent(self, target: Process, entry: Entry) -> Entry:
        """Record a sent message; return its entry with a stamp."""
        sender = self._sender(entry)
        clock = self._tick(sender, 0)
        self._ids += 1
        self._note("send", clock, sender, target.pid, entry, self._ids)
        return (TRACED, Stamped(self, entry, sender, clock, self._ids))

    def sent_remote(self, address: str, entry: Entry) -> Any:
        """Record a message to another sandbox, where only another trace can see it; return what the gateway gets."""
        sender = self._sender(entry)
        self._ids += 1
        self._note("send", self._tick(sender, 0), sender, address, entry, self._ids)
        return entry[1].request if entry[0] == CALL else entry[1]

    def note_call(
        self, address: str, request: Any, caller: Pid, request_id: str | None, reply: asyncio.Future[Any]
    ) -> None:
        """Observe a call to another sandbox; for subclasses."""

    def note_duplicate(self, target: Any, request: Any, caller: Pid, request_id: str) -> None:
        """Observe a repeated request that gets the stored reply; for subclasses."""

    def note_timer(self, timer: Sender, method: str, args: Any, kwargs: Any) -> None:
        """Observe that an actor runs one of its timers; for subclasses."""

    def note_timer_end(self, timer: Sender, result: Any) -> None:
        """Observe the result of a timer's method; for subclasses."""

    def _sender(self, entry: Entry) -> Pid:
        if entry[0] == CALL:
            return entry[1].pid  # type: ignore[no-any-return]
        process = current.get(None)
        return self._kernel.outside if process is None else process.pid

    def note_receive(self, pid: Pid, sender: Pid, clock: int, entry: Entry, id: int) -> None:
        """Record a received message."""
        self._note("receive", self._tick(pid, clock), pid, sender, entry, id)

    def note_reply(self, callee: Pid, sender: Sender, value: Any) -> None:
        """Record a reply, which reaches the waiting caller immediately."""
        clock = self._tick(callee, 0)
        self._ids += 1
        entry = (_REPLY, value)
        self._note("send", clock, callee, sender.pid, entry, self._ids)
        self.note_receive(sender.pid, callee, clock, entry, self._ids)

    def _is_actor(self, pid: Any) -> bool:
        return isinstance(getattr(self._kernel.processes.get(pid), "server", None), ClassHost)

    def _tick(self, pid: Pid, seen: int) -> int:
        clock = max(self._clocks.get(pid, 0), seen) + 1
        self._clocks[pid] = clock
        return clock

    def _note(
        self, kind: Literal["send", "receive"], clock: int, pid: Pid, peer: str, entry: Entry, id: int
    ) -> None:
        if not self.collectors:
            return
        form = _FORMS.get(entry[0], "reply")
        payload = entry[1]
        if entry[0] == CALL:
            payload = payload.request
        elif entry[0] == SYSTEM:
            payload = getattr(payload[0], "__name__", "").strip("_")
        text = _MESSAGE_TEXT.of(payload)
        # An actor's reply is a pickle, in which attributes can be read.
        is_pickled = form == "reply" and self._is_actor(pid if kind == "send" else peer)
        public = "…" if is_pickled else public_repr(payload, _MAX_MESSAGE_LENGTH)
        event = TraceEvent(kind, clock, str(pid), str(peer), form, text, id, unix_time(), public)
        for collector in tuple(self.collectors):  # a full one removes itself
            collector.add(event)


def _names(kernel: Kernel) -> dict[str, str]:
    """Return the names of the live processes, by pid."""
    return {str(process.pid): label(process) for process in kernel.processes.values()}


async def take_trace(kernel: Kernel, duration: float, limit: int) -> Messages:
    """Record for `duration` seconds, or until there are `limit` events."""
    collector = Collector(limit)
    full = asyncio.Event()
    names = _names(kernel)
    collector.on_full = full.set
    begin_collecting(kernel, collector)
    try:
        async with asyncio.timeout(duration):
            await full.wait()
    except TimeoutError:
        pass  # the duration has elapsed
    finally:
        end_collecting(kernel, collector)
    return Messages(collector.events, names | _names(kernel))


def begin_collecting(kernel: Kernel, collector: Collector) -> None:
    """Start recording for `collector`."""
    if kernel.tracer is None:
        kernel.tracer = Tracer(kernel)
    kernel.tracer.collectors.append(collector)


def end_collecting(kernel: Kernel, collector: Collector) -> None:
    """Stop recording for `collector`; with the last one, remove the tracer."""
    tracer = kernel.tracer
    if tracer is not None and collector in tracer.collectors:
        tracer.collectors.remove(collector)
        if not tracer.collectors and not tracer.permanent:
            kernel.tracer = None
