"""The customers, and the requirements. These read only the customers' history and the simulator's counts."""

import asyncio
import random
from contextlib import suppress
from dataclasses import dataclass, field

from superlearner.errors import CallTimeout
from superlearner.otp import call
from superlearner.teaching.protocols import LATENCY, LessonNetwork, text_of
from superlearner.testing import Cell, Contradiction, Row

__tracebackhide__ = True

KIOSKS = ("alpha", "beta", "gamma")
CUSTOMERS = ("ann", "bob", "cy")
DEADLINE = 15
#: The most seats that a picture or a message lists.
LISTED = 12


def order_id(kiosk, number):
    return f"{kiosk}-{number}"


class Customer:
    """Repeats an order at one kiosk until it replies with a seat."""

    def __init__(self, name, kiosks):
        pass

    async def buy(self, kiosk, number):
        while True:
            with suppress(CallTimeout):
                seat = await call(kiosk, ("buy", order_id(kiosk, number)), timeout=1)
                if seat is not None:
                    return seat
                await asyncio.sleep(random.uniform(0.1, 0.3))


@dataclass(frozen=True, eq=False, repr=False)
class Hall(LessonNetwork):
    """A network that sets its members' ``SEATS``."""

    seats: int = field(default=6, kw_only=True)

    def __post_init__(self):
        super().__post_init__()
        kiosk = type(self.members.__name__, (self.members,), {"SEATS": self.seats})
        object.__setattr__(self, "classes", dict.fromkeys(self.classes, kiosk))

    @property
    def setting(self):
        return f"SEATS = {self.seats}"


def waiting(run):
    """Return the operations of the customers who have no seat yet."""
    return [one for one in run.history if one.outcome != "ok"]


def unsold(run):
    """Return the seats that no customer has."""
    return sorted(run.memo.get("unsold", range(run.network.seats)))


def is_between_kiosks(message):
    return message.source in KIOSKS and message.target in KIOSKS and message.source != message.target


def tally(run):
    """Collect the messages between kiosks, to count them and to deliver them again, and note the unsold seats."""
    if "unsold" not in run.memo:
        run.memo["unsold"] = set(range(run.network.seats))
    if (sale := run.returned) and type(sale.value) is int:
        run.memo["unsold"].discard(sale.value)
    run.memo.setdefault("messages", []).extend(filter(is_between_kiosks, run.sent))


def valid(run):
    """Require that a reply is None, or a seat in range(SEATS)."""
    if (sale := run.returned) and not (type(sale.value) is int and 0 <= sale.value < run.network.seats):
        raise AssertionError(f"{sale.argument[0]} replied {text_of(sale.value)}.")


def sold_once(run):
    """Require that no two orders get the same seat."""
    if sale := run.returned:
        seat = sale.value
        first = run.memo.setdefault(("seat", seat), sale.argument)
        if first != sale.argument:
            raise Contradiction(
                f"Seat {seat} went to order {order_id(*first)}, and then to order {order_id(*sale.argument)}.",
                look=[(first[0], seat), (sale.argument[0], seat)],
            )


def same_seat(run):
    """Require that a repeated order gets the same seat."""
    if sale := run.returned:
        kiosk, _ = order = sale.argument
        first = run.memo.setdefault(("order", order), sale.value)
        if first != sale.value:
            raise Contradiction(
                f"Order {order_id(*order)} got seat {first}, and then seat {sale.value}.",
                look=[(kiosk, first), (kiosk, sale.value)],
            )


def seat_again(run):
    """Require that, without faults, an order that has a seat gets it again in time."""
    for one in waiting(run):
        seat = run.memo.get(("order", one.argument))
        assert seat is None, f"Order {order_id(*one.argument)} had got seat {seat}, and now gets none."


def sells_out(run):
    """Require that, without faults, a customer gets a seat in time, unless customers have all the seats."""
    if (customers := waiting(run)) and (seats := unsold(run)):
        raise Contradiction(
            f"{customers[0].client} is still waiting at {customers[0].argument[0]}, "
            f"although no customer has seat {seats[0]}.",
            look=[("hall", seats[0])],
        )


def sales(run):
    """Draw who has got which seat from which kiosk; of a large hall, only the latest sales and some unsold seats."""
    sold = sorted((one for one in run.history if type(one.value) is int), key=lambda one: one.completed)
    latest = {one.value for one in sold[-LISTED:]}
    for tone, kiosk in enumerate(KIOSKS, 1):
        buyers = {}
        for one in sold:
            if one.argument[0] == kiosk and one.value in latest:
                buyers.setdefault(one.value, {})[one.argument] = one.client
        cells = {seat: Cell(", ".join(names.values()), tone=tone) for seat, names in buyers.items()}
        yield Row(kiosk, cells, heading="seat")
    left = {seat: Cell("empty") for seat in unsold(run)[: max(1, LISTED - len(latest))]}
    yield Row("hall", left, heading="seat")


def network(kiosk):
    return Hall(
        kiosk,
        KIOSKS,
        disk=True,
        clients=dict.fromkeys(CUSTOMERS, Customer),
        workload=lambda chance, number: ("buy", chance.choice(KIOSKS), number),
        always=[tally, valid, sold_once, same_seat],
        eventually=[seat_again, sells_out],
        deadline=DEADLINE,
        latency=LATENCY,
        picture=sales,
        made=(network, kiosk),
    )
