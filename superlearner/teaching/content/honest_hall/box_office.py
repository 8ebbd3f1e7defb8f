"""Plays the tour's shows on a cluster: opens the hall, sends customers, injects faults and heals them."""

import asyncio
from collections import deque
from collections.abc import Callable
from contextlib import suppress
from typing import Any, Literal

from superlearner.core.link_faults import SCHEDULER
from superlearner.core.message_reports import TRACED
from superlearner.core.spec import Checkpoint
from superlearner.errors import NoSandbox, SuperlearnerError
from superlearner.examples.hall import Hall
from superlearner.otp import child, supervisor
from superlearner.teaching.content.honest_hall.show import (
    FRESH_SEATS,
    SEATS,
    Customer,
    Fault,
    Saving,
    Show,
    Strike,
)
from superlearner.teaching.housekeeping.fault_alerts import acknowledge_explained
from superlearner.teaching.housekeeping.required_nodes import NODES, RETURN_TIMEOUT, difference
from superlearner.views.live import audience
from superlearner.views.text.error_text import explain

#: ``doors`` starts or stops the customers.
Button = Saving | Fault | Literal["doors"]

CHECKPOINTS: dict[Saving, Checkpoint] = {
    "never": Checkpoint(every=None),
    "every 2 s": Checkpoint(every=2),
    "every sale": Checkpoint(durability="reply"),
}
#: Customers per second.
RATE = 3
#: A fault that is chosen between shows waits for this seat, so that there is something to lose.
PLANNED_SEAT = 10
#: Seconds for which a customer waits.
PATIENCE = 30.0
#: Seconds for which a partition outlasts the failover, so that the learner sees both sides.
HEAL_AFTER = 8.0
_TICK = 0.05


class BoxOffice:
    """Runs on the event loop of an asynchronous cluster, real or simulated.

    Any thread may call `press` and `watched`, and read the attributes. `changed` is called when they have changed.
    """

    def __init__(self, cluster: Any, id: str, changed: Callable[[], None]) -> None:
        self._cluster = cluster
        self._shop = cluster.sandbox(id)
        self._changed = changed
        self.show = Show("never")
        #: The latest finished show of each kind.
        self.results: dict[tuple[Saving, Fault], Show] = {}
        #: Whether the hall's sandbox exists, and whether customers arrive.
        self.has_hall = False
        self.is_selling = False
        #: How many halls there have been.
        self.halls = 0
        #: The next fault, and the seat after which it strikes.
        self.plan: tuple[Fault, int] | None = None
        #: Why the last show was abandoned.
        self.problem = ""
        #: Whether a night of the pager keeps the hall closed.
        self.meets_night = False
        self._presses: deque[Button] = deque()
        self._watched_at = cluster.time()
        self._next_arrival = 0.0
        self._calls: set[asyncio.Task[None]] = set()
        #: The sequence number of the hall's last event before the fault.
        self._before_fault = 0
        self._partition: Any = None
        self._heal_at = 0.0
        self._stopping = False
        self._task: asyncio.Task[None] | None = None

    def press(self, button: Button) -> None:
        """Queue the press of a button."""
        self.watched()
        self._presses.append(button)

    def watched(self) -> None:
        """Note that somebody is watching."""
        self._watched_at = self._cluster.time()

    @property
    def running(self) -> bool:
        """Whether it has started, and neither it nor its cluster object has been closed."""
        return self._task is not None and not self._task.done()

    @property
    def is_recovering(self) -> bool:
        """Whether a fault has struck whose result is not yet known."""
        return self.has_hall and self.show.strike is not None and not self.show.is_over

    async def start(self) -> None:
        """Create the hall, and wait for presses in the background."""
        if await self._may_open():
            await self._create_hall()
        self._task = asyncio.create_task(self._run())

    async def stop(self) -> None:
        """Heal the partition and remove the hall."""
        self._stopping = True  # a cancelled injection would leave its fault behind
        if self._task is not None:
            await self._task
        await self._close_hall()

    async def _run(self) -> None:
        while not self._stopping:
            try:
                await self._step()
            except SuperlearnerError as error:
                self.problem = explain(error)
                with suppress(SuperlearnerError):  # the next show tries again
                    await self._close_hall()
                self._changed()
            await asyncio.sleep(_TICK)

    async def _step(self) -> None:
        while self._presses:
            if await self._may_open():
                await self._handle(self._presses.popleft())
            else:
                self._presses.clear()
                await self._close_hall()
            self._changed()
        if self._cluster.time() >= self._heal_at:
            await self._heal()
        is_watched = self._cluster.time() - self._watched_at < audience.TIMEOUT
        if not self.has_hall:
            if is_watched and not (self.show.is_over or self.problem or self.meets_night):
                if await self._may_open():
                    await self._create_hall()
                self._changed()
            return
        if not is_watched:
            await self._close_hall()
            self._changed()
            return
        for call in [call for call in self._calls if call.done()]:
            self._calls.remove(call)
            call.result()  # a customer without a reply ends the show: its seat map would be a guess
        if self.show.strike is not None:
            await self._follow_recovery(self.show.strike)
        if self.is_selling:
            await self._sell()
        elif self.show.waiting:
            self._changed()  # their waiting times still grow

    async def _may_open(self) -> bool:
        self.meets_night = await self._cluster.chaos.concealment() is not None
        return not self.meets_night

    async def _handle(self, button: Button) -> None:
        show = self.show
        can_continue = self.has_hall and not show.is_over
        self.problem = ""
        match button:
            case "doors" if self.is_selling:
                self.is_selling = False
                self.plan = None
                return
            case "doors":
                if not can_continue:
                    await self._new_show(show.saving)
            case "process" | "node" | "network":
                if self.is_recovering:
                    return
                if not can_continue or show.last_seat + show.waiting + FRESH_SEATS > SEATS:
                    await self._new_show(show.saving)
                self.plan = button, self.show.last_seat or PLANNED_SEAT
            case _:
                self.plan = None
                await self._new_show(button)
        self.is_selling = True

    async def _sell(self) -> None:
        show = self.show
        if self.plan is not None and show.last_seat >= self.plan[1]:
            # The fault falls between two customers, so the tickets say exactly what the hall had sold.
            if show.waiting:
                return
            await self._strike(self.plan[0])
        now = self._cluster.time()
        if now < self._next_arrival or show.has_caught_up:
            return
        self._next_arrival = max(self._next_arrival, now - _TICK) + 1 / RATE  # no burst after a pause
        if show.last_seat + show.waiting < SEATS:
            customer = Customer(came=now)
            show.customers.append(customer)
            self._calls.add(asyncio.create_task(self._buy(customer, len(show.customers))))
        elif show.strike is None and not show.waiting:
            await self._new_show(show.saving)
        self._changed()

    async def _buy(self, customer: Customer, number: int) -> None:
        reply = await self._shop.call("hall", "buy", PATIENCE, request_id=f"customer-{number}")
        customer.left = self._cluster.time()
        customer.reply = reply
        self._changed()

    async def _strike(self, fault: Fault) -> None:
        nodes = await self._wait_for_nodes()
        node = (await self._shop.info()).node
        earlier = await self._cluster.events(self._before_fault, sandbox=self._shop.id)
        self._before_fault = max((event.seq for event in earlier), default=self._before_fault)
        match fault:
            case "process":
                await self._shop.kill("hall")
            case "node":
                await self._cluster.chaos.kill_node(node)
            case "network":
                others = [name for name in nodes if name != node]
                self._partition = await self._cluster.chaos.partition([[SCHEDULER, *others], [node]])
                self._heal_at = self._cluster.time() + PATIENCE
        self.show.strike = Strike(fault, node, self.show.last_seat)
        self.plan = None
        self._next_arrival = 0.0  # so that a customer meets even a short outage

    async def _wait_for_nodes(self) -> list[str]:
        """Return the nodes once the previous fault's victim is back: a second loss would leave no majority."""
        deadline = self._cluster.time() + RETURN_TIMEOUT
        while True:
            status = {node.name: node.status for node in await self._cluster.nodes()}
            up = [name for name in status if status[name] == "up"]
            if len(up) >= len(NODES):
                return list(status)
            if self._cluster.time() > deadline:
                raise SuperlearnerError(f"No fault was injected. {difference(up, status)}")
            await asyncio.sleep(_TICK)

    async def _follow_recovery(self, strike: Strike) -> None:
        show = self.show
        if show.restart is None:
            for event in await self._cluster.events(self._before_fault, sandbox=self._shop.id):
                if event.kind in {"process_restarted", "sandbox_restarted"}:
                    show.restart = event
                    self._heal_at = self._cluster.time() + HEAL_AFTER
                    self._changed()
        if show.is_over and self.results.get((show.saving, strike.fault)) is not show:
            self.results = self.results | {(show.saving, strike.fault): show}  # another thread reads it
            self.is_selling = False
            self._changed()
            await acknowledge_explained(self._cluster)

    async def _new_show(self, saving: Saving) -> None:
        self.show = Show(saving)
        self.is_selling = True
        self._changed()
        await self._create_hall()

    async def _create_hall(self) -> None:
        await self._clear()
        saving = self.show.saving
        app = supervisor([child(Hall, id="hall", name="hall", recover=saving != "never")])
        await self._cluster.create_sandbox(
            self._shop.id, app, checkpoint=CHECKPOINTS[saving], labels={TRACED: "yes"}
        )
        self.has_hall = True
        self.halls += 1
        self._changed()

    async def _close_hall(self) -> None:
        self.has_hall = False
        self.is_selling = False
        self.plan = None
        if not self.show.is_over:
            self.show = Show(self.show.saving)
        await self._clear()

    async def _clear(self) -> None:
        # Customers leave first, or their retries would reach the next hall.
        for call in self._calls:
            call.cancel()
        await asyncio.gather(*self._calls, return_exceptions=True)
        self._calls.clear()
        await self._heal()
        with suppress(NoSandbox):
            await self._cluster.destroy_sandbox(self._shop.id)

    async def _heal(self) -> None:
        if self._partition is not None:
            await self._partition.revert()
            self._partition = None
