"""Shrinks a failing run of a `Network`.

The result violates the same property with the same faults allowed. Where timers or messages cannot be late, shrinking
also cuts out stretches of time, and may replace a rare race by a lost message. It has a fixed budget of steps, so a
few runs stay hundreds of steps long. A violation of ``eventually`` includes all steps until its deadline.
"""

from collections.abc import Callable, Iterable, Iterator
from contextlib import contextmanager, suppress
from itertools import combinations, pairwise, takewhile
from operator import attrgetter

from superlearner.core.checking.network_steps import NetworkStep, StepId
from superlearner.core.checking.step_kinds import STEP_KINDS
from superlearner.testing.exploration.batches import Player, Script
from superlearner.testing.exploration.retiming import Move, cut_time, play_moves
from superlearner.testing.network.run import NetworkRun
from superlearner.testing.network.simulation.violations import name_of
from superlearner.testing.network.simulation.world import World
from superlearner.testing.network.strategies.scheduler import TIMING_FAULTS

#: The most steps that shrinking may execute; starting a member counts as `_START_COST` steps.
_SHRINK_STEPS = 60_000
_START_COST = 4
#: Shrinking tries all pairs of the steps that set others off, if there are at most this many.
_MAX_CAUSES = 16
#: A longer run keeps its automatic steps until its script has been shrunk, and a longer flood keeps them for good.
_LONGEST_CHOSEN = 1500
#: More automatic steps than this on the way to a flood, or to the deadline for liveness, are a storm.
_LONGEST_WAIT = 3000
#: Steps per member and second. Fewer are only heartbeats, however distant the deadline is.
_STORM_RATE = 150
#: In latencies: a longer time between two steps is a quiet period.
_QUIET = 150


def storm_length(run: World | NetworkRun) -> int:
    """Return the number of steps in the storm with which a failed run ends; 0 if it ends otherwise.

    No shorter script avoids those steps, so each further execution of the run would take as long again.
    """
    liveness = map(name_of, run.network.eventually)
    if run.violation is None or run.violation.property not in ("flood", *liveness):
        return 0
    length = sum(1 for _ in takewhile(attrgetter("automatic"), reversed(run.steps)))
    if length <= _LONGEST_WAIT:
        return 0
    seconds = run.time - run.steps[-length].at
    return length if length > _STORM_RATE * seconds * len(run.network.classes) else 0


class _TooLong(Exception):
    """Ends an attempt."""


class Shrinker:
    """Removes steps for as long as the same property fails in the same way."""

    def __init__(self, player: Player, found: World, notify: Callable[[], object]) -> None:
        self._player = player
        self._network = player.network
        self._notify = notify
        #: The shortest failing run so far.
        self.failed = found
        #: What a closer look at the failing run has shown.
        self.warnings: set[str] = set()
        #: The steps that have been executed.
        self._spent = 0

    def shrink(self, *, cuts_time: bool) -> bool:
        """Shrink the run; return False if its steps do not cause the failure again."""
        found = self.failed
        assert found.violation is not None
        violated = found.violation.property
        is_long_flood = violated == "flood" and len(found.steps) > _LONGEST_CHOSEN
        if violated == "endless_loop" or is_long_flood or storm_length(found):
            return True  # each further run would take as long again

        again, effective = self._replay()
        self.warnings = again.warnings
        if _signature(again) != _signature(found):
            return False

        liveness = violated in map(name_of, self._network.eventually)
        # A liveness property may fail without any step before the last, which ends the faults.
        needs_no_faults = liveness and self._try(found.script[-1:])
        if not needs_no_faults:
            # Where anything may be late, the steps that follow from the passing of time can be removed too.
            is_untimed = not liveness and self._network.allowed >= TIMING_FAULTS
            is_long = len(found.steps) > _LONGEST_CHOSEN
            self._drop_idle_steps(
                _all_chosen(found) if is_untimed and not is_long else found.script, effective
            )
            if cuts_time and not self._network.allowed >= TIMING_FAULTS:
                self._cut_time()
            self._remove_steps()
            if is_untimed and any(step.automatic for step in self.failed.steps):
                self._remove_automatic_steps()
        self._simplify_steps()
        return True

    def _replay(self) -> tuple[World, set[StepId]]:
        """Play the failing run again; return it, and those of its steps that had an effect."""
        effective: set[StepId] = set()

        def note_effect(world: World) -> None:
            if world.had_effect:
                effective.add(world.steps[-1].id)

        again = self._player.replay(self.failed.seed, self._script, note_effect, checks_asks=True)
        self._charge(again)
        return again, effective

    def _remove_automatic_steps(self) -> None:
        """Shrink what is left of the run step by step, with a budget of its own."""
        self._spent = 0
        _, effective = self._replay()
        self._drop_idle_steps(_all_chosen(self.failed), effective)
        self._remove_steps()

    @contextmanager
    def _attempt(self, most_steps: int) -> Iterator[World]:
        """Play a variant of the run, but give up after `most_steps`."""

        def check_length() -> None:
            if len(world.steps) > most_steps and world.violation is None:
                raise _TooLong

        with self._player.world(self.failed.seed) as world, suppress(_TooLong):
            world.on_step = check_length
            yield world
        self._charge(world)

    def _charge(self, world: World) -> None:
        self._spent += len(world.steps) + _START_COST * len(world.members)

    def _cut_time(self) -> None:
        """Cut stretches of time out of the run, with a budget of its own."""
        spent = self._spent
        if self._script:
            cut_time(lambda: self.failed, self._try_moves)
        self._spent = spent

    def _try_moves(self, moves: list[Move]) -> bool:
        """Keep a run if it fails in the same way after fewer steps, also when its script is replayed."""
        if self._spent > _SHRINK_STEPS:
            return False
        with self._attempt(len(self.failed.steps)) as world:
            play_moves(world, moves)
        self._notify()
        if _signature(world) != _signature(self.failed) or _size(world) >= _size(self.failed):
            return False
        return self._try(world.script)

    @property
    def _script(self) -> Script:
        return self.failed.script

    def _try(self, script: Iterable[NetworkStep]) -> bool:
        """Keep a run if it fails in the same way."""
        if self._spent > _SHRINK_STEPS:
            return False
        # The run may grow, since a quiet period may have become busy.
        with self._attempt(2 * len(self.failed.steps) + _LONGEST_CHOSEN) as world:
            world.begin()
            world.replay(script)
        same = _signature(world) == _signature(self.failed)
        if same:
            self.failed = world
        self._notify()
        return same

    def _drop_idle_steps(self, steps: Script, effective: set[StepId]) -> None:
        """Continue with these steps, if possible without the timers that did nothing."""
        lean = []
        for step in steps:
            if step.kind != "timer":
                lean.append(step)
            elif step.id in effective or step is steps[-1]:
                lean.append(step._replace(detail="message"))  # fires the removed timers before it too
        if not self._try(lean):
            self._try(steps)

    def _remove_steps(self) -> None:
        """Remove ranges of steps, the last first, since a step's consequences go with it."""
        size = max(1, len(self._script) // 2)
        while self._spent <= _SHRINK_STEPS:
            before = len(self._script)
            self._remove_ranges(size)
            if size == 1 and len(self._script) == before and not self._remove_pairs():
                return
            size = max(1, size // 2)

    def _remove_ranges(self, size: int) -> None:
        """Try to remove each range of `size` steps. A final ``stabilize`` stays."""
        end = len(self._script)
        while end > 0:
            script = self._script
            start = max(0, end - size)
            has_final_stabilize = end == len(script) and script[-1].kind == "stabilize"
            kept = [script[-1]] if has_final_stabilize else []
            if len(kept) < end - start:
                self._try([*script[:start], *kept, *script[end:]])
            end = min(start, len(self._script))

    def _remove_pairs(self) -> bool:
        """Try what single removals cannot find: two steps that only work together, such as two elections."""
        script = self._script
        causes = [step for step in script if STEP_KINDS[step.kind].is_cause]
        if len(causes) > _MAX_CAUSES:
            return False
        without_pairs = ([step for step in script if step not in pair] for pair in combinations(causes, 2))
        return any(map(self._try, without_pairs))

    def _simplify_steps(self) -> None:
        """Try the run without each power failure and quiet period, and with its times rounded to milliseconds."""
        for step in self._script:
            if step.failing_write:
                self._try(one._replace(failing_write=0) if one.id == step.id else one for one in self._script)
        if "clock_jump" in self._network.allowed:
            self._remove_quiet_periods()
        self._try(step._replace(at=round(step.at, 3)) for step in self._script)

    def _remove_quiet_periods(self) -> None:
        latency = self._network.latency
        for before, after in reversed(list(pairwise(self.failed.steps))):
            gap = after.at - before.at
            if gap > _QUIET * latency and not after.automatic:
                self._try(
                    one._replace(at=one.at - gap + latency) if one.id >= after.id else one
                    for one in self._script
                )


def _all_chosen(world: World) -> Script:
    """Return a script that names each step of a run, instead of waiting for it."""
    script = []
    is_split = False
    for step in world.steps:
        if step.kind == "stabilize" and is_split:
            script.append(step._replace(kind="heal"))
        elif not STEP_KINDS[step.kind].waits:
            script.append(step._replace(automatic=False))
        if STEP_KINDS[step.kind].subject == "links":
            is_split = step.kind == "partition"
    return tuple(script)


def _signature(world: World) -> object:
    """Return what two runs that fail in the same way have in common; None if the run has not failed."""
    if world.violation is None or world.failure is None:
        return None
    return world.violation.property, world.failure.signature


def _size(world: World) -> tuple[int, int]:
    return len(world.steps), len(world.script)
