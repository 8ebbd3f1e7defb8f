"""Completes a verdict with what explains it: the steps of a failure, its traces, and the learner's output."""

from dataclasses import replace
from functools import partial
from math import inf
from typing import Any

from superlearner.core.checking.operations import Operation
from superlearner.core.history import Event
from superlearner.teaching.definition.check import Evidence, Exercise, Observation, Verdict, known_at, read
from superlearner.teaching.grading.finders import owner_at
from superlearner.teaching.grading.findings import findings_first
from superlearner.teaching.grading.recorder import local_names
from superlearner.teaching.grading.verdicts import judge
from superlearner.views.text.sentences import joined

#: The maximum number of steps that explain a failure.
STEPS = 6
#: The events that are shown if no mistake was recognised.
_FAILURE_KINDS = frozenset(
    ("fault_injected", "process_exited", "host_exited", "node_lost", "placement_refused", "start_failed")
)


def explained(exercise: Exercise, seen: Observation) -> Verdict:
    """Return the verdict on a record, as the learner sees it."""
    verdict = replace(judge(exercise, seen), output=seen.output, began=seen.began)
    traces = tuple(read(exercise.traces, seen) or ()) if exercise.traces else ()
    failed = verdict.outcome in ("wrong", "crashed")
    if verdict.mistake is not None:
        verdict = _with_exception(verdict, seen)
    if seen.run is not None:
        name = partial(local_names, id=seen.run.id)
        if (found := verdict.mismatch) is not None:
            found = replace(found, expected=name(found.expected), observed=name(found.observed))
        verdict = replace(verdict, message=name(verdict.message), mismatch=found, output=name(seen.output))
        traces = tuple(
            replace(one, steps=[(at, mark, name(text)) for at, mark, text in one.steps]) for one in traces
        )
    warnings = [f"Warning: {one}" for one in read(exercise.warnings, seen) or ()]
    if failed and seen.findings:
        verdict = findings_first(verdict, seen)
        warnings = []  # they repeat the findings, or can wait until those are fixed
    return replace(
        verdict,
        message=" ".join([verdict.message, *warnings]),
        traces=traces,
        evidence=story(seen, verdict.evidence) if failed else in_causal_order(seen, verdict.evidence),
    )


def _with_exception(verdict: Verdict, seen: Observation) -> Verdict:
    """Say what the learner's line has raised, which the message of a known mistake cannot know."""
    if seen.died is None or seen.crash is not None or seen.died in verdict.evidence:
        return verdict
    # Only its type: the error's text is for an operator, and would compete with the lesson's hint.
    error, _, _ = str(seen.died.reason).removeprefix("superlearner.errors.").partition(":")
    return replace(verdict, message=f"{verdict.message} Your line raised {error}.")


def story(seen: Observation, evidence: Evidence) -> tuple[Event | Operation, ...]:
    """Return the steps that explain a failure, oldest first: its evidence, or else the faults and the last calls.

    If there are too many, successful calls are dropped first, and then the oldest steps.

    >>> calls = [Operation("client", "call", "buy", n, n + 0.1, value=n, subject="hall") for n in range(9)]
    >>> killed = Event("fault_injected", at=2.5, node="beta", detail={"signal": "SIGKILL"})
    >>> [known_at([step]) for step in story(Observation(), [killed, *calls])]
    [2.5, 4.1, 5.1, 6.1, 7.1, 8.1]
    """
    found = list(evidence) or [*(event for event in seen.events if event.kind in _FAILURE_KINDS), *seen.calls]
    restarts = [_restart_after(seen, step) for step in found]
    found += [restart for restart in restarts if restart and restart not in found]
    steps = list(in_causal_order(seen, found))
    while _lines(steps) > STEPS:
        steps.remove(next((step for step in steps[:-1] if _succeeded(step)), steps[0]))
    homes: dict[str, Any] = {}
    return tuple([_placed(seen, step, homes) for step in steps])


def in_causal_order(seen: Observation, evidence: Evidence) -> tuple[Event | Operation, ...]:
    """Sort by time, and within one instant of simulated time by the order in which things were observed."""
    preceding = seen.run.preceding if seen.run else {}

    def position(step: Event | Operation) -> tuple[float, float, int]:
        if isinstance(step, Event):
            return step.at, step.seq, 0
        return known_at([step]), preceding.get(step.number, inf), step.number

    return tuple(sorted(evidence, key=position))


def _restart_after(seen: Observation, step: Event | Operation) -> Event | None:
    """Return the restart that a supervisor has decided on after the exit `step`, if there was one."""
    if isinstance(step, Operation) or step.kind != "process_exited" or step not in seen.events:
        return None
    who = (step.sandbox, step.name)
    later = seen.events[seen.events.index(step) + 1 :]
    after = next((event for event in later if (event.sandbox, event.name) == who), None)
    return after if after is not None and after.kind == "restart_scheduled" else None


def _lines(steps: Evidence) -> int:
    """Return the number of sentences for these steps; an exit and its restart share one."""
    events = [step for step in steps if isinstance(step, Event)]
    return len(steps) - len(events) + sum(1 for _ in joined(events))


def _succeeded(step: Event | Operation) -> bool:
    return isinstance(step, Operation) and step.outcome == "ok"


def _placed(seen: Observation, step: Event | Operation, homes: dict[str, Any]) -> Event | Operation:
    """Add to a node fault the exercise's sandboxes on those nodes; `homes` tracks where each was last shown."""
    if isinstance(step, Operation) or step.kind != "fault_injected" or step.sandbox is not None:
        return step
    detail = step.detail
    grouped = [node for group in detail.get("groups", ()) for node in group]
    sandboxes = dict.fromkeys(event.sandbox for event in seen.of("sandbox_started") if event.sandbox)
    carries: dict[str, list[str]] = {}
    for node in dict.fromkeys([step.node, detail.get("a"), detail.get("b"), *grouped]):
        for name in sandboxes:
            owner = owner_at(seen, name, step.at)
            if owner is not None and owner[0] == node:
                before = homes.get(name, node)
                homes[name] = node
                carries.setdefault(node, []).append(
                    name if before == node else f"{name} (before on {before})"
                )
    return replace(step, detail={**step.detail, "carries": carries})
