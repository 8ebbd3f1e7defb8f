"""Adaptive scaling of a local cluster, by Dask's estimate of how many workers its tasks need."""

from __future__ import annotations

import asyncio
from collections.abc import Awaitable, Callable
from typing import TYPE_CHECKING, Any

from superlearner.errors import InvalidSpec

if TYPE_CHECKING:
    from distributed import Security


def _is_count(value: Any) -> bool:
    return isinstance(value, int) and not isinstance(value, bool) and value >= 1


class Adaptation:
    """Scales a cluster up immediately, and down after `wait_count` consecutive checks, `interval` seconds apart.

    It keeps between `minimum` and `maximum` nodes (None: as many as there are names), and never stops a node with
    sandboxes.
    """

    def __init__(self, minimum: int, maximum: int | None, interval: float, wait_count: int) -> None:
        if not _is_count(minimum) or not (maximum is None or (_is_count(maximum) and maximum >= minimum)):
            raise InvalidSpec(
                f"minimum={minimum!r} must be at least 1, and maximum={maximum!r} at least minimum; "
                "nothing was changed."
            )
        if not _is_count(wait_count) or not 0 < interval < float("inf"):
            raise InvalidSpec(
                f"wait_count={wait_count!r} must be at least 1, and interval={interval:g} s above 0; "
                "nothing was changed."
            )
        self._minimum = minimum
        self._maximum = maximum
        self._interval = interval
        self._wait_count = wait_count
        self._too_many = 0

    def decide(self, tasks_need: int, nodes: int, used: int) -> int:
        """Return the target number of nodes, given the number that tasks need and the number `used` by sandboxes.

        >>> adapting = Adaptation(minimum=1, maximum=4, interval=1.0, wait_count=2)
        >>> adapting.decide(9, nodes=1, used=1)
        4
        >>> [adapting.decide(0, nodes=4, used=2) for _ in range(2)]
        [4, 2]
        """
        wanted = max(tasks_need, self._minimum)
        wanted = max(wanted if self._maximum is None else min(wanted, self._maximum), used)
        self._too_many = self._too_many + 1 if wanted < nodes else 0
        return nodes if 0 < self._too_many < self._wait_count else wanted

    async def run(
        self,
        address: str,
        security: Security,
        nodes: Callable[[], Awaitable[list[Any]]],
        scale: Callable[[int], Awaitable[None]],
    ) -> None:
        """Check and scale until cancelled."""
        from distributed import Client

        from superlearner.cluster.dask_compat.clients import adaptive_target

        async with Client(address, security=security, asynchronous=True, set_as_default=False) as client:
            while True:
                there = await nodes()
                used = sum(bool(node.sandboxes) for node in there)
                number = self.decide(await adaptive_target(client), len(there), used)
                if number != len(there):
                    await scale(number)
                await asyncio.sleep(self._interval)
