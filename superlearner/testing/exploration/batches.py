"""Plays the random runs of a `Network` in batches, and adds up what they have covered.

A batch depends only on the network, the seed and the numbers of its runs: what its schedulers learn about the protocol
stays within it. So batches can be played anywhere and in any order.
"""

from collections import Counter
from collections.abc import Callable, Iterable, Iterator
from contextlib import closing, contextmanager
from dataclasses import dataclass, field
from functools import partial
from math import inf
from time import monotonic as wall_clock
from typing import NamedTuple

from superlearner._util.garbage import gc_paused
from superlearner.core.checking.list_appends import is_acknowledged
from superlearner.core.checking.network_steps import MessageId, NetworkStep
from superlearner.core.checking.step_kinds import STEP_KINDS
from superlearner.core.checking.transactions import Transactions
from superlearner.testing.network.simulation.contents import content_of
from superlearner.testing.network.simulation.isolation import ProcessGlobals
from superlearner.testing.network.simulation.shared_variables import SharedVariables
from superlearner.testing.network.simulation.spec import Network
from superlearner.testing.network.simulation.violations import situations
from superlearner.testing.network.simulation.world import SEED_STRIDE, World
from superlearner.testing.network.strategies.episodes import Episodes
from superlearner.testing.network.strategies.outages import Outages
from superlearner.testing.network.strategies.probes import Probes
from superlearner.testing.network.strategies.scheduler import TIMING_FAULTS, ChangeRates, Scheduler
from superlearner.testing.network.strategies.timeline import Timeline
from superlearner.testing.virtual.interrupts import keeping_interrupts
from superlearner.testing.virtual.patches import exclusive

Script = tuple[NetworkStep, ...]
#: The runs of a batch, after which the schedulers forget what they have learnt. Changing it changes which schedules
#: a seed plays.
BATCH_RUNS = 25
#: The first runs of a search are played twice, to check that they are deterministic.
_REPEATED_RUNS = 2
#: The strategies take turns, since each finds mistakes that the others miss. Episodes reach the deepest ones.
_STRATEGIES = (Episodes, Episodes, Outages, Episodes, Episodes, Timeline, Outages, Episodes)


class Batch(NamedTuple):
    """Consecutive runs of a search."""

    seed: int
    #: The number of its first run, and of the run after its last; the latter may be infinite.
    first: int
    end: float
    check_determinism: bool = True

    def divided(self) -> Iterator[Batch]:
        """Yield the same runs in batches of `BATCH_RUNS`.

        >>> [(one.first, one.end) for one in Batch(seed=0, first=0, end=60).divided()]
        [(0, 25), (25, 50), (50, 60)]
        """
        first = self.first
        while first < self.end:
            yield self._replace(first=first, end=min(first + BATCH_RUNS, self.end))
            first += BATCH_RUNS


class FailedRun(NamedTuple):
    """A failing run, as plain data."""

    seed: int
    script: Script
    #: The name of the violated property, and what it said.
    property: str
    message: str


@dataclass
class Tally:
    """What some runs have covered and found."""

    runs: int = 0
    steps: int = 0
    messages: int = 0
    #: By the name of a function of ``sometimes``, the runs in which it returned true.
    reached: Counter[str] = field(default_factory=Counter)
    #: Those of the network's ``requests`` that were made, as a member and a word.
    requested: set[tuple[str, str]] = field(default_factory=set)
    #: By kind, how many operations the clients began, and the kinds of which one has completed (or committed).
    operations: Counter[str] = field(default_factory=Counter)
    completed: set[str] = field(default_factory=set)
    #: Whether any member has run after its start.
    active: bool = False
    warnings: set[str] = field(default_factory=set)
    #: The runs in which a background task has died, and the first such exception.
    runs_with_dead_tasks: int = 0
    dead_task: str = ""
    #: The variables of installed packages that have changed.
    shared: set[str] = field(default_factory=set)
    #: What ends a search: a failing run, or a run whose steps had other effects when they were repeated.
    failed: FailedRun | None = None
    nondeterministic: bool = False

    @classmethod
    def of(cls, world: World) -> Tally:
        """Return the tally of one run."""
        failed = None
        if world.violation is not None:
            failed = FailedRun(world.seed, world.script, world.violation.property, world.violation.message)
        return cls(
            runs=1,
            steps=len(world.steps),
            messages=sum(message.deliveries for message in world.messages.values()),
            reached=Counter(name for name, one in situations(world.network).items() if one in world.reached),
            requested=world.requested,
            operations=Counter(one.kind for one in world.history),
            completed=_completed_kinds(world),
            active=any(STEP_KINDS[step.kind].runs_handler for step in world.steps),
            warnings=set(world.warnings),
            runs_with_dead_tasks=1 if world.dead_task else 0,
            dead_task=world.dead_task,
            failed=failed,
        )

    @property
    def ends_search(self) -> bool:
        """Whether later runs no longer matter."""
        return self.failed is not None or self.nondeterministic

    def add(self, later: Tally) -> None:
        """Add the runs that follow these."""
        self.runs += later.runs
        self.steps += later.steps
        self.messages += later.messages
        self.reached.update(later.reached)
        self.requested |= later.requested
        self.operations.update(later.operations)
        self.completed |= later.completed
        self.active |= later.active
        self.warnings |= later.warnings
        self.runs_with_dead_tasks += later.runs_with_dead_tasks
        self.dead_task = self.dead_task or later.dead_task
        self.shared |= later.shared
        self.failed = self.failed or later.failed
        self.nondeterministic |= later.nondeterministic


class Player:
    """Plays runs of one network in this process."""

    def __init__(self, network: Network) -> None:
        self.network = network
        self._globals = ProcessGlobals.of(network)
        #: The latest random run that has failed.
        self.failed: World | None = None

    def play(
        self, batch: Batch, tally: Tally, seconds: float = inf, after_run: Callable[[], object] = lambda: None
    ) -> None:
        """Add a batch's runs to a tally, until one ends the search or the time is up; at least one run is played."""
        deadline = wall_clock() + seconds
        number = batch.first
        with keeping_interrupts(), self.watching_packages(tally):
            while number == batch.first or (number < batch.end and wall_clock() < deadline):
                if (number - batch.first) % BATCH_RUNS == 0:
                    rates = ChangeRates()
                with exclusive, gc_paused():  # until the world is garbage, so that one collection frees it
                    self._play_run(batch, number, rates, tally)
                if tally.ends_search:
                    return
                after_run()
                number += 1

    def _play_run(self, batch: Batch, number: int, rates: ChangeRates, tally: Tally) -> None:
        with self.world(batch.seed * SEED_STRIDE + number) as world:
            _scheduler(world, rates, number, batch).play()
        tally.add(Tally.of(world))
        if world.violation is not None:
            self.failed = world
        elif batch.check_determinism and number < _REPEATED_RUNS:
            again = self.replay(world.seed, world.script, checks_asks=True)
            tally.warnings |= again.warnings
            tally.nondeterministic = not _repeats(world, again)

    def replay(
        self,
        seed: int,
        script: Iterable[NetworkStep],
        on_step: Callable[[World], None] | None = None,
        *,
        checks_asks: bool = False,
    ) -> World:
        """Play given steps; those that no longer apply are skipped."""
        with self.world(seed) as world:
            world.checks_every_ask = checks_asks
            if on_step is not None:
                world.on_step = partial(on_step, world)
            world.begin()
            world.replay(script)
        return world

    @contextmanager
    def world(self, seed: int) -> Iterator[World]:
        """Play a run without collections: they would promote its objects, and so cause full collections."""
        world = World(self.network, seed, self._globals)
        with world.active(), closing(world), gc_paused():
            yield world

    @contextmanager
    def watching_packages(self, tally: Tally) -> Iterator[None]:
        """Note which variables change during the block, in the installed packages that the members use."""
        if not self._globals.packages:
            yield
            return
        variables = SharedVariables(self._globals.packages)
        yield
        tally.shared.update(variables.changed())


def _scheduler(world: World, rates: ChangeRates, number: int, batch: Batch) -> Scheduler:
    """Choose the strategy of a run. The first run of a search has no faults, unless it is the only one."""
    network = world.network
    is_faultless = number == 0 and batch.end != 1
    faults = frozenset() if is_faultless else network.allowed
    strategy: type[Timeline | Episodes] = _STRATEGIES[number % len(_STRATEGIES)]
    if strategy is Episodes and not faults >= TIMING_FAULTS:
        strategy = Timeline
    elif strategy is Episodes and network.clients:
        strategy = Probes
    return strategy(world, rates, faults)


def _repeats(world: World, again: World) -> bool:
    """Return whether a run's steps have sent the same messages again."""
    same_messages = _message_contents(world).items() <= _message_contents(again).items()
    return same_messages and again.steps[: len(world.steps)] == world.steps


def _message_contents(world: World) -> dict[MessageId, object]:
    return {id: content_of(message.value) for id, message in world.messages.items()}


def _completed_kinds(world: World) -> set[str]:
    """Return the kinds of operation that got a reply which the model judges. It accepts any aborted transaction."""
    if isinstance(world.network.model, Transactions):
        return {one.kind for one in world.history if is_acknowledged(one)}
    return {one.kind for one in world.history if one.outcome == "ok"}
