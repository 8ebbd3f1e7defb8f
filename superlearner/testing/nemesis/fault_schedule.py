"""Schedules of faults on a real cluster: generated from a seed, as plain data."""

from __future__ import annotations

import random
from collections.abc import Iterator, Sequence
from typing import Any

from superlearner._util.immutable import immutable
from superlearner.errors import InvalidSpec
from superlearner.testing.model.schedule import NODES, Step
from superlearner.testing.nemesis.workload import COUNTER, REGISTER, SUBJECTS

#: Relative frequency of each fault. These are methods of ``cluster.chaos``, and those of `ORDERS`, `STATE` and
#: `CLOCK`. The scheduler is killed at most once per run.
WEIGHTS = {
    "kill_process": 3,
    "kill_sandbox": 4,
    "kill_node": 3,
    "kill_scheduler": 1,
    "pause_node": 3,
    "pause_sandbox": 2,
    "partition": 3,
    "cut": 3,
    "delay": 2,
    "drop": 1,
    "flap": 1,
    "migrate_sandbox": 2,
    "restart_sandbox": 1,
    "step_clock": 2,
    "crash_process": 3,
    "poison_checkpoints": 3,
    "kill_all_nodes": 1,
}
FAULTS = tuple(WEIGHTS)
#: Faults that need a disk of the run's own.
DISK = {"fill_disk": 2}
#: Faults that last until `Fault.revert`; the last argument of their steps is the duration in seconds.
LINKS = frozenset({"partition", "cut", "delay", "drop", "flap", *DISK})
#: Operations of the cluster itself: no faults, but they should coincide with some.
ORDERS = frozenset({"migrate_sandbox", "restart_sandbox"})
#: The methods of `superlearner.testing.nemesis.state_faults.StateFaults`.
STATE = frozenset({"crash_process", "poison_checkpoints", "kill_all_nodes"})
#: Sets the clock that the processes of the cluster read.
CLOCK = "step_clock"
#: Seconds by which it is set: as a time server does, after a short sleep, to another time zone, and to another year.
_STEPS = (1.0, 30.0, 7_200.0, 40_000_000.0)


@immutable
class FaultSchedule:
    """The faults of one run, with their times.

    >>> schedule = FaultSchedule.generate(7)
    >>> schedule == FaultSchedule.generate(7)
    True
    >>> print(FaultSchedule(7, steps=(Step(1.5, "kill_node", ("beta",)),)))
    seed 7: nodes alpha, beta, gamma; 5 s
      1.500 kill_node('beta')
    """

    seed: int
    nodes: tuple[str, ...] = NODES[:3]
    #: Seconds until all faults are healed.
    seconds: float = 5.0
    steps: tuple[Step, ...] = ()

    @classmethod
    def generate(
        cls, seed: int, seconds: float = 5.0, faults: Sequence[str] = FAULTS, nodes: Sequence[str] = NODES[:3]
    ) -> FaultSchedule:
        """Generate a schedule with some of the `faults`, which may be those of `DISK`, too."""
        if unknown := [fault for fault in faults if fault not in WEIGHTS | DISK]:
            raise InvalidSpec(
                f"There is no fault {unknown[0]!r}; nothing was run. Valid faults: {', '.join(FAULTS)}."
            )
        steps = _draw(random.Random(seed), tuple(nodes), seconds, list(dict.fromkeys(faults)))
        return cls(seed, tuple(nodes), seconds, tuple(steps))

    def __str__(self) -> str:
        head = f"seed {self.seed}: nodes {', '.join(self.nodes)}; {self.seconds:g} s"
        return "\n".join([head, *map(str, self.steps)])


def _draw(rng: random.Random, nodes: tuple[str, ...], seconds: float, faults: list[str]) -> Iterator[Step]:
    # Faults come in bursts, because most bugs need two of them at about the same time.
    at = rng.uniform(0.3, 0.8)
    while at < seconds and faults:
        fault = rng.choices(faults, [(WEIGHTS | DISK)[name] for name in faults])[0]
        yield Step(round(at, 3), fault, _arguments(rng, fault, nodes))
        if fault == "kill_scheduler":
            faults.remove(fault)
        at += rng.choice((0.01, 0.1, 0.5, 1.0, 1.5)) * rng.uniform(0.5, 1.5)


def _arguments(rng: random.Random, fault: str, nodes: tuple[str, ...]) -> tuple[Any, ...]:
    node, sandbox = rng.choice(nodes), rng.choice(SUBJECTS)
    lasts = round(rng.choice((0.3, 0.8, 1.6, 2.5)) * rng.uniform(0.7, 1.3), 3)
    one, other = rng.sample((*nodes, "scheduler", "client"), 2)
    match fault:
        case "kill_process":
            return (f"{sandbox}/{sandbox}",)
        case "kill_sandbox" | "restart_sandbox":
            return (sandbox,)
        case "migrate_sandbox":
            return sandbox, rng.choice((node, "auto"))
        case "kill_node":
            return (node,)
        case "crash_process":  # an actor survives exceptions
            return (rng.choice((REGISTER, COUNTER)),)
        case "poison_checkpoints":
            return sandbox, rng.choice(("kill", "migrate")), lasts
        case "kill_scheduler" | "kill_all_nodes":
            return ()
        case "fill_disk":
            return (lasts,)
        case "step_clock":
            return (round(rng.choice((-1, 1)) * rng.choice(_STEPS) * rng.uniform(0.7, 1.3), 3),)
        case "pause_node":
            return node, lasts
        case "pause_sandbox":
            return sandbox, lasts
        case "partition":
            return ((node,), tuple(name for name in nodes if name != node)), lasts
        case "cut":
            return one, other, lasts
        case "delay":
            return one, other, round(rng.uniform(0.02, 0.4), 3), lasts
        case "drop":
            return one, other, round(rng.uniform(0.02, 0.3), 3), lasts
        case _:
            return one, other, lasts
