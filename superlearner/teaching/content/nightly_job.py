"""The nightly job of lesson 17: Dask tasks add batches of ticket sales to an actor."""

import random
import time
from collections import Counter
from collections.abc import Callable, Iterable, Sequence
from typing import Any, NamedTuple

from superlearner.cluster.client.sandboxes.handle import call_observers
from superlearner.core.checking.operations import Operation
from superlearner.teaching.grading.recorder import poll_until

PRICES = {"ballet": 45, "jazz": 25, "opera": 80}
#: Seconds to wait for a recovery; far more than one takes on a busy machine.
PATIENCE = 60.0


class Batch(NamedTuple):
    """The sales that one kiosk has uploaded together. Each kiosk numbers its own batches from 1."""

    kiosk: str
    number: int
    #: The show and the price of each ticket.
    sales: tuple[tuple[str, int], ...]


class Ledger:
    """Adds each amount once per key: the reference for the learner's test."""

    def __init__(self) -> None:
        self._amounts: dict[Any, int] = {}

    def add(self, key: Any, amount: int) -> None:
        """Add `amount`, unless this key was added before."""
        self._amounts.setdefault(key, amount)

    def total(self) -> int:
        """Return the sum of the amounts."""
        return sum(self._amounts.values())


def make_batches(seed: int = 0) -> list[Batch]:
    """Return twelve batches in no particular order. The first two batches of each kiosk have the same sales.

    >>> make_batches() == make_batches() != make_batches(1)
    True
    """
    rng = random.Random(seed)
    batches = []
    for kiosk in ("north", "south", "station"):
        sales = [tuple(rng.choices(list(PRICES.items()), k=rng.randint(4, 6))) for _ in range(3)]
        batches += [Batch(kiosk, number, sold) for number, sold in enumerate([sales[0], *sales], 1)]
    rng.shuffle(batches)
    return batches


def true_totals(batches: Iterable[Batch]) -> dict[str, int]:
    """Return the takings of each show.

    >>> true_totals([Batch("north", 1, (("jazz", 25), ("jazz", 25)))])
    {'jazz': 50}
    """
    totals: Counter[str] = Counter()
    for batch in batches:
        for show, price in batch.sales:
            totals[show] += price
    return dict(totals)


def worker_holding(cluster: Any, future: Any) -> str:
    """Return the name of a worker that holds the result of a finished task."""
    addresses = future.client.who_has([future])[future.key]
    return next(str(node.name) for node in cluster.nodes() if node.address in addresses)


def kill_worker(cluster: Any, name: str) -> None:
    """Kill a Dask worker, and wait until its replacement has joined."""
    victim = next(node for node in cluster.nodes() if node.name == name)
    cluster.chaos.kill_node(name)

    def replaced(nodes: Sequence[Any]) -> bool:
        return any(node.name == name and node.pid != victim.pid and node.status == "up" for node in nodes)

    poll_until(cluster, cluster.nodes, replaced, PATIENCE)


def audit(q: Any, takings: Any, batches: Iterable[Batch]) -> str:
    """Compare the actor's totals with the batches, and report the result to the running experiment."""
    began = time.time()
    try:
        excess = sum(takings.totals().result(PATIENCE).values()) - sum(true_totals(batches).values())
    except (RuntimeError, OSError) as error:  # how Dask reports a lost actor
        result = "lost"
        text = f"The audit failed: {str(error).partition('.')[0]}."
    else:
        if excess > 0:
            result = "too high"
        elif excess < 0:
            result = "too low"
        else:
            result = "exact"
        text = f"The total is {result}."
    call = Operation(
        "notebook", "call", "audit", began, time.time(), value=result, subject=f"{q.sandbox}/takings"
    )
    for observe in call_observers:
        observe(call)
    return text


def running_totals(
    cluster: Any, takings: Any, task: Callable[..., Any], batches: Sequence[Batch]
) -> list[int]:
    """Run the job one task at a time, kill a worker halfway, and return the actor's total after each task."""
    futures: list[Any] = []
    totals = []
    with cluster.get_client() as client:
        for number, batch in enumerate(batches):
            if number == len(batches) // 2:
                kill_worker(cluster, worker_holding(cluster, futures[0]))
            futures.append(client.submit(task, batch, takings, pure=False))
            client.gather(futures)
            totals.append(sum(takings.totals().result(PATIENCE).values()))
    return totals
