"""`explore` for a `Network`: draws runs until one fails, and shrinks it."""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable, Iterable, Iterator
from contextlib import closing, contextmanager
from functools import cached_property
from itertools import combinations
from time import monotonic as wall_clock
from typing import Any

from superlearner._util.garbage import gc_paused
from superlearner.cluster.client.observer import current_observer
from superlearner.core.checking.network_steps import NetworkStep, to_token
from superlearner.testing.exploration.report import Counterexample, Coverage, Exploration, Outcome
from superlearner.testing.network.episodes import NEEDED, Episodes
from superlearner.testing.network.isolation import ProcessGlobals
from superlearner.testing.network.probes import Probes
from superlearner.testing.network.run import NetworkRun, replay_note
from superlearner.testing.network.scheduler import ChangeRates, Scheduler
from superlearner.testing.network.spec import Network
from superlearner.testing.network.timeline import Timeline
from superlearner.testing.network.variables import text_of
from superlearner.testing.network.violations import name_of
from superlearner.testing.network.world import World
from superlearner.testing.virtual.patches import exclusive

Script = tuple[NetworkStep, ...]
#: The most steps that shrinking may execute.
_SHRINK_STEPS = 60_000
#: A longer run, such as a flood, keeps its automatic steps.
_LONGEST_CHOSEN = 1500
_MAKE_DETERMINISTIC = (
    "Keep nothing in files between runs, and use time, random and uuid4, which are simulated, instead of "
    "datetime.now(), secrets or os.urandom."
)


class NetworkCounterexample(Counterexample):
    """A run in which a protocol fails. As the last line of a notebook cell it shows the debugger."""

    def __init__(self, failed: World) -> None:
        assert failed.violation is not None
        assert failed.failure is not None
        self._network = failed.network
        self._seed = failed.seed
        self._script = failed.script
        self._violation = failed.violation
        self._steps = len(failed.steps)
        self.error = failed.failure.error
        self.summary = failed.violation.message
        self.token = to_token(failed.seed, failed.script)
        self.faults = ()

    @cached_property
    def run(self) -> NetworkRun:
        """The shrunk run, at the step in which it fails."""
        return NetworkRun(self._network, self._seed, self._script)

    @property
    def output(self) -> str:  # type: ignore[override]
        """What the members printed in this run."""
        effects = (effect for frame in self.run.trace.frames for effect in frame.effects)
        return "".join(f"{one.member}: {one.text}\n" for one in effects if one.kind == "print")

    def __str__(self) -> str:
        headline = f"{self._violation.property}, in step {self._steps}: {self._violation.message}"
        replay = f'Reproduce it by adding replay="{self.token}" to the same call of explore().'
        return "\n".join(filter(None, (headline, self._violation.details, replay)))

    def _repr_mimebundle_(
        self, include: Any = None, exclude: Any = None, *, text: str = ""
    ) -> dict[str, Any]:
        from superlearner.views.protocol.display import displayed

        return displayed(self.run, text or str(self))


class NetworkSearch:
    """One call of `explore` for a network."""

    def __init__(
        self,
        network: Network,
        seed: int,
        seconds: float,
        runs: float,
        progress: Callable[[Exploration], object] | None,
        *,
        check_determinism: bool = True,
    ) -> None:
        self._check_determinism = check_determinism
        self._network = network
        self._seed = seed
        self._progress = progress
        self._most_seconds = seconds
        self._most_runs = runs
        self._globals = ProcessGlobals(network)
        self._began = wall_clock()
        self._runs = self._steps = self._messages = self._spent = 0
        self._reached = Counter({name_of(one): 0 for one in network.sometimes})
        self._active = False
        self._warnings: list[str] = []
        #: The shortest failing run so far.
        self._failed: World | None = None

    def explore(self) -> Exploration:
        """Draw runs, the first without faults, until one fails or the budget is spent."""
        rates = ChangeRates()
        while not self._runs or (
            self._runs < self._most_runs and wall_clock() - self._began < self._most_seconds
        ):
            world = World(self._network, self._seed * 1_000_003 + self._runs, self._globals)
            with _playing(world):
                self._scheduler(world, rates).play()
            self._count(world)
            if world.violation is not None:
                return self._shrink(world)
            if self._check_determinism and self._runs <= 2 and not self._repeats(world):
                note = f"The same steps had different effects in two runs. {_MAKE_DETERMINISTIC}"
                return self.report("nondeterministic", note)
            self._notify()
        if not self._active or (self._network.clients and self._network.workload is None):
            return self.report(
                "nothing_explored", "Nothing sent a request or a message. Is workload= missing?"
            )
        return self.report()

    def _scheduler(self, world: World, rates: ChangeRates) -> Scheduler:
        faults = self._network.allowed if self._runs or self._most_runs == 1 else frozenset()
        # Episodes find deep bugs several times as often; a timeline has realistic timing.
        if faults >= NEEDED and self._runs % 6 != 5:
            return (Probes if self._network.clients else Episodes)(world, rates, faults)
        return Timeline(world, rates, faults)

    def replay(self, script: Script) -> Exploration:
        """Play one run; the steps that no longer apply are skipped."""
        world = self._play(self._seed, script)
        self._count(world)
        note = replay_note(world, len(script))
        if world.violation is None:
            return self.report("not_reproduced", note, skipped=world.skipped)
        self._failed = world
        return self.report(note=note if world.skipped else "", skipped=world.skipped)

    def report(self, outcome: Outcome | None = None, note: str = "", *, skipped: int = 0) -> Exploration:
        """Return the report so far."""
        counterexample = None
        if outcome is None and (failed := self._failed) is not None:
            outcome = "failed"
            counterexample = NetworkCounterexample(failed)
        coverage = Coverage(messages=self._messages, reached=dict(self._reached))
        seconds = wall_clock() - self._began
        note = " ".join([note, *self._warnings]).strip()
        return Exploration(
            outcome or "passed", self._runs, seconds, coverage, counterexample, note, self._steps, skipped
        )

    def _count(self, world: World) -> None:
        self._runs += 1
        self._active |= any(step.kind in ("deliver", "timer", "request") for step in world.steps)
        self._warnings = sorted({*self._warnings, *world.warnings})[:5]
        self._steps += len(world.steps)
        self._messages += sum(message.deliveries for message in world.messages.values())
        self._reached.update(map(name_of, world.reached))

    def _notify(self) -> None:
        if self._progress is not None:
            self._progress(self.report("failed" if self._failed else "passed"))
        if (observer := current_observer.get()) is not None:
            observer.waiting()

    def _play(
        self, seed: int, script: Iterable[NetworkStep], on_step: Callable[[World], None] | None = None
    ) -> World:
        world = World(self._network, seed, self._globals)
        world.on_step = on_step and (lambda: on_step(world))
        with _playing(world):
            world.begin()
            world.replay(script)
        self._spent += len(world.steps) + 4 * len(world.members)
        return world

    def _repeats(self, world: World) -> bool:
        """Return whether a run's steps send the same messages again."""
        again = self._play(world.seed, world.script)
        first, second = (
            {key: text_of(message.value) for key, message in one.messages.items()} for one in (world, again)
        )
        return first.items() <= second.items() and again.steps[: len(world.steps)] == world.steps

    # -- Shrinking

    def shrink(self, run: NetworkRun) -> Exploration:
        """Shrink a failed run whose steps someone else has chosen."""
        world = self._play(run.seed, run.script)
        if world.violation is None:
            return self.report("nondeterministic", _MAKE_DETERMINISTIC)
        return self._shrink(world)

    def _shrink(self, found: World) -> Exploration:
        """Remove steps for as long as the same property fails in the same way."""
        self._failed = found
        self._spent = 0
        assert found.violation is not None
        if found.violation.property == "endless_loop" or (
            found.violation.property == "flood" and len(found.steps) > _LONGEST_CHOSEN
        ):  # each further run would take as long again
            return self.report()
        effective: set[object] = set()
        again = self._play(
            found.seed, found.script, lambda world: effective.add(world.had_effect and world.steps[-1].id)
        )
        if _signature(again) != _signature(found):
            if not self._check_determinism:
                return self.report()
            note = f"A run failed with: {found.violation.message}. The same steps did not cause that again."
            return self.report("nondeterministic", f"{note} {_MAKE_DETERMINISTIC}")
        liveness = found.violation.property in map(name_of, self._network.eventually)
        if not (liveness and self._try(found.script[-1:])):
            self._drop_idle_steps(found, effective, liveness=liveness)
            self._remove_steps()
        self._simplify_steps()
        return self.report()

    @property
    def _script(self) -> Script:
        assert self._failed is not None
        return self._failed.script

    def _try(self, script: Iterable[NetworkStep]) -> bool:
        """Keep a run if it fails in the same way."""
        assert self._failed is not None
        if self._spent > _SHRINK_STEPS:
            return False
        world = self._play(self._failed.seed, script)
        if same := _signature(world) == _signature(self._failed):
            self._failed = world
        self._notify()
        return same

    def _drop_idle_steps(self, found: World, effective: set[object], *, liveness: bool) -> None:
        """Remove the timers that did nothing. Where anything may be late, make automatic steps removable too."""
        steps = found.script
        if not liveness and self._network.allowed >= NEEDED and len(found.steps) <= _LONGEST_CHOSEN:
            waits = ("wait", "stabilize")
            steps = tuple(step._replace(automatic=False) for step in found.steps if step.kind not in waits)
        lean = (
            step._replace(detail="message") if step.kind == "timer" else step
            for step in steps
            if step.kind != "timer" or step.id in effective or step is steps[-1]
        )
        if not self._try(lean):
            self._try(steps)

    def _remove_steps(self) -> None:
        """Remove ranges of steps, the last first, since a step's consequences go with it."""
        size = max(1, len(self._script) // 2)
        while self._spent <= _SHRINK_STEPS:
            before = end = len(self._script)
            while end > 0:
                script = self._script
                start = max(0, end - size)
                kept = [step for step in script[start:end] if step.kind == "stabilize" and step is script[-1]]
                if len(kept) < end - start:
                    self._try([*script[:start], *kept, *script[end:]])
                end = min(start, len(self._script))
            if size == 1 and len(self._script) == before and not self._remove_pairs():
                return
            size = max(1, size // 2)

    def _remove_pairs(self) -> bool:
        """Try what single removals cannot find: two steps that only work together, such as two elections."""
        script = self._script
        causes = [
            step for step in script if step.kind in ("timer", "request", "restart", "kill", "partition")
        ]
        return len(causes) <= 16 and any(
            self._try(step for step in script if step not in pair) for pair in combinations(causes, 2)
        )

    def _simplify_steps(self) -> None:
        for step in self._script:
            if step.failing_write:
                self._try(one._replace(failing_write=0) if one.id == step.id else one for one in self._script)
        self._try(step._replace(at=round(step.at, 3)) for step in self._script)


def _signature(world: World) -> object:
    return world.violation and world.failure and (world.violation.property, world.failure.signature)


@contextmanager
def _playing(world: World) -> Iterator[None]:
    """Play a run without collections: they would promote its objects, and so cause full collections."""
    with exclusive, world.active(), closing(world), gc_paused():
        yield
