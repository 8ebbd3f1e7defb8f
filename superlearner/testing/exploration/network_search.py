"""`explore` for a `Network`: draws runs until one fails, and shrinks it.

A search checks that a property's ``run.ask`` changes no state: every such call in its first two runs and in a failing
run, and a sample of the others.
"""

from __future__ import annotations

from collections.abc import Callable
from contextlib import closing
from functools import cached_property
from time import monotonic as wall_clock
from typing import TYPE_CHECKING, Any

from superlearner.cluster.client.connection.observer import current_observer
from superlearner.core.checking.network_steps import to_token
from superlearner.testing.exploration.batches import Batch, FailedRun, Player, Script, Tally
from superlearner.testing.exploration.caveats import caveats, missing_requests
from superlearner.testing.exploration.network_shrinker import Shrinker
from superlearner.testing.exploration.report import Counterexample, Coverage, Exploration, Outcome
from superlearner.testing.exploration.search_pool import SearchPool
from superlearner.testing.network.run import NetworkRun, replay_note
from superlearner.testing.network.simulation.spec import Network
from superlearner.testing.network.simulation.violations import situations
from superlearner.testing.network.simulation.world import World

if TYPE_CHECKING:
    from superlearner.cluster.client.manager import Manager

_MAKE_DETERMINISTIC = (
    "Keep nothing in files between runs, and use time, random and uuid4, which are simulated, instead of "
    "datetime.now(), secrets or os.urandom."
)
_HASH_SEED = (
    "The order of a set of strings differs between processes, unless they have the same PYTHONHASHSEED: iterate over "
    "sorted(...) instead."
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
        traced = None if self._violation.stalled is None else self.run.trace.violation
        stall = "" if traced is None else traced.stall
        return "\n".join(part for part in (headline, stall, self._violation.details, replay) if part)

    def _repr_mimebundle_(
        self, include: Any = None, exclude: Any = None, *, text: str = ""
    ) -> dict[str, Any]:
        from superlearner.views.debugger.display import displayed

        return displayed(self.run, text or str(self))


class NetworkSearch:
    """One call of `explore` for a network.

    Without `cuts_time`, shrinking never moves a step to an earlier time. `on_failure` gets a run before it is shrunk.
    """

    def __init__(
        self,
        network: Network,
        seed: int,
        seconds: float,
        runs: float,
        progress: Callable[[Exploration], object] | None,
        *,
        check_determinism: bool = True,
        cuts_time: bool = True,
        on_failure: Callable[[World], object] = lambda _found: None,
    ) -> None:
        self._network = network
        self._runs = Batch(seed, 0, runs, check_determinism)
        self._progress = progress
        self._cuts_time = cuts_time
        self._on_failure = on_failure
        self._player = Player(network)
        self._began = wall_clock()
        self._deadline = self._began + seconds

        self._tally = Tally()
        #: It has the shortest failing run so far.
        self._shrinker: Shrinker | None = None

    @property
    def tally(self) -> Tally:
        """What the runs so far have covered."""
        return self._tally

    def explore(self) -> Exploration:
        """Draw runs, the first without faults, until one fails or the budget is spent."""
        self._play(self._runs)
        return self._conclude()

    def explore_in_batches(self, cluster: Manager[Any] | None, first: int = 0) -> Exploration:
        """Search from the run `first`: on a real cluster's actors, or else in this process, with the same result."""
        runs = self._runs._replace(first=first)
        if cluster is None or not cluster.real:
            self._play(runs)
            return self._conclude()

        with closing(SearchPool(cluster, self._network)) as pool:
            for tally in pool.play(runs, self._deadline, self._notify):
                self._tally.add(tally)
                if tally.ends_search:
                    break
                self._notify()
        if self._tally.failed is not None:
            return self._reproduce(self._tally.failed)
        return self._conclude()

    def _play(self, batch: Batch) -> None:
        self._player.play(batch, self._tally, self._deadline - wall_clock(), self._notify)

    def _conclude(self) -> Exploration:
        if self._player.failed is not None:
            return self._shrink(self._player.failed)
        if self._tally.nondeterministic:
            note = f"The same steps had different effects in two runs. {_MAKE_DETERMINISTIC}"
            return self.report("nondeterministic", note)
        if not self._tally.active or (self._network.clients and self._network.workload is None):
            notes = ["Nothing sent a request or a message. Is workload= missing?"]
            notes += missing_requests(self._network, self._tally)
            return self.report("nothing_explored", "\n".join(notes))
        return self.report("passed", is_final=True)

    def _reproduce(self, failed: FailedRun) -> Exploration:
        """Play an actor's failing run in this process, and shrink it."""
        world = self._player.replay(failed.seed, failed.script)
        if world.violation is not None and world.violation.property == failed.property:
            return self._shrink(world)
        note = f"A run on the cluster failed with: {failed.message}. The same steps did not cause that here."
        return self.report("nondeterministic", f"{note} {_HASH_SEED} {_MAKE_DETERMINISTIC}")

    def replay(self, script: Script) -> Exploration:
        """Play one run; the steps that no longer apply are skipped."""
        with self._player.watching_packages(self._tally):
            world = self._player.replay(self._runs.seed, script, checks_asks=True)
        self._tally.add(Tally.of(world))
        note = replay_note(world, len(script))
        if world.violation is None:
            return self.report("not_reproduced", note, skipped=world.skipped)
        self._shrinker = Shrinker(self._player, world, self._notify)
        return self.report(note=note if world.skipped else "", skipped=world.skipped)

    def shrink(self, run: NetworkRun) -> Exploration:
        """Shrink a failed run whose steps someone else has chosen."""
        world = self._player.replay(run.seed, run.script)
        if world.violation is None:
            return self.report("nondeterministic", _MAKE_DETERMINISTIC)
        return self._shrink(world)

    def _shrink(self, found: World) -> Exploration:
        assert found.violation is not None
        self._on_failure(found)
        self._shrinker = Shrinker(self._player, found, self._notify)
        is_repeatable = self._shrinker.shrink(cuts_time=self._cuts_time)
        self._tally.warnings |= self._shrinker.warnings
        if is_repeatable or not self._runs.check_determinism:
            return self.report()
        note = f"A run failed with: {found.violation.message}. The same steps did not cause that again."
        return self.report("nondeterministic", f"{note} {_MAKE_DETERMINISTIC}")

    def report(
        self, outcome: Outcome | None = None, note: str = "", *, skipped: int = 0, is_final: bool = False
    ) -> Exploration:
        """Return the report so far. Only a pass that `is_final` is warned about what it has not covered."""
        tally = self._tally
        counterexample = None
        if outcome is None and self._shrinker is not None:
            outcome = "failed"
            counterexample = NetworkCounterexample(self._shrinker.failed)
        reached = {name: tally.reached[name] for name in situations(self._network)}
        warnings = [f"Warning: {one}" for one in caveats(self._network, tally, passed=is_final)]
        return Exploration(
            outcome=outcome or "passed",
            runs=tally.runs,
            seconds=wall_clock() - self._began,
            coverage=Coverage(messages=tally.messages, reached=reached),
            counterexample=counterexample,
            note="\n".join([note, *warnings]).strip(),
            steps=tally.steps,
            skipped=skipped,
        )

    def _notify(self) -> None:
        if self._progress is not None and (self._tally.runs or self._shrinker):
            self._progress(self.report("failed" if self._shrinker else "passed"))
        if (observer := current_observer.get()) is not None:
            observer.waiting()
