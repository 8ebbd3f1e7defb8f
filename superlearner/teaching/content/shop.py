"""The ticket shop of the lessons, from `superlearner.examples`, and its customers."""

import asyncio
import threading
from typing import Any, Self

from superlearner._util.durations import Duration, in_seconds
from superlearner.errors import SuperlearnerError
from superlearner.examples.cards import Bank
from superlearner.examples.hall import PROGRAMME, Hall
from superlearner.examples.holds import Session
from superlearner.examples.standby import Payments
from superlearner.teaching.grading.recorder import wait_for

__all__ = ["PROGRAMME", "Bank", "Customers", "Hall", "Payments", "Session"]


class Customers:
    """Customers who keep buying tickets at a hall during a ``with`` block, and once just before and after it.

    >>> with Customers(hall) as customers:      # doctest: +SKIP
    ...     hall.migrate()
    >>> print(customers)                        # doctest: +SKIP
    Tickets: 12, errors: 0, longest wait: 0.08 s.
    """

    def __init__(self, hall: Any) -> None:
        self._cluster = hall.cluster
        self._hall = self._cluster.awaited().sandbox(hall.id)
        self._open = True
        self._served = threading.Event()
        #: How many have bought a ticket.
        self.tickets = 0
        #: How many got an error instead.
        self.errors = 0
        #: The longest wait, in seconds.
        self.longest = 0.0

    def __enter__(self) -> Self:
        self._queue = self._cluster.run(self._begin())
        return self

    def __exit__(self, *_: object) -> None:
        self._cluster.run(self._end())

    def __str__(self) -> str:
        return f"Tickets: {self.tickets}, errors: {self.errors}, longest wait: {self.longest:.2f} s."

    def wait_for(self, tickets: int, timeout: Duration = 30.0) -> None:
        """Wait until this many tickets have been sold."""
        timeout = in_seconds(timeout, "timeout")
        wait_for(self._cluster, self._served, lambda: self.tickets >= tickets, bool, timeout)

    async def _begin(self) -> asyncio.Task[None]:
        await self._buy()
        return asyncio.create_task(self._keep_buying())

    async def _end(self) -> None:
        self._open = False
        await self._queue
        await self._buy()

    async def _keep_buying(self) -> None:
        while self._open:
            await asyncio.sleep(0.01)
            await self._buy()

    async def _buy(self) -> None:
        clock = asyncio.get_running_loop()
        began = clock.time()
        try:
            await self._hall.call("Hall", "buy", timeout=30)
            self.tickets += 1
            self._served.set()
        except SuperlearnerError:
            self.errors += 1
        self.longest = max(self.longest, clock.time() - began)
