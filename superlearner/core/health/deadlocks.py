"""Deadlocks: cycles in the *wait-for graph*, whose edges lead from a running method to those that must return first.

Hosts report at different times, so one sample may show a cycle whose waits never overlapped. A deadlock is therefore
named only when every member has reported the same waits again, after the whole cycle was first seen.
"""

from collections.abc import Iterator, Mapping, Sequence
from itertools import pairwise
from typing import NamedTuple

from superlearner.core.health.alerts import Condition, Subject

_ADVICE = (
    "The calls keep waiting. To end them, cancel them and restart one of these actors; that undoes its own changes, "
    "but its call may still run. If it is in a stored call or timer, pass skip_call=True. To avoid the cycle, "
    "do not wait for one of its calls: between durable actors, "
    "use sl.call_later(0, other.method, ...)."
)


class Call(NamedTuple):
    """A call of a method, or the read of an attribute."""

    actor: str
    name: str
    ticket: str


class WaitingMethod(NamedTuple):
    """A running method, timer or hook that cannot return before all its `calls` have replies."""

    name: str
    #: Of the call that it is running for, if any.
    ticket: str
    calls: Sequence[Call]
    #: The tickets of the calls that wait for its thread, or for its entity.
    blocks: Sequence[str] = ()


class Waits(NamedTuple):
    """The waiting methods of one actor."""

    #: Differs between any two reports of a host.
    at: float
    methods: Sequence[WaitingMethod]
    #: Whether the actor can begin no call until one of them returns.
    is_full: bool = True


class Step(NamedTuple):
    """One edge of a cycle: a method of `actor` waits for a call, which is queued or running."""

    actor: str
    method: str
    call: Call
    is_queued: bool


Cycle = tuple[Step, ...]
#: An actor, and a position in its `Waits.methods`.
_Vertex = tuple[str, int]


def find_cycles(waits: Mapping[str, Waits]) -> dict[Cycle, set[str]]:
    """Return the cycles among the waits of all actors, each with the actors that are stuck in it or behind it."""
    edges = _stuck_edges(waits)
    cycles: dict[Cycle, set[str]] = {}
    leads_to: dict[_Vertex, set[str]] = {}
    for start in sorted(edges):
        path: dict[_Vertex, Step] = {}
        vertex = start
        while vertex not in path and vertex not in leads_to:
            step, following = edges[vertex]
            path[vertex] = step
            vertex = following
        if vertex in path:
            steps = list(path.values())[list(path).index(vertex) :]
            first = steps.index(min(steps))
            leads_to[vertex] = cycles.setdefault((*steps[first:], *steps[:first]), set())
        leads_to[vertex].update(actor for actor, _ in path)
        leads_to.update(dict.fromkeys(path, leads_to[vertex]))
    return cycles


def _stuck_edges(waits: Mapping[str, Waits]) -> dict[_Vertex, tuple[Step, _Vertex]]:
    """Return one edge for each method that can never return, by removing the others until none is left."""
    needs = {
        (actor, position): list(_needs(actor, method, waits))
        for actor, report in waits.items()
        for position, method in enumerate(report.methods)
    }
    dependants: dict[_Vertex, list[_Vertex]] = {vertex: [] for vertex in needs}
    for vertex, edges in needs.items():
        for _, blockers in edges:
            for blocker in blockers:
                dependants[blocker].append(vertex)

    free = [vertex for vertex, edges in needs.items() if not edges]
    while free:
        returned = free.pop()
        for vertex in filter(needs.__getitem__, dependants[returned]):
            needs[vertex] = [(step, blockers) for step, blockers in needs[vertex] if returned not in blockers]
            if not needs[vertex]:
                free.append(vertex)
    return {vertex: (step, min(blockers)) for vertex in needs for step, blockers in needs[vertex][:1]}


def _needs(
    actor: str, method: WaitingMethod, waits: Mapping[str, Waits]
) -> Iterator[tuple[Step, set[_Vertex]]]:
    """Yield each call of a method that waiting methods hold up, with those of which any one must return first."""
    for call in method.calls:
        if (receiver := waits.get(call.actor)) is None:
            continue
        others = {(call.actor, position): other for position, other in enumerate(receiver.methods)}
        running = {vertex for vertex, other in others.items() if other.ticket == call.ticket}
        in_thread = {vertex for vertex, other in others.items() if call.ticket in other.blocks}
        if blockers := running or in_thread or set(others if receiver.is_full else ()):
            yield Step(actor, method.name, call, is_queued=not running), blockers


def describe(cycle: Cycle) -> str:
    """Return a cycle in words.

    >>> ann = Step("ann", "pay", Call("bob", "deposit", "1"), is_queued=True)
    >>> bob = Step("bob", "pay", Call("ann", "deposit", "2"), is_queued=True)
    >>> describe((ann, bob))
    'ann.pay waits for bob.deposit, which is queued behind bob.pay, which waits for ann'
    >>> describe((Step("carts-0-of-1", "carts[7].pay", Call("carts-0-of-1", "carts[7].add", "3"), True),))
    'carts[7].pay waits for carts[7]'
    """
    clauses = []
    for step, following in pairwise(cycle):
        clauses.append(f"waits for {_in_full(step.call.actor, step.call.name)}")
        if step.is_queued:
            clauses.append(f"is queued behind {_in_full(following.actor, following.method)}")
    first = _in_full(cycle[0].actor, cycle[0].method)
    clauses.append(f"waits for {first.rpartition('.')[0]}")
    return f"{first} {', which '.join(clauses)}"


def _in_full(actor: str, name: str) -> str:
    """Return a method after its actor; the name of an entity's method begins with the entity already."""
    return name if "[" in name else f"{actor}.{name}"


def summary(cycle: str) -> str:
    """Return the text of the alert and the warnings about a cycle in words."""
    return f"Deadlock: {cycle}. {_ADVICE}"


class Deadlocks:
    """Follows the waits of a cluster's actors from sample to sample."""

    def __init__(self) -> None:
        #: For each cycle, the `Waits.at` of its members when it was first seen.
        self._first_seen: dict[Cycle, dict[str, float]] = {}
        #: The confirmed cycle that each actor is stuck in or behind.
        self.stuck: dict[str, Cycle] = {}

    def judge(self, waits: Mapping[str, Waits]) -> None:
        """Update `stuck`, given the newest report of every actor that has waiting methods."""
        cycles = find_cycles(waits)
        self._first_seen = {
            cycle: self._first_seen.get(cycle) or {step.actor: waits[step.actor].at for step in cycle}
            for cycle in cycles
        }
        self.stuck = {
            actor: cycle
            for cycle, actors in cycles.items()
            if all(waits[member].at != at for member, at in self._first_seen[cycle].items())
            for actor in sorted(actors)
        }

    def conditions(self) -> list[Condition]:
        """Return a condition for each actor that comes first in a confirmed cycle."""
        cycles = {cycle[0].actor: cycle for cycle in self.stuck.values()}
        return [
            Condition(
                Subject("deadlock", sandbox=first),
                "critical",
                summary(describe(cycle)),
                actors=tuple(sorted(actor for actor, its in self.stuck.items() if its[0].actor == first)),
                cycle=describe(cycle),
            )
            for first, cycle in cycles.items()
        ]
