"""Repeats a failed case in a simulation, and records the learner's lines with their values.

A logic error raises nothing, so no traceback leads to it. The values show where the code departs from its intent.
"""

import re
from collections.abc import Callable, Sequence
from functools import partial
from math import inf
from typing import Any, NamedTuple

from superlearner._util.user_code import is_user_code
from superlearner.core.checking.protocol_trace import TracedCall, TracedSource
from superlearner.teaching.definition.check import Exercise, Observation, known_at, read
from superlearner.teaching.grading.learner_traceback import functions
from superlearner.teaching.grading.recorder import local_names
from superlearner.teaching.grading.schedules import repeat
from superlearner.teaching.grading.seeds import seeded
from superlearner.teaching.grading.trial import STEP_TIMEOUT
from superlearner.teaching.grading.verdicts import judge
from superlearner.testing.network.tracing.code_tracer import RunTracer, add_methods
from superlearner.testing.virtual.cluster import VirtualCluster
from superlearner.testing.virtual.runaway_handlers import NeverEnds, time_limit

#: The id of the first sandbox. It is replaced wherever it occurs, so it must not be a word.
_ID = "check0traced"
_PID = re.compile(r"<[^<>\s]+\.(\d+)>")


class TracedRun(NamedTuple):
    """The calls of the user's functions in a simulated run."""

    #: The calls until the failure became apparent.
    calls: Sequence[TracedCall]
    sources: dict[str, TracedSource]
    later_calls: Sequence[TracedCall] = ()
    #: Whether every call was recorded, so that the other lines are known not to have run.
    is_complete: bool = False
    #: Rewrites a value with the names that the learner knows.
    rename: Callable[[str], str] = str


def traced_failure(exercise: Exercise, failed: Observation, given: Any) -> TracedRun | None:
    """Return the trace of a simulation that fails in the same way as `failed`; None if there is none."""
    traces = (read(exercise.traces, failed) or ()) if exercise.traces else ()
    for one in traces:
        if one.run is not None:  # a protocol's run has been traced for the debugger
            trace = one.run.trace
            return TracedRun([call for frame in trace.frames for call in frame.calls], trace.sources)
    return None if exercise.network else _simulate(exercise, failed, given)


def _simulate(exercise: Exercise, failed: Observation, given: Any) -> TracedRun | None:
    files = _files_of(given)
    if not files or not _is_safe_to_simulate(failed):
        return None
    tracer = RunTracer(files)
    try:
        with VirtualCluster(seed=seeded()) as cluster, time_limit(STEP_TIMEOUT):
            again = tracer.run(repeat, exercise, failed, given, cluster, _ID)
    except Exception, NeverEnds:  # the hint is still due, whatever the simulator makes of this code
        return None
    if tracer.has_stopped or _failure(exercise, again) != _failure(exercise, failed):
        return None
    add_methods(tracer.sources, [given] if isinstance(given, type) else [])
    failed_at = max((known_at([step]) for step in judge(exercise, again).evidence), default=inf)
    return TracedRun(
        [call for at, call in tracer.timed_calls if at <= failed_at],
        tracer.sources,
        later_calls=[call for at, call in tracer.timed_calls if at > failed_at],
        is_complete=not tracer.omitted,
        rename=partial(_renamed, again),
    )


def _files_of(given: Any) -> set[str]:
    """Return the files or cells that define a solution, including its base classes."""
    parts = given.__mro__ if isinstance(given, type) else [given]
    codes = (function.__code__ for part in parts for function in functions(part))
    return {code.co_filename for code in codes if is_user_code(code)}


def _renamed(seen: Observation, text: str) -> str:
    """Write a pid with the name of its process, as in ``<hall.3>``, and a sandbox without the check's prefix."""
    names = {str(event.pid): event.name for event in seen.events if event.pid and event.name}

    def with_name(pid: re.Match[str]) -> str:
        return f"<{names[pid[0]]}.{pid[1]}>" if pid[0] in names else pid[0]

    return local_names(_PID.sub(with_name, text), seen.run.id if seen.run else _ID)


def _is_safe_to_simulate(failed: Observation) -> bool:
    """Return whether the code can run in the kernel, which it must neither block nor end as it did its sandbox."""
    if failed.run is None or failed.aborted:
        return False
    return not (failed.run.real and failed.of("host_exited"))


def _failure(exercise: Exercise, seen: Observation) -> tuple[object, ...]:
    """Return what identifies a failure, apart from times and pids."""
    verdict = judge(exercise, seen)
    requirement = verdict.mismatch and verdict.mismatch.requirement
    return verdict.outcome, verdict.mistake, verdict.line, requirement
