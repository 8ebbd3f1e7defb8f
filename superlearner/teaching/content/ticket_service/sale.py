"""The learner's shop on a cluster: its customers, the faults that can strike it, and an audit of its books."""

import threading
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from itertools import count, cycle
from typing import Any

from superlearner._util.immutable import immutable
from superlearner.errors import CallTimeout

CUSTOMERS = ("Ann", "Bob", "Cy", "Dee", "Eve")
#: What each customer brings; it lasts longer than the shop stays open.
BUDGET = 10_000
PRICE = 30
FREEZE_SECONDS = 8
#: Seconds between two customers.
_PACE = 0.5
#: Seconds that a call may take, even through a failover.
_PATIENCE = 60

Opener = Callable[[Any, str], Any]


@immutable
class Service:
    """The code of a shop, as the lesson's cells define it."""

    open_hall: Opener
    open_carts: Opener
    open_wallets: Opener
    #: The class with which the till starts.
    till: type
    repair: Opener


@immutable
class Books:
    """The result of an audit, which is taken while no money is moving."""

    in_wallets: int
    takings: int
    #: The price of each payment that the till keeps as a failed call.
    failed: tuple[int, ...]

    @property
    def missing(self) -> int:
        """The money that is neither in a wallet nor in the till."""
        return BUDGET * len(CUSTOMERS) - self.in_wallets - self.takings


class Sale:
    """One evening. Its sandboxes' ids begin with `prefix`. The methods block, and may run in different threads."""

    def __init__(self, cluster: Any, prefix: str, service: Service) -> None:
        self._cluster = cluster
        self._prefix = prefix
        self._service = service
        #: The payments that wallets have confirmed.
        self.payments = 0
        self._lock = threading.Lock()
        #: How many actions that move money have begun, and how many have ended.
        self._begun = self._ended = 0

    def open(self) -> None:
        """Start the actors, and fill the wallets."""
        cluster = self._cluster
        self._hall = self._service.open_hall(cluster, self._id("hall"))
        self._carts = self._service.open_carts(cluster, self._id("carts"))
        self._wallets = self._service.open_wallets(cluster, self._id("wallets"))
        self._till = cluster.actor(self._service.till, self._hall, self._wallets, name=self._id("till"))
        for customer in CUSTOMERS:
            self._wallets[customer].top_up(BUDGET).result(_PATIENCE)

    def serve(self, closing: threading.Event) -> None:
        """Let customers buy until `closing` is set. One in four pays only after another has taken their seat."""
        seats = (f"seat {number}" for number in count(1))
        customers = cycle(CUSTOMERS)
        while not closing.is_set():
            dawdler = next(customers)
            contested = next(seats)
            self._hold(dawdler, contested, seconds=1)
            for seat in (next(seats), next(seats), contested):
                if closing.wait(_PACE):
                    return
                customer = next(customers)
                if self._hold(customer, seat, seconds=5):
                    self._pay(customer, seat)
            self._pay(dawdler, contested)

    def _hold(self, customer: str, seat: str, seconds: int) -> bool:
        return bool(self._carts[customer].hold(self._hall, seat, seconds).result(_PATIENCE))

    def _pay(self, customer: str, seat: str) -> None:
        with self._moving_money():
            self._wallets[customer].pay(self._till, seat, PRICE).result(_PATIENCE)
        self.payments += 1

    @contextmanager
    def _moving_money(self) -> Iterator[None]:
        with self._lock:
            self._begun += 1
        try:
            yield
        finally:
            with self._lock:
                self._ended += 1

    def audit(self, timeout: float) -> Books | None:
        """Add up the money; None if some was moving, since the actors are read one after another."""
        # Read first: if no more have begun by the end, none was running or began in between.
        ended = self._ended
        try:
            self._cluster.wait_for_deliveries(timeout)
        except CallTimeout:
            return None
        in_wallets = sum(self._wallets[customer].balance for customer in CUSTOMERS)
        takings = self._till.takings
        failed = self._cluster.failed_calls(self._id("till"))
        if self._begun != ended or failed.unreadable:
            return None
        return Books(in_wallets, takings, tuple(call.args[-1] for call in failed))

    def pending(self) -> int:
        """Return the number of pending stored calls, from the latest sample of each sandbox."""
        samples = [one for node in self._cluster.metrics().values() for one in node[-1:]]
        latest = {
            id: metrics
            for sample in sorted(samples, key=lambda sample: sample["at"])
            for id, metrics in sample["sandboxes"].items()
        }
        return sum(latest[id].get("outbox", 0) for id in self._sandboxes() if id in latest)

    def deploy(self) -> str:
        """Run the learner's repair. Like the faults below, return what was done."""
        with self._moving_money():
            self._service.repair(self._cluster, self._id("till"))
        return "The till was repaired."

    def freeze_till(self) -> str:
        """Suspend the till's OS process for a while."""
        self._cluster.chaos.pause_sandbox(self._id("till"), seconds=FREEZE_SECONDS)
        return f"The till was frozen for {FREEZE_SECONDS} s."

    def migrate_hall(self) -> str:
        """Move the hall to another node."""
        before = self._node_of("hall")
        self._cluster.migrate_sandbox(self._id("hall"))
        return f"The hall migrated from {before} to {self._node_of('hall')}."

    def kill_wallets(self) -> str:
        """Kill the OS processes of the wallets' shards."""
        for id in self._sandboxes():
            if id.startswith(self._id("wallets")):
                self._cluster.chaos.kill_sandbox(id)
        return "The wallets' OS processes were killed."

    def kill_node(self) -> str:
        """Kill the till's node, with everything on it."""
        node = self._node_of("till")
        self._cluster.chaos.kill_node(node)
        return f"The till's node, {node}, was killed."

    def _id(self, name: str) -> str:
        return f"{self._prefix}-{name}"

    def _node_of(self, name: str) -> str:
        return str(self._cluster.whereis(self._id(name)).node)

    def _sandboxes(self) -> list[str]:
        return [info.id for info in self._cluster.sandboxes() if info.id.startswith(self._id(""))]
