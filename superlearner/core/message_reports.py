"""Message reports: what callers and traced sandboxes observe of each message, for replays.

Reports are pushed to connected clients. They are never logged or stored, since messages may contain secrets.
"""

from collections.abc import Hashable, Sequence
from typing import Any, Literal, NamedTuple

from superlearner._util.immutable import immutable_kw_only
from superlearner._util.value_text import ValueText

#: A sandbox with this label set to ``"yes"`` reports its messages.
TRACED = "superlearner-traced"
#: The kind of the event that carries a report from a sandbox to the control plane.
MESSAGE = "message"
#: Maximum characters of a message's text.
MAX_TEXT = 160

#: The verb of a timer that an actor runs.
TIMER = "timer"
#: Begins the `MessageReport.source_name` of a Dask task; its key follows.
TASK = "@task "

#: The caller observes the first five, the callee the next three. After ``timed_out``, the call continues. A sandbox
#: reports ``started`` once, each new ``state`` of a process, and how many messages its rate limit has ``skipped``. Its
#: node reports what it has ``printed``. The scheduler reports that a task's run has ``ended``, or was ``lost`` with
#: its worker.
Phase = Literal[
    "sent",
    "resent",
    "timed_out",
    "returned",
    "failed",
    "delivered",
    "duplicate",
    "replied",
    "started",
    "state",
    "skipped",
    "printed",
    "ended",
    "lost",
]


class MessageReport(NamedTuple):
    """One observation of a message."""

    phase: Phase
    #: Unix time in seconds, on the observer's clock.
    at: float
    #: Shared by the reports that one side makes about one message.
    id: str
    #: The request, the reply, the name of the error, or a piece of output.
    text: str = ""
    #: A pid; empty for a client.
    source: str = ""
    #: ``sandbox/name`` or a pid.
    target: str = ""
    #: ``call``, ``cast``, ``send``, an actor's own ``timer``, or ``signal`` for the notice that `source` has exited.
    verb: str = "call"
    request_id: str | None = None
    #: The sender as ``sandbox/name``, if the observer knows that.
    source_name: str = ""
    #: How many logged events precede it, in its batch or in its recording; this breaks ties between timestamps.
    after: int = 0
    #: Identifies a message in the reports of both sides. Only a proxy's call has one if its sender is not traced.
    ticket: str = ""
    #: In a reply: the call has read an actor's attribute, or run a method that is read-only or has changed nothing.
    read_only: bool = False
    #: In an actor's reply: the first item of its ``MethodResult``, such as ``error``.
    result: str = ""
    #: Whether it is a stored call, which no process waits for, and whose attempts share their ticket.
    stored: bool = False
    #: In a state: the label and the text of each field; `text` has the brackets around them. Empty if it was not read.
    fields: Sequence[Sequence[str]] = ()
    #: In a task's call: the ids of the recordings during which the task was submitted.
    recordings: Sequence[str] = ()
    #: In a task's call: what tells this run of the task from its others, and the node on which it runs.
    run_id: int = 0
    node: str = ""
    #: Whether a stored call is the retry of a failed call.
    is_retry: bool = False


@immutable_kw_only
class TaskReport:
    """A Dask task's observation of a message that it has sent, on its way to the scheduler."""

    #: Dask's key of the task.
    key: Hashable
    message: MessageReport


def message_text(value: Any) -> str:
    """Return a value as one line. None of its code runs, so tracing cannot change the outcome of a call."""
    return ValueText(MAX_TEXT, depth=3, items=6).of(value)


def split_reports(events: Sequence[dict[str, Any]]) -> tuple[list[dict[str, Any]], list[dict[str, Any]]]:
    """Split a sandbox's serialised events into those to be logged, and its message reports."""
    logged: list[dict[str, Any]] = []
    reports = []
    for event in events:
        if event["kind"] == MESSAGE:
            reports.append(event["detail"] | {"after": len(logged)})
        else:
            logged.append(event)
    return logged, reports
