"""Checks a learner's protocol with a few scenarios and a search, as the script of an `Exercise`."""

import inspect
from collections.abc import Callable, Collection, Iterator, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass, field, replace
from functools import partial
from math import ceil, inf
from statistics import fmean
from typing import Any

from superlearner._util.garbage import gc_paused
from superlearner._util.immutable import immutable
from superlearner.core.checking.operations import Operation
from superlearner.core.checking.protocol_trace import ProtocolTrace, TracedViolation
from superlearner.errors import ClusterClosed, InvalidSpec, NotSerializable
from superlearner.teaching.definition.check import (
    Evidence,
    Exercise,
    Finder,
    Headline,
    Mismatch,
    Mistake,
    Observation,
    Raised,
    Trace,
)
from superlearner.teaching.grading import seeds
from superlearner.teaching.grading.budget import Costs, budget_mismatch, budget_trace, exceeded
from superlearner.teaching.grading.findings import unnoticed_errors
from superlearner.teaching.grading.interim import broken, current_interim
from superlearner.teaching.grading.printed import printed_by_members
from superlearner.teaching.grading.real_clock import REAL_CLOCK, reads_real_clock
from superlearner.teaching.grading.thorough import effort
from superlearner.teaching.grading.trial import CheckAborted, Trial
from superlearner.teaching.grading.verdicts import CRASHED
from superlearner.teaching.protocols.spent_timers import SPENT_TIMERS, timers_fired_once
from superlearner.testing.exploration.batches import BATCH_RUNS, Batch, Player, Tally
from superlearner.testing.exploration.caveats import caveats
from superlearner.testing.exploration.network_search import NetworkCounterexample, NetworkSearch
from superlearner.testing.exploration.network_shrinker import storm_length
from superlearner.testing.exploration.report import Exploration
from superlearner.testing.network.run import NetworkRun, NoSuchMessage
from superlearner.testing.network.simulation.spec import Network, newest
from superlearner.testing.network.simulation.violations import name_of
from superlearner.testing.network.simulation.world import SEED_STRIDE, World
from superlearner.testing.virtual.environment import installed

#: The names of the first five members of a network.
NODES = ("alpha", "beta", "gamma", "delta", "epsilon")
MAJORITY = 3
#: Seconds that a message takes.
LATENCY = 0.03
#: The most messages that a member may send in a second.
MAX_RATE = 500
#: The fewest random runs of a check.
MIN_RUNS = 50
#: The steps of a storm that a verdict shows. Recording all of them could take minutes.
_SHOWN_OF_A_STORM = 500
#: The feature of a run that ends in a storm. Its other features are unknown, so it gets the hint for a flood.
_STORM = "storm of messages"
#: The requirements that are not a function of a lesson.
_BUILT_IN = {
    "flood": "no member floods the network with messages or timers.",
    "linearizable": "the operations appear to take effect one at a time, each between its start and its end.",
    "read_committed": "read committed: a transaction sees only committed data, and its own writes.",
    "snapshot_isolation": "each transaction reads one snapshot of the committed data, and its own writes.",
    "serializability": "serializability: the committed transactions appear to run one at a time.",
    "freshness": "a transaction sees every commit that was acknowledged before it began.",
}
#: The other half of snapshot isolation. It is stated only when it is broken, since a lesson may add it later.
_NO_LOST_UPDATE = (
    "no update is lost: if two transactions commit a write to one key, one has seen the other's."
)
_LOST_UPDATES = ("lost update", "incompatible order")


@dataclass(frozen=True, eq=False, repr=False)
class LessonNetwork(Network):
    """A network whose classes wrap a learner's solution."""

    #: The function that has made it, and from what.
    made: tuple[Callable[[Any], Network], Any] | None = field(default=None, kw_only=True)

    @property
    def setting(self) -> str:
        """What the check has chosen for this run and the debugger does not show, such as ``INTERVAL = 5``."""
        return ""

    def redefined(self) -> Network:
        """Return this network with the newest definition of the solution."""
        assert self.made is not None
        build, given = self.made
        other = build(newest(given))
        return replace(self, members=other.members, clients=other.clients)


@immutable
class DirectedRun:
    """A directed run: it measures costs, or reaches a situation that the search would miss."""

    #: What happens in it, such as ``the leader crashes``.
    title: str
    #: Plays the network, and returns its measurements if it has any.
    script: Callable[[NetworkRun], Mapping[str, float] | None]
    #: Options of the network that differ in this run.
    options: Mapping[str, Any] = field(default_factory=dict)
    #: Whether it measures costs.
    measures: bool = False


@immutable
class Suite:
    """Everything that one exercise is tested with."""

    #: Returns the network, given the learner's solution.
    network: Callable[[Any], Network]
    scenarios: tuple[DirectedRun, ...]
    #: The budget of the search. A number below `MIN_RUNS` is raised to that.
    runs: int = MIN_RUNS
    #: Names what is special about a failing run, such as ``"restart"``, for the choice of a hint. It is not asked about
    #: a run that ends in a storm of thousands of steps.
    features: Callable[[NetworkRun], Collection[str]] = lambda _run: ()
    #: Options of the network, such as its size, for each of several searches that share the budget.
    searches: tuple[Mapping[str, Any], ...] = ({},)

    @property
    def runs_per_search(self) -> int:
        """Each search's share of the budget."""
        return ceil(max(self.runs, MIN_RUNS) / len(self.searches))

    @property
    def total_runs(self) -> int:
        """How many runs, directed or random, a solution must pass."""
        return len(self.scenarios) + self.runs_per_search * len(self.searches)


def names(members: Collection[str]) -> str:
    """Return names as a list in prose, nodes in their usual order.

    >>> names({"gamma", "alpha", "delta"}), names([])
    ('alpha, gamma and delta', 'nobody')
    """
    if not members:
        return "nobody"
    nodes = [name for name in NODES if name in members]
    others = sorted(name for name in members if name not in NODES)
    *first, last = nodes + others
    return f"{', '.join(first)} and {last}" if first else last


def _play(network: Network, scenario: DirectedRun, number: int) -> tuple[NetworkRun, Mapping[str, float]]:
    run = NetworkRun(replace(network, **scenario.options), seeds.seeded(number))
    try:
        # Installed once, and not for each action. A run keeps its steps, so collections would free little.
        with installed(), gc_paused():
            return run, scenario.script(run) or {}
    except NoSuchMessage, StopIteration:  # the latter is from `next`
        if run.violation is None:
            raise CheckAborted(
                f"The check could not finish the simulated run in which {scenario.title}: after step "
                f"{len(run.steps)}, it looked for something, such as a message, that your code had not produced."
            ) from None
    except InvalidSpec:  # it took an action after the run had failed
        if run.violation is None:
            raise
    return run, {}


def _failing_scenario(suite: Suite, network: Network, trial: Trial) -> tuple[str, NetworkRun | None]:
    """Play the scenarios until one fails; return its title and its run, if one does."""
    interim = current_interim()
    for number, scenario in enumerate(suite.scenarios):
        run, costs = _play(network, scenario, number)
        trial.answers["measured"].append(costs)
        if run.violation is not None:
            interim.failed(_headline(run), partial(_preview_scenario, suite, number))
            trial.answers["options"] = scenario.options
            return scenario.title, run
        interim.passed("scripted run", number + 1, len(suite.scenarios))
        trial.output = trial.output or printed_by_members(run)
    return "", None


def _shrunk(run: NetworkRun) -> tuple[Exploration, Tally]:
    """Return the report and tally of shrinking a scenario's run. The hint may depend on its timing, so that stays."""
    search = NetworkSearch(run.network, run.seed, inf, 1, None, cuts_time=False)
    return search.shrink(run), search.tally


def _searches(suite: Suite, network: Network, trial: Trial) -> Iterator[tuple[Exploration, Tally]]:
    """Yield the report and tally of each search."""
    runs, factor = suite.runs_per_search, effort.get().factor
    for number, options in enumerate(suite.searches):
        trial.answers["options"] = options
        search = _search(suite, network, number, runs, earlier=number * runs)
        yield search.explore(), search.tally
    if factor > 1:
        for number, options in enumerate(suite.searches):
            trial.answers["options"] = options
            earlier = runs * (len(suite.searches) + number * (factor - 1))
            yield _search_further(partial(_search, suite, network, number, factor * runs, earlier), runs)


def _search(suite: Suite, network: Network, number: int, runs: int, earlier: int) -> NetworkSearch:
    """Return one of a suite's searches, after `earlier` random runs. It keeps the timing, as `_shrunk` does."""
    interim = current_interim()
    total = suite.runs_per_search * len(suite.searches) * effort.get().factor

    def on_progress(report: Exploration) -> None:
        interim.passed("random run", earlier + report.runs, total)

    def on_failure(found: World) -> None:
        interim.failed(_headline(found), partial(_preview_search, suite, number, found.seed % SEED_STRIDE))

    network = replace(network, **suite.searches[number])
    return NetworkSearch(
        network, seeds.seeded(number), inf, runs, on_progress, cuts_time=False, on_failure=on_failure
    )


def _preview_scenario(suite: Suite, number: int, given: Any) -> Headline | None:
    run, _ = _play(suite.network(given), suite.scenarios[number], number)
    return None if run.violation is None else _headline(run)


def _preview_search(suite: Suite, number: int, run: int, given: Any) -> Headline | None:
    """Play a random run, if this check makes it. It is drawn from what the earlier runs of its batch have shown."""
    runs = suite.runs_per_search
    if run >= runs * effort.get().factor:
        return None
    first = run - (run if run < runs else run - runs) % BATCH_RUNS
    # A batch that ends after run 0 would give that run faults.
    batch = Batch(seeds.seeded(number), first, max(2, run + 1), check_determinism=False)
    player = Player(replace(suite.network(given), **suite.searches[number]))
    player.play(batch, Tally())
    return None if player.failed is None else _headline(player.failed)


def _headline(run: World | NetworkRun) -> Headline:
    """Return what shrinking a failed run does not change."""
    violation = run.violation
    assert violation is not None
    if violation.property == "crash":
        return Headline("crashed", f"{CRASHED}{violation.message}")
    if violation.property == "endless_loop":
        return Headline("wrong", f"{violation.message}.")
    if violation.is_error:
        return Headline("wrong", _untestable(run.network, violation))
    return broken(_broken_rule(run))


def _without_idle_time(suite: Suite, run: NetworkRun) -> NetworkRun:
    """Cut stretches of time out of a shrunk run, unless that changes the features by which its hint is chosen."""
    if run.network.allowed >= {"delay_message", "clock_jump"}:  # any step could be removed already
        return run
    if storm_length(run):
        return run
    found = NetworkSearch(run.network, run.seed, inf, 1, None).shrink(run).counterexample
    if not isinstance(found, NetworkCounterexample) or len(found.run.steps) >= len(run.steps):
        return run
    return found.run if set(suite.features(found.run)) == set(suite.features(run)) else run


def _search_further(new_search: Callable[[], NetworkSearch], done: int) -> tuple[Exploration, Tally]:
    """Play the runs that a thorough check adds to those that are `done`.

    They are the same in this process, which takes over if the cluster cannot run the code or runs it differently.
    """
    cluster = effort.get().cluster
    warnings = set()
    if cluster is not None:
        with suppress(NotSerializable, ClusterClosed):
            search = new_search()
            report = search.explore_in_batches(cluster, first=done)
            if report.outcome != "nondeterministic":
                return report, search.tally
            warnings.add(report.note)
    search = new_search()
    report = search.explore_in_batches(None, first=done)
    if report.ok:
        search.tally.warnings |= warnings
    return report, search.tally


def _network(suite: Suite, trial: Trial) -> Network:
    trial.answers.update(traces=[], measured=[], warnings=[], passed=False)
    try:
        return suite.network(trial.given)
    except InvalidSpec as error:
        raise CheckAborted(
            str(error).removeprefix("Invalid Network: ").removesuffix(" Nothing was run.")
        ) from None


def _check(suite: Suite, budget: Costs, trial: Trial) -> None:
    network = _network(suite, trial)
    total = Tally()
    title, directed = _failing_scenario(suite, network, trial)
    if directed is not None and storm_length(directed):  # it cannot be shrunk
        _keep(suite, trial, title, directed)
        return
    reports = _searches(suite, network, trial) if directed is None else [_shrunk(directed)]
    for report, tally in reports:
        total.add(tally)
        if not report.ok:
            break
    found = report.counterexample
    failed = _without_idle_time(suite, found.run) if isinstance(found, NetworkCounterexample) else None
    trial.answers["reached"] = {name: total.reached[name] for name in report.coverage.reached}
    trial.answers["warnings"] = list(caveats(network, total, passed=report.ok))
    if failed is not None:
        _keep(suite, trial, title, failed)
    elif not report.ok:
        raise CheckAborted(f"The check could not repeat a run of your code. {report.note}")
    trial.answers["passed"] = report.ok
    if report.ok and budget:
        _apply_budget(budget, trial)


def _apply_budget(budget: Costs, trial: Trial) -> None:
    """Record the costs of a correct solution as an attempt, and fail it if they are over the budget."""
    costs = _means(trial.answers["measured"])
    if missing := [label for label in budget if label not in costs]:
        trial.answers["passed"] = False
        raise CheckAborted(f"The budget limits {missing[0]!r}, but no directed run has measured that.")
    trial.answers.update(attempt=costs, traces=[budget_trace(budget, [costs])])
    if over := exceeded(budget, costs):
        trial.answers.update(passed=False, failed=("budget", set(over)))


def _rerun(suite: Suite, budget: Costs, trial: Trial, failed: Observation) -> None:
    """Play the steps of the run that has failed, with the current solution."""
    if "run" not in failed.answers:
        _check(suite, budget, trial)
        return
    before = failed.answers["run"]
    new = _network(suite, trial)
    trial.answers["options"] = failed.answers["options"]
    run = before.retry(replace(new, **failed.answers["options"]))
    _keep(suite, trial, failed.answers["title"], run)
    trial.answers["passed"] = run.violation is None


def _keep(suite: Suite, trial: Trial, title: str, run: NetworkRun) -> None:
    """Record the run that decides the verdict, and the part of it that is shown."""
    answers = trial.answers
    violation = run.violation
    heading = (
        f"Shrunk from a simulated run in which {title}"
        if title
        else "The shortest failing run that the search found"
    )
    if violation is None:
        heading = "The same steps again"
    shown = run
    if storm := storm_length(run):
        shown = run.branch(len(run.steps) - storm + _SHOWN_OF_A_STORM)
        which = f"in which {title}" if title else "that the search found"
        heading = f"The first {len(shown.steps):,} of the {len(run.steps):,} steps of a failing run {which}"
    if isinstance(run.network, LessonNetwork) and run.network.setting:
        heading += f" ({run.network.setting})"
    trial.output = printed_by_members(shown)
    answers.update(title=title, run=run, traces=[Trace(heading, (), shown)])
    if violation is None:
        return
    if violation.property != "crash":
        trial.findings += unnoticed_errors(shown.trace)
    if timers_fired_once(shown.trace):
        answers["warnings"].append(SPENT_TIMERS)
    if violation.property != "endless_loop" and reads_real_clock(shown.branch):
        answers["warnings"].append(REAL_CLOCK)
    if violation.property in ("crash", "endless_loop"):
        trial.line = run.failing_line
        answers["Your code raised"] = Raised(violation.message)
        if violation.property == "endless_loop":
            raise CheckAborted(f"{violation.message}. Does a loop in your code never end?")
    elif violation.is_error:  # the mistakes that break this property would not explain that
        trial.line = run.failing_line
        raise CheckAborted(_untestable(run.network, violation))
    else:
        # `suite.features` may read the whole trace, which for a storm could take minutes.
        features = (_STORM,) if storm else suite.features(run)
        answers["failed"] = violation.property, {title, *_faults_in(shown.trace), *features}


def _untestable(network: Network, violation: TracedViolation) -> str:
    return (
        f"The check could not test that {_requirement(network, violation.property)} "
        f"With the values from your code, that test raised {violation.message}"
    )


def _broken_rule(run: World | NetworkRun) -> str:
    """Return the requirement that a run has broken, as a sentence."""
    assert run.violation is not None
    if run.violation.property == "snapshot_isolation":
        rule = _snapshot_rule(run.network, run.violation, run.history)
    else:
        rule = _requirement(run.network, run.violation.property)
    return rule[0].upper() + rule[1:]


def _requirement(network: Network, name: str) -> str:
    """Return what a property requires: the words after "Require that" in its docstring, or else its name."""
    properties = (one for one in (*network.always, *network.eventually) if name_of(one) == name)
    docstring = next((inspect.getdoc(getattr(one, "func", one)) for one in properties), None) or ""
    summary = " ".join(docstring.partition("\n\n")[0].split())
    _, stated, rule = summary.partition("Require that")
    return rule.lstrip(", ") if stated else _BUILT_IN.get(name, f"{name.replace('_', ' ')}.")


def _snapshot_rule(network: Network, violation: TracedViolation, history: Sequence[Operation]) -> str:
    """Return the part of snapshot isolation that a violation breaks, or both parts if either may be at fault."""
    kinds = [one.kind for one in violation.cycle]
    if kinds == ["read-write"] * 2 and getattr(network.model, "fresh_reads", False):
        # If the two did not overlap, a stale read has lost the update. A lesson may forbid only that so far.
        first, *_, last = (one for one in history if one.number in violation.operations)
        if first.outcome == "ok" and first.completed is not None and first.completed < last.invoked:
            return _BUILT_IN["freshness"]
    if violation.anomaly in _LOST_UPDATES:
        return _NO_LOST_UPDATE
    rule = _requirement(network, "snapshot_isolation")
    return f"{rule} Also, {_NO_LOST_UPDATE}" if "write-write" in kinds else rule


def _mismatches(mistakes: tuple[Mistake, ...], budget: Costs, seen: Observation) -> Iterator[Mismatch]:
    """Yield the violation, with the requirement that it breaks."""
    if "attempt" in seen.answers:
        yield budget_mismatch(budget, seen.answers["attempt"])
    elif "failed" in seen.answers:
        run = seen.answers["run"]
        yield Mismatch(_broken_rule(run), "", run.violation.message)
    elif any(mistake.found(seen) is not None for mistake in mistakes):  # a crash that the lesson explains
        yield Mismatch("No handler raises an exception.", "", seen.answers["run"].violation.message)


def _faults_in(trace: ProtocolTrace) -> Iterator[str]:
    """Name the kinds of step in a run, and repetitions of them."""
    delivered = set()
    restarted = set()
    for frame in trace.frames:
        yield frame.kind
        yield from (effect.kind for effect in frame.effects if effect.kind == "power_failure")
        if frame.kind == "deliver" and frame.message in delivered:
            yield "duplicate"
        if frame.kind == "restart" and frame.member in restarted:
            yield "second restart"
        delivered.add(frame.message)
        if frame.kind == "restart":
            restarted.add(frame.member)


def _benchmark(suite: Suite, trial: Trial) -> None:
    """Play only the scenarios that measure costs, with the same seeds as in a check."""
    network = suite.network(trial.given)
    scenarios = enumerate(suite.scenarios)
    trial.answers["measured"] = [_play(network, one, number)[1] for number, one in scenarios if one.measures]


def broke(*properties: str, during: str = "") -> Finder:
    """Return a finder for a violation of one of these properties, or of any, in a run with the feature `during`."""

    def found(seen: Observation) -> Evidence | None:
        if "failed" not in seen.answers:
            return None
        broken, features = seen.answers["failed"]
        if _STORM in features:
            broken = "flood"
        right_property = not properties or broken in properties
        right_run = not during or during in features
        return () if right_property and right_run else None

    return found


def _means(scenarios: list[Costs]) -> dict[str, float]:
    """Return the mean of each measurement over the scenarios."""
    values: dict[str, list[float]] = {}
    for measured in scenarios:
        for label, value in measured.items():
            values.setdefault(label, []).append(value)
    return {label: fmean(found) for label, found in values.items()}


def exercise(suite: Suite, *, praise: str, mistakes: tuple[Mistake, ...], **options: Any) -> Exercise:
    """Return an exercise that passes if no run of `suite` violates a property.

    With ``budget={label: limit}``, the costs that its directed runs measure must also be within these limits.
    ``broke("budget", during=label)`` recognises a correct solution that exceeds one.
    ``likely`` lists titles of directed runs; each stands for the first run with that title.
    """
    titles = [scenario.title for scenario in suite.scenarios]
    budget = options.get("budget", {})
    return Exercise(
        script=lambda trial: _check(suite, budget, trial),
        passed=lambda seen: () if seen.answers["passed"] else None,
        praise=f"{praise} That held in all {suite.total_runs} simulated runs.",
        mistakes=mistakes,
        costs=lambda seen: _means(seen.answers["measured"]),
        network=suite.network,
        benchmark=lambda trial: _benchmark(suite, trial),
        traces=lambda seen: seen.answers["traces"],
        mismatches=lambda seen: _mismatches(mistakes, budget, seen),
        warnings=lambda seen: seen.answers["warnings"],
        rerun=lambda trial, failed: _rerun(suite, budget, trial, failed),
        preview=lambda title, given: _preview_scenario(suite, titles.index(title), given),
        **options,
    )
