"""Cycles and topological orders of a directed graph, in nearly linear time and without recursion."""

from collections.abc import Iterator, Mapping, Sequence
from heapq import heapify, heappop, heappush
from typing import TypeVar

Label = TypeVar("Label")
#: For each node, counted from 0, the arcs that leave it: their targets and labels. No arc leads to its own node.
Graph = Sequence[Sequence[tuple[int, Label]]]

# The shortest cycle takes quadratic time in general. So the search of a component ends after this many steps for each
# of its arcs, and this many more, which is always enough for 300 arcs.
_STEPS_PER_ARC = 20
_EXTRA_STEPS = 100_000


def shortest_cycles[Label](graph: Graph[Label]) -> list[list[Label]]:
    """Return the labels along a shortest cycle of each strongly connected component that has one.

    In a large component without short cycles, it is the shortest that was found in linear time.

    >>> shortest_cycles([[(1, "a")], [(2, "b"), (0, "c")], [(0, "d")]])
    [['a', 'c']]
    """
    return [_shortest_cycle(component) for component in cyclic_components(graph)]


def cyclic_components[Label](graph: Graph[Label]) -> Iterator[dict[int, list[tuple[int, Label]]]]:
    """Yield each strongly connected component that has a cycle: its nodes in order, with the arcs between them."""
    for nodes in _components(graph):
        if len(nodes) > 1:
            yield {node: [arc for arc in graph[node] if arc[0] in nodes] for node in sorted(nodes)}


def topological_order[Label](graph: Graph[Label]) -> list[int]:
    """Return the nodes of an acyclic graph so that every arc leads forwards; if there is a choice, the lowest is next.

    >>> topological_order([[], [], [(0, "a")]])
    [1, 2, 0]
    """
    waits_for = [0] * len(graph)
    for arcs in graph:
        for target, _ in arcs:
            waits_for[target] += 1
    ready = [node for node, count in enumerate(waits_for) if count == 0]
    heapify(ready)
    order = []
    while ready:
        order.append(heappop(ready))
        for target, _ in graph[order[-1]]:
            waits_for[target] -= 1
            if waits_for[target] == 0:
                heappush(ready, target)
    return order


def _components[Label](graph: Graph[Label]) -> Iterator[set[int]]:
    """Yield the strongly connected components, by Kosaraju's algorithm."""
    sources: list[list[int]] = [[] for _ in graph]
    for node, arcs in enumerate(graph):
        for target, _ in arcs:
            sources[target].append(node)

    is_assigned = [False] * len(graph)
    for root in reversed(_postorder(graph)):
        component = set()
        pending = [root]
        while pending:
            node = pending.pop()
            if not is_assigned[node]:
                is_assigned[node] = True
                component.add(node)
                pending += sources[node]
        if component:
            yield component


def _postorder[Label](graph: Graph[Label]) -> list[int]:
    """Return the nodes in the order in which a depth-first search leaves them."""
    order = []
    is_visited = [False] * len(graph)
    for root in range(len(graph)):
        if is_visited[root]:
            continue
        is_visited[root] = True
        stack = [(root, iter(graph[root]))]
        while stack:
            for target, _ in stack[-1][1]:
                if not is_visited[target]:
                    is_visited[target] = True
                    stack.append((target, iter(graph[target])))
                    break
            else:
                order.append(stack.pop()[0])
    return order


def _shortest_cycle[Label](component: Mapping[int, Sequence[tuple[int, Label]]]) -> list[Label]:
    steps_left = _STEPS_PER_ARC * sum(map(len, component.values())) + _EXTRA_STEPS
    best: list[Label] = []
    for start in component:
        cycle, steps = _cycle_through(start, component, longest=len(best) - 1 if best else len(component))
        best = cycle or best
        steps_left -= steps
        if steps_left < 0:
            break
    return best


def _cycle_through[Label](
    start: int, component: Mapping[int, Sequence[tuple[int, Label]]], longest: int
) -> tuple[list[Label], int]:
    """Search breadth first. Return a cycle of at most `longest` arcs, or an empty list, and the steps taken."""
    reached_by: dict[int, tuple[int, Label]] = {}
    frontier = [start]
    steps = 0
    for _ in range(longest):
        following = []
        for node in frontier:
            steps += len(component[node])
            for target, label in component[node]:
                if target not in reached_by:
                    reached_by[target] = (node, label)
                    following.append(target)
        if start in reached_by:
            node, label = reached_by[start]
            labels = [label]
            while node != start:
                node, label = reached_by[node]
                labels.append(label)
            return labels[::-1], steps
        frontier = following
    return [], steps
