"""A wait whose length follows from the solution's own timers."""

from __future__ import annotations

from collections import Counter
from collections.abc import Collection

from superlearner.testing.network.run import NetworkRun

_FIRINGS = 500
#: Seconds without a firing after which the members count as idle.
_IDLE = 40
#: The limits of a pause, in periods of the timers and in seconds. A fixed-rate timer catches up on every period that it
#: has missed, and after a much longer pause the simulator would report that as a flood.
_MISSED_PERIODS = 4000
_LONGEST_PAUSE = 550


def outlast_timers(run: NetworkRun, members: Collection[str]) -> None:
    """Let time pass until the timers of one of `members` have fired several hundred times, or all have stopped.

    Where ``clock_jump`` is among the faults, everybody then pauses for minutes, so that distant deadlines pass too.
    Call it during a partition, to expose a solution that gives up after some time or number of attempts.
    """
    fired = Counter[str]()
    pause: float = _LONGEST_PAUSE
    while max(fired.values(), default=0) <= _FIRINGS:
        before = len(run.steps)
        run.sleep(_IDLE)
        latest = Counter(step.member for step in run.steps[before:] if step.kind == "timer")
        if latest:
            pause = min(pause, _MISSED_PERIODS * _IDLE / max(latest.values()))
        if not any(name in latest for name in members):
            break
        fired.update({name: latest[name] for name in members})

    if "clock_jump" in run.network.allowed:
        run.take("wait", at=run.time + pause)
        run.sleep(1)
