"""A wait whose length follows from the solution's own timers."""

from collections import Counter
from collections.abc import Collection

from superlearner.core.checking.network_steps import NetworkStep
from superlearner.testing.network.run import NetworkRun

_FIRINGS = 500
#: Seconds without a firing after which the members count as idle.
_IDLE = 40
#: The limits of a pause, in periods of the timers and in seconds. A fixed-rate timer catches up on every period that it
#: has missed, and after a much longer pause the simulator would report that as a flood.
_MISSED_PERIODS = 4000
_LONGEST_PAUSE = 550
#: Short, so that such a timer is noticed before it is far behind, and unlike any usual period.
_FIRST_PAUSE = 0.77
#: Seconds between two pauses, in which the overdue timers fire.
_MOMENT = 0.002


def outlast_timers(run: NetworkRun, members: Collection[str]) -> None:
    """Let time pass until the timers of one of `members` have fired several hundred times, or all have stopped.

    Call it during a partition, to expose a solution that gives up after some time or number of attempts.

    Where ``clock_jump`` is among the faults, everybody pauses for minutes between the firings. So a slow timer fires as
    often as a fast one, and deadlines of hours pass too. There is only one long pause if a timer catches up on missed
    periods, or if `members` includes a client, whose calls would all time out.
    """
    may_pause = "clock_jump" in run.network.allowed
    if may_pause and run.network.clients.keys().isdisjoint(members):
        with run._world.active():  # noqa: SLF001 - entering it for each action would cost as much as the steps
            if _keep_pausing(run, members):
                return

    fired = Counter[str]()
    pause: float = _LONGEST_PAUSE
    while max(fired.values(), default=0) <= _FIRINGS:
        latest = Counter(step.member for step in _timers_during(run, _IDLE))
        if latest:
            pause = min(pause, _MISSED_PERIODS * _IDLE / max(latest.values()))
        if not any(name in latest for name in members):
            break
        fired.update({name: latest[name] for name in members})

    if may_pause:
        run.take("wait", at=run.time + pause)
        run.sleep(1)


def _keep_pausing(run: NetworkRun, members: Collection[str]) -> bool:
    """Pause before each firing; stop and return False if a timer begins to catch up."""
    fired = Counter[str]()
    pause = _FIRST_PAUSE
    while max(fired.values(), default=0) <= _FIRINGS:
        end = run.time + pause
        run.take("wait", at=end)
        timers = _timers_during(run, _MOMENT)
        overdue = {step.member for step in timers if step.at <= end}
        if any(step.at > end and step.member in overdue for step in timers):
            return False

        if pause == _LONGEST_PAUSE and overdue.isdisjoint(members):
            break
        fired.update(step.member for step in timers if step.member in members)
        pause = min(2 * pause, _LONGEST_PAUSE)
    return True


def _timers_during(run: NetworkRun, seconds: float) -> list[NetworkStep]:
    """Let time pass, and return the steps in which a timer has fired."""
    steps = run._world.steps  # noqa: SLF001 - `run.steps` would copy thousands of them for each firing
    before = len(steps)
    run.sleep(seconds)
    return [step for step in steps[before:] if step.kind == "timer"]
