"""Records slow calls from outside the sandbox as events, at a limited rate."""

from __future__ import annotations

import math
from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from superlearner.otp._processes.process import Process

#: A call is slow if its handler returns this many seconds after its arrival at the node.
SLOW_CALL = 1.0
#: Minimum seconds between two records of the same sort.
RECORD_EVERY = 5.0


class SlowCalls:
    """The slow calls of one sandbox.

    Calls that mostly ran and calls that mostly waited are limited separately, so that a queue cannot hide its cause.
    """

    def __init__(self) -> None:
        self._recorded_at = {"ran": -math.inf, "waited": -math.inf}

    def note(self, process: Process, method: str, arrived: float, began: float) -> None:
        """Record a call that has just been handled, if it was slow."""
        now = process.kernel.clock()
        if now - arrived < SLOW_CALL:
            return
        waited = began - arrived
        ran = now - began
        sort = "ran" if ran >= min(waited, SLOW_CALL) else "waited"
        if now - self._recorded_at[sort] >= RECORD_EVERY:
            self._recorded_at[sort] = now
            detail = {"method": method, "waited": round(waited, 3), "ran": round(ran, 3)}
            process.kernel.record("slow_call", process, detail=detail)
