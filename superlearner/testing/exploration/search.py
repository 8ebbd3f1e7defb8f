"""`explore`: decides which plans to run, within a budget."""

import inspect
import math
import random
from collections import Counter
from collections.abc import Callable, Iterable, Iterator
from dataclasses import replace
from functools import partial
from itertools import zip_longest
from time import monotonic as wall_clock
from typing import Any

from superlearner._util.assertions import require_assertions
from superlearner._util.durations import Duration, in_seconds
from superlearner.cluster.client.connection.observer import current_observer
from superlearner.cluster.client.manager import Manager
from superlearner.cluster.wire.names import NodesWanted
from superlearner.core.checking import fault_plans, network_steps
from superlearner.core.checking.fault_plans import Boundary, Injection, Plan, PlannedFault
from superlearner.errors import InvalidSpec
from superlearner.otp.supervisor import is_behaviour
from superlearner.testing.exploration.boundaries import Observation
from superlearner.testing.exploration.network_search import NetworkSearch
from superlearner.testing.exploration.progress import ProgressLine
from superlearner.testing.exploration.report import (
    Counterexample,
    Coverage,
    Exploration,
    Outcome,
    list_failed_calls,
)
from superlearner.testing.exploration.run import CannotSimulate, Run, Scenario, play
from superlearner.testing.network.simulation.spec import Network
from superlearner.testing.virtual.cluster import labelled
from superlearner.testing.virtual.interrupts import keeping_interrupts
from superlearner.testing.virtual.runaway_handlers import NeverEnds

_DEFAULT_NODES = 3
_DEFAULT_SECONDS = 10.0
#: The most runs that shrinking may take; fewer if each lasts until the timeout.
_SHRINK_RUNS = 40
_SHRINK_RUNS_IF_STUCK = 4
_MAKE_DETERMINISTIC = (
    "Each run must start from the same state: keep nothing in globals or files between runs, and use random "
    "and uuid4, which are simulated, instead of secrets or os.urandom."
)


def explore(
    scenario: Callable[[Any], Any] | Network,
    *,
    nodes: NodesWanted = _DEFAULT_NODES,
    seconds: Duration | None = None,
    runs: int | None = None,
    seed: int = 0,
    faults: Iterable[str] | None = None,
    replay: str | None = None,
    timeout: Duration = 300.0,
    progress: bool | Callable[[Exploration], object] = True,
    check_determinism: bool = True,
    cluster: Manager[Any] | None = None,
) -> Exploration:
    """Run a test function on a simulated cluster with a fault at every step, and report the first failure.

    The scenario first runs twice without faults, to find its message and checkpoint boundaries and to check that it is
    deterministic. Then it runs with each fault at each boundary, and then with seeded pairs of faults, until it fails
    or the budget is spent. Faults strike only inside ``with cluster.chaos.explored():``.

    Given a `Network`, it instead draws random schedules until one violates a property, and shrinks that run.

    Parameters
    ----------
    scenario
        A plain or async function that takes a fresh `VirtualCluster`. It fails by raising, or by not finishing. Or
        a `Network`, which has its own `nodes` and names of `faults`, and no `timeout`.
    nodes
        The number of nodes, their names, or their names with labels.
    seconds
        The budget in real seconds: 10 by default, and unlimited if only `runs` is given.
    runs
        The budget in runs, which gives the same result on any machine. At least one fault is always tried.
    seed
        Seeds the order of the faults, the network's delays, `random` and `uuid.uuid4`.
    faults
        The faults to inject; by default ``kill_process``, ``kill_sandbox``, ``kill_node``, ``pause_node``,
        ``partition``, ``lose_reply``, ``slow_replication`` and ``migrate``. There are also ``lose_message`` and
        ``duplicate_message``. ``"kill_sandbox:hall"`` restricts a fault to one target.
    replay
        The token of a counterexample: run that alone, with the seed in the token.
    timeout
        Virtual seconds after which a run counts as never finishing.
    progress
        Whether to show a progress line in notebooks and terminals; or a function that gets the report so far after
        each run.
    check_determinism
        False explores a scenario even if its runs differ. A counterexample may then not be reproducible.
    cluster
        For a `Network`: a cluster whose cores share the runs, in independent batches. With `runs`, the report does not
        depend on the number of workers. The `progress` function is called as batches finish.

    Returns
    -------
    Exploration
        The report, with ``ok``, the ``outcome``, and the ``counterexample`` if a run has failed.

    Raises
    ------
    InvalidSpec
        An argument is invalid; nothing was run.
    Unsupported
        Python is running with ``-O``, which removes assertions; nothing was run.
    NotSerializable
        The network cannot be sent to the `cluster`.
    KeyboardInterrupt
        It was interrupted; a note on the exception reports the result so far. A notebook shows only that note.

    Notes
    -----
    The search of a ``Network`` reaches some situations only with certain options:

    - A power failure during a write needs ``restart``. In a timer's handler it also needs ``clock_jump``, and in a
      message's, ``delay_message``.
    - Bursts of up to 40 requests, and requests after the faults have ended, need a ``workload``.
    - A dead minority while ``eventually`` is judged needs ``kill``.
    - With ``clock_jump``, a quiet period before a retry or an old message lasts 200,000 latencies, about an hour by
      default. Without, it ends after about 150 steps if that is sooner.

    A run ends in a storm if it takes more than 3,000 steps, at over 150 per member and second, on the way to a flood
    or to the deadline for liveness. It is not shrunk, and a lesson's check shows only its beginning, with the hint
    for a flood. Displaying all of such a run can take minutes, so look at ``run.branch(1000)``, a copy of its first
    1,000 steps.

    Examples
    --------
    A durable actor counts correctly whichever fault strikes:

    >>> class Counter:
    ...     n = 0
    ...     def increment(self):
    ...         self.n += 1
    ...         return self.n
    >>> def scenario(cluster):
    ...     counter = cluster.actor(Counter, name="counter")
    ...     with cluster.chaos.explored():
    ...         replies = [counter.increment().result() for _ in range(3)]
    ...     assert replies == [1, 2, 3]
    >>> explore(scenario, runs=10).ok
    True

    In a test, call ``explore(scenario, runs=100).assert_ok()``, which fails with the report and a replay token.
    """
    require_assertions()
    _check(scenario, runs, seed)
    if cluster is not None:
        _check_cluster(scenario, cluster)
    if seconds is None:
        seconds = _DEFAULT_SECONDS if runs is None else math.inf
    most_seconds = _positive(seconds, "seconds")
    most_runs = math.inf if runs is None else runs

    line = ProgressLine()
    on_progress: Callable[[Exploration], object] | None = None
    if callable(progress):
        on_progress = progress
    elif progress:
        on_progress = line

    search: _Search | NetworkSearch
    if isinstance(scenario, Network):
        if nodes not in (_DEFAULT_NODES, scenario.nodes):
            raise InvalidSpec(
                "A Network has its own members; nothing was run. Pass nodes= to Network instead."
            )
        network = scenario if faults is None else replace(scenario, faults=faults)
        script = None
        if replay is not None:
            seed, script = network_steps.from_token(replay)
        search = NetworkSearch(
            network, seed, most_seconds, most_runs, on_progress, check_determinism=check_determinism
        )
        if script is not None:
            start = partial(search.replay, script)
        elif cluster is not None:
            start = partial(search.explore_in_batches, cluster)
        else:
            start = partial(search.explore)
    else:
        selected = _selected(faults)
        plan = None
        if replay is not None:
            seed, plan = fault_plans.from_token(replay)
        played = Scenario(scenario, labelled(nodes), seed, _positive(timeout, "timeout"))
        search = _Search(played, most_seconds, most_runs, on_progress, check_determinism=check_determinism)
        start = partial(search.explore, selected) if plan is None else partial(search.replay, plan)

    try:
        with keeping_interrupts():
            return start()
    except CannotSimulate as limit:
        return search.report("unsupported", str(limit))
    except KeyboardInterrupt as interrupt:
        note = f"The exploration was interrupted. {search.report()}"
        interrupt.add_note(note)
        # A notebook shows these lines in place of the traceback.
        interrupt._render_traceback_ = note.splitlines  # type: ignore[attr-defined]
        raise
    finally:
        line.close()


def is_searched(plan: Plan, scenario: Scenario, faults: Iterable[str] | None, runs: int) -> bool:
    """Return whether a search with ``check_determinism=False`` is certain to try a plan within its `runs`.

    That is never so for a pair of faults, which depends on all runs before it.
    """
    if len(plan) != 1:
        return not plan
    try:
        baseline = play(scenario, (), _selected(faults))
    except CannotSimulate:
        return False
    singles = fault_plans.injections_at(baseline.boundaries, random.Random(scenario.seed).random)
    return plan[0] in singles[: runs - 1]


def _selected(faults: Iterable[str] | None) -> Callable[[PlannedFault], bool]:
    return fault_plans.select_faults(fault_plans.DEFAULT_FAULTS if faults is None else faults)


def _check(scenario: Any, runs: Any, seed: Any) -> None:
    is_generator = inspect.isgeneratorfunction(scenario) or inspect.isasyncgenfunction(scenario)
    if is_generator or is_behaviour(scenario) or not (callable(scenario) or isinstance(scenario, Network)):
        raise InvalidSpec(
            f"{scenario!r} is not a scenario; nothing was run. Pass a plain or async function that takes a cluster, "
            "or a Network."
        )
    if runs is not None and (type(runs) is not int or runs < 1):
        raise InvalidSpec(f"runs={runs!r} must be a positive integer; nothing was run.")
    if type(seed) is not int:
        raise InvalidSpec(f"seed={seed!r} must be an integer; nothing was run.")


def _check_cluster(scenario: Any, cluster: Any) -> None:
    if not isinstance(scenario, Network):
        raise InvalidSpec(
            "Only the search of a Network can use a cluster; nothing was run. Leave out cluster=."
        )
    if not isinstance(cluster, Manager):
        raise InvalidSpec(
            f"cluster={cluster!r:.60} is not a superlearner cluster; nothing was run. For a Dask client or cluster, "
            "pass superlearner.connect(client)."
        )
    if cluster.asynchronous:
        raise InvalidSpec(
            "explore blocks, so it cannot use an asynchronous cluster; nothing was run. Call it in another thread, "
            "with cluster.blocking()."
        )


def _positive(duration: object, option: str) -> float:
    seconds = in_seconds(duration, option, "nothing was run")
    if seconds <= 0:
        raise InvalidSpec(f"{option}={duration!r} must be positive; nothing was run.")
    return seconds


class _Search:
    """One call of `explore` for a scenario."""

    def __init__(
        self,
        scenario: Scenario,
        seconds: float,
        runs: float,
        progress: Callable[[Exploration], object] | None,
        *,
        check_determinism: bool,
    ) -> None:
        self._check_determinism = check_determinism
        self._scenario = scenario
        self._progress = progress
        self._most_seconds = seconds
        self._most_runs = runs
        self._began = wall_clock()

        self._runs = 0
        self._pairs = 0
        #: The boundaries of the run without faults.
        self._boundaries: list[Boundary] = []
        #: By kind, the single faults that are possible, and those that were tried.
        self._possible: Counter[str] = Counter()
        self._tried: Counter[str] = Counter()
        #: The simplest failing run so far.
        self._failed: Run | None = None
        #: The distinct failed calls of all runs, in order, and how many runs had any.
        self._failed_calls: dict[str, None] = {}
        self._runs_with_failed_calls = 0

    def explore(self, selected: Callable[[PlannedFault], bool]) -> Exploration:
        """Try single faults, then pairs."""
        baseline = self._play((), selected)
        if self._check_determinism:
            difference = _difference(baseline, self._play((), None))
            if difference:
                return self.report("nondeterministic", f"{difference} {_MAKE_DETERMINISTIC}")
        if baseline.failure is not None:
            self._failed = baseline
            return self.report()
        if not baseline.entered:
            return self.report(
                "nothing_explored", "Put the steps to be tested inside `with cluster.chaos.explored():`."
            )
        if not baseline.boundaries:
            note = f"None of the selected faults applies to this scenario. Its targets: {self._targets()}."
            return self.report("nothing_explored", note)

        self._boundaries = baseline.boundaries
        for run in self._faulty_runs(selected):
            if run.failure is not None:
                return self._shrink(run)
            if self._runs >= self._most_runs or wall_clock() - self._began >= self._most_seconds:
                break
        return self.report()

    def _targets(self) -> str:
        """Run the scenario once more, and list what any fault could affect."""
        run = self._play((), lambda _: True)
        targets = {fault.target for boundary in run.boundaries for fault in boundary.faults}
        return ", ".join(sorted(targets)) or "none"

    def replay(self, plan: Plan) -> Exploration:
        """Run one plan."""
        run = self._play(plan, None)
        if run.failure is not None:
            self._failed = run
            return self.report()
        if len(run.injected) < len(plan):
            return self.report(
                "nothing_explored",
                "The scenario passed, but never reached a step in the token: it has changed, or `nodes` differs. "
                "Explore it again without replay=.",
            )
        return self.report(note=f"Replayed: {'; '.join(map(str, run.injected)) or 'no fault'}.")

    def report(self, outcome: Outcome | None = None, note: str = "") -> Exploration:
        """Return the report so far."""
        kinds = {kind: (self._tried[kind], possible) for kind, possible in self._possible.items()}
        coverage = Coverage(len(self._boundaries), kinds, self._pairs)
        if outcome is None and self._failed is None and self._failed_calls:
            note = f"{note}\n{self._describe_failed_calls()}".lstrip()
        report = Exploration(outcome or "passed", self._runs, wall_clock() - self._began, coverage, note=note)
        if outcome is not None or self._failed is None:
            return report
        return replace(
            report,
            outcome="failed" if self._failed.injected else "fails_without_faults",
            counterexample=Counterexample(self._scenario, self._failed),
        )

    def _describe_failed_calls(self) -> str:
        return (
            f"Calls failed in {self._runs_with_failed_calls:,} of {self._runs:,} runs, and the scenario passed. "
            f"If none should, assert that cluster.failed_calls() is empty.\n{list_failed_calls(self._failed_calls)}"
        )

    def _faulty_runs(self, selected: Callable[[PlannedFault], bool]) -> Iterator[Run]:
        chance = random.Random(self._scenario.seed).random
        singles = fault_plans.injections_at(self._boundaries, chance)
        self._possible.update(strike.fault.kind for strike in singles)

        # Each single fault with the boundaries after it. Listing those takes time, and only pairs need them.
        firsts: list[tuple[Injection, list[Boundary]]] = []
        reaches_pairs = self._runs + len(singles) < self._most_runs
        for strike in singles:
            run = self._play((strike,), selected if reaches_pairs else None)
            firsts.append((strike, run.boundaries))
            yield run
        for plan in fault_plans.pairs(firsts, chance):
            yield self._play(plan, None)

    def _play(self, plan: Plan, selected: Callable[[PlannedFault], bool] | None) -> Run:
        run = play(self._scenario, plan, selected)
        self._runs += 1
        self._runs_with_failed_calls += bool(run.failed_calls)
        self._failed_calls |= dict.fromkeys(run.failed_calls)
        if len(plan) == 1:
            self._tried[plan[0].fault.kind] += 1
        elif len(run.injected) > 1:
            self._pairs += 1
        if run.failure is not None and plan:
            self._failed = run
        self._notify()
        return run

    def _notify(self) -> None:
        if self._progress is not None:
            self._progress(self.report())
        if (observer := current_observer.get()) is not None:
            observer.waiting()

    def _shrink(self, found: Run) -> Exploration:
        assert found.failure is not None
        if isinstance(found.failure.error, NeverEnds):  # each further run would take as long again
            return self.report()
        signature = found.failure.signature
        error_name, _, _ = signature
        runs_left = _SHRINK_RUNS_IF_STUCK if error_name == "NeverFinishes" else _SHRINK_RUNS

        def fails(plan: Plan) -> bool:
            nonlocal runs_left
            if runs_left == 0:
                return False
            runs_left -= 1

            run = play(self._scenario, plan)
            same = _signature(run) == signature and len(run.injected) == len(plan)
            if same:
                self._failed = run
            self._notify()
            return same

        if not fails(found.plan):
            if not self._check_determinism:
                return self.report()
            note = f"A run failed with {found.failure.summary}, but the same faults did not cause that again."
            return self.report("nondeterministic", f"{note} {_MAKE_DETERMINISTIC}")
        fault_plans.simplify(found.plan, self._boundaries, fails)
        return self.report()


def _signature(run: Run) -> object:
    return None if run.failure is None else run.failure.signature


def _difference(first: Run, second: Run) -> str:
    """Describe how two runs without faults differ; empty if they do not."""
    if _signature(first) != _signature(second):
        return f"Without faults, the first run {_result(first)}, and the second {_result(second)}."
    for number, (one, other) in enumerate(zip_longest(first.observations, second.observations), 1):
        if one != other:
            return f"Two runs without faults differ at step {number}: {_contrast(one, other)}."
    if first.duration != second.duration:
        return "Two runs without faults took different virtual times."
    return ""


def _result(run: Run) -> str:
    return f"failed with {run.failure.summary}" if run.failure else "passed"


def _contrast(one: Observation | None, other: Observation | None) -> str:
    """Describe how two observations differ; None stands for the end of a run."""
    if one is not None and other is not None and one.description == other.description:
        how = "at different times" if one.at != other.at else "with different content"
        return f"{one.description} {how}"
    first = "nothing more happens" if one is None else one.description
    second = "nothing more happens" if other is None else other.description
    return f"first {first}, then {second}"
