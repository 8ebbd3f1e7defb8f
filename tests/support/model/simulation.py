"""Runs schedules on the simulated cluster, and shrinks failing ones."""

from collections import Counter
from collections.abc import Callable
from dataclasses import field

from superlearner._util.immutable import immutable
from superlearner.core.checking import shrinking
from superlearner.core.control.events import ControlEvent
from superlearner.core.control.instructions import Instruction, RecordEvent
from superlearner.core.history import Event
from tests.support.model.cluster import Parts, SimulatedCluster
from tests.support.model.invariants import Violation
from tests.support.model.schedule import Schedule


@immutable
class Report:
    """The result of one simulation run."""

    schedule: Schedule
    #: The broken invariant, as a sentence; None if all held.
    broken: str | None
    #: How it was broken.
    what: str
    #: Number of simulated events.
    steps: int
    #: Number of recorded events by kind.
    events: Counter[str] = field(repr=False)
    #: Number of calls and requests by result, for example ``"call ok"``.
    outcomes: Counter[str] = field(repr=False)
    #: The control machine's events and instructions, one line each, with the true time.
    trace: tuple[str, ...] = field(repr=False)

    @property
    def ok(self) -> bool:
        """Whether every invariant held."""
        return self.broken is None

    def __str__(self) -> str:
        verdict = "every invariant held" if self.ok else f"BROKEN: {self.broken}\n  {self.what}"
        return f"{self.schedule}\n{verdict} ({self.steps} steps)"


def simulate(seed: int | Schedule, parts: Parts | None = None, *, trace: bool = False) -> Report:
    """Run one schedule on the fast model, `SimulatedCluster`, and check the invariants after every step.

    >>> report = simulate(7)
    >>> report.ok, report == simulate(7)
    (True, True)

    Parameters
    ----------
    seed
        A seed to generate the schedule from, or the schedule itself.
    parts
        Replacements for parts of the real system, to see what breaks.
    trace
        Whether to record the control machine's events and instructions.
    """
    schedule = seed if isinstance(seed, Schedule) else Schedule.generate(seed)
    cluster = SimulatedCluster(schedule, parts)
    handled: list[tuple[float, ControlEvent, list[Instruction]]] = []
    recorded: list[Event] = []

    def watch(event: ControlEvent, out: list[Instruction]) -> None:
        recorded.extend(i.event for i in out if isinstance(i, RecordEvent))
        if trace:
            handled.append((cluster.virtual_time.now, event, out))
        cluster.checks.handled(event, out)

    cluster.plane.watch = watch
    broken = None
    what = ""
    try:
        cluster.run()
    except Violation as violation:
        broken = violation.invariant
        what = violation.what

    outcomes: Counter[str] = Counter()
    for client in cluster.clients.values():
        outcomes.update(client.outcomes)
    lines = tuple(_line(*entry) for entry in handled)
    events = Counter(event.kind for event in recorded)
    return Report(schedule, broken, what, cluster.steps, events, outcomes, lines)


def _line(at: float, event: ControlEvent, out: list[Instruction]) -> str:
    return f"{at:.6f} {event} -> {', '.join(map(str, out)) or 'nothing'}"


def shrink(
    schedule: Schedule, parts: Parts | None = None, tried: Callable[[int], object] | None = None
) -> Schedule:
    """Remove steps from a schedule while it still breaks the same invariant (delta debugging).

    Parameters
    ----------
    schedule
        A schedule that breaks an invariant; others are returned unchanged.
    parts
        As for `simulate`.
    tried
        Called after each run with the number of remaining steps.
    """
    broken = simulate(schedule, parts).broken
    if broken is None:
        return schedule

    left = len(schedule.steps)

    def breaks(steps: tuple[int, ...]) -> bool:
        nonlocal left
        same = simulate(schedule.only(steps), parts).broken == broken
        if same:
            left = len(steps)
        if tried is not None:
            tried(left)
        return same

    return schedule.only(shrinking.shrink(tuple(range(len(schedule.steps))), breaks))
