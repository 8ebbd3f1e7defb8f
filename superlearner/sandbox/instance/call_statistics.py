"""What a node measures of the calls to one instance."""

from collections.abc import Callable
from itertools import groupby
from typing import Any

from superlearner.core.health.deadlocks import Waits
from superlearner.core.health.latency import CallDurations, LatencyHistogram
from superlearner.core.health.queue_length import QueueReport


class CallStatistics:
    """Counters that the request queue updates. All durations also reach the node's `durations`."""

    def __init__(self, clock: Callable[[], float], durations: CallDurations) -> None:
        self._clock = clock
        self._durations = durations
        #: Number of calls, casts and sends that were passed to a host, and of replies.
        self.sent = 0
        self.answered = 0
        #: Number of calls that failed, and of exceptions in an actor's timers.
        self.errors = 0
        #: Of calls with a reply. Includes the time spent waiting for the host.
        self.latency = LatencyHistogram(durations)
        #: None until a host is running.
        self._report: QueueReport | None = None
        #: The waits of an actor, which follow each such report for as long as it has any.
        self.waits: Waits | None = None
        self._last_sample = clock(), 0, 0

    def note_replies(self, arrivals: list[float]) -> None:
        """Count a batch of replies, given when their calls arrived; most arrived together."""
        now = self._clock()
        self.answered += len(arrivals)
        for came, calls in groupby(arrivals):
            self.latency.add(now - came, len(list(calls)))

    def note_unanswered(self, came: float, *, failed: bool) -> None:
        """Count a call that has ended without a reply."""
        self._durations.add(self._clock() - came)
        self.errors += failed

    def mark(self) -> tuple[float, int]:
        """Return the mark for a ping, which its response repeats."""
        return self._clock(), self.sent

    def note_queue(
        self, mark: tuple[float, int], queue: int = 0, blocking: str | None = None, finished: int = 0
    ) -> None:
        """Record the host's queue, as it was after the messages that preceded `mark`."""
        at, sent = mark
        self._report = QueueReport(at, sent, self.answered, queue, blocking, finished)
        self.waits = None

    def forget_queue(self) -> None:
        """Record that the host has died, and its queue with it."""
        self._report = None
        self.waits = None

    def sample(self, waiting: int) -> dict[str, Any]:
        """Return the totals, and the rates and latencies since the last sample; `waiting` messages are at the node."""
        now = self._clock()
        since, answered, errors = self._last_sample
        self._last_sample = now, self.answered, self.errors
        queue, blocking = self._report.current(now, self.sent, self.answered) if self._report else (0, None)
        return {
            "answered": self.answered,
            "errors": self.errors,
            "calls": (self.answered - answered) / (now - since) if now > since else None,
            "error_rate": (self.errors - errors) / (now - since) if now > since else None,
            "queue": waiting + queue,
            "blocking": blocking,
            "progress": self._report.progress(now, self.answered) if self._report else 0,
            **self.latency.take(),
        }
