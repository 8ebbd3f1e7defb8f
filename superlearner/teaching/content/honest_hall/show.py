"""The record of one show: a new hall, its customers, and at most one fault."""

from dataclasses import dataclass, field
from typing import Literal

from superlearner.core.history import Event
from superlearner.views.text.seats import SeatMap, seat_in

Saving = Literal["never", "every 2 s", "every sale"]
Fault = Literal["process", "node", "network"]

SEATS = 60
#: A show ends when the hall has sold this many seats beyond those that it had sold at the fault.
FRESH_SEATS = 2


@dataclass
class Customer:
    """One call to the hall, in the cluster's time."""

    came: float
    left: float | None = None
    #: None while the customer waits.
    reply: str | None = None

    def waited(self, now: float) -> float:
        """Return the seconds until the reply, or so far."""
        return (now if self.left is None else self.left) - self.came


@dataclass(frozen=True)
class Strike:
    """A fault that has been injected."""

    fault: Fault
    #: Where the hall ran, and the highest seat that it had sold.
    node: str
    sold: int


@dataclass
class Show:
    """What has happened since the hall was new. Only the box office writes to it."""

    saving: Saving
    customers: list[Customer] = field(default_factory=list)
    strike: Strike | None = None
    #: The event in which the cluster reported the hall's restart.
    restart: Event | None = None

    @property
    def seats(self) -> SeatMap:
        """What the customers were told."""
        return SeatMap.of(customer.reply for customer in self.customers)

    @property
    def waiting(self) -> int:
        """The number of customers without a reply."""
        return sum(customer.reply is None for customer in self.customers)

    @property
    def last_seat(self) -> int:
        """The seat of the latest customer who has one, or 0."""
        return next(filter(None, (seat_in(customer.reply) for customer in reversed(self.customers))), 0)

    @property
    def longest_wait(self) -> float:
        """The most seconds that a reply has taken."""
        return max((one.left - one.came for one in self.customers if one.left is not None), default=0.0)

    @property
    def has_caught_up(self) -> bool:
        """Whether the restarted hall has sold every seat again that it may have forgotten."""
        if self.strike is None or self.restart is None:
            return False
        return self.last_seat >= self.strike.sold + FRESH_SEATS

    @property
    def is_over(self) -> bool:
        """Whether the result of its fault is known."""
        return self.has_caught_up and not self.waiting

    @property
    def needed_shared_disk(self) -> bool:
        """Whether it was restored from a periodic checkpoint that had reached no other node."""
        if self.restart is None or self.saving != "every 2 s":
            return False
        return self.restart.detail.get("restored_from") in {"state directory", "object store"}
