"""Lease timing: a node's own view of its lease, and when others may assume that it has expired."""

import math
from typing import NamedTuple

#: Safety margin in seconds, for a process to stop.
MARGIN = 0.05
#: Safety margin as a fraction of the lease, for two clocks that each drift by up to 1 %.
DRIFT = 0.025
#: Three responses may be late or lost.
REQUESTS_PER_LEASE = 4
#: The fraction of a lease after which the renewer asks: after the worker should have, before the node is suspected.
RENEWER_AFTER = 0.35
#: Seconds for which sandboxes stay suspended if their node cannot learn whether they were replaced.
MAX_SUSPENSION = 300.0


class RenewerHeartbeat(NamedTuple):
    """A node's renewer requests the lease, because the worker is late.

    It is one of `superlearner.core.node_reports`, but travels as a list, so that the renewer need not import those.
    """

    node: str
    address: str
    incarnation: int
    #: From `request_number`; the grant repeats it.
    number: int

    @property
    def kind(self) -> str:
        """As for the other reports.

        >>> RenewerHeartbeat("alpha", "tcp://127.0.0.1:1", incarnation=1, number=7).kind
        'renewer_heard'
        """
        return "renewer_heard"


def safe_expiry(lease: float) -> float:
    """Return the seconds of silence after which a lease has certainly expired.

    >>> round(safe_expiry(2.0), 3)
    2.1
    """
    return lease * (1 + DRIFT) + MARGIN


def renewer_due(until: float, asked: float, length: float) -> float:
    """Return when the renewer, which last `asked` then, requests a lease that expires at `until`.

    >>> renewer_due(until=20.0, asked=0.0, length=10.0), renewer_due(until=20.0, asked=13.5, length=10.0)
    (13.5, 16.0)
    """
    return max(until - length * (1 - RENEWER_AFTER), asked + length / REQUESTS_PER_LEASE)


def request_number(now: float) -> int:
    """Return the number of a renewer's request: its time in microseconds, so that the grant says what it covers."""
    return math.floor(now * 1e6)


def renewed_until(number: int, length: float) -> float:
    """Return the expiry that the grant of a renewer's request gives.

    >>> renewed_until(request_number(11.0), 3.0)
    14.0
    """
    return number / 1e6 + length


class HeldLease:
    """A node's own view of its lease of `length` seconds; None never expires.

    It counts from when the request was *sent*, so it expires before the control plane's view does, whatever the delays.

    >>> lease = HeldLease(3.0)
    >>> lease.begin(now=10.0); lease.holds(now=12.9), lease.holds(now=13.0)
    (True, False)
    >>> number = lease.ask(now=11.0)
    >>> lease.granted(number, now=12.5), lease.until
    (True, 14.0)
    """

    def __init__(self, length: float | None) -> None:
        self.length = length
        #: The expiry, by the node's clock.
        self.until = math.inf
        self._number = 0
        #: When each request that may still be granted was sent.
        self._asked: dict[int, float] = {}

    def begin(self, now: float) -> None:
        """Start the lease now."""
        self._asked.clear()
        if self.length is not None:
            self.until = now + self.length

    def end(self) -> None:
        """Ignore the grants of all earlier requests."""
        self._asked.clear()

    def holds(self, now: float) -> bool:
        """Return whether the node may serve requests now."""
        return now < self.until

    def ask(self, now: float) -> int:
        """Return the number of a request that is sent now."""
        self._number += 1
        self._asked = {n: at for n, at in self._asked.items() if now - at < (self.length or 0.0)}
        self._asked[self._number] = now
        return self._number

    def granted(self, number: int, now: float) -> bool:
        """Extend the lease with the grant of a request; return whether that arrived in time."""
        asked = self._asked.pop(number, None)
        if asked is None or self.length is None or asked + self.length <= now:
            return False
        self._asked = {n: at for n, at in self._asked.items() if n > number}
        self.until = max(self.until, asked + self.length)
        return True
