"""Message reports: what callers and traced sandboxes observe of each message, for replays.

Reports are pushed to connected clients. They are never logged or stored, since messages may contain secrets.
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import Any, Literal, NamedTuple

from superlearner._util.value_text import ValueText

#: A sandbox with this label set to ``"yes"`` reports its messages.
TRACED = "superlearner-traced"
#: The kind of the event that carries a report from a sandbox to the control plane.
MESSAGE = "message"
#: Maximum characters of a message's text.
MAX_TEXT = 160

#: The caller observes the first four, the callee the next three. A sandbox reports ``started`` once, and
#: ``skipped`` when its rate limit drops reports. Its node reports what it has ``printed``.
Phase = Literal[
    "sent",
    "resent",
    "returned",
    "failed",
    "delivered",
    "duplicate",
    "replied",
    "started",
    "skipped",
    "printed",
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
    #: ``call``, ``cast``, ``send``, or ``signal`` for the notice that `source` has exited.
    verb: str = "call"
    request_id: str | None = None
    #: The sender as ``sandbox/name``, if the observer knows that.
    source_name: str = ""
    #: How many logged events precede it, in its batch or in its recording; this breaks ties between timestamps.
    after: int = 0
    #: What identifies a proxy's call on both sides; other messages have nothing like it.
    ticket: str = ""
    #: In a reply: the call has read an actor's attribute, or run a method that is declared read-only.
    read_only: bool = False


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
