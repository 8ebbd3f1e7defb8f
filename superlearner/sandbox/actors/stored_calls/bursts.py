"""Limits the events about failures: an outage must not flood every client, or displace the cluster's history."""

import asyncio
import contextvars
from collections.abc import Callable

#: Seconds from the first failure of a burst to its end.
BURST = 10.0


class Bursts:
    """Lets the first `reported` events of each burst through; at its end, `summarise` gets the count of the rest."""

    def __init__(
        self, loop: asyncio.AbstractEventLoop, reported: int, summarise: Callable[[int], None]
    ) -> None:
        self._loop = loop
        self._reported = reported
        self._summarise = summarise
        self._events = 0
        self._withheld = 0

    def admit(self, count: int = 1) -> bool:
        """Return whether to report an event about `count` failures."""
        if not self._events:
            self._loop.call_later(BURST, self._end, context=contextvars.Context())
        self._events += 1
        if self._events <= self._reported:
            return True
        self._withheld += count
        return False

    def _end(self) -> None:
        withheld = self._withheld
        self._events = self._withheld = 0
        if withheld:
            self._summarise(withheld)
