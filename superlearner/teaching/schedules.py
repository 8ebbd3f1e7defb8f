"""Tries the learner's work: as the exercise says, or under many schedules of customers and faults."""

from __future__ import annotations

import random
from collections.abc import Iterator, Mapping, Sequence
from contextlib import suppress
from dataclasses import replace
from functools import partial
from itertools import pairwise
from typing import Any

from superlearner._util.immutable import immutable
from superlearner.errors import SuperlearnerError
from superlearner.teaching.check import Exercise, Observation, judge
from superlearner.teaching.finders import owner_at
from superlearner.teaching.grading.missing_await import line_without_await, without_warnings
from superlearner.teaching.grading.trial import STEP_TIMEOUT, Trial, observe, script_of

#: The faults that `schedule` chooses from, in words.
FAULTS = {
    "kill": "the OS process of the {} is killed",
    "kill_node": "the node of the {} is killed",
    "freeze": "the node of the {} freezes for 6 s",
    "lose": "replies from the {} to other nodes are lost for half a second",
}
#: A further fault, which needs the name of a process.
_CRASH = "the process of the {} crashes"
#: Seconds for which a request is held before the fault that interrupts it.
_HELD = 0.5
#: Those that strike all that a node carries.
_OF_NODES = ("kill_node", "freeze")


@immutable
class Fault:
    """One fault of a schedule.

    >>> print(Fault("kill", "hall"))
    the OS process of the hall is killed
    >>> print(Fault("crash", "kiosk", process="kiosk", during=("hall", "Hall")))
    the process of the kiosk crashes while the next request waits at the hall
    """

    kind: str
    #: The sandbox that it strikes, by its name in the `Trial`.
    sandbox: str = ""
    #: The sandbox that calls this one; None: the notebook does.
    caller: str | None = None
    #: The process that a ``"crash"`` kills.
    process: str = ""
    #: A sandbox and a process at which the next request is held until the fault strikes; None: it strikes between
    #: requests. For ``"crash"``, ``"kill"`` and ``"kill_node"``.
    during: tuple[str, str] | None = None

    def __str__(self) -> str:
        what = (_CRASH if self.kind == "crash" else FAULTS[self.kind]).format(self.sandbox or "sandbox")
        return f"{what} while the next request waits at the {self.during[0]}" if self.during else what

    def strike(self, trial: Trial) -> None:
        """Inject the fault, as soon as the sandbox runs where no earlier fault holds it."""
        sandbox, chaos = trial.sandbox(self.sandbox), trial.cluster.chaos

        def runs() -> bool:
            info = sandbox.info()
            return info.status == "running" and not any(
                fault.detail.get("node") == info.node for fault in chaos.faults()
            )

        trial.until(runs, timeout=30)
        struck = sandbox.info()
        if self.during:
            self._interrupt(trial, struck, *self.during)
            return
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

    def _interrupt(self, trial: Trial, struck: Any, holder: str, process: str) -> None:
        """Suspend a process, so that the next request is still in flight when the fault strikes."""
        held = trial.sandbox(holder)
        held.suspend(process)

        async def strike(cluster: Any) -> None:
            match self.kind:
                case "crash":
                    await cluster.sandbox(struck.id).kill(self.process)
                case "kill":
                    await cluster.chaos.kill_sandbox(struck.id)
                case "kill_node":
                    await cluster.chaos.kill_node(struck.node)
            with suppress(SuperlearnerError):  # the fault may have killed it too
                await cluster.sandbox(held.id).resume(process)

        trial.later(_HELD, strike)


def schedule(seed: int, orders: Sequence[Any], sandboxes: Sequence[str], caller: str) -> tuple[Any, ...]:
    """Return the orders with four faults among them, none before the first; the same seed gives the same faults.

    >>> steps = schedule(1, ("order 1", "order 2", "order 3", "order 4", "order 5"), ["hall"], "kiosk")
    >>> print(steps[0], steps[1], steps[2], sep="; ")
    order 1; the node of the hall freezes for 6 s; order 2
    """
    rng = random.Random(seed)
    faults = {
        place: Fault(rng.choice(sorted(FAULTS)), rng.choice(sandboxes), caller)
        for place in sorted(rng.sample(range(1, len(orders)), 4))
    }
    return tuple(
        step for place, order in enumerate(orders) for step in (faults.get(place), order) if step is not None
    )


def is_fair(steps: Sequence[Any]) -> bool:
    """Return whether something lies between any two faults: no shop has to survive two at once.

    >>> is_fair((Fault("kill"), "order 1", Fault("kill"))), is_fair(("order 1", Fault("kill"), Fault("kill")))
    (True, False)
    """
    return not any(isinstance(one, Fault) and isinstance(other, Fault) for one, other in pairwise(steps))


def brief_parts(schedules: Mapping[int, Sequence[Any]]) -> Iterator[tuple[int, tuple[Any, ...]]]:
    """Yield each fault of some schedules once, between two other steps, with the seed of its schedule.

    >>> night = ("order 1", Fault("kill", "hall"), "order 2", Fault("kill", "hall"), "order 3")
    >>> [(seed, "; ".join(map(str, part))) for seed, part in brief_parts({7: night})]
    [(7, 'order 1; the OS process of the hall is killed; order 2')]
    """
    known = set()
    for seed, steps in schedules.items():
        for before, step, after in zip(steps, steps[1:], steps[2:], strict=False):
            if isinstance(step, Fault) and step not in known:
                known.add(step)
                yield seed, (before, step, after)


def in_words(seen: Observation) -> str:
    """Return the steps under which something was recorded; a fault of a node names all that it struck there."""
    struck = iter([event for event in seen.of("fault_injected") if event.node and not event.sandbox])
    said = []
    for step in seen.steps:
        event = next(struck, None) if isinstance(step, Fault) and step.kind in _OF_NODES else None
        if event is not None:
            there = [
                name
                for name in dict.fromkeys(one.sandbox for one in seen.of("sandbox_started"))
                if name
                and name != step.sandbox
                and (owner_at(seen, name, event.at) or ("",))[0] == event.node
            ]
            step = replace(step, sandbox=" and the ".join([step.sandbox, *there]))  # noqa: PLW2901
        said.append(str(step))
    return "; ".join(said) or "none"


def try_work(exercise: Exercise, given: Any, manager: Any = None, id: str = "check") -> Observation:
    """Run an exercise's script on what the learner handed in, and return what was recorded.

    With several schedules that is the record of the first one that breaks the work, or of the last one.
    """
    # Checked first: a simulated cluster replaces the methods by copies without source code.
    unawaited = line_without_await(given)
    if not exercise.schedule and not exercise.schedules:
        seen = observe(script_of(exercise), given, manager, id)
    else:
        seen = play(exercise, exercise.schedule, given, manager, id)
    for seed, steps in exercise.schedules.items():
        if judge(exercise, seen).outcome != "passed":
            break
        seen = replace(play(exercise, steps, given, None, id), seed=seed)
    output = without_warnings(seen.output) if unawaited else seen.output
    return replace(seen, unawaited=unawaited, output=output)


def play(exercise: Exercise, steps: tuple[Any, ...], given: Any, manager: Any, id: str) -> Observation:
    """Return the record of one schedule, on the learner's cluster or, without a `manager`, on a simulated one."""
    if manager is None:
        from superlearner.testing.virtual.cluster import VirtualCluster
        from superlearner.testing.virtual.runaway_handlers import ending_endless_handlers

        with VirtualCluster() as cluster, ending_endless_handlers(STEP_TIMEOUT):
            return play(exercise, steps, given, cluster, id)
    return replace(observe(partial(_script, exercise, steps), given, manager, id), steps=steps)


def _script(exercise: Exercise, steps: tuple[Any, ...], trial: Trial) -> None:
    assert callable(exercise.script)
    # A node that was killed before this comes back by itself.
    trial.until(lambda: all(node.status == "up" for node in trial.cluster.nodes()), timeout=30)
    exercise.script(trial, steps)
