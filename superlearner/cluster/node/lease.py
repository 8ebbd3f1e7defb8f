"""The timers of a node's lease: request extensions in time, and defer work while it is expired."""

import asyncio
from collections.abc import Callable
from typing import Any, Protocol

from superlearner.core.scheduling.lease import MAX_SUSPENSION, REQUESTS_PER_LEASE, HeldLease
from superlearner.sandbox.spawn.shared_lease import SharedLease

#: Seconds in which the loop reads the responses that arrived during a freeze.
READ_TIME = 0.1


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
    """A node's lease: a `HeldLease` and the timers that extend it. The node may serve only while it is valid.

    After expiry the node is suspended: it keeps asking, until a grant resumes it or `end` is called.

    Parameters
    ----------
    length
        Seconds; None: it never expires. Or an existing `HeldLease`.
    ask
        Called with a number to request an extension; the response passes that number to `granted`.
    extended
        Called after each extension.
    ran_out
        Called once when the lease has been expired for `grace` seconds; `begin` starts a new one.
    loop
        The clock; None: the running loop.
    shared
        Where the fork server reads the expiry, and the renewer extends it.
    """

    def __init__(
        self,
        length: float | HeldLease | None,
        ask: Callable[[int], None],
        extended: Callable[[], None],
        ran_out: Callable[[], None],
        loop: Timers | None = None,
        *,
        shared: SharedLease | None = None,
        grace: float = MAX_SUSPENSION,
    ) -> None:
        self._held = length if isinstance(length, HeldLease) else HeldLease(length)
        self._ask = ask
        self._extended = extended
        self._ran_out = ran_out
        self._loop: Timers = asyncio.get_running_loop() if loop is None else loop
        self._shared = shared or SharedLease()
        self._grace = grace
        self._request_timer: Timer | None = None
        self._expiry_timer: Timer | None = None
        self._ended = True
        #: Actions waiting for the suspension to end, in order.
        self.deferred: list[Callable[[], object]] = []

    @property
    def length(self) -> float | None:
        """Seconds from a request to the expiry that it grants. None: the lease never expires."""
        return self._held.length

    @property
    def until(self) -> float:
        """The time of expiry, on the loop's clock."""
        return self._held.until if self._ended else max(self._held.until, self._shared.until)

    @property
    def holds(self) -> bool:
        """Whether the lease is valid; correct immediately after a freeze, before any timer runs."""
        now = self._loop.time()
        return self._held.holds(now) or now < self.until

    def begin(self) -> None:
        """Start a lease of full length, and request extensions."""
        self._cancel_timers()
        self._ended = False
        self._held.begin(self._loop.time())
        if self.length is not None:
            self._shared.grant(self._held.until)
            self._request_timer = self._loop.call_later(self.length / REQUESTS_PER_LEASE, self._ask_again)
            self._watch_expiry()
        self._run_deferred()

    def end(self, *, now: bool = False) -> None:
        """Request no more extensions; the lease is valid until it expires, unless it ends `now`."""
        self._cancel_timers()
        self._held.end()
        self._held.until = 0.0 if now else self.until
        self._ended = True
        self._run_deferred()

    def defer(self, action: Callable[[], object]) -> bool:
        """Call `action` when the suspension is over, either way; return False instead if the lease has ended."""
        if not self._ended:
            self.deferred.append(action)
        return not self._ended

    async def wait(self) -> bool:
        """Wait on the running loop until the suspension is over; return whether the lease is valid."""
        while not self.holds:
            over = asyncio.Event()
            if not self.defer(over.set):
                return False
            await over.wait()
        return True

    def granted(self, number: int) -> None:
        """Extend the lease by the response to request `number`."""
        if self._held.granted(number, self._loop.time()):
            self._shared.grant(self._held.until)
            assert self._expiry_timer is not None
            self._expiry_timer.cancel()
            self._watch_expiry()
            self._extended()
            self._run_deferred()

    def _cancel_timers(self) -> None:
        for timer in (self._request_timer, self._expiry_timer):
            if timer is not None:
                timer.cancel()

    def _watch_expiry(self) -> None:
        self._expiry_timer = self._loop.call_at(self.until + self._grace, self._check)

    def _run_deferred(self) -> None:
        deferred = self.deferred
        self.deferred = []
        for action in deferred:
            action()

    def _ask_again(self) -> None:
        assert self.length is not None
        number = self._held.ask(self._loop.time())
        self._request_timer = self._loop.call_later(self.length / REQUESTS_PER_LEASE, self._ask_again)
        self._ask(number)
        if self.holds:  # the renewer may have ended a suspension
            self._run_deferred()

    def _check(self, responses_read: bool = False) -> None:
        if self._loop.time() < self.until + self._grace:
            self._watch_expiry()
        elif responses_read:
            self._ran_out()
        else:
            self._expiry_timer = self._loop.call_later(READ_TIME, self._check, True)
