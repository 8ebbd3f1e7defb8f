"""Keeps the checkpoints that a view lists: a busy sandbox would replace them before anyone can choose one."""

import asyncio
from collections import deque
from collections.abc import Sequence

from superlearner.core.durability.checkpoints import CheckpointVersion

#: The number of lists that are kept, and the seconds for which they outlast the latest request.
MAX_LISTS = 4
PIN_SECONDS = 30.0


class PinnedCheckpoints:
    """The latest lists of one instance. A reference to a version keeps its files too."""

    def __init__(self) -> None:
        self._lists: deque[Sequence[CheckpointVersion]] = deque(maxlen=MAX_LISTS)
        self._expiry: asyncio.TimerHandle | None = None

    def versions(self) -> dict[tuple[int, int], CheckpointVersion]:
        """Return the pinned versions by epoch and number."""
        return {one.version: one for versions in self._lists for one in versions}

    def pin(self, versions: Sequence[CheckpointVersion]) -> None:
        """Keep a list, in place of the oldest."""
        self._lists.append(versions)
        if self._expiry is not None:
            self._expiry.cancel()
        self._expiry = asyncio.get_running_loop().call_later(PIN_SECONDS, self.release)

    def release(self) -> None:
        """Drop all lists."""
        self._lists.clear()
        if self._expiry is not None:
            self._expiry.cancel()
