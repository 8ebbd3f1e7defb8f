"""Node loads, ordered from least to most loaded."""

from bisect import bisect_left, bisect_right, insort
from collections import Counter
from collections.abc import Iterable, Iterator, Mapping
from dataclasses import field, replace
from operator import attrgetter
from typing import NamedTuple

from superlearner._util.immutable import immutable
from superlearner.core.spec import SandboxSpec

#: The weight of each metric in ``least_loaded``.
WEIGHTS = {"memory": 0.5, "cpu": 0.3, "network": 0.2}
#: The cores that a starting sandbox is assumed to use, until the next measurement.
STARTING = 0.5
#: Scores that differ by less than this are equal within the noise of their measurements.
NOISE = 0.05
#: With up to this many cores, a few sandboxes change a node's score by more than that.
_SMALL = 2
#: A node offers a Dask worker resource as a label with this prefix, such as ``{"resource:GPU": "2"}``.
RESOURCE_LABEL = "resource:"


@immutable
class NodeLoad:
    """A node's last measurement, and what has been placed on it since. None means not measured."""

    node: str
    #: Its machine's total and used memory, in bytes.
    memory_total: int | None = None
    memory_used: int | None = None
    cpus: float = 1.0
    #: The fractions of its CPUs and its network that are in use.
    cpu: float | None = None
    network: float | None = None
    #: Bytes and cores that the sandboxes placed on it reserve.
    reserved_memory: int = 0
    reserved_cpu: float = 0.0
    #: The reservations made after the last measurement, which does not reflect them yet.
    fresh_memory: int = 0
    fresh_cpu: float = 0.0
    sandboxes: int = 0
    #: Bytes that its sandboxes may reserve together. None: all that its machine has.
    memory_limit: int | None = None
    #: A suspected or draining node gets no new sandboxes.
    suspected: bool = False
    draining: bool = False
    labels: Mapping[str, str] = field(default_factory=dict)
    #: The worker resources that its sandboxes reserve: one ``(name, amount)`` for each reservation.
    reservations: tuple[tuple[str, float], ...] = ()

    def free(self, resource: str) -> float:
        """Return the amount of a worker resource that is not reserved."""
        try:
            offered = float(self.labels.get(RESOURCE_LABEL + resource, 0))
        except ValueError:
            return 0.0
        reserved = sum(amount for name, amount in self.reservations if name == resource)
        return max(0.0, round(offered - reserved, 9))

    @property
    def memory(self) -> int | None:
        """Bytes that may be reserved on it; None if unknown."""
        return self.memory_limit or self.memory_total

    def reserve(self, spec: SandboxSpec) -> NodeLoad:
        """Return the load with one more sandbox."""
        return self._add(spec, 1, fresh=True)

    def release(self, spec: SandboxSpec, *, fresh: bool) -> NodeLoad:
        """Return the load with one sandbox less; `fresh` if it was placed after the last measurement."""
        load = self._add(spec, -1, fresh=fresh)
        # Floats do not come back to zero exactly; an empty node has nothing reserved.
        return load if load.sandboxes else replace(load, reserved_cpu=0.0, fresh_memory=0, fresh_cpu=0.0)

    def measured(
        self, memory_used: int | None, memory_total: int | None, cpu: float | None, network: float | None
    ) -> NodeLoad:
        """Return the load after a new measurement, which reflects all earlier placements."""
        return replace(
            self,
            memory_used=memory_used,
            memory_total=self.memory_total if memory_total is None else memory_total,
            cpu=cpu,
            network=network,
            fresh_memory=0,
            fresh_cpu=0.0,
        )

    def _add(self, spec: SandboxSpec, sign: int, *, fresh: bool) -> NodeLoad:
        memory = sign * (spec.resources.memory_bytes or 0)
        cpu = sign * spec.resources.cpu
        fresh_memory = memory if fresh else 0
        fresh_cpu = sign * max(spec.resources.cpu, STARTING) if fresh else 0.0
        reservations = self.reservations
        if spec.worker_resources:
            changed = Counter(reservations)
            changed.update(dict.fromkeys(spec.worker_resources.items(), sign))
            reservations = tuple(changed.elements())
        return replace(
            self,
            reservations=reservations,
            reserved_memory=self.reserved_memory + memory,
            reserved_cpu=self.reserved_cpu + cpu,
            fresh_memory=self.fresh_memory + fresh_memory,
            fresh_cpu=self.fresh_cpu + fresh_cpu,
            sandboxes=self.sandboxes + sign,
        )


class Shares(NamedTuple):
    """The free fraction of each resource of a node; negative if it is overcommitted.

    An unmeasured resource counts as free, as it usually is on a new node.
    """

    memory: float
    cpu: float
    network: float

    @classmethod
    def of(cls, load: NodeLoad) -> Shares:
        """Return the shares of a node that are free."""
        return cls(1.0 - _memory_load(load), 1.0 - _cpu_load(load), 1.0 - (load.network or 0.0))

    @property
    def total(self) -> float:
        """The score of ``least_loaded``."""
        # Not `sum`, whose last bit changed in Python 3.12. That can change a rank, and so the run of a seed.
        return WEIGHTS["memory"] * self.memory + WEIGHTS["cpu"] * self.cpu + WEIGHTS["network"] * self.network


class Rank(NamedTuple):
    """The sort key of a node: least loaded first, then fewest sandboxes, then by name.

    Loads are rounded to a tenth, since smaller differences are noise.
    """

    used: float
    sandboxes: int
    node: str

    @classmethod
    def of(cls, load: NodeLoad) -> Rank:
        """Return the rank of a node."""
        return cls(-round(Shares.of(load).total, 1), load.sandboxes, load.node)


class Ranking:
    """The loads of nodes, kept in the order of their ranks while they change.

    >>> ranking = Ranking([NodeLoad("alpha", cpu=0.5), NodeLoad("beta", cpu=0.1)])
    >>> ranking.put(NodeLoad("alpha", cpu=0.0))
    >>> [load.node for load in ranking]
    ['alpha', 'beta']
    """

    def __init__(self, loads: Iterable[NodeLoad] = ()) -> None:
        self._loads = {load.node: load for load in loads}
        self._ranks = {name: Rank.of(load) for name, load in self._loads.items()}
        self._order = sorted(self._ranks.values())

    def __iter__(self) -> Iterator[NodeLoad]:
        if self._order:
            best = self._best()
            yield best
            yield from (self._loads[rank.node] for rank in self._order if rank.node != best.node)

    def _best(self) -> NodeLoad:
        """Return the first node, or an emptier one that only rounding has put behind it.

        A sandbox hardly changes the score of a large machine, so dozens would otherwise go to the same node.
        """
        first = self._loads[self._order[0].node]
        place = bisect_right(self._order, self._order[0].used, key=attrgetter("used"))
        if place == len(self._order) or first.cpus <= _SMALL:
            return first
        rival = self._loads[self._order[place].node]
        emptier = rival.sandboxes < first.sandboxes and rival.fresh_cpu <= first.fresh_cpu
        return rival if emptier and Shares.of(first).total - Shares.of(rival).total < NOISE else first

    def only(self, node: str) -> list[NodeLoad]:
        """Return the load of one node in a list, which is empty for an unknown node."""
        return [self._loads[node]] if node in self._loads else []

    def put(self, load: NodeLoad) -> None:
        """Add a node, or change its load."""
        rank = Rank.of(load)
        known = self._ranks.get(load.node)
        self._loads[load.node] = load
        if rank != known:
            if known is not None:
                self._drop(known)
            self._ranks[load.node] = rank
            insort(self._order, rank)

    def remove(self, node: str) -> None:
        """Forget a node."""
        del self._loads[node]
        self._drop(self._ranks.pop(node))

    def _drop(self, rank: Rank) -> None:
        del self._order[bisect_left(self._order, rank)]


def _memory_load(load: NodeLoad) -> float:
    room = load.memory or float("inf")
    used = 0.0 if load.memory_used is None or not load.memory_total else load.memory_used / load.memory_total
    return max(used + load.fresh_memory / room, load.reserved_memory / room)


def _cpu_load(load: NodeLoad) -> float:
    return max((load.cpu or 0.0) + load.fresh_cpu / load.cpus, load.reserved_cpu / load.cpus)


def unmeasured(load: NodeLoad) -> str:
    """Describe the unmeasured resources of a node, if any."""
    memory = load.memory_used if load.memory_total else None
    missing = [
        name for name, value in zip(WEIGHTS, (memory, load.cpu, load.network), strict=True) if value is None
    ]
    return f"not measured, so counted as free: {', '.join(missing)}" if missing else ""
