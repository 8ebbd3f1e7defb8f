"""Decides which messages are sent immediately, and which in a batch."""

import asyncio
from collections.abc import Callable


class Turn:
    """Sends a single message immediately, and batches the messages of a busy iteration of the event loop.

    A write costs more than a message, so an iteration's first message is sent immediately only if the last iteration
    with messages had just one.

    `flush` is called at the end of an iteration with messages.
    """

    __slots__ = ("_alone", "_count", "_flush", "_loop")

    def __init__(self, flush: Callable[[], None]) -> None:
        self._flush = flush
        self._loop = asyncio.get_running_loop()
        self._count = 0
        self._alone = True

    def take(self) -> bool:
        """Count a queued message; return whether to send it immediately."""
        self._count += 1
        if self._count > 1:
            return False
        self._loop.call_soon(self._end)
        return self._alone

    def _end(self) -> None:
        self._alone = self._count == 1
        self._count = 0
        self._flush()
