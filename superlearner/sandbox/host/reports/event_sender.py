"""Sends a host's events to its instance: in batches, as plain values, with a rate limit.

Every event goes to the node, the control plane, the journal and each subscriber. Without a limit, a sandbox that starts
and stops processes in a loop would overload all of them, and push the events of other sandboxes out of the log. Events
above the limit are dropped and counted; ``events_dropped`` reports the count. Message reports have their own limit.
"""

import asyncio
from collections.abc import Callable
from dataclasses import replace
from typing import Any

from superlearner._util.clocks import unix_time
from superlearner.core.history import Event
from superlearner.core.message_reports import MESSAGE
from superlearner.sandbox.payloads.payload import cut
from superlearner.sandbox.protocol.frames import pack

#: Maximum burst of events, and events per second after that.
BURST = 4000
RATE = 1000
#: Maximum bytes of an event, and of each string in a truncated event; a log holds 10,000 events.
LONGEST_EVENT = 16 * 1024
LONGEST_TEXT = 4 * 1024


class EventSender:
    """Batches the events of one iteration of the event loop."""

    def __init__(self, write: Callable[[list[dict[str, Any]]], None]) -> None:
        self._write = write
        #: Seconds for which events are batched. None: until the end of the iteration, so that events are sent before
        #: a later response.
        self.pause: float | None = None
        self._loop = asyncio.get_running_loop()
        self._events: list[Event] = []
        #: How many of them are message reports.
        self._reports = 0
        self._budget = float(BURST)
        self._filled_at = self._loop.time()
        self._dropped = 0
        self._where = Event("events_dropped")
        #: The highest pid in a dropped ``process_started`` event: the instance must not reuse it.
        self._pid: str | None = None

    def add(self, event: Event) -> None:
        """Add an event to the batch."""
        if self._events:
            if len(self._events) - self._reports >= BURST and event.kind != MESSAGE:
                self._drop(event)
                return
        elif self.pause is None:
            self._loop.call_soon(self.flush)
        else:
            self._loop.call_later(self.pause, self.flush)
        self._events.append(event)
        self._reports += event.kind == MESSAGE

    def flush_first(self) -> None:
        """Send the batch before a response is written, unless batches have a fixed duration (`pause`)."""
        if self._events and self.pause is None:
            self.flush()

    def flush(self) -> None:
        """Send the batch now."""
        now = self._loop.time()
        self._budget = min(BURST, self._budget + RATE * (now - self._filled_at))
        self._filled_at = now
        events = self._events
        self._events = []
        self._reports = 0
        allowed = []
        for event in events:
            if event.kind == MESSAGE:
                allowed.append(event)
            elif self._budget >= 1:
                self._budget -= 1
                allowed.append(event)
            else:
                self._drop(event)
        if allowed:
            self._write([plain(event) for event in allowed])

    def _drop(self, event: Event) -> None:
        if not self._dropped:
            self._where = Event("events_dropped", sandbox=event.sandbox, node=event.node, epoch=event.epoch)
            self._loop.call_later(1.0, self.report_dropped)
        self._dropped += 1
        if event.kind == "process_started":
            self._pid = event.pid

    def report_dropped(self) -> None:
        """Send ``events_dropped`` with the number of events dropped since the last report, if any."""
        if self._dropped:
            event = replace(self._where, pid=self._pid, at=unix_time(), detail={"dropped": self._dropped})
            self._dropped = 0
            self._write([plain(event)])


def plain(event: Event) -> dict[str, Any]:
    """Convert an event to plain values for a frame, with long strings truncated.

    >>> plain(Event("process_exited", reason=ValueError))["reason"]
    "<class 'ValueError'>"
    """
    fields = event.as_dict()
    try:
        if len(pack([fields])) <= LONGEST_EVENT:
            return fields
    except Exception:
        # The reason or a detail is not a plain value: send it as a string.
        fields["reason"] = _text(fields["reason"], str)
    return fields | {
        "reason": _short(fields["reason"]),
        "detail": {str(name): _short(value) for name, value in fields["detail"].items()},
    }


def _short(value: Any) -> Any:
    if value is None or isinstance(value, bool | int | float):
        return value
    return cut(value if isinstance(value, str) else _text(value, repr), LONGEST_TEXT)


def _text(value: Any, how: Callable[[Any], str]) -> str:
    try:
        return how(value)
    except Exception as error:
        return f"<a {type(value).__name__} that cannot be displayed: {type(error).__name__}>"
