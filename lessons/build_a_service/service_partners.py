"""The actors with which the checks surround the learner's own."""

from typing import Any

import superlearner as sl


class Seats:
    """Follows the rules of the hall."""

    def __init__(self) -> None:
        self.taken: dict[str, tuple[str, str]] = {}

    def reserve(self, seat: str, customer: str) -> bool:
        holder, _ = self.taken.setdefault(seat, (customer, "reserved"))
        return holder == customer

    def sell(self, seat: str, customer: str) -> bool:
        if is_theirs := self.reserve(seat, customer):
            self.taken[seat] = (customer, "sold")
        return is_theirs

    def release(self, seat: str, customer: str) -> None:
        if self.taken.get(seat) == (customer, "reserved"):
            self.taken.pop(seat)


class ListingTill:
    """Lists every payment, so that a repeated one shows."""

    def __init__(self) -> None:
        self.payments: list[tuple[str, str, int]] = []

    def take(self, customer: str, seat: str, price: int) -> None:
        self.payments.append((customer, seat, price))


class Account:
    """A wallet that begins with 100."""

    def __init__(self, key: str) -> None:
        self.key = key
        self.balance = 100

    def top_up(self, cash: int) -> None:
        self.balance += cash

    def pay(self, till: Any, seat: str, cash: int) -> None:
        self.balance -= cash
        sl.call_later(0, till.take, self.key, seat, cash)


class FridayTill:
    """The till of section 5, with its bug."""

    def __init__(self, hall: Any, wallets: Any) -> None:
        self.hall = hall
        self.wallets = wallets
        self.takings = 0
        self.paid: set[str] = set()
        self.refunded: dict[str, int] = {}

    async def take(self, customer: str, seat: str, price: int) -> None:
        if seat not in self.paid and await self.hall.sell(seat, customer):
            self.paid.add(seat)
            self.takings += price
        else:
            self.refund(customer, price)

    def refund(self, customer: str, price: int) -> None:
        sl.call_later(0, self.wallets[customer].top_up, price)
        self.refunded[customer] += price
