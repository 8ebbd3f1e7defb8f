"""The customers of a night. They judge the shop from outside, by their replies and their inbox."""

import asyncio
from collections.abc import Awaitable
from contextlib import suppress
from itertools import count
from typing import Any

from superlearner.teaching.content.pager.causes import FAILED, NO_TICKET, SOLD_TWICE
from superlearner.teaching.content.pager.injections import PRESOLD
from superlearner.teaching.content.pager.plan import HALLS
from superlearner.teaching.content.pager.shop import KINDS
from superlearner.teaching.drill import Customer, Run

#: A wave has one order of each lane.
LANES = {f"{hall}, {kind}": (hall, kind) for hall in HALLS for kind in KINDS}
#: Seconds for which a customer waits for a reply, and for the ticket.
PATIENCE = 8.0
_MAIL_PATIENCE = 5.0
#: With this many tickets overdue, unscored customers give no address, so that they cannot fill the mailer's lists.
_MOST_OVERDUE = 100
_POLL = 0.25


class Customers:
    """Sends waves of orders. `bots` is the hall that also gets nonsense."""

    def __init__(self, run: Run, bots: str | None) -> None:
        self._run = run
        self._bots = bots
        self._orders = count(1)
        self._seats: dict[str, set[int]] = {hall: set() for hall in HALLS}
        #: The orders that were paid, and whose tickets had not arrived at the last look, with whether they count.
        self._overdue: dict[int, bool] = {}

    def tickets_owed(self) -> int:
        """Count the paid orders of the page and of the scored waves whose tickets have still not arrived."""
        self._overdue = {
            order: counts for order, counts in self._overdue.items() if not self._has_arrived(order)
        }
        return sum(self._overdue.values())

    async def wave(self, *, counts: bool) -> list[Customer]:
        """Send one order of each lane, and return what the customers have experienced."""
        run = self._run
        self.tickets_owed()
        if self._bots is not None:
            run.spawn(self._send_nonsense(self._bots))
        customers = [Customer(lane, run.now, {}) for lane in LANES]
        orders = [next(self._orders) for _ in customers]
        has_carts = await self._fill_carts(orders)
        visits = zip(customers, orders, has_carts, strict=True)
        await asyncio.gather(*(self._visit(*visit, counts=counts) for visit in visits))
        return customers

    async def _send_nonsense(self, hall: str) -> None:
        await _attempt(self._run.box(hall).call_method("buy", [0, "free"], timeout=PATIENCE))

    async def _fill_carts(self, orders: list[int]) -> list[Any]:
        """Put each order into a cart, look at the banners, and check out; return whether each cart was still there."""
        web = self._run.box("web")

        async def carts(verb: str) -> list[Any]:
            return await asyncio.gather(
                *(_attempt(web.call("Carts", (verb, one), PATIENCE)) for one in orders)
            )

        if None in await carts("add"):
            return [False] * len(orders)
        await _attempt(web.call("Banners", "show", PATIENCE))
        await asyncio.sleep(0.5)
        return await carts("checkout")

    async def _visit(self, customer: Customer, order: int, has_cart: bool, *, counts: bool) -> None:
        hall, kind = LANES[customer.lane]
        address = f"customer{order}@example.org" if counts or len(self._overdue) < _MOST_OVERDUE else ""
        box = self._run.box(hall)
        seat = (
            await _attempt(box.call_method("buy", [order, kind, address], timeout=PATIENCE))
            if has_cart
            else None
        )
        customer.left = self._run.now
        if seat is None:
            customer.problem = FAILED
            return
        customer.reply = f"seat {seat}"
        if self._is_taken(hall, seat):
            customer.problem = SOLD_TWICE
        elif address and not await self._ticket_arrives(order):
            customer.problem = NO_TICKET
            self._overdue[order] = counts
        customer.left = customer.came  # a night counts harm, and not seconds

    def _is_taken(self, hall: str, seat: int) -> bool:
        """Record a sale, also in the box office's ledger; return whether that seat had been sold before."""
        ledger = self._run.folder / f"ledger of {hall}"
        highest = int(ledger.read_text("utf-8"))
        is_taken = seat in self._seats[hall] or seat <= PRESOLD <= highest
        self._seats[hall].add(seat)
        if seat > highest:
            ledger.with_suffix(".new").write_text(str(seat), "utf-8")
            ledger.with_suffix(".new").replace(ledger)  # a hall may be reading it
        return is_taken

    async def _ticket_arrives(self, order: int) -> bool:
        deadline = self._run.now + _MAIL_PATIENCE
        while not self._has_arrived(order) and self._run.now < deadline:  # noqa: ASYNC110 - it is a file
            await asyncio.sleep(_POLL)
        return self._has_arrived(order)

    def _has_arrived(self, order: int) -> bool:
        return (self._run.folder / "inbox" / str(order)).exists()


async def _attempt(call: Awaitable[Any]) -> Any:
    """Return a reply, or None: a customer never learns why there was none."""
    with suppress(Exception):
        return await asyncio.wait_for(call, PATIENCE)
    return None
