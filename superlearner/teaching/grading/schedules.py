"""Runs a solution: with an exercise's scripted schedules of requests and faults, then under its fault searches."""

import random
from collections.abc import Callable, Sequence
from dataclasses import replace
from functools import partial
from typing import Any

from superlearner._util.assertions import require_assertions
from superlearner._util.immutable import immutable
from superlearner.core.fault_kinds import sentence
from superlearner.teaching.definition.challenge import Challenge
from superlearner.teaching.definition.check import Exercise, Explore, Headline, Observation, Preview
from superlearner.teaching.grading.attacks import run_attack
from superlearner.teaching.grading.finders import owner_at
from superlearner.teaching.grading.findings import with_findings
from superlearner.teaching.grading.interim import Interim, current_interim, followed_by, headline_of
from superlearner.teaching.grading.learner_traceback import blank_line
from superlearner.teaching.grading.recorder import MAIN
from superlearner.teaching.grading.seeds import seeded
from superlearner.teaching.grading.trial import STEP_TIMEOUT, Trial, observe, script_of
from superlearner.teaching.grading.verdicts import judge

#: The lessons' names of faults, with their descriptions; `ScriptedFault.strike` translates them.
FAULTS = {
    "crash": sentence("kill_process", "the process of the {}"),
    "kill": sentence("kill_sandbox", "the {}"),
    "kill_node": sentence("kill_node", "the node of the {}"),
    "freeze": "the node of the {} freezes for 6 s",
    "lose": "replies from the {} to other nodes are lost for half a second",
}
#: The faults that affect all sandboxes of a node.
_NODE_FAULTS = ("kill_node", "freeze")
#: The most runs that shrinking a schedule may take.
_SHRINK_RUNS = 40


@immutable
class ScriptedFault:
    """A scripted fault between two steps of a schedule, on a real or a simulated cluster.

    >>> print(ScriptedFault("kill", "hall"))
    the OS process of the hall is killed
    """

    kind: str
    #: The sandbox that it strikes, by its name in the `Trial`.
    sandbox: str = ""
    #: The sandbox that calls this one; None: the notebook does.
    caller: str | None = None
    #: The process that a ``"crash"`` kills.
    process: str = ""

    def __str__(self) -> str:
        return FAULTS[self.kind].format(self.sandbox or "sandbox")

    def strike(self, trial: Trial) -> None:
        """Inject the fault once the sandbox is running on a node without an active fault."""
        sandbox = trial.sandbox(self.sandbox)
        chaos = trial.cluster.chaos

        def runs() -> bool:
            info = sandbox.info()
            return info.status == "running" and not any(
                fault.detail.get("node") == info.node for fault in chaos.faults()
            )

        trial.until(runs, timeout=30)
        struck = sandbox.info()
        match self.kind:
            case "crash":
                sandbox.kill(self.process)
            case "kill":
                chaos.kill_sandbox(struck.id)
            case "kill_node":
                chaos.kill_node(struck.node)
            case "freeze":
                chaos.pause_node(struck.node, seconds=6)
            case "lose" if self.caller is None or struck.node != trial.sandbox(self.caller).info().node:
                trial.lose_answers(0.5, of=self.sandbox, to=self.caller)


#: The name that lessons use.
Fault = ScriptedFault


def schedule(seed: int, orders: Sequence[Any], sandboxes: Sequence[str], caller: str) -> tuple[Any, ...]:
    """Return the orders with four faults among them, none before the first; the same seed gives the same faults.

    >>> steps = schedule(1, ("order 1", "order 2", "order 3", "order 4", "order 5"), ["hall"], "kiosk")
    >>> print(steps[0], steps[1], steps[2], sep="; ")
    order 1; the node of the hall freezes for 6 s; order 2
    """
    rng = random.Random(seeded(seed))
    faults = {
        place: ScriptedFault(rng.choice(sorted(FAULTS.keys() - {"crash"})), rng.choice(sandboxes), caller)
        for place in sorted(rng.sample(range(1, len(orders)), 4))
    }
    return tuple(
        step for place, order in enumerate(orders) for step in (faults.get(place), order) if step is not None
    )


def describe_steps(seen: Observation) -> str:
    """Describe an observation's schedule; a node fault names every sandbox on that node."""
    struck = iter([event for event in seen.of("fault_injected") if event.node and not event.sandbox])
    parts = []
    for step in seen.steps:
        event = next(struck, None) if isinstance(step, ScriptedFault) and step.kind in _NODE_FAULTS else None
        if event is not None:
            hosted = [
                name
                for name in dict.fromkeys(one.sandbox for one in seen.of("sandbox_started"))
                if name and (owner_at(seen, name, event.at) or ("",))[0] == event.node
            ]
            names = dict.fromkeys([step.sandbox or MAIN, *hosted])
            step = replace(step, sandbox=" and the ".join(names))  # noqa: PLW2901
        parts.append(str(step))
    return "; ".join(parts) or "none"


def run_solution(
    exercise: Exercise, given: Any, manager: Any = None, id: str = "check", interim: Interim | None = None
) -> Observation:
    """Run an exercise's script on the learner's solution, and report to `interim` on the way.

    Return the observation of the run that fails, or else of the last schedule.
    """
    if isinstance(exercise, Challenge):
        return run_attack(exercise, given, manager, id)
    require_assertions()
    # Checked first: a simulated cluster replaces the methods by copies without source code.
    blank = blank_line(given)
    with followed_by(None if blank else interim):  # with a blank, a failure is "not tried"
        return with_findings(given, partial(_run_all, exercise, given, manager, id, blank))


def _run_all(exercise: Exercise, given: Any, manager: Any, id: str, blank: str) -> Observation:
    current_interim().preview(given)
    seen = _first_run(exercise, given, manager, id)
    began_real = seen.run is not None and seen.run.real
    if exercise.schedule or exercise.schedules or exercise.explore:
        seen = _first_failure(exercise, given, seen, id)
    if not _is_unfinished(exercise, seen, blank):
        seen = _shrunk(exercise, given, seen, id)
        if exercise.explore:
            seen = _explored(exercise, given, seen)
    seen = replace(seen, began_real=began_real)
    return Observation(blank=blank) if _is_unfinished(exercise, seen, blank) else seen


def _first_failure(exercise: Exercise, given: Any, seen: Observation, id: str) -> Observation:
    """After the first run, play the further schedules until one fails; return the last record."""
    interim = current_interim()
    first = int(bool(exercise.schedule))
    for passed, (seed, steps) in enumerate(exercise.schedules.items(), first):
        if judge(exercise, seen).outcome != "passed":
            break
        interim.passed("scripted test", passed, first + len(exercise.schedules))
        seen = replace(play(exercise, steps, given, None, id), seed=seed)
    if headline := headline_of(exercise, seen):
        interim.failed(headline, None if seen.seed is None else partial(_preview, exercise, seen.steps, id))
    else:
        interim.passed("scripted test", first + len(exercise.schedules))
    return seen


def likely_runs(exercise: Exercise, id: str = "check") -> tuple[Preview, ...]:
    """Return the previews of the runs that an exercise lists as ``likely`` to fail."""

    def schedule(seed: Any, given: Any) -> Headline | None:
        return _preview(exercise, exercise.schedules[seed], id, given)

    return tuple(partial(exercise.preview or schedule, run) for run in exercise.likely)


def _preview(exercise: Exercise, steps: tuple[Any, ...], id: str, given: Any) -> Headline | None:
    return headline_of(exercise, play(exercise, steps, given, None, id))


def repeat(
    exercise: Exercise, failed: Observation, given: Any, manager: Any = None, id: str = "check"
) -> Observation:
    """Run only the case that `failed` has recorded, on other code."""
    with followed_by():
        return with_findings(given, partial(_run_again, exercise, failed, given, manager, id))


def _run_again(exercise: Exercise, failed: Observation, given: Any, manager: Any, id: str) -> Observation:
    blank = blank_line(given)
    rerun = exercise.rerun
    if rerun is not None:
        seen = observe(lambda trial: rerun(trial, failed), given, manager, id)
    elif failed.found_by is not None:
        from superlearner.teaching.grading import fault_search

        seen = fault_search.repeat(exercise, failed, _searched_script(exercise, failed.found_by[0]), given)
    elif failed.seed is not None or failed.shrunk:
        seen = replace(play(exercise, failed.steps, given, None, id), seed=failed.seed, shrunk=failed.shrunk)
    else:
        seen = _first_run(exercise, given, manager, id)
    return Observation(blank=blank) if _is_unfinished(exercise, seen, blank) else seen


def _is_unfinished(exercise: Exercise, seen: Observation, blank: str) -> bool:
    """Return whether a solution with a ``...`` in place of some code has failed. In one that passes, it is harmless."""
    return bool(blank) and judge(exercise, seen).outcome != "passed"


def _first_run(exercise: Exercise, given: Any, manager: Any, id: str) -> Observation:
    if exercise.schedule or exercise.schedules:
        return play(exercise, exercise.schedule, given, manager, id)
    return observe(script_of(exercise), given, manager, id)


def _shrunk(exercise: Exercise, given: Any, seen: Observation, id: str) -> Observation:
    """Return the record of the simplest schedule found that breaks the same requirement."""
    first = judge(exercise, seen)
    if first.mismatch is None:
        return seen
    tried: list[tuple[Any, ...]] = []
    untried = iter(exercise.simpler(seen.steps))
    while len(tried) < _SHRINK_RUNS:
        steps = next((one for one in untried if one not in tried), None)
        if not steps:
            break
        tried.append(steps)
        other = play(exercise, steps, given, None, id)
        if other.aborted:  # each further run could take as long
            break
        found = judge(exercise, other)
        same_requirement = found.mismatch and found.mismatch.requirement == first.mismatch.requirement
        if same_requirement and found.outcome == first.outcome:
            seen = replace(other, seed=seen.seed, shrunk=True)
            untried = iter(exercise.simpler(steps))
    return seen


def _searched_script(exercise: Exercise, plan: Explore) -> Callable[[Trial], None]:
    has_steps = plan.steps or exercise.schedule or exercise.schedules
    return partial(_script, exercise, plan.steps) if has_steps else script_of(exercise)


def _explored(exercise: Exercise, given: Any, seen: Observation) -> Observation:
    """Return the simplest failure that the exercise's searches find, or else `seen`.

    They also run if a schedule with faults has failed: one fault explains a mistake better than several.
    """
    first = judge(exercise, seen)
    passed = first.outcome == "passed"
    if not passed and (first.outcome != "wrong" or seen.aborted or not seen.of("fault_injected")):
        return seen
    from superlearner.teaching.grading.fault_search import search

    runs = 0
    for plan in exercise.explore:
        failure, tried = search(exercise, plan, _searched_script(exercise, plan), given, runs)
        if failure is not None:
            return failure if passed or judge(exercise, failure).mistake == first.mistake else seen
        runs += tried
    return replace(seen, explored=runs)


def play(exercise: Exercise, steps: tuple[Any, ...], given: Any, manager: Any, id: str) -> Observation:
    """Return the record of one schedule, on the learner's cluster or, without a `manager`, on a simulated one."""
    if manager is None:
        from superlearner.testing.virtual.cluster import VirtualCluster
        from superlearner.testing.virtual.runaway_handlers import time_limit

        with VirtualCluster(seed=seeded()) as cluster, time_limit(STEP_TIMEOUT):
            return play(exercise, steps, given, cluster, id)
    return replace(observe(partial(_script, exercise, steps), given, manager, id), steps=steps)


def _script(exercise: Exercise, steps: tuple[Any, ...], trial: Trial) -> None:
    assert callable(exercise.script)
    # A node that was killed earlier restarts automatically.
    trial.until(lambda: all(node.status == "up" for node in trial.cluster.nodes()), timeout=30)
    exercise.script(trial, steps)
