"""Who sent what to whom: a trace as a sequence diagram, in the order of its Lamport clock.

>>> from superlearner.otp.tracing import TraceEvent
>>> sent = TraceEvent("send", 1, "<a.b.0>", "<a.b.2>", "call", "'buy'", 1, 5.0)
>>> got = TraceEvent("receive", 2, "<a.b.2>", "<a.b.0>", "call", "'buy'", 1, 5.001)
>>> print(text([sent, got], {"<a.b.2>": "till"}))
+0.000 s  outside → till  call 'buy'
"""

from __future__ import annotations

import re
from collections.abc import Iterator, Mapping, Sequence
from html import escape
from typing import TYPE_CHECKING, Any

from superlearner._util.immutable import immutable
from superlearner.views.text.numbers import after, shorten

if TYPE_CHECKING:
    from superlearner.otp.tracing import TraceEvent

_COLUMN = 150
_STEP = 13
_TOP = 34
_LEFT = 90
#: The maximum number of messages drawn.
MAX_MESSAGES = 150
_EXIT = re.compile(r"ExitSignal\(pid=(<[^>]*>)")


@immutable
class Delivery:
    """The send and receive events of one message; either may be missing."""

    sent: TraceEvent | None
    received: TraceEvent | None

    @property
    def first(self) -> TraceEvent:
        """Its earliest known event."""
        event = self.sent or self.received
        assert event is not None
        return event

    @property
    def ends(self) -> tuple[str, str]:
        """The pids of its sender and of its receiver."""
        event = self.first
        return (event.pid, event.peer) if event.kind == "send" else (event.peer, event.pid)


def messages(events: Sequence[TraceEvent]) -> list[Delivery]:
    """Pair each send with its receive, in Lamport order."""
    sides: dict[int, dict[str, TraceEvent]] = {}
    for event in sorted(events, key=_order):
        sides.setdefault(event.id, {})[event.kind] = event
    return [Delivery(side.get("send"), side.get("receive")) for side in sides.values()]


def _order(event: TraceEvent) -> tuple[int, float]:
    return event.clock, event.at


def name_of(pid: str, names: Mapping[str, str]) -> str:
    """Return the name of a process; serial 0 is an external caller."""
    return names.get(pid) or ("outside" if pid.endswith(".0>") else pid)


def text(events: Sequence[TraceEvent], names: Mapping[str, str]) -> str:
    """Return the messages as lines."""
    if not events:
        return "No messages were sent."
    start = min(event.at for event in events)
    return "\n".join(
        f"{after(start, message.first.at)}  {name_of(message.ends[0], names)} → {name_of(message.ends[1], names)}  "
        f"{message.first.form} {message.first.message}" + ("" if message.received else "  (not received)")
        for message in messages(events)
    )


def diagram(events: Sequence[TraceEvent], names: Mapping[str, str]) -> str:
    """Return the messages as an SVG picture in the colours of the page: time runs down, each process has a line."""
    found = messages(events)[:MAX_MESSAGES]
    order = sorted((e for message in found for e in (message.sent, message.received) if e), key=_order)
    rows = {(event.kind, event.id): _TOP + 20 + row * _STEP for row, event in enumerate(order)}
    pids = list(dict.fromkeys(pid for message in found for pid in message.ends))
    places = {pid: _LEFT + column * _COLUMN for column, pid in enumerate(pids)}
    width = _LEFT + max(1, len(pids)) * _COLUMN
    height = _TOP + 40 + len(order) * _STEP
    start = min((event.at for event in events), default=0.0)
    died = {
        signal[1]: rows[event.kind, event.id] for event in order if (signal := _EXIT.match(event.message))
    }
    lines = [_lifeline(pid, name_of(pid, names), x, died.get(pid), height - 8) for pid, x in places.items()]
    arrows = [part for message in found for part in _arrow(message, places, rows, start)]
    more = len(messages(events)) - len(found)
    note = f'<text x="0" y="{height - 2}" opacity=".7">and {more} more</text>' if more else ""
    return (
        f'<svg xmlns="http://www.w3.org/2000/svg" width="{width}" height="{height}" role="img" '
        f'aria-label="{escape(text(events, names))}" fill="currentColor" font-size="12" '
        f'font-family="var(--jp-ui-font-family, system-ui, sans-serif)">{"".join(lines + arrows)}{note}</svg>'
    )


def _lifeline(pid: str, name: str, x: int, died: int | None, end: int) -> str:
    """Return a process's lifeline, which ends in a cross at its exit signal."""
    line = (
        f'<text x="{x}" y="18" text-anchor="middle" font-weight="600">{escape(shorten(name, 20))}'
        f"<title>{escape(pid)}</title></text>"
        f'<path d="M{x} 26V{died or end}" stroke="currentColor" opacity=".3"/>'
    )
    return line if died is None else line + _cross(x, died)


def _cross(x: int, y: int) -> str:
    return (
        f'<path d="M{x - 4} {y - 4}l8 8m0-8l-8 8" stroke="var(--jp-error-color1, #d32f2f)" stroke-width="2"/>'
    )


def _arrow(
    message: Delivery, places: Mapping[str, int], rows: Mapping[tuple[Any, int], int], start: float
) -> Iterator[str]:
    event = message.first
    (sender, receiver) = message.ends
    x1 = places[sender]
    x2 = places[receiver]
    top = rows.get(("send", event.id), rows.get(("receive", event.id), 0))
    bottom = rows.get(("receive", event.id), top)
    side = 1 if x2 >= x1 else -1
    tip = x2 - side * 2
    is_reply = event.form == "reply"
    dashes = ' stroke-dasharray="4 3"' if is_reply else ""
    words = event.message if is_reply else f"{event.form} {event.message}"
    yield f"<g><title>{escape(f'{event.form} {event.message}')}</title>"
    yield f'<path d="M{x1} {top}L{tip} {bottom}" stroke="currentColor" fill="none"{dashes}/>'
    if message.received:
        yield f'<path d="M{tip - side * 7} {bottom - 4}L{tip} {bottom}L{tip - side * 7} {bottom + 4}z"/>'
    else:
        yield _cross(tip, bottom)
    place, anchor = (x1 + 10, "start") if side > 0 else (x1 - 10, "end")
    label = escape(shorten(words, 24))
    yield f'<text x="{place}" y="{min(top, bottom) - 3}" text-anchor="{anchor}" font-size="11">{label}</text>'
    yield f'<text x="0" y="{top + 4}" font-size="11" opacity=".65">{after(start, event.at)}</text></g>'
