"""Node reports that the control plane acknowledges."""

import asyncio
import itertools
from collections.abc import Callable

from superlearner.core.node_reports import NodeReport


class ConfirmedReports:
    """Numbers the reports that it sends through `report`, and matches confirmations to them."""

    def __init__(self, report: Callable[[NodeReport], None]) -> None:
        self._report = report
        self._numbers = itertools.count(1)
        self._waiting: dict[int, asyncio.Future[None]] = {}

    async def send(self, timeout: float, numbered: Callable[[int], NodeReport]) -> bool:
        """Send the report for the next number, and wait for its confirmation; return False after `timeout` seconds."""
        number = next(self._numbers)
        confirmed = self._waiting[number] = asyncio.get_running_loop().create_future()
        try:
            self._report(numbered(number))
            await asyncio.wait((confirmed,), timeout=timeout)
        finally:
            del self._waiting[number]
        return confirmed.done()

    def on_confirmed(self, number: int) -> None:
        """Handle the control plane's confirmation."""
        confirmed = self._waiting.get(number)
        if confirmed is not None and not confirmed.done():
            confirmed.set_result(None)
