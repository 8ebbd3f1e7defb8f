"""The seat maps of a replay of the ticket shop, from the replies that reached its customers."""

from __future__ import annotations

import re
from collections import Counter, defaultdict
from collections.abc import Iterable, Iterator, Sequence
from typing import Any, NamedTuple

from superlearner.views.replay.calls import Call
from superlearner.views.replay.steps import CLIENT, Position, ReplayStep
from superlearner.views.text import numbers as fmt
from superlearner.views.text.seats import SeatMap, seat_in

#: The fewest and the most seats that are drawn of one hall. Its sentence covers all of them.
MIN_SEATS = 6
MAX_SEATS = 30
#: A kiosk's request is the order number itself.
_ORDER = re.compile(r"'order \d+'")


class Ticket(NamedTuple):
    """A reply that grants a seat."""

    received: Position
    #: The lane of the process that sold it.
    hall: str
    seat: int
    #: The same for each repetition of one order.
    order: str


def tickets_in(calls: Sequence[Call]) -> list[Ticket]:
    """Return the tickets that this client got, from a hall or through a kiosk."""
    sales = [
        (call, call.outcome.order, seat)
        for call in calls
        if call.outcome and (seat := seat_in(call.outcome.report.text.strip("'")))
    ]
    suppliers: defaultdict[str, list[tuple[Position, str]]] = defaultdict(list)
    tickets = []
    for call, received, _ in sorted(sales, key=lambda sale: sale[1]):
        suppliers[call.source].append((received, call.target))
    for call, received, seat in sales:
        if call.source == CLIENT:
            asked = [hall for at, hall in suppliers[call.target] if at.at <= received.at]
            tickets.append(Ticket(received, asked[-1] if asked else call.target, seat, _order(call)))
    return tickets


def _order(call: Call) -> str:
    request = call.request
    if _ORDER.fullmatch(request.text):
        return request.text
    return request.id if request.request_id is None else repr(request.request_id)


def seat_maps(tickets: Sequence[Ticket], steps: Sequence[ReplayStep]) -> Iterator[list[dict[str, Any]]]:
    """Yield the map of each hall after each step; see ``Hall`` in ``frontend/replay/seats.js``."""
    halls: defaultdict[str, list[Ticket]] = defaultdict(list)
    for ticket in tickets:
        if steps and ticket.received <= steps[-1].end:
            halls[ticket.hall].append(ticket)
    windows = {hall: _window(_seat_map(sold)) for hall, sold in halls.items()}
    for step in steps:
        yield [
            _drawn([one for one in sold if one.received <= step.end], windows[hall]) | {"name": hall}
            for hall, sold in halls.items()
        ]


def _seat_map(tickets: Iterable[Ticket]) -> SeatMap:
    return SeatMap(Counter(seat for seat, _ in {(ticket.seat, ticket.order) for ticket in tickets}))


def _window(final: SeatMap) -> range:
    """Return the seats to draw: the last ones that were sold, or those from the first double sale on."""
    last = max(MIN_SEATS, *final.tickets)
    first = max(1, min([last - MAX_SEATS + 1, *final.oversold]))
    return range(first, min(last + 1, first + MAX_SEATS))


def _drawn(tickets: Sequence[Ticket], window: range) -> dict[str, Any]:
    seats = _seat_map(tickets)
    text = seats.text() if seats.oversold else f"{seats.summary()}."
    if repeats := len(tickets) - sum(seats.tickets.values()):
        text += f" {fmt.count(repeats, 'call')} with a known order id got the same ticket again."
    return {"first": window.start, "tickets": [seats.tickets.get(seat, 0) for seat in window], "text": text}
