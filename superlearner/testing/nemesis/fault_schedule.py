"""The nemesis's schedules: generated from a seed, as plain data."""

import random
from collections.abc import Iterator, Sequence
from dataclasses import replace
from typing import Any

from superlearner._util.immutable import immutable
from superlearner._util.node_names import GREEK
from superlearner.core.fault_kinds import FAULTS, LASTING, Step, unavailable
from superlearner.errors import InvalidSpec
from superlearner.testing.nemesis.workload import COUNTER, REGISTER, SUBJECTS

#: Clock steps in seconds: an NTP correction, a short sleep, another time zone, and another year.
_STEPS = (1.0, 30.0, 7_200.0, 40_000_000.0)
#: Typical durations of a fault in seconds, around the lease; in a simulation also beyond the timeouts between nodes.
_DURATIONS = (0.3, 0.8, 1.6, 2.5)
_SIMULATED_DURATIONS = (*_DURATIONS, 8.0)
#: Seconds for which sandboxes remember a request id; short, so that many pauses of a client outlast it.
REQUEST_AGE = 2.0


def supported(*, simulated: bool) -> tuple[str, ...]:
    """Return the nemesis's faults for a simulated or a real cluster, except ``fill_disk``, which needs its own disk."""
    cluster = "virtual" if simulated else "real"
    names = (name for name, kind in FAULTS.items() if kind.weight and cluster in kind.clusters)
    return tuple(name for name in names if name != "fill_disk")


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
    nodes: tuple[str, ...] = GREEK[:3]
    #: Seconds until all faults are healed.
    seconds: float = 5.0
    steps: tuple[Step, ...] = ()
    simulated: bool = False

    @classmethod
    def generate(
        cls,
        seed: int,
        seconds: float = 5.0,
        faults: Sequence[str] | None = None,
        nodes: Sequence[str] | None = None,
        *,
        simulated: bool = False,
    ) -> FaultSchedule:
        """Generate a schedule with some of the `faults`: by default the `supported` ones.

        There are three `nodes` by default. A simulation has up to five, so that some lack a sandbox's replicas.
        """
        valid = supported(simulated=simulated)
        allowed = valid if simulated else (*valid, "fill_disk")
        unknown = [one for one in faults or () if one not in allowed]
        if unknown:
            problem = unavailable(unknown[0], "virtual" if simulated else "real")
            raise InvalidSpec(f"{problem}; nothing was run. Valid faults: {', '.join(valid)}.")

        rng = random.Random(seed)
        extra_nodes = seed % 3 if simulated else 0
        nodes = GREEK[: 3 + extra_nodes] if nodes is None else tuple(nodes)
        weights = {name: float(FAULTS[name].weight) for name in (valid if faults is None else faults)}
        # Pauses are drawn separately and listed last, so that ``--steps`` selects the same faults in every release.
        pauses = _pauses(random.Random(f"{seed} pauses"), seconds) if weights.pop("pause_client", 0) else ()
        if not simulated:
            return cls(seed, nodes, seconds, (*_draw(rng, nodes, seconds, weights, _DURATIONS), *pauses))

        # Swarm testing: each seed favours a few faults, which otherwise would rarely pile up undisturbed.
        weights = {name: weight * rng.choice((0.1, 1, 5)) for name, weight in weights.items()}
        drawn = _draw(rng, nodes, seconds, weights, _SIMULATED_DURATIONS)
        victim = nodes[seed % len(nodes)]
        steps = (one for step in drawn for one in _simulated(rng, step, victim))
        return cls(seed, nodes, seconds, (*steps, *pauses), simulated)

    @property
    def origin(self) -> str:
        """``real`` or ``simulated``."""
        return "simulated" if self.simulated else "real"

    @property
    def title(self) -> str:
        """Its seed, nodes and duration."""
        return f"seed {self.seed}: nodes {', '.join(self.nodes)}; {self.seconds:g} s"

    def __str__(self) -> str:
        return "\n".join([self.title, *map(str, self.steps)])


def _pauses(rng: random.Random, seconds: float) -> Iterator[Step]:
    at = rng.uniform(0.3, 2 * REQUEST_AGE)
    while at < seconds:
        lasts = REQUEST_AGE * rng.uniform(0.5, 2)
        yield Step(round(at, 3), "pause_client", (round(lasts, 3),))
        at += lasts * rng.uniform(2, 4)


def _simulated(rng: random.Random, step: Step, victim: str) -> list[Step]:
    """Adapt a step to a simulation. Only `victim` may be killed: without disks, only replicas preserve a state."""
    if step.verb == "kill_node":
        return [replace(step, args=(victim,))]
    if step.verb == "drop" and "scheduler" in step.args:  # a node exits when it loses its scheduler
        end = "client" if "client" in step.args else victim
        return [replace(step, args=(end, "scheduler", *step.args[2:]))]
    if step.verb == "partition" and rng.random() < 0.5:  # partial: the node keeps its lease and its clients
        ((node,), others), lasts = step.args
        return [Step(step.at, "cut", (node, other, lasts)) for other in others]
    return [step]


def _draw(
    rng: random.Random,
    nodes: tuple[str, ...],
    seconds: float,
    weights: dict[str, float],
    durations: tuple[float, ...],
) -> Iterator[Step]:
    # Faults come in bursts, because most bugs need two of them at about the same time.
    at = rng.uniform(0.3, 0.8)
    while at < seconds and weights:
        fault = rng.choices([*weights], [*weights.values()])[0]
        yield Step(round(at, 3), fault, _arguments(rng, fault, nodes, durations))
        if fault == "kill_scheduler":
            del weights[fault]
        at += rng.choice((0.01, 0.1, 0.5, 1.0, 1.5)) * rng.uniform(0.5, 1.5)


def _arguments(
    rng: random.Random, fault: str, nodes: tuple[str, ...], durations: tuple[float, ...]
) -> tuple[Any, ...]:
    node = rng.choice(nodes)
    sandbox = rng.choice(SUBJECTS)
    lasts = round(rng.choice(durations) * rng.uniform(0.7, 1.3), 3)
    one, other = rng.sample((*nodes, "scheduler", "client"), 2)

    # Each fault draws only its own further arguments.
    match fault:
        case "kill_process":
            return (f"{sandbox}/{sandbox}",)
        case "migrate_sandbox":
            return sandbox, rng.choice((node, "auto"))
        case "crash_process":  # an actor survives exceptions
            return (rng.choice((REGISTER, COUNTER)),)
        case "poison_checkpoints":
            return sandbox, rng.choice(("kill", "migrate")), lasts
        case "step_clock":
            return (round(rng.choice((-1, 1)) * rng.choice(_STEPS) * rng.uniform(0.7, 1.3), 3),)
        case "partition":
            others = tuple(name for name in nodes if name != node)
            return ((node,), others), lasts
        case "delay":
            return one, other, round(rng.uniform(0.02, 0.4), 3), lasts
        case "drop":
            return one, other, round(rng.uniform(0.02, 0.3), 3), lasts

    values = {"id": sandbox, "node": node, "seconds": lasts, "a": one, "b": other}
    arguments = [values[name] for name in FAULTS[fault].signature.parameters if name in values]
    if fault in LASTING:
        arguments.append(lasts)
    return tuple(arguments)
