"""Overload: which requests a node admits to its queues, and the alert for those that it does not."""

from collections import Counter
from dataclasses import dataclass, field

from superlearner.core.health.alerts import Condition, Subject
from superlearner.core.history import Event

#: The fraction of a worker's memory limit that all its queues may use.
QUEUE_SHARE = 0.25
#: The fraction of a sandbox's memory limit that a long queue leaves free.
HANDLER_SHARE = 0.25


def admits(size: int, queue: int, total: int, capacity: int) -> bool:
    """Return whether a message may join a queue, when all queues together hold `total`; all are in bytes.

    A queue may be as long as the space that is still free. So the longest queue is refused first, and some space is
    left for the short ones. Network switches share their buffers in this way, as *dynamic thresholds*.

    >>> [admits(1, queue, total=70, capacity=100) for queue in (40, 25, 5)]
    [False, True, True]
    >>> admits(500, queue=0, total=100, capacity=100)
    True
    """
    return queue == 0 or queue + size <= capacity - total


def fits_in_sandbox(size: int, queue: int, free: int, limit: int) -> bool:
    """Return whether `size` more bytes of calls may enter a sandbox that has `free` bytes left of its memory `limit`.

    Its handlers keep as much memory as its `queue` takes, up to a share of the limit.

    >>> [fits_in_sandbox(1, queue, free=20, limit=100) for queue in (10, 20)]
    [True, False]
    >>> fits_in_sandbox(1, queue=60, free=30, limit=100)
    True
    """
    return free - size >= min(queue, limit * HANDLER_SHARE)


@dataclass(slots=True)
class _Episode:
    """Refusals that follow each other closely."""

    last: float = 0.0
    refused: int = 0
    dropped: int = 0


@dataclass(slots=True)
class Overloads:
    """Counts refused calls and dropped messages; a sandbox has a condition for `window` seconds after its latest.

    >>> overloads = Overloads()
    >>> overloads.note(Event("sandbox_overloaded", sandbox="shop", detail={"refused": 0, "dropped": 803}))
    True
    >>> overloads.conditions(1.0)[0].summary
    'The queue of sandbox shop was full: 803 messages dropped. Send more slowly, or spread the work.'
    """

    window: float = 300.0
    #: The cluster's totals of ``refused`` calls and ``dropped`` messages.
    totals: Counter[str] = field(default_factory=Counter)
    _episodes: dict[str, _Episode] = field(default_factory=dict)

    def note(self, event: Event) -> bool:
        """Process an event; return whether it reports an overload."""
        if event.kind == "sandbox_destroyed":
            self._episodes.pop(str(event.sandbox), None)
        elif event.kind == "messages_dropped":  # at a sandbox's old address, which is no overload
            self.totals["dropped"] += event.detail["dropped"]
        if event.kind != "sandbox_overloaded":
            return False
        episode = self._episodes.setdefault(str(event.sandbox), _Episode())
        episode.last = event.at
        episode.refused += event.detail["refused"]
        episode.dropped += event.detail["dropped"]
        self.totals.update(refused=event.detail["refused"], dropped=event.detail["dropped"])
        return True

    def conditions(self, at: float) -> list[Condition]:
        """Return a condition for each overload within the window before a time, and drop the older ones."""
        self._episodes = {id: one for id, one in self._episodes.items() if at < one.last + self.window}
        return [_condition(id, episode) for id, episode in sorted(self._episodes.items())]


def _condition(sandbox: str, episode: _Episode) -> Condition:
    counts = (episode.refused, "call", "refused"), (episode.dropped, "message", "dropped")
    what = " and ".join(f"{n:,} {noun}{'' if n == 1 else 's'} {verb}" for n, noun, verb in counts if n)
    summary = f"The queue of sandbox {sandbox} was full: {what}. Send more slowly, or spread the work."
    # A caller learns of its refusal, but nobody learns of a dropped message.
    return Condition(
        Subject("overload", sandbox=sandbox), "critical" if episode.dropped else "warning", summary
    )
