"""Reports the values in an instance's checkpoints; see `superlearner.core.snapshot.saved_values`."""

import asyncio
from collections.abc import Callable, Iterable

from superlearner.core.durability.checkpoints import CheckpointVersion
from superlearner.core.node_reports import NodeReport, ValuesRestoredReport, ValuesStoredReport
from superlearner.core.snapshot.saved_values import HostValues, Saved

#: Maximum burst of reports, and reports per second after that. With durable replies, every call has a checkpoint.
TRACED_LIMIT = (100, 20.0)
WATCHED_LIMIT = (3, 1.0)


class ValueReports:
    """Pairs the values from the host with the nodes that confirm their checkpoint, and passes both to `report`."""

    def __init__(
        self, sandbox: str, epoch: int, report: Callable[[NodeReport], None], *, is_traced: Callable[[], bool]
    ) -> None:
        self._sandbox = sandbox
        self._epoch = epoch
        self._report = report
        self._is_traced = is_traced
        self._budget = 0.0
        self._filled_at = float("-inf")
        #: The number and the values of the newest checkpoint.
        self._newest: tuple[int, HostValues | None] = (0, None)
        #: The report that the rate limit has postponed.
        self._postponed: asyncio.TimerHandle | None = None

    def taken(self, seq: int, values: HostValues | None) -> None:
        """Keep the values of the checkpoint that gets the number `seq`."""
        self._newest = seq, values

    def of(self, version: CheckpointVersion) -> Saved | None:
        """Return a version with its values; None if they are unknown."""
        seq, values = self._newest
        return Saved.of(*version.version, version.at, values) if values and seq == version.seq else None

    def stored(self, saved: Saved, nodes: Iterable[str]) -> None:
        """Report that `nodes` hold a checkpoint. Above the rate limit, only the last such report is sent."""
        loop = asyncio.get_running_loop()
        now = loop.time()
        burst, rate = TRACED_LIMIT if self._is_traced() else WATCHED_LIMIT
        self._budget = min(burst, self._budget + rate * (now - self._filled_at))
        self._filled_at = now
        self.cancel()
        if self._budget >= 1:
            self._send(saved, nodes)
        else:
            self._postponed = loop.call_later((1 - self._budget) / rate, self._send, saved, nodes)

    def _send(self, saved: Saved, nodes: Iterable[str]) -> None:
        self._budget -= 1
        self._report(
            ValuesStoredReport(sandbox=self._sandbox, epoch=self._epoch, saved=saved, nodes=tuple(nodes))
        )

    def restored(self, version: CheckpointVersion, values: HostValues) -> None:
        """Report the values that a host has found in the checkpoint that it started from."""
        saved = Saved.of(*version.version, version.at, values)
        self._report(ValuesRestoredReport(sandbox=self._sandbox, epoch=self._epoch, saved=saved))

    def cancel(self) -> None:
        """Drop the postponed report, if any."""
        if self._postponed is not None:
            self._postponed.cancel()
            self._postponed = None
