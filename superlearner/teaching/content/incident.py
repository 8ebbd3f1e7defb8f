"""The incident of lesson 18: six halls, their customers, and two seeded causes of failure.

Orders fail because of what they are and where they are handled, never because of timing, so the same seed gives the
same counts on a real and on a simulated cluster.
"""

import asyncio
import itertools
import random
from collections.abc import Callable, Iterator
from contextlib import contextmanager, suppress
from typing import Any

from superlearner._util.durations import Duration
from superlearner.core.spec import Checkpoint
from superlearner.errors import NoProcess, ProcessDied, SuperlearnerError
from superlearner.teaching.content.halls import application
from superlearner.teaching.grading.recorder import poll_until
from superlearner.teaching.housekeeping.required_nodes import NODES
from superlearner.views.panels import Chart, Plot, Series

SHOWS = ("ballet", "circus", "comedy", "jazz", "opera", "rock")
#: Seconds to wait for a reply; far more than a recovery takes on a busy machine.
PATIENCE = 60.0
#: The options of a hall's sandbox. It is durable, and restarts on the same node however often it crashes.
OPTIONS: dict[str, Any] = {
    "checkpoint": Checkpoint(durability="reply"),
    "max_restarts": 1000,
    "max_seconds": 0.01,  # the backoff grows with the restarts in this window
    "start_timeout": PATIENCE,
}
#: The number of failures after which a sandbox counts as flapping.
_FLAPPING = 4


class Incident:
    """A shop with two halls on each node, and the orders that make some of them fail.

    Parameters
    ----------
    start
        Starts a sandbox: ``q.start`` or ``trial.start``.
    seed
        Chooses where the halls run, and which are affected.
    printer
        Whether the printer of one node is broken.
    popular
        The number of halls with returning customers; each is on a different node, whose printer works.
    """

    def __init__(
        self, start: Callable[..., Any], seed: int, *, printer: bool = True, popular: int = 1
    ) -> None:
        rng = random.Random(seed)
        nodes = rng.sample(NODES, len(NODES))
        boxes = [
            start(application(), show, node=nodes[number % len(nodes)], **OPTIONS)
            for number, show in enumerate(rng.sample(SHOWS, len(SHOWS)))
        ]
        self._cluster = boxes[0].cluster
        self._start = start
        self._names = (f"customer {number}" for number in itertools.count(1))
        #: The ids of the halls' sandboxes.
        self.halls: list[str] = sorted(box.id for box in boxes)
        #: The causes: the node whose printer is broken, and the halls with returning customers.
        self.broken_node: str | None = nodes[-1] if printer else None
        self.popular: list[str] = sorted(box.id for box in boxes[:popular])
        self._near_printer = [box.id for box in boxes[len(nodes) - 1 :: len(nodes)]] if printer else []
        #: The hall of each order so far, and whether the order succeeded.
        self.orders: list[tuple[str, bool]] = []
        self._tickets: dict[str, dict[str, list[int]]] = {hall: {} for hall in self.halls}

    @property
    def failed(self) -> int:
        """The number of orders that have failed."""
        return sum(not sold for _, sold in self.orders)

    def show(self, hall: str) -> str:
        """Return the name of a hall's show, which is the last part of the hall's id."""
        return hall.rpartition("-")[2]

    def serve(self, *, returning: bool = True) -> list[str]:
        """Send one round of orders to every hall, and return the halls in which an order failed."""
        before = len(self.orders)

        async def everywhere() -> None:
            await asyncio.gather(
                *(self._round(hall, returning and hall in self.popular) for hall in self.halls)
            )

        self._cluster.run(everywhere())
        return sorted({hall for hall, sold in self.orders[before:] if not sold})

    def wait_for_page(self, pause: Duration = 1.5) -> None:
        """Serve rounds of orders, `pause` seconds apart, until an alert fires for every hall that fails."""
        for _ in range(_FLAPPING):
            failing = set(self.serve())
            if failing <= self._alerting():
                return
            self._cluster.sleep(pause)
        poll_until(self._cluster, self._alerting, failing.issubset, PATIENCE)

    @contextmanager
    def online_customers(self) -> Iterator[None]:
        """Sell e-tickets to new customers at every hall during the block. Neither cause affects these orders."""
        closing = asyncio.Event()

        async def queue(hall: str) -> None:
            while not closing.is_set():
                await self._buy(hall, next(self._names))
                await asyncio.sleep(0.05)

        async def open_doors() -> list[asyncio.Task[None]]:
            return [asyncio.create_task(queue(hall)) for hall in self.halls]

        async def close_doors() -> None:
            closing.set()
            await asyncio.gather(*queues)

        queues = self._cluster.run(open_doors())
        try:
            yield
        finally:
            self._cluster.run(close_doors())

    def replace_printer(self) -> None:
        """Repair the broken node, and resolve the alerts that it has caused, which would mislead a second diagnosis.

        They would fire for five more minutes, unless their sandboxes are replaced. The tickets are carried over.
        """
        halls = self._near_printer
        self._near_printer = []
        self.broken_node = None
        for hall in halls:
            node = self._cluster.sandbox(hall).info().node
            box = self._start(application(), self.show(hall), node=node, **OPTIONS)
            for customer in sorted(self._tickets[hall], key=self._tickets[hall].__getitem__):
                box.call("Hall", ("buy", customer), PATIENCE)
        poll_until(self._cluster, self._alerting, set(halls).isdisjoint, PATIENCE)

    def lost_tickets(self) -> int:
        """Return the number of tickets that were sold, but that their hall no longer knows."""

        async def lost(hall: str) -> int:
            missing = 0
            for customer, seats in self._tickets[hall].items():
                known = []
                with suppress(SuperlearnerError):
                    known = await self._call(hall, "Hall", ("seats", customer))
                missing += len(set(seats) - set(known))
            return missing

        async def everywhere() -> int:
            return sum(await asyncio.gather(*map(lost, self.halls)))

        return int(self._cluster.run(everywhere()))

    def chart(self, budget: int) -> Chart:
        """Return a chart of the failed orders so far, against an error budget."""
        failed = list(itertools.accumulate((not sold for _, sold in self.orders), initial=0))
        series = [
            Series("failed", range(len(failed)), failed, "step"),
            Series("error budget", [0, len(self.orders)], [budget, budget], "dashed"),
        ]
        return Chart([Plot("Error budget spent", series, "orders placed", "orders")])

    def _alerting(self) -> set[str]:
        return {alert.sandbox for alert in self._cluster.alerts("firing") if alert.rule == "flapping"}

    async def _round(self, hall: str, returning: bool) -> None:
        regular = next(self._names)
        await self._buy(hall, regular)
        if await self._attempt(hall, "Printer", ("print", self.broken_node)) is not None:
            await self._buy(hall, next(self._names))
        if returning:
            for _ in range(2):
                await self._buy(hall, regular)

    async def _buy(self, hall: str, customer: str) -> None:
        seat = await self._attempt(hall, "Hall", ("buy", customer))
        if seat is not None:
            self.orders.append((hall, True))
            self._tickets[hall].setdefault(customer, []).append(seat)

    async def _attempt(self, hall: str, process: str, request: Any) -> Any:
        """Return the reply. If the order fails, record that, and return None once the hall is back."""
        try:
            return await self._call(hall, process, request)
        except SuperlearnerError as error:
            self.orders.append((hall, False))
            if isinstance(error, ProcessDied):
                await self._wait_until_back(hall, process)
            return None

    async def _wait_until_back(self, hall: str, process: str) -> None:
        for _ in range(100):
            try:
                await self._call(hall, process, ("seats", "nobody"), idempotent=True)
            except NoProcess, ProcessDied:
                await asyncio.sleep(0.05)
            except SuperlearnerError:
                return
            else:
                return

    async def _call(self, hall: str, process: str, request: Any, *, idempotent: bool = False) -> Any:
        box = self._cluster.awaited().sandbox(hall)
        return await box.call(process, request, PATIENCE, idempotent=idempotent)
