"""The cycles of dependencies that each isolation level forbids.

Read committed forbids cycles without a read-write edge, and serializability forbids all. Snapshot isolation allows
only those with two read-write edges in a row (Cerone and Gotsman, *Analysing Snapshot Isolation*, 2016).

Items that nobody read have an unknown order. Any topological order of the graph will do for them, except under
snapshot isolation, where two writers of a key must not overlap. There we search for an order.

The strongly connected components of the graph can run one after another, so each is judged on its own. They are
small in the histories of a correct store, which keeps that search short.
"""

from collections import defaultdict
from collections.abc import Hashable, Iterable, Iterator, Sequence
from itertools import groupby, pairwise
from typing import Literal

from superlearner.core.checking.cycles import Graph, cyclic_components, shortest_cycles, topological_order
from superlearner.core.checking.dependencies import (
    Cycle,
    Edge,
    edges_of,
    edges_of_own_appends,
    unread_appends,
)
from superlearner.core.checking.list_appends import ListAppends

Level = Literal["read committed", "snapshot isolation", "serializable"]

# The search for an order takes this many rounds, and more while they visit fewer than this many edges in all.
_ROUNDS = 20
_EXTRA_STEPS = 200_000


def forbidden_cycle(history: ListAppends, level: Level) -> Cycle | None:
    """Return a shortest cycle of the weakest level that is violated, up to this one; None if that is unknown."""
    components = _components(history)
    cycle = _least(one.cycle_of_writes() for one in components)
    if cycle or level == "read committed":
        return cycle
    if cycle := _least(one.cycle_of_snapshots() for one in components):
        return cycle
    found = [one.cycle_in_every_order() for one in components]
    if level == "serializable":
        return _least(found) or _least(one.any_cycle() for one in components)
    return _least(found) or (None if None in found else ())


def _components(history: ListAppends) -> list[_Component]:
    unread = unread_appends(history)
    graph: list[list[tuple[int, Edge]]] = [[] for _ in history.operations]
    for edge in edges_of(history, unread):
        graph[edge.earlier].append((edge.later, edge))

    unread_of: defaultdict[int, list[tuple[Hashable, Hashable]]] = defaultdict(list)
    for key, items in unread.items():
        for writer, item in items.items():
            unread_of[writer].append((key, item))
    # Each of these runs beside a read-write edge, so they join no components.
    own: defaultdict[int, list[Edge]] = defaultdict(list)
    for edge in edges_of_own_appends(history, unread):
        own[edge.earlier].append(edge)
    return [
        _Component(
            transactions=list(inside),
            edges=[edge for arcs in inside.values() for _, edge in arcs],
            own_appends=[edge for writer in inside for edge in own[writer] if edge.later in inside],
            unread=[(key, writer, item) for writer in inside for key, item in unread_of[writer]],
        )
        for inside in cyclic_components(graph)
    ]


class _Component:
    """Transactions that all depend on one another, with the edges between them and their unread appends."""

    def __init__(
        self,
        transactions: Sequence[int],
        edges: Sequence[Edge],
        own_appends: Sequence[Edge],
        unread: Iterable[tuple[Hashable, int, Hashable]],
    ) -> None:
        #: Transaction -> its node in the graphs.
        self._nodes = {transaction: node for node, transaction in enumerate(transactions)}
        self._edges = edges
        #: The edges that hold only from snapshot isolation on.
        self._own_appends = own_appends
        self._unread: defaultdict[Hashable, dict[int, Hashable]] = defaultdict(dict)
        for key, writer, item in unread:
            self._unread[key][writer] = item

    def cycle_of_writes(self) -> Cycle:
        """Find a cycle without a read-write edge."""
        return _shortest(self._graph(edge for edge in self._edges if edge.kind != "read-write"))

    def cycle_of_snapshots(self) -> Cycle:
        """Find a cycle without two read-write edges in a row."""
        return _shortest(self._snapshot_graph())

    def any_cycle(self) -> Cycle:
        """Find a cycle of any kind."""
        return _shortest(self._graph(self._edges))

    def _graph(self, edges: Iterable[Edge]) -> Graph[Edge]:
        graph: list[list[tuple[int, Edge]]] = [[] for _ in self._nodes]
        for edge in edges:
            graph[self._nodes[edge.earlier]].append((self._nodes[edge.later], edge))
        return graph

    def _snapshot_graph(self, assumed: Iterable[Edge] = ()) -> Graph[Edge]:
        """Return a graph whose paths never have two read-write edges in a row.

        Node n becomes two: 2n for the transaction's snapshot, and 2n + 1 for its commit.
        """
        graph: list[list[tuple[int, Edge]]] = [[] for _ in range(2 * len(self._nodes))]
        for edge in (*self._edges, *self._own_appends, *assumed):
            earlier = 2 * self._nodes[edge.earlier]
            later = 2 * self._nodes[edge.later]
            if edge.kind == "read-write":
                graph[earlier].append((later + 1, edge))
            else:
                graph[earlier].append((later, edge))
                graph[earlier + 1].append((later, edge))
        return graph

    # -- The order of unread appends

    def cycle_in_every_order(self) -> Cycle | None:
        """Search for an order of the unread appends that snapshot isolation allows.

        If there is none, return the cycle at the deepest dead end. Return None if the search takes too long.
        """
        if all(len(unread) <= 1 for unread in self._unread.values()):
            return ()
        deepest: tuple[int, Cycle] = (-1, ())
        pending: list[list[Edge]] = [[]]
        for _ in range(_ROUNDS + _EXTRA_STEPS // len(self._edges)):
            decided = pending.pop()
            graph = self._snapshot_graph(decided)
            if cycle := _shortest(graph):
                deepest = max(deepest, (len(decided), cycle), key=lambda dead_end: dead_end[0])
            elif cycles := shortest_cycles(self._snapshot_graph([*decided, *self._likely_order(graph)])):
                pending += ([*decided, *edges] for edges in self._alternatives(cycles, set(decided)))
            else:
                return ()
            if not pending:
                return deepest[1]
        return None

    def _likely_order(self, graph: Graph[Edge]) -> Iterator[Edge]:
        """Order the unread appends of each key as the graph demands, and otherwise by the times of the replies."""
        place = {node // 2: index for index, node in enumerate(topological_order(graph))}  # of its later node
        for key, unread in self._unread.items():
            for earlier, later in pairwise(sorted(unread, key=lambda writer: place[self._nodes[writer]])):
                yield self._assumed(earlier, later, key)

    def _alternatives(self, cycles: Sequence[Cycle], decided: set[Edge]) -> list[list[Edge]]:
        """Return the decisions to try next, given the cycles that the likely order has made."""
        guesses = [[edge for edge in self._assumptions(cycle) if edge not in decided] for cycle in cycles]
        # A cycle with a single guess refutes it. All of those are reversed in one round.
        if refuted := [edges[0] for edges in guesses if len(edges) == 1]:
            return [[self._assumed(edge.later, edge.earlier, edge.key) for edge in refuted]]
        edge = guesses[0][0]
        return [[edge], [self._assumed(edge.later, edge.earlier, edge.key)]]

    def _assumptions(self, cycle: Cycle) -> Iterator[Edge]:
        """Yield the assumed edges of a cycle; consecutive ones of the same key count as one."""
        known = next(index for index, edge in enumerate(cycle) if not edge.is_assumed)
        turned = [*cycle[known:], *cycle[:known]]  # so that its two ends split no run
        for (is_assumed, key), run in groupby(turned, key=lambda edge: (edge.is_assumed, edge.key)):
            if is_assumed:
                edges = list(run)
                yield self._assumed(edges[0].earlier, edges[-1].later, key)

    def _assumed(self, earlier: int, later: int, key: Hashable) -> Edge:
        unread = self._unread[key]
        return Edge(earlier, later, "write-write", key, unread[earlier], unread[later], is_assumed=True)


def _shortest(graph: Graph[Edge]) -> Cycle:
    return _least(shortest_cycles(graph))


def _least(cycles: Iterable[Cycle | None]) -> Cycle:
    return min(filter(None, cycles), key=len, default=())
