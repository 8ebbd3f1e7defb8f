"""The length of a sandbox's queue, as its node can know it."""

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
    #: How many messages the process with the longest queue had finished.
    finished: int = 0

    def progress(self, now: float, answered: int) -> int:
        """Return a count that changes whenever the queue moves. While the host cannot report, its replies count.

        >>> report = QueueReport(at=10.0, sent=50, answered=47, finished=7)
        >>> report.progress(11.0, answered=48), report.progress(20.0, answered=48)
        (7, 8)
        """
        return self.finished if now - self.at <= FRESH_FOR else self.finished + answered - self.answered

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
