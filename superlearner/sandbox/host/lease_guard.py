"""Exits a host when its node's lease expires, because another node may have taken over the sandbox."""

from __future__ import annotations

import asyncio
import functools
from collections.abc import Callable
from typing import NoReturn

from superlearner.sandbox.spawn.limits import EXIT_FENCED

#: Seconds after expiry in which an unread renewal still counts.
_GRACE = 0.05


class LeaseGuard:
    """Calls `exit` when the lease expires."""

    def __init__(self, exit: Callable[[int], NoReturn]) -> None:
        self._exit = exit
        self._loop = asyncio.get_running_loop()
        #: When the lease expires, on the event loop's clock; None: never.
        self.until: float | None = None
        self._timer: asyncio.TimerHandle | None = None

    def watch(self, *, overdue: bool = False) -> None:
        """Set the timer for `until`."""
        if self._timer is not None:
            self._timer.cancel()
        if self.until is None:
            return
        left = self.until - self._loop.time()
        if left > 0:
            self._timer = self._loop.call_later(left, self.watch)
        elif overdue:
            self._exit(EXIT_FENCED)
        else:
            # After a long handler the frame that extends the lease may still be unread: read it, then check again.
            overdue_again = functools.partial(self.watch, overdue=True)
            self._timer = self._loop.call_later(_GRACE, overdue_again)
