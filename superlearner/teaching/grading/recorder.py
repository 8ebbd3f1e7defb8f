"""Records a cluster's events and calls during a check or an experiment."""

import asyncio
import re
import threading
from collections.abc import Callable, Mapping
from dataclasses import replace
from math import inf
from typing import Any, Self, TextIO

from superlearner._util.clocks import unix_time
from superlearner._util.forwarding_stream import ForwardingStream
from superlearner.core.checking.operations import Operation
from superlearner.core.history import Event
from superlearner.core.message_reports import TRACED, MessageReport
from superlearner.core.snapshot.rows import without_rows
from superlearner.errors import CallTimeout, SuperlearnerError
from superlearner.teaching.definition.check import Observation, RecordedRun
from superlearner.teaching.grading.printed import in_order
from superlearner.views.replay.recording import LIMIT, Recording
from superlearner.views.stage.lesson_look import MAIN as MAIN  # noqa: PLC0414 - exported
from superlearner.views.stage.lesson_look import without_cut_id

#: Seconds to wait for events that are still in flight.
EVENTS_TIMEOUT = 3.0
#: After a call has timed out, a sandbox that does not reply within this many seconds is considered hung.
HANGING = 2.0


def cluster_time(manager: Any) -> float:
    """Return Unix time by the clock that stamps a cluster's events, which is virtual on a simulated cluster."""

    async def now() -> float:
        return unix_time()

    return float(manager.run(now()))


def local_names(text: str, id: str) -> str:
    """Name the sandboxes of a record as the learner knows them.

    >>> local_names("sandbox 'check-1' cannot reach 'check-1-hall/Hall' or check-1/till", "check-1")
    "the sandbox cannot reach 'hall/Hall' or till"
    >>> local_names("registered to <alpha.check-1.3>", "check-1")
    'registered to <alpha.sandbox.3>'
    >>> local_names("The sandbox 'check-1' has failed. Sandbox check-1 is down.", "check-1")
    'The sandbox has failed. The sandbox is down.'
    """
    text = without_cut_id(text, id)
    id = re.escape(id)
    text = re.sub(rf"(?<=\.){id}(?=\.\d+>)", "sandbox", text)
    text = re.sub(rf"\b{id}[-/]", "", text)
    text = re.sub(rf"(The sandbox|Sandbox) ('{id}'|{id}\b)", "The sandbox", text)
    return re.sub(rf"((the )?sandbox )?('{id}'|\b{id}\b)", "the sandbox", text)


class LocalNamesStream:
    """Stands in for a text stream, and writes to it with `local_names`."""

    def __init__(self, stream: TextIO, id: str) -> None:
        self._stream = stream
        self._id = id

    def write(self, text: str) -> int:
        """Write `text`, and return its original length."""
        self._stream.write(local_names(text, self._id))
        return len(text)

    def __getattr__(self, name: str) -> Any:
        return getattr(self._stream, name)


def traced(options: Mapping[str, Any]) -> dict[str, Any]:
    """Return the options of a sandbox, with the label that makes it report its messages."""
    labels = options.get("labels", {})
    return {**options, "labels": {TRACED: "yes", **labels} if isinstance(labels, Mapping) else labels}


class ClusterRecorder:
    """The events of a cluster and the calls of this process, during a ``with`` block.

    Only the sandbox `id` and those with that prefix are recorded, ``<id>-bank`` as ``bank``. With `replayable`, the
    record also has what a replay needs.
    """

    def __init__(
        self, manager: Any, id: str, *, replayable: bool = True, recording: Recording | None = None
    ) -> None:
        self._manager = manager
        self._id = id
        self.replayable = replayable
        self._events: list[Event] = []
        self._calls: list[Operation] = []
        self.run = RecordedRun(recording or Recording(manager), id)
        #: Sandboxes of an earlier step, which are left out until they are started again or called.
        self.left_over: set[str] = set()
        #: Whether `complete` has found an unresponsive sandbox.
        self.hanging = False
        #: Set with each event and each call.
        self._changed = threading.Event()
        #: The calls that `add_call` has added, which replace the messages of the replay.
        self._added: list[MessageReport] = []
        #: Records the output of code that runs in this process.
        self.stream = ForwardingStream(self._print)
        self._clock_offset = 0.0

    def __enter__(self) -> Self:
        from superlearner.cluster.client.sandboxes.handle import call_observers

        if self.replayable:
            self.run.recording.__enter__()
            self._clock_offset = cluster_time(self._manager) - self._manager.clock()
        self._entered = self.now()
        self._unsubscribe = self._manager.subscribe(self._add)
        call_observers.append(self._called)
        return self

    def __exit__(self, *raised: object) -> None:
        from superlearner.cluster.client.sandboxes.handle import call_observers

        call_observers.remove(self._called)
        self._unsubscribe()
        self.run.recording.__exit__(*raised)
        self.run.recording.messages = self._added or self.run.recording.messages

    def now(self) -> float:
        """Return Unix time, as `cluster_time` does."""
        return float(self._manager.clock() + self._clock_offset)

    @property
    def began(self) -> float:
        """When the first sandbox was started or, if it has a name, the recording."""
        starts = (one.at for one in self.events if one.kind == "sandbox_started" and one.sandbox == MAIN)
        return next(starts, self._entered)

    @property
    def output(self) -> str:
        """What the sandboxes have printed, and what was written to `stream`."""
        printed = list(self.run.recording.printed)
        named = ((one, self._name(one.target.removesuffix("/"))) for one in printed)
        pieces = [(one.at, "" if name == MAIN else name, one.text) for one, name in named if name]
        cut = "\n[further output is omitted]" if len(printed) >= LIMIT else ""
        return in_order(pieces, self.began) + cut

    def _print(self, text: str) -> None:
        printed = self.run.recording.printed
        if len(printed) < LIMIT:
            printed.append(MessageReport("printed", self.now(), "", text, target=self._id))

    def add_call(self, call: Operation) -> None:
        """Add a call to the replay; its client and its subject are the names of sandboxes, or of lanes of their own."""
        source, target = (f"{self._id}-{name}/" for name in (call.client, call.subject))
        sent = MessageReport(
            "sent", call.invoked, str(len(self._added)), call.argument, "", target, source_name=source
        )
        self._added += [sent, sent._replace(phase="returned", at=call.completed or inf, text=call.value)]

    @property
    def events(self) -> tuple[Event, ...]:
        """All events so far."""
        return tuple(self._events)

    @property
    def calls(self) -> tuple[Operation, ...]:
        """All calls so far, in order of completion."""
        return tuple(self._calls)

    def wait(self, kind: str, name: str | None = None, *, since: int, timeout: float) -> Event | None:
        """Return the first event of a kind from index `since` on; None on a timeout.

        `name` is that of a process, a sandbox or a node.
        """

        def found() -> Event | None:
            events = (event for event in self._events[since:] if event.kind == kind)
            return next((one for one in events if name in (None, one.name, one.sandbox, one.node)), None)

        return self.wait_until(found, timeout)

    def wait_until[T](self, read: Callable[[], T], timeout: float = EVENTS_TIMEOUT) -> T:
        """Call `read` after each event and call until its result is true or time is up; return that result."""
        return wait_for(self._manager, self._changed, read, bool, timeout) or read()

    def complete(self) -> bool:
        """Wait until all earlier events of the sandboxes are recorded; return False on a timeout.

        A checkpoint serves as a barrier. If none can be taken, the sandbox has exited or hangs.
        """
        unanswered = any(call.reason == CallTimeout.code for call in self.calls)
        limit = HANGING if unanswered else None
        for info in self._manager.sandboxes():
            if self._name(info.id) is None:
                continue
            since = len(self.events)
            try:
                self._manager.run(self._checkpoint(info.id, limit))
            except TimeoutError:
                self.hanging = True
                continue
            except SuperlearnerError:
                continue
            if not self.wait("checkpoint_stored", since=since, timeout=EVENTS_TIMEOUT):
                return False
        return True

    def end_replay(self) -> None:
        """Leave everything from now on out of the replay."""
        self.run = replace(self.run, until=cluster_time(self._manager))

    async def _checkpoint(self, id: str, limit: float | None) -> None:
        await asyncio.wait_for(self._manager.awaited().sandbox(id).checkpoint(), limit)

    def _add(self, event: Event) -> None:
        name = self._name(event.sandbox)
        if name is None and event.sandbox is not None:
            return
        # A process of the main sandbox is shown by its name alone.
        renamed = replace(without_rows(event), sandbox=None if name == MAIN and event.name else name)
        if isinstance(event.reason, str):
            renamed = replace(renamed, reason=local_names(event.reason, self._id))
        self._events.append(renamed)
        self._changed.set()

    def _called(self, call: Operation) -> None:
        sandbox, _, process = call.subject.partition("/")
        self.left_over.discard(sandbox)
        name = self._name(sandbox)
        if name is not None:
            subject = process if name == MAIN else f"{name}/{process}"
            # For its caller, a call without a reply has also ended.
            ended = call.completed or unix_time()
            number = len(self._calls) + 1
            self.run.preceding[number] = self._events[-1].seq if self._events else 0
            self._calls.append(replace(call, subject=subject, completed=ended, number=number))
            self._changed.set()

    def _name(self, sandbox: str | None) -> str | None:
        if sandbox in self.left_over:
            return None
        if sandbox == self._id:
            return MAIN
        prefix = f"{self._id}-"
        return sandbox.removeprefix(prefix) if sandbox and sandbox.startswith(prefix) else None


def with_recorded_events(
    cluster: Any, sandbox: str | None, seen: Observation, enough: Callable[[Observation], bool]
) -> Observation:
    """Return `seen` with the events of `cluster`, if any, or of one sandbox; wait briefly until they are `enough`."""
    if cluster is None:
        return seen
    return poll_until(cluster, lambda: replace(seen, events=tuple(cluster.events(sandbox=sandbox))), enough)


def poll_until[T](
    cluster: Any, read: Callable[[], T], enough: Callable[[T], bool], timeout: float = EVENTS_TIMEOUT
) -> T:
    """Call `read` after each event of `cluster` until its result is `enough` or time is up; return that result."""
    changed = threading.Event()
    unsubscribe = cluster.subscribe(lambda _event: changed.set())
    try:
        return wait_for(cluster, changed, read, enough, timeout)
    finally:
        unsubscribe()


def wait_for[T](
    cluster: Any, changed: threading.Event, read: Callable[[], T], enough: Callable[[T], bool], timeout: float
) -> T:
    """Call `read` whenever `changed` is set, until its result is `enough` or time is up; return that result."""
    deadline = cluster.clock() + timeout
    while True:
        changed.clear()
        seen = read()
        if enough(seen) or not cluster.wait(changed, max(0.0, deadline - cluster.clock())):
            return seen
