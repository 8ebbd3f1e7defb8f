"""How many workers an adaptive cluster needs for the sandboxes that wait for a place.

A new worker is expected to be like the last one that joined. A sandbox that would not fit on such a worker gets one
on trial, since the next may differ. If it does not fit on that one either, it asks for no more.
"""

from collections.abc import Hashable, Iterable, Sequence
from dataclasses import replace
from functools import partial
from typing import NamedTuple

from superlearner.core.control.labels import Labels
from superlearner.core.scheduling.node_loads import NodeLoad
from superlearner.core.scheduling.placement import refusal, requirements
from superlearner.core.spec import SandboxSpec

#: Seconds that a worker has to become a node, from when it or another worker of its job connected.
START_TIMEOUT = 300.0


class Allocation(NamedTuple):
    """Workers that are started and closed together: a job, or else a single worker."""

    workers: int
    #: How many of them can run sandboxes.
    nodes: int
    #: Seconds since one of them connected or disconnected; 0 for a job in the queue.
    age: float

    @property
    def starting(self) -> int:
        """How many of its workers are still expected to become nodes."""
        return self.workers - self.nodes if self.age < START_TIMEOUT else 0


def settled_workers(allocations: Iterable[Allocation]) -> int:
    """Count the nodes, and the workers that will not become one but are kept with the nodes of their job."""
    return sum(one.workers - one.starting for one in allocations if one.nodes)


def workers_needed(allocations: Sequence[Allocation], new: int) -> int:
    """Return the size of a cluster that keeps its nodes and its starting workers, and gets `new` more nodes.

    >>> workers_needed([Allocation(2, nodes=2, age=900), Allocation(2, nodes=0, age=5)], new=1)
    4

    An allocation that has failed to start is released before another is requested:

    >>> workers_needed([Allocation(2, nodes=2, age=900), Allocation(2, nodes=0, age=900)], new=1)
    2
    """
    starting = sum(one.starting for one in allocations)
    failed = sum(one.workers - one.starting for one in allocations if not one.nodes)
    return settled_workers(allocations) + max(starting, new - failed)


class Demand:
    """Learns what a new node offers, and counts those that waiting sandboxes need.

    >>> models = [SandboxSpec(f"model-{number}", worker_resources={"GPU": 1}) for number in range(3)]
    >>> demand = Demand()
    >>> demand.new_nodes(models)
    1
    >>> demand.joined(NodeLoad("alpha", labels={"resource:GPU": "2"}), models)
    >>> demand.new_nodes(models)
    2
    """

    def __init__(self) -> None:
        #: The last node that joined, without its name and its sandboxes.
        self._typical: NodeLoad | None = None
        #: The sandboxes that were waiting when it joined.
        self._tried: set[str] = set()

    def joined(self, load: NodeLoad, waiting: Iterable[SandboxSpec]) -> None:
        """Record a node that scaling may have started, and the sandboxes that are still waiting."""
        self._typical = NodeLoad("", memory_limit=load.memory, labels=load.labels)
        self._tried = {spec.id for spec in waiting}

    def forget(self, sandbox: str) -> None:
        """Allow a sandbox another trial: it has had a place since, or is a new one with that id."""
        self._tried.discard(sandbox)

    def may_fit(self, spec: SandboxSpec) -> bool:
        """Return whether a new node can take a sandbox, or nothing is known about new nodes."""
        return self._typical is None or _fits(spec, self._typical, Labels())

    def new_nodes(
        self,
        waiting: Iterable[SandboxSpec],
        nodes: Iterable[NodeLoad] = (),
        placed: Iterable[tuple[str, SandboxSpec]] = (),
    ) -> int | None:
        """Return how many nodes must join `nodes`, which host `placed`; None if no node would help any sandbox.

        A sandbox may wait although it fits: for a quorum, for a lease to expire, or for its turn in a group.
        """
        packing = _Packing(nodes, placed)
        new = 0
        trial = 0
        for spec in waiting:
            if packing.add(spec):
                continue
            if self._typical is not None and self.may_fit(spec):
                new += 1
                packing.loads.append(replace(self._typical, node=f"new node {new}"))
                packing.add(spec)
            elif spec.id not in self._tried:
                trial = 1
        return max(new, trial) if packing.is_used or trial else None


class _Packing:
    """First-fit packing of sandboxes onto nodes."""

    def __init__(self, nodes: Iterable[NodeLoad], placed: Iterable[tuple[str, SandboxSpec]]) -> None:
        # A suspected node soon recovers, or is lost.
        self.loads = [replace(load, suspected=False) for load in nodes]
        self.is_used = False
        self._labels = Labels()
        for node, spec in placed:
            self._labels.add(node, spec)
        #: How many nodes have refused each kind of sandbox. Nodes only get fuller, so they are not asked again.
        self._refused: dict[Hashable, int] = {}

    def add(self, spec: SandboxSpec) -> bool:
        kind = requirements(spec)
        for index in range(self._refused.get(kind, 0), len(self.loads)):
            load = self.loads[index]
            if _fits(spec, load, self._labels):
                self.loads[index] = load.reserve(spec)
                self._labels.add(load.node, spec)
                self.is_used = True
                return True
            self._refused[kind] = index + 1
        return False


def _fits(spec: SandboxSpec, load: NodeLoad, labels: Labels) -> bool:
    return refusal(spec, load, None, {}, partial(labels.neighbour, spec)) is None
