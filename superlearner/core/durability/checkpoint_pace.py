"""How often a host takes large checkpoints."""

import math

#: The next large checkpoint waits this multiple of the last one's duration, up to this many seconds: on a busy machine,
#: a longer duration does not mean a higher cost.
DELAY_FACTOR = 10
MAX_DELAY = 60.0
#: Seconds after which an unconfirmed checkpoint counts as finished.
MAX_DURATION = 120.0


class CheckpointPace:
    """Spaces out the large checkpoints that a policy requests, so that they take a small fraction of the time.

    The cost of one is the time from its start until its replicas are stored.

    >>> pace = CheckpointPace()
    >>> pace.begin(at=100.0)
    >>> pace.allows(at=101.0)                       # its replicas are not stored yet
    False
    >>> pace.end(at=102.0)
    >>> pace.allows(at=121.0), pace.allows(at=122.0)
    (False, True)
    """

    def __init__(self) -> None:
        self._began: float | None = None
        self._next = -math.inf

    def begin(self, at: float) -> None:
        """Note that a large checkpoint is being taken."""
        self._began = at

    def end(self, at: float) -> None:
        """Note that the last one is stored, or has failed."""
        if self._began is not None:
            self._next = at + min(DELAY_FACTOR * (at - self._began), MAX_DELAY)
            self._began = None

    def allows(self, at: float) -> bool:
        """Return whether the next one may be taken."""
        return at >= (self._next if self._began is None else self._began + MAX_DURATION)
