"""How often a host takes large checkpoints."""

from __future__ import annotations

import math

#: How many times as long as the last large checkpoint took, the next one waits; and at most this many seconds, as on a
#: busy machine it takes long without costing more.
REST, LONGEST_REST = 10, 60.0
#: Seconds after which a checkpoint counts as ended although nobody has confirmed it.
LONGEST = 120.0


class CheckpointPace:
    """Spaces the large checkpoints that a policy asks for, so that they take a small part of everybody's time.

    What one cost is the time from its beginning until its copies are stored.

    >>> pace = CheckpointPace()
    >>> pace.begin(at=100.0)
    >>> pace.allows(at=101.0)                       # its copies are not stored yet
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
            self._next = at + min(REST * (at - self._began), LONGEST_REST)
            self._began = None

    def allows(self, at: float) -> bool:
        """Tell whether the next one may be taken."""
        return at >= (self._next if self._began is None else self._began + LONGEST)
