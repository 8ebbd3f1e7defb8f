"""The live nodes: their load, where a sandbox fits, and whether they form a quorum."""

from collections import Counter
from collections.abc import Iterable, Mapping
from dataclasses import replace
from functools import partial

from superlearner.core.control.instructions import Addresses
from superlearner.core.control.labels import Labels
from superlearner.core.control.records import ControlPolicy, NodeRecord
from superlearner.core.scheduling.node_loads import Ranking
from superlearner.core.scheduling.placement import Domain, Placement, place
from superlearner.core.scheduling.quorum import can_decide
from superlearner.core.spec import SandboxSpec
from superlearner.errors import NoQuorum, UnknownNode, no_such_node

#: How many nodes a placement compares, and how many scores an event shows.
ROWS = 10


class Nodes:
    """The records of the nodes, and the indexes that placement and the quorum need."""

    def __init__(self, policy: ControlPolicy) -> None:
        self._policy = policy
        #: The live nodes by name; only `put` and `remove` change them.
        self.records: dict[str, NodeRecord] = {}
        #: Every node that belongs to the cluster, alive or not: a quorum is more than half of them.
        self.members: dict[str, None] = {}
        self.ranking = Ranking()
        #: The number of live nodes in each failure domain.
        self._domains: Counter[Domain] = Counter()
        #: The live nodes that have been silent for half of their lease.
        self.suspected: set[str] = set()
        #: Nodes that have changed since `ControlState.take_changes`.
        self.changed: set[str] = set()
        self.labels = Labels()
        #: Whether resources were released since the last reset, so that a lost sandbox may now fit.
        self.freed = False
        #: Node -> the start time of its last worker process that is known to have exited.
        self._last_exited: dict[str, float] = {}

    # -- Records --

    def put(self, node: NodeRecord) -> None:
        """Add a node, or replace its record."""
        if node.name not in self.records:
            self._domains[node.domain] += 1
        self.records[node.name] = node
        self.changed.add(node.name)
        self.ranking.put(node.load)
        if node.suspected:
            self.suspected.add(node.name)
        else:
            self.suspected.discard(node.name)

    def remove(self, name: str) -> None:
        """Remove a node that is lost; it stays a member of the cluster."""
        self._domains -= Counter([self.records.pop(name).domain])
        self.changed.add(name)
        self.ranking.remove(name)
        self.suspected.discard(name)

    def forget(self, name: str) -> None:
        """Remove a lost node from the members."""
        del self.members[name]
        self.changed.add(name)
        self._last_exited.pop(name, None)

    def addresses(self, names: Iterable[str]) -> Addresses:
        """Return the live nodes among `names`, with their addresses."""
        return tuple((name, self.records[name].address) for name in names if name in self.records)

    def distance(self, one: str, other: str) -> int:
        """Return the distance between the failure domains of two live nodes."""
        return self.records[one].domain.distance(self.records[other].domain)

    @property
    def spread(self) -> int:
        """The greatest distance between live nodes. As domains nest, every node has another that far away."""
        first = next(iter(self._domains), Domain())
        return max(map(first.distance, self._domains), default=0)

    def unknown(self, name: str) -> UnknownNode:
        """Return the error for a node that is down or does not exist."""
        return no_such_node(name, self.records, known=name in self.members)

    # -- Exited worker processes --

    def process_exited(self, node: NodeRecord) -> None:
        """Record that a node's worker process has exited."""
        if node.began is not None:
            self._last_exited[node.name] = node.began

    def has_exited(self, name: str, began: float | None) -> bool:
        """Return whether a worker process was seen to exit, or was replaced by a later one.

        Its messages are delayed ones. Taking one for the node's return would replace the live process, and fail over
        sandboxes that may still serve requests.
        """
        if began is None:
            return False
        known = self.records.get(name)
        replaced = known is not None and known.began is not None and began < known.began
        return replaced or self._last_exited.get(name) == began

    # -- Quorum --

    @property
    def reach(self) -> tuple[int, int]:
        """The numbers of reachable members and of all members."""
        return len(self.records) - len(self.suspected), len(self.members)

    @property
    def no_quorum(self) -> NoQuorum | None:
        """The error for requests while half of the members or more are unreachable; None with a quorum."""
        alive, known = self.reach
        if self._policy.partition == "availability" or can_decide(alive, known):
            return None
        return NoQuorum(alive, known)

    # -- Placement --

    def place(
        self,
        spec: SandboxSpec,
        node: str | None = None,
        avoid: Mapping[str, str] | None = None,
        among: int | None = ROWS,
    ) -> Placement:
        """Choose a node for a sandbox, by load and labels."""
        neighbour = partial(self.labels.neighbour, spec)
        return place(spec, self.ranking, node=node, avoid=avoid, neighbour=neighbour, among=among)

    def reserve(self, name: str, spec: SandboxSpec) -> None:
        """Reserve what a sandbox needs on a node."""
        record = self.records[name]
        self.labels.add(name, spec)
        self.put(replace(record, load=record.load.reserve(spec)))

    def release(self, name: str, spec: SandboxSpec, placed_at: float) -> None:
        """Release what was reserved at `placed_at`; the node may be lost."""
        excluded_others = self.labels.remove(name, spec)
        record = self.records.get(name)
        if record is not None:
            fresh = record.sampled_at is None or placed_at > record.sampled_at
            self.put(replace(record, load=record.load.release(spec, fresh=fresh)))
            scarce = spec.resources.memory is not None or bool(spec.worker_resources)
            self.freed = self.freed or excluded_others or scarce
