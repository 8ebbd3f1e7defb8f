"""Explains a failure: looks for a shorter schedule that still fails, and chooses the steps that tell it."""

from __future__ import annotations

import time
from collections.abc import Callable, Iterable
from contextlib import nullcontext, suppress
from dataclasses import replace
from typing import Any

from superlearner.core.checking.operations import Operation
from superlearner.core.checking.shrinking import shrink
from superlearner.core.history import Event
from superlearner.teaching.check import Evidence, Exercise, Observation, Verdict, judge, known_at
from superlearner.teaching.finders import owner_at
from superlearner.teaching.grading.trial import time_limit
from superlearner.teaching.schedules import brief_parts, is_fair, play
from superlearner.views.text.sentences import joined

#: Seconds for which a shorter schedule is looked for.
SEARCH = 60.0
#: A failure is told in so many steps.
STEPS = 6
#: What is told of a run where no mistake was recognised.
_TELLING = frozenset(
    ("fault_injected", "process_exited", "host_exited", "node_lost", "placement_refused", "start_failed")
)


def shortest(
    exercise: Exercise,
    seen: Observation,
    given: Any,
    manager: Any,
    id: str,
    tried: Callable[[str], None] = lambda _line: None,
) -> Observation:
    """Return the record of the shortest part of a schedule that fails as the whole one did.

    It is looked for where the whole one was played, for a minute at most. An interrupt ends the search, too.

    Parameters
    ----------
    exercise, given, manager, id
        As for `try_work`.
    seen
        What was recorded with the whole schedule.
    tried
        Gets a line about the progress after each part that was tried.
    """
    first = judge(exercise, seen)
    if first.outcome not in ("wrong", "crashed") or not seen.steps:
        return seen
    if seen.unawaited or (seen.broken_off is not None and not seen.of("fault_injected")):
        return seen  # it fails by itself, and would do so in each part
    best, parts, began = seen, 0, time.monotonic()

    # A simulated run takes a moment, and is played to its end.
    limit = nullcontext() if seen.seed is not None else time_limit(SEARCH, KeyboardInterrupt())

    def fails(steps: tuple[Any, ...], seed: int | None = seen.seed) -> bool:
        nonlocal best, parts
        if not is_fair(steps):
            return False
        if time.monotonic() - began > SEARCH:
            raise KeyboardInterrupt
        tried(
            f"[{first.outcome}] {first.message} Looking for the shortest reproduction: {parts} tried, "
            f"{time.monotonic() - began:.0f} s. Press ■ (interrupt) to skip this."
        )
        again = play(exercise, steps, given, None if seen.seed is not None else manager, id)
        parts += 1
        same = _failure(judge(exercise, again)) == _failure(first)
        best = replace(again, seed=seed) if same else best
        return same

    with suppress(KeyboardInterrupt), limit:
        # One fault between two orders is the shortest story, if it is enough. Else the first steps are kept where any
        # would do: they are the ones that the learner knows best.
        briefs = () if seen.seed is None else brief_parts(exercise.schedules)
        if not any(fails(part, seed) for seed, part in briefs):
            shrink(seen.steps[::-1], lambda steps: fails(steps[::-1]))
    tried(f"Shorter reproductions: {parts} tried in {time.monotonic() - began:.0f} s.")
    return best


def _failure(verdict: Verdict) -> tuple[Any, ...]:
    """Return what two runs that fail alike have in common."""
    return verdict.outcome, verdict.mistake, verdict.line


def story(seen: Observation, evidence: Evidence) -> tuple[Event | Operation, ...]:
    """Return the steps that tell a failure, oldest first: its evidence, or what broke in the run and the last calls.

    Of too many the newest stay; calls that were answered go first.

    >>> calls = [Operation("client", "call", "buy", n, n + 0.1, value=n, subject="hall") for n in range(9)]
    >>> killed = Event("fault_injected", at=2.5, node="beta", detail={"signal": "SIGKILL"})
    >>> [known_at([step]) for step in story(Observation(), [killed, *calls])]
    [2.5, 4.1, 5.1, 6.1, 7.1, 8.1]
    """
    found = list(evidence) or [*(event for event in seen.events if event.kind in _TELLING), *seen.calls]
    found += [again for step in found if (again := _restart_after(seen, step)) and again not in found]
    steps = sorted(found, key=lambda step: known_at([step]))
    while _lines(steps) > STEPS:
        steps.remove(next((step for step in steps[:-1] if _as_usual(step)), steps[0]))
    homes: dict[str, Any] = {}
    return tuple([_placed(seen, step, homes) for step in steps])


def _restart_after(seen: Observation, step: Event | Operation) -> Event | None:
    """Return the restart that a supervisor has decided on after the exit `step`, if there was one."""
    if isinstance(step, Operation) or step.kind != "process_exited" or step not in seen.events:
        return None
    who, later = (step.sandbox, step.name), seen.events[seen.events.index(step) + 1 :]
    after = next((event for event in later if (event.sandbox, event.name) == who), None)
    return after if after is not None and after.kind == "restart_scheduled" else None


def _lines(steps: Evidence) -> int:
    """Return in how many sentences these are told: an exit and the restart that it led to are one."""
    events = [step for step in steps if isinstance(step, Event)]
    return len(steps) - len(events) + sum(1 for _ in joined(events))


def _as_usual(step: Event | Operation) -> bool:
    return isinstance(step, Operation) and step.outcome == "ok"


def _placed(seen: Observation, step: Event | Operation, homes: dict[str, Any]) -> Event | Operation:
    """Add to a fault of nodes which sandboxes of the exercise were on them.

    `homes` has the node on which each was told to be before, so that a move is told, too.
    """
    if isinstance(step, Operation) or step.kind != "fault_injected" or step.sandbox is not None:
        return step
    detail = step.detail
    ends = dict.fromkeys(
        [
            step.node,
            detail.get("a"),
            detail.get("b"),
            *(node for group in detail.get("groups", ()) for node in group),
        ]
    )
    on = {
        node: [name for name in _sandboxes(seen) if (owner_at(seen, name, step.at) or ("",))[0] == node]
        for node in ends
    }
    carries = {}
    for node, names in on.items():
        if names:
            carries[node] = [
                f"{name} (before on {homes[name]})" if homes.get(name, node) != node else name
                for name in names
            ]
            homes.update((name, node) for name in names)
    return replace(step, detail={**step.detail, "carries": carries})


def _sandboxes(seen: Observation) -> Iterable[str]:
    return dict.fromkeys(event.sandbox for event in seen.of("sandbox_started") if event.sandbox)
