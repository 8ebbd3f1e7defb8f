"""The same durable counters and transfers on any product, with a check that each operation took effect once.

Every product runs twice: with ``fsync`` before each reply, so that its data survives a power cut, and without.
"""

import itertools
import statistics
import time
from abc import ABC, abstractmethod
from collections import deque
from collections.abc import Callable, Iterator
from typing import Any, NamedTuple

KEYS = 1000
#: The numbers of operations in flight that are tried; a product's better result counts.
WIDTHS = (8, 100)
#: The length of one workload.
SECONDS = 0.5


class Totals(NamedTuple):
    """What a product has stored."""

    count: int
    by_key: list[int]
    payer: int
    payee: int


class Product(ABC):
    """A product under test. Its operations return whatever its `drive` can wait for: by default, futures."""

    @abstractmethod
    def add(self) -> Any:
        """Increment the counter; the reply is its new value."""

    @abstractmethod
    def add_to(self, key: int) -> Any:
        """Increment one of `KEYS` other counters."""

    @abstractmethod
    def pay(self) -> Any:
        """Transfer 1 from the payer to the payee."""

    @abstractmethod
    def deposits(self) -> int:
        """Return the payee's stored balance."""

    @abstractmethod
    def totals(self) -> Totals:
        """Read everything."""

    def drive(self, start: Callable[[], Any], width: int, more: Callable[[], bool]) -> list[Any]:
        """Keep `width` operations in flight, calling `more` before each; return the replies."""
        window, replies = deque(), []
        while more():
            window.append(start())
            if len(window) == width:
                replies.append(self.wait(window.popleft()))
        return replies + [self.wait(one) for one in window]

    def wait(self, operation: Any) -> Any:
        """Return the reply to an operation."""
        return operation.result()


def times(count: int) -> Callable[[], bool]:
    """Return a function that returns True that many times."""
    calls = itertools.count()
    return lambda: next(calls) < count


class Workloads:
    """Times the operations of one product, and counts what it must have stored."""

    def __init__(self, product: Product) -> None:
        self._product = product
        self._replies: list[int] = []
        self._by_key = [0] * KEYS
        self._keys = itertools.cycle(range(KEYS))
        self._paid = 0

    def _one_key(self, width: int, more: Callable[[], bool]) -> None:
        self._replies += self._product.drive(self._product.add, width, more)

    def _many_keys(self, width: int, more: Callable[[], bool]) -> None:
        def add_to_next() -> Any:
            key = next(self._keys)
            self._by_key[key] += 1
            return self._product.add_to(key)

        self._product.drive(add_to_next, width, more)

    def _transfers(self, width: int, more: Callable[[], bool]) -> None:
        self._paid += len(self._product.drive(self._product.pay, width, more))
        while self._product.deposits() < self._paid:
            time.sleep(0.002)

    def warm_up(self) -> None:
        """Create every key, and open every connection."""
        self._one_key(max(WIDTHS), times(200))
        self._many_keys(min(WIDTHS), times(KEYS))
        self._transfers(min(WIDTHS), times(50))

    def measure(self) -> dict[str, float]:
        """Return the µs of a call on its own, and the µs per operation with several in flight."""
        began, _ = _run_for_a_while(self._one_key, 1)
        found = {"increment": 1e6 * statistics.median(b - a for a, b in itertools.pairwise(began))}
        workloads = {"one_key": self._one_key, "keys": self._many_keys, "transfers": self._transfers}
        for name, workload in workloads.items():
            runs = [_run_for_a_while(workload, width) for width in WIDTHS]
            found[name] = min(1e6 * (ended - began[0]) / len(began) for began, ended in runs)
        return found

    def check(self) -> None:
        """Raise unless every operation so far has taken effect exactly once."""
        count = len(self._replies)
        assert sorted(self._replies) == [*range(1, count + 1)], "the replies are not consecutive"
        expected = Totals(count, self._by_key, -self._paid, self._paid)
        for name, stored, right in zip(Totals._fields, self._product.totals(), expected, strict=True):
            assert stored == right, f"{name} is {stored!s:.80} instead of {right!s:.80}"


def _run_for_a_while(workload: Callable[..., None], width: int) -> tuple[list[float], float]:
    """Return when each operation began, and when the last one had ended."""
    began: list[float] = []

    def more() -> bool:
        now = time.perf_counter()
        if len(began) > 2 * width and now > began[0] + SECONDS:
            return False
        began.append(now)
        return True

    workload(width, more)
    return began, time.perf_counter()


def rounds(product: Product) -> Iterator[dict[str, float]]:
    """Yield the results of one round of all workloads after another."""
    workloads = Workloads(product)
    workloads.warm_up()
    while True:
        found = workloads.measure()
        workloads.check()
        yield found
