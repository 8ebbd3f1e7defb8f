"""What a migration's target sends before the commit. After a rollback, the source would send it again."""

from __future__ import annotations

from collections.abc import Callable
from typing import Any

from superlearner.sandbox.instance.backlog import REQUEST_BYTES
from superlearner.sandbox.instance.request_queue import MAX_QUEUED_BYTES


class TentativeMessages:
    """Holds the messages of one host until `release` passes them to `send`."""

    def __init__(self, send: Callable[[list[Any]], None]) -> None:
        self._send = send
        self._held: list[list[Any]] = []
        self._size = 0

    def take(self, message: list[Any], *, is_starting: bool) -> None:
        """Hold a message, unless there is no room, or ``init`` or ``restore`` may be awaiting its response."""
        verb, _, _, _, body, _ = message
        self._held.append(message)
        self._size += REQUEST_BYTES + len(body)
        if (is_starting and verb not in ("cast", "send")) or self._size > MAX_QUEUED_BYTES:
            self.release()  # with the earlier ones, to keep the order

    def release(self) -> None:
        """Send the held messages."""
        held = self._held
        self._held = []
        self._size = 0
        for message in held:
            self._send(message)
