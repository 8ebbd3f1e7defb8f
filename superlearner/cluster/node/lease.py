"""The timers of a node's lease: request extensions in time, and act when it expires."""

from __future__ import annotations

import asyncio
from collections.abc import Callable
from functools import partial
from typing import Any, Protocol

from superlearner.core.scheduling.lease import HeldLease

#: Requests per lease length: three responses may be late or lost.
ASKS = 4
#: Seconds after expiry before the node stops its sandboxes; it refuses all requests meanwhile.
_GRACE = 0.1


class Timer(Protocol):
    """A scheduled call."""

    def cancel(self) -> None:
        """Cancel the call."""


class Timers(Protocol):
    """A clock with timers, such as asyncio's event loop."""

    def time(self) -> float:
        """Return the time in seconds."""

    def call_later(self, delay: float, callback: Callable[..., object], *args: Any) -> Timer:
        """Call `callback` after `delay` seconds."""

    def call_at(self, when: float, callback: Callable[..., object], *args: Any) -> Timer:
        """Call `callback` at time `when`."""


class Lease:
    """A node's lease: `core.lease.HeldLease` and the timers that extend it. The node may answer only while it is
    valid.

    Parameters
    ----------
    length
        Seconds; None: it never expires. Or an existing `HeldLease`.
    ask
        Called with a number to request an extension; the response passes that number to `granted`.
    extended
        Called after each extension.
    ran_out
        Called once when the lease expires; `begin` starts a new one.
    loop
        The clock; None: the running loop.
    """

    def __init__(
        self,
        length: float | HeldLease | None,
        ask: Callable[[int], None],
        extended: Callable[[], None],
        ran_out: Callable[[], None],
        loop: Timers | None = None,
    ) -> None:
        self._held = length if isinstance(length, HeldLease) else HeldLease(length)
        self._ask, self._extended, self._ran_out = ask, extended, ran_out
        self._loop: Timers = asyncio.get_running_loop() if loop is None else loop
        self._timers: list[Timer] = []

    @property
    def length(self) -> float | None:
        """Seconds from a request to the expiry that it grants. None: the lease never expires."""
        return self._held.length

    @property
    def until(self) -> float:
        """The time of expiry, on the loop's clock."""
        return self._held.until

    @until.setter
    def until(self, until: float) -> None:
        self._held.until = until

    def begin(self) -> None:
        """Start a lease of full length, and request extensions."""
        self.end()
        self._held.begin(self._loop.time())
        if self.length is not None:
            self._timers = [
                self._loop.call_later(self.length / ASKS, self._ask_again),
                self._loop.call_at(self.until, self._check),
            ]

    def end(self) -> None:
        """End the lease and cancel the timers."""
        for timer in self._timers:
            timer.cancel()
        self._held.end()

    @property
    def holds(self) -> bool:
        """Whether the lease is valid; correct at once after a freeze, before any timer runs."""
        return self._held.holds(self._loop.time())

    def granted(self, number: int) -> None:
        """Extend the lease by the response to request `number`."""
        if self._held.granted(number, self._loop.time()):
            self._timers[1].cancel()
            self._timers[1] = self._loop.call_at(self.until, self._check)
            self._extended()

    def _ask_again(self) -> None:
        assert self.length is not None
        number = self._held.ask(self._loop.time())
        self._timers[0] = self._loop.call_later(self.length / ASKS, self._ask_again)
        self._ask(number)

    def _check(self, *, overdue: bool = False) -> None:
        if self.holds:
            # The loop may call slightly early, within the resolution of its clock.
            self._timers[1] = self._loop.call_at(self.until, self._check)
        elif overdue:
            self.end()
            self._ran_out()
        else:
            # After a freeze, responses may be waiting unread: the loop reads them before the second check.
            self._timers[1] = self._loop.call_later(_GRACE, partial(self._check, overdue=True))
