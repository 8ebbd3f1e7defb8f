"""The nemesis's concurrent actor: a ledger whose transfers overlap and carry large messages.

Concurrent actors are not durable, so a fault may lose acknowledged transfers. It must never leave half of one, apply
one twice, or mix up their messages.
"""

import asyncio
import itertools
from collections import Counter
from contextlib import suppress
from typing import Any

from superlearner.core.checking.verdicts import Verdict
from superlearner.core.spec import Checkpoint
from superlearner.errors import SuperlearnerError
from superlearner.testing.nemesis.workload import PATIENCE, RESTARTS, Workload, large_message

LEDGER = "ledger"
WHOLE_CALLS = "concurrent calls are saved whole, and their large messages arrive intact"
#: Transfers per burst, and the seconds between bursts, in which a checkpoint can be taken.
BURST = 3
PAUSE = 0.1
#: Seconds between the two halves of a transfer.
TRANSFER_TIME = 0.1


class Ledger:
    """Debits a transfer, waits, and credits it."""

    def __init__(self) -> None:
        self.debited: Counter[int] = Counter()
        self.credited: Counter[int] = Counter()
        self.running: set[int] = set()

    def __getstate__(self) -> dict[str, Any]:
        return vars(self) | {"running": set()}

    async def transfer(self, number: int, message: bytes) -> tuple[int, bytes]:
        """Return how many transfers were running when this one began, and the message."""
        others = len(self.running)
        self.running.add(number)
        self.debited[number] += 1
        await asyncio.sleep(TRANSFER_TIME)
        self.credited[number] += 1
        self.running.discard(number)
        return others, message

    async def audit(self) -> list[int]:
        """Return the transfers that are not running, and were not debited and credited exactly once."""
        ended = self.debited.keys() - self.running
        return sorted(number for number in ended if (self.debited[number], self.credited[number]) != (1, 1))


class LedgerClient(Workload):
    """Sends bursts of transfers to a `Ledger`, and audits it."""

    sandbox = LEDGER
    interval = PAUSE

    def __init__(self, cluster: Any) -> None:
        super().__init__(cluster)
        self._numbers = itertools.count(1)
        self._replies = 0
        self._overlapping = 0
        self._damaged: list[int] = []

    async def create(self) -> None:
        """Create the actor."""
        options = {"checkpoint": Checkpoint(every=0.05), "max_concurrency": 2 * BURST, **RESTARTS}
        self._ledger = await self._cluster.actor(Ledger, name=LEDGER, **options)

    async def step(self) -> None:
        """Send a burst."""
        await asyncio.gather(*(self._transfer(next(self._numbers)) for _ in range(BURST)))

    async def _transfer(self, number: int) -> None:
        message = large_message(number)
        with suppress(SuperlearnerError, TimeoutError):
            async with asyncio.timeout(PATIENCE):
                others, echo = await self._ledger.transfer(number, message)
            self._replies += 1
            if others > 0:
                self._overlapping += 1
            if echo != message:
                self._damaged.append(number)

    async def judge(self) -> Verdict:
        """Audit the ledger."""
        why = f"{self._replies} transfers acknowledged, {self._overlapping} of them overlapping"
        try:
            async with asyncio.timeout(10 * PATIENCE):
                ledger = await self._cluster.actor(LEDGER)
                broken = await ledger.audit()
        except (SuperlearnerError, TimeoutError) as error:
            return Verdict(WHOLE_CALLS, holds=None, why=f"{why}; the audit failed: {error!r}")
        if broken or self._damaged:
            why += f"; half or twice applied: {broken}; damaged messages: {self._damaged}"
        return Verdict(WHOLE_CALLS, holds=not broken and not self._damaged, why=why)
