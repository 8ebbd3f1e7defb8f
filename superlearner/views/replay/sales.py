"""The seat maps of a replay of the ticket shop, from what its halls replied and what reached its customers."""

import re
from collections import Counter, defaultdict
from collections.abc import Iterator, Sequence
from typing import NamedTuple

from superlearner.views.replay.calls import Call, Observation
from superlearner.views.replay.payloads import HallSeats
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


class Sale(NamedTuple):
    """A reply in which a hall grants a seat, whether or not it arrives."""

    replied: Position
    hall: str
    seat: int


def _seat(reply: Observation) -> int | None:
    return seat_in(reply.report.text.strip("'"))


def _tickets(calls: Sequence[Call]) -> Iterator[Ticket]:
    """Yield the tickets that this client got, from a hall or through a kiosk."""
    granted = [
        (call, call.outcome.order, seat) for call in calls if call.outcome and (seat := _seat(call.outcome))
    ]
    suppliers: defaultdict[str, list[tuple[Position, str]]] = defaultdict(list)
    for call, received, _ in sorted(granted, key=lambda one: one[1]):
        suppliers[call.source].append((received, call.target))
    for call, received, seat in granted:
        if call.source == CLIENT:
            asked = [hall for at, hall in suppliers[call.target] if at.at <= received.at]
            yield Ticket(received, asked[-1] if asked else call.target, seat, _order(call))


def _sales(calls: Sequence[Call]) -> list[Sale]:
    """Return what the halls sold to this client or its kiosks, in order. What others were told is unknown."""
    buyers = {CLIENT, *(call.target for call in calls if call.source == CLIENT)}
    sales = [
        (call.source, Sale(attempt.reply.order, call.target, seat))
        for call in calls
        for attempt in call.attempts
        if call.source in buyers and attempt.reply and (seat := _seat(attempt.reply))
    ]
    kiosks = {buyer for buyer, _ in sales}
    return sorted(sale for _, sale in sales if sale.hall not in kiosks)


def _order(call: Call) -> str:
    request = call.request
    if _ORDER.fullmatch(request.text):
        return request.text
    return request.id if request.request_id is None else repr(request.request_id)


def seat_maps(calls: Sequence[Call], steps: Sequence[ReplayStep], *, always: bool) -> list[list[HallSeats]]:
    """Return the map of each hall after each step.

    Unless `always`, a hall has a map only if it ends with seats and orders that do not match one to one.
    """
    maps: list[list[HallSeats]] = [[] for _ in steps]
    halls: defaultdict[str, _Hall] = defaultdict(lambda: _Hall([], []))
    for ticket in _tickets(calls):
        halls[ticket.hall].tickets.append(ticket)
    for sale in _sales(calls):
        halls[sale.hall].sales.append(sale)
    for name, hall in halls.items() if steps else ():
        ended = hall.at(steps[-1].end)
        final = ended.seats()
        if final.oversold or final.unconfirmed or ended.double_orders() or (always and final.tickets):
            for step, drawn in zip(steps, maps, strict=True):
                now = hall.at(step.end)
                drawn.append(now.drawn(name, _window(now.seats(), final)))
    return maps


class _Hall(NamedTuple):
    tickets: list[Ticket]
    sales: list[Sale]

    def at(self, position: Position) -> _Hall:
        return _Hall(
            [one for one in self.tickets if one.received <= position],
            [one for one in self.sales if one.replied <= position],
        )

    def seats(self) -> SeatMap:
        owners = Counter(seat for seat, _ in {(ticket.seat, ticket.order) for ticket in self.tickets})
        return SeatMap(owners, sorted({sale.seat for sale in self.sales} - owners.keys()))

    def double_orders(self) -> int:
        """Return how many orders got several seats."""
        seats = Counter(order for order, _ in {(ticket.order, ticket.seat) for ticket in self.tickets})
        return sum(count > 1 for count in seats.values())

    def drawn(self, name: str, window: range) -> HallSeats:
        seats = self.seats()
        text = seats.text() if seats.oversold or seats.unconfirmed else f"{seats.summary()}."
        if seats.unconfirmed and seats.tickets.keys() - {sale.seat for sale in self.sales}:
            text = seats.verdict()  # a total would count seats that the hall is not known to have sold
        if doubles := self.double_orders():
            text += f" {fmt.count(doubles, 'order')} got more than one seat."
        if repeats := len(self.tickets) - sum(seats.tickets.values()):
            text += f" {fmt.count(repeats, 'call')} with a known order id got the same ticket again."
        return {
            "name": name,
            "first": window.start,
            "tickets": [seats.tickets.get(seat, 0) for seat in window],
            "unconfirmed": [seat for seat in seats.unconfirmed if seat in window],
            "text": text,
        }


def _window(now: SeatMap, final: SeatMap) -> range:
    """Return the seats to draw: the last ones sold so far, or those from the first wrong sale on."""
    newest = max([0, *now.tickets, *now.unconfirmed])
    last = max(MIN_SEATS, *final.tickets, *final.unconfirmed)
    first = max(1, min([newest - MAX_SEATS + 1, *final.oversold, *final.unconfirmed]))
    return range(first, min(last + 1, first + MAX_SEATS))
