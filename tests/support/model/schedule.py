"""Schedules of a simulated cluster: client requests and faults with their times, as data that can be replayed."""

import random
from collections.abc import Iterator, Sequence
from dataclasses import replace
from typing import Any

from superlearner._util.durations import Seconds, convert_fields
from superlearner._util.immutable import immutable
from superlearner.core.fault_kinds import Step

NODES = ("alpha", "beta", "gamma", "delta", "epsilon")
CLIENTS = ("ann", "bob")
SANDBOXES = ("shop", "bank", "mail")
#: Maximum number of steps shown; of longer schedules, only the number is shown.
MAX_SHOWN = 500
#: The shares of generated schedules in which exits are watched, replies are durable, a fault threatens a state, the
#: cluster is elastic, and (if it is not) workers are blocked.
_WATCHED_SHARE = 0.4
_DURABLE_SHARE = 0.8
_THREATENED_SHARE = 0.4
_ELASTIC_SHARE = 0.3
_BUSY_SHARE = 0.3
#: The shares of calls that are durable, and that have a request id.
_DURABLE_CALLS = 0.6
_CALLS_WITH_ID = 0.5


@immutable
class Schedule:
    """A run: the same schedule always gives the same trace.

    The verbs ``raise_``, ``kill``, ``crash`` and ``pause`` correspond to ``kill_process``, ``kill_sandbox``,
    ``kill_node`` and ``pause_node`` of ``cluster.chaos``.

    >>> schedule = Schedule.generate(7)
    >>> schedule == Schedule.generate(7), schedule.only([0]).steps == schedule.steps[:1]
    (True, True)
    """

    #: The seed of delays and clocks; for `generate`, also of the steps.
    seed: int
    nodes: tuple[str, ...] = NODES[:3]
    #: Length of the nodes' leases in seconds.
    lease: Seconds = 3.0
    #: Whether the exit of a worker process is detected immediately, as on one machine; else only by its lease.
    watched: bool = True
    steps: tuple[Step, ...] = ()
    #: Whether replies of sandboxes wait until their effect is stored.
    durable: bool = True
    #: Whether a removed worker stops counting for the quorum, as on an externally managed cluster.
    elastic: bool = False

    def __post_init__(self) -> None:
        convert_fields(self, "lease")

    @classmethod
    def generate(cls, seed: int, nodes: int | None = None, sandboxes: int | None = None) -> Schedule:
        """Generate a schedule with these numbers of nodes and sandboxes; None: a few, chosen at random.

        More nodes get proportionally more steps in the same time.
        """
        rng = random.Random(seed)
        names = _names(NODES, rng.choice((3, 3, 4, 5)) if nodes is None else nodes)
        ids = _names(SANDBOXES, rng.choice((1, 2, 3)) if sandboxes is None else sandboxes)
        steps = list(_draw(rng, names, ids))
        watched = rng.random() < _WATCHED_SHARE
        durable = rng.random() < _DURABLE_SHARE
        if len(names) <= _NODES_PER_FAULT_MULTIPLE and rng.random() < _THREATENED_SHARE:
            steps += _threaten_state(rng, names, ids, until=max(step.at for step in steps))
        elastic = rng.random() < _ELASTIC_SHARE
        if elastic or rng.random() < _BUSY_SHARE:
            steps += _keep_busy(rng, names, until=max(step.at for step in steps), elastic=elastic)
        steps.sort(key=lambda step: step.at)
        return cls(seed, names, watched=watched, durable=durable, steps=tuple(steps), elastic=elastic)

    def only(self, kept: Sequence[int]) -> Schedule:
        """Return a copy with only these steps, given by index."""
        return replace(self, steps=tuple(self.steps[n] for n in kept))

    def __str__(self) -> str:
        how = "process exits are detected" if self.watched else "failures are detected by leases only"
        nodes = ", ".join(self.nodes) if len(self.nodes) <= len(NODES) else f"{len(self.nodes):,}"
        replies = "replies are durable" if self.durable else "replies do not wait for replicas"
        head = f"seed {self.seed}: nodes {nodes}; lease {self.lease} s; {how}; {replies}"
        if self.elastic:
            head += "; removed workers stop counting"
        steps = [f"{len(self.steps):,} steps"] if len(self.steps) > MAX_SHOWN else map(str, self.steps)
        return "\n".join([head, *steps])


#: Relative frequency of each fault.
_WEIGHTS = {
    "crash": 3,
    "pause": 3,
    "isolate": 3,
    "fade": 3,
    "cut": 4,
    "part": 2,
    "break_": 3,
    "kill": 4,
    "exit": 2,
    "slow": 2,
    "lag": 2,
    "move": 5,
    "restart": 2,
    "destroy": 2,
    "create": 2,
    "hold_up": 1,
}


#: The number of nodes per multiple of the fault count, and the maximum size of a partition.
_NODES_PER_FAULT_MULTIPLE = 50
_MAX_PARTITION_SIZE = 20


def _names(few: tuple[str, ...], number: int) -> tuple[str, ...]:
    return few[:number] if number <= len(few) else tuple(f"{few[0]}-{n}" for n in range(number))


def _draw(rng: random.Random, nodes: tuple[str, ...], sandboxes: tuple[str, ...]) -> Iterator[Step]:
    times = max(1, len(nodes) // _NODES_PER_FAULT_MULTIPLE)
    for sandbox in sandboxes:
        restart = rng.choice(("permanent", "permanent", "permanent", "transient", "temporary"))
        yield Step(0.6, "create", (rng.choice(CLIENTS), sandbox, rng.choice(("auto", *nodes)), restart, 2))

    verbs, weights = zip(*_WEIGHTS.items(), strict=True)
    # Faults come in bursts, because most bugs need two of them at about the same time.
    at = 1.5
    for _ in range(times * rng.randint(4, 14)):
        at += rng.choice((0.01, 0.05, 0.3, 1.0, 3.0)) * rng.uniform(0.5, 1.5) / times
        verb = rng.choices(verbs, weights)[0]
        yield Step(round(at, 3), verb, _arguments(rng, verb, nodes, sandboxes))

    for n in range(times * rng.randint(10, 25)):
        when = round(rng.uniform(1.0, at + 4.0), 3)
        durable = rng.random() < _DURABLE_CALLS
        has_id = rng.random() < _CALLS_WITH_ID
        yield Step(when, "call", (rng.choice(CLIENTS), rng.choice(sandboxes), n, durable, has_id))


def _threaten_state(
    rng: random.Random, nodes: tuple[str, ...], sandboxes: tuple[str, ...], until: float
) -> Iterator[Step]:
    """Yield a fault that endangers the state of a sandbox, a step that needs that state, and later a reset."""
    client = rng.choice(CLIENTS)
    sandbox = rng.choice(sandboxes)
    at = rng.uniform(1.5, until)
    faults = {"poison": (sandbox, 3.0), "raise_": (sandbox,), "crash_all": (rng.choice((0.2, 1.0, 4.0)),)}
    fault = rng.choice(list(faults))
    then = rng.choice(("move", "move", "kill", "restart", "crash"))
    yield Step(round(at, 3), fault, faults[fault])
    yield Step(round(at + rng.uniform(0.0, 2.0), 3), then, _arguments(rng, then, nodes, (sandbox,)))
    yield Step(round(at + rng.uniform(2.0, 6.0), 3), "reset", (client, sandbox))


def _keep_busy(rng: random.Random, nodes: tuple[str, ...], until: float, *, elastic: bool) -> Iterator[Step]:
    """Yield blocked workers, a blocked scheduler and, in an elastic cluster, replaced machines."""
    verbs = ["block", "block", "hold_up"]
    if elastic:
        verbs += ["replace", "replace", "replace"]
    for _ in range(rng.randint(1, 4)):
        verb = rng.choice(verbs)
        at = round(rng.uniform(1.0, until), 3)
        seconds = round(rng.uniform(0.5, 8.0), 3)
        yield Step(at, verb, (seconds,) if verb == "hold_up" else (rng.choice(nodes), seconds))


def _arguments(
    rng: random.Random, verb: str, nodes: tuple[str, ...], sandboxes: tuple[str, ...]
) -> tuple[Any, ...]:
    node = rng.choice(nodes)
    client = rng.choice(CLIENTS)
    sandbox = rng.choice(sandboxes)
    seconds = round(rng.choice((0.2, 1.0, 3.2, 7.0)) * rng.uniform(0.7, 1.3), 3)
    match verb:
        case "crash" | "pause" | "isolate":
            return node, seconds
        case "part":
            most = min(len(nodes) - 1, _MAX_PARTITION_SIZE)
            return tuple(rng.sample(nodes, rng.randint(1, most))), seconds
        case "hold_up":
            return (seconds / 3,)
        case "cut":
            one, other = rng.sample((*nodes, *CLIENTS, "scheduler", "scheduler"), 2)
            return one, other, seconds
        case "break_":
            kind = rng.choice(("stream", "commands", "commands", "peer", "calls", "control"))
            return {
                "stream": (node, "scheduler", kind),
                "commands": ("scheduler", node, kind),
                "peer": (node, rng.choice(nodes), kind),
                "calls": (client, node, kind),
                "control": (client, "scheduler", kind),
            }[kind]
        case "kill":
            return (sandbox,)
        case "exit":
            return sandbox, rng.choice(("normal", "crash"))
        case "slow" | "lag" | "fade":
            return node, round(rng.uniform(0.1, 1.0), 3), seconds
        case "move":
            return client, sandbox, rng.choice(("auto", *nodes))
        case "create":
            return client, sandbox, "auto", "permanent", 2
        case _:
            return client, sandbox
