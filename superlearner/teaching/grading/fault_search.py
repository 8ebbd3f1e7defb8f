"""Runs a check's script under `superlearner.testing.explore`, with the exercise's verdict as the invariant."""

import re
from collections.abc import Callable
from dataclasses import replace
from functools import partial
from typing import Any

from superlearner.core.checking.fault_plans import from_token
from superlearner.teaching.definition.check import Exercise, Explore, Headline, Observation
from superlearner.teaching.definition.lesson import InvalidLesson
from superlearner.teaching.grading.interim import current_interim, headline_of
from superlearner.teaching.grading.recorder import local_names
from superlearner.teaching.grading.seeds import seeded
from superlearner.teaching.grading.thorough import effort
from superlearner.teaching.grading.trial import STEP_TIMEOUT, Trial, observe, timed_out
from superlearner.teaching.grading.verdicts import judge
from superlearner.testing.exploration.report import Counterexample, Exploration
from superlearner.testing.exploration.run import Scenario
from superlearner.testing.exploration.search import explore, is_searched
from superlearner.testing.virtual.cluster import labelled
from superlearner.testing.virtual.runaway_handlers import NeverEnds, time_limit

#: Virtual seconds that one run may take.
_TIMEOUT = 600.0
#: Virtual seconds before a script starts, so that a recorded run has the same timing as one that is not.
_SET_UP = 0.1
#: The id of the unnamed sandbox, and the prefix of the others. It is fixed, so verdicts do not depend on the notebook.
#: Replays replace it wherever it occurs, so it must not be part of a word.
_ID = "check0explored"


class _NotPassed(Exception):
    """A run did not pass the exercise."""

    def __init__(self, seen: Observation) -> None:
        super().__init__()
        self.seen = seen


def search(
    exercise: Exercise, plan: Explore, script: Callable[[Trial], None], given: Any, earlier: int = 0
) -> tuple[Observation | None, int]:
    """Return the record of the simplest run that fails, or None; and the number of runs with a fault.

    `earlier` is that number for the check's searches so far.
    """
    interim = current_interim()
    is_known = False

    def on_progress(report: Exploration) -> None:
        nonlocal is_known
        if (found := report.counterexample) is None:
            interim.passed("fault-injection run", earlier + report.coverage.tried + report.coverage.pairs)
        elif not is_known and (headline := headline_of(exercise, _observed(found, plan))):
            is_known = True
            interim.failed(headline, partial(_preview, exercise, plan, script, found.token))

    scenario = partial(_scenario, exercise, plan, script, given, [])
    report = explore(
        partial(scenario, quick=True),
        nodes=plan.nodes,
        runs=_runs(plan),
        seed=seeded(plan.seed),
        faults=_faults(plan),
        timeout=_TIMEOUT,
        progress=on_progress,
        check_determinism=False,  # a solution may use datetime.now() or secrets
    )
    on_progress(report)  # a failure without faults is only in the last report
    if report.outcome == "nothing_explored":
        raise InvalidLesson(f"The exercise {exercise.id!r} explores no faults. {report.note}")
    if report.outcome == "unsupported":
        return Observation(aborted=f"The check could not try your solution with faults. {report.note}"), 0
    found = report.counterexample
    if found is not None and isinstance(found.error, _NotPassed):  # again, for its replay and its output
        again = explore(
            partial(scenario, quick=False),
            nodes=plan.nodes,
            replay=found.token,
            timeout=_TIMEOUT,
            progress=False,
        )
        found = again.counterexample or found
    failure = None if found is None else _observed(found, plan)
    return failure, report.coverage.tried + report.coverage.pairs


def _runs(plan: Explore) -> int:
    return plan.runs * effort.get().factor


def _faults(plan: Explore) -> tuple[str, ...] | None:
    return plan.faults and (*plan.faults, *map(_with_id, plan.faults))


def _preview(
    exercise: Exercise, plan: Explore, script: Callable[[Trial], None], token: str, given: Any
) -> Headline | None:
    """Play a run that has failed before, if the search would also make it with this code."""
    scenario = partial(_scenario, exercise, plan, script, given, [], quick=True)
    seed, faults = from_token(token)
    searched = Scenario(scenario, labelled(plan.nodes), seed, _TIMEOUT)
    if not is_searched(faults, searched, _faults(plan), _runs(plan)):
        return None
    found = explore(scenario, nodes=plan.nodes, replay=token, timeout=_TIMEOUT, progress=False).counterexample
    return None if found is None else headline_of(exercise, _observed(found, plan))


def repeat(
    exercise: Exercise, failed: Observation, script: Callable[[Trial], None], given: Any
) -> Observation:
    """Return the record of the run that a search has found, with other code."""
    assert failed.found_by is not None
    plan, token = failed.found_by
    records = list[Observation]()
    scenario = partial(_scenario, exercise, plan, script, given, records, quick=False)
    report = explore(scenario, nodes=plan.nodes, replay=token, timeout=_TIMEOUT)
    if report.counterexample is not None:
        return replace(_observed(report.counterexample, plan), found_by=failed.found_by)
    if not report.ok:  # the step at which the fault struck no longer exists, so look for another
        return search(exercise, plan, script, given)[0] or records[-1]
    return records[-1]


def _scenario(
    exercise: Exercise,
    plan: Explore,
    script: Callable[[Trial], None],
    given: Any,
    records: list[Observation],
    cluster: Any,
    *,
    quick: bool,
) -> None:
    """Play one run, and leave its record in `records`."""
    start = cluster.time() + _SET_UP

    def on_time(trial: Trial) -> None:
        cluster.sleep(start - cluster.time())
        script(trial)

    with time_limit(STEP_TIMEOUT):
        seen = replace(observe(on_time, given, cluster, _ID, quick=quick), steps=plan.steps)
    records[:] = [seen]
    if judge(exercise, seen).outcome != "passed":
        raise _NotPassed(seen)


def _observed(found: Counterexample, plan: Explore) -> Observation:
    match found.error:
        case _NotPassed(seen=seen):
            pass
        case NeverEnds() as error:
            seen = Observation(aborted=str(timed_out(f"{error} did not return")))
        case Exception() as error:
            raise error  # a bug in the check
        case _:
            seen = Observation(aborted=str(timed_out("Your solution did not finish", _TIMEOUT)))
    faults = tuple(_describe_fault(str(fault), plan.during) for fault in found.faults)
    return replace(seen, steps=plan.steps, faults=faults, found_by=(plan, found.token))


def _with_id(fault: str) -> str:
    """Name a fault's target by its sandbox id.

    >>> _with_id("kill_process:main/Hall"), _with_id("migrate:hall")
    ('kill_process:check0explored/Hall', 'migrate:check0explored-hall')
    """
    return re.sub(r":(main(?=/|$))?", lambda match: f":{_ID}" if match[1] else f":{_ID}-", fault, count=1)


def _describe_fault(fault: str, during: str = "") -> str:
    """Name sandboxes and the explored block as the learner knows them.

    >>> _describe_fault(f"when {_ID}-hall/Hall has received a message, sandbox {_ID} starts migrating")
    'when hall/Hall has received a message, the sandbox starts migrating'
    """
    for edge, word in (("begins", "before"), ("ends", "after")):
        fault = fault.replace(f"when the explored block {edge}", f"just {word} {during}")
    return local_names(fault, _ID)
