"""The length of a sandbox's queue, as its node can know it."""

from __future__ import annotations

from typing import NamedTuple

#: Seconds after which a report is out of date: a host that is not blocked sends one about every second.
FRESH_FOR = 2.5


class QueueReport(NamedTuple):
    """A host's own count of its queue, in response to a ping."""

    #: When the ping was sent, and how many messages had been sent before it.
    at: float
    sent: int
    #: How many replies preceded the response.
    answered: int
    queue: int = 0
    #: The method that the queue waited behind.
    blocking: str | None = None

    def current(self, now: float, sent: int, answered: int) -> tuple[int, str | None]:
        """Return the length of the queue and the method that blocks it, given the present totals.

        A host whose event loop is blocked cannot report. Every message that is not known to be handled then counts,
        except the one that is running.

        >>> report = QueueReport(at=10.0, sent=50, answered=47, queue=2, blocking="fit")
        >>> report.current(11.0, sent=60, answered=48), report.current(20.0, sent=60, answered=48)
        ((2, 'fit'), (10, None))
        """
        if now - self.at <= FRESH_FOR:
            return self.queue, self.blocking
        unhandled = self.queue + (sent - self.sent) - (answered - self.answered)
        return max(0, unhandled - 1), None
