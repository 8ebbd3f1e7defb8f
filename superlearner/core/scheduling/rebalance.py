"""Plan migrations that even out the load on the nodes, for review before they are applied.

A sandbox migrates if its target is then less full than its source was, in the resources that this sandbox reserves.
That compares nodes only with each other, so it holds for machines of any size. Each migration lowers the highest share
that it changes, so planning ends; and it ends only when no sandbox can migrate, so a second plan is empty.

What a sandbox keeps using beyond its reservation counts as reserved. As that is a measurement, there is a plan only if
some migration is worthwhile even if it overstates. The plan then takes it at face value, which leaves a margin
for noise.
"""

from __future__ import annotations

import math
from bisect import bisect_left, insort
from collections import defaultdict
from collections.abc import Collection, Generator, Hashable, Iterable, Iterator, Mapping
from dataclasses import replace
from functools import partial
from heapq import heapify, heappop, heappush
from itertools import islice
from typing import TYPE_CHECKING, NamedTuple

from superlearner.core.control.labels import Labels
from superlearner.core.scheduling.node_loads import NodeLoad
from superlearner.core.scheduling.placement import refusal, requirements
from superlearner.core.scheduling.usage import Usage, counted
from superlearner.core.spec import SandboxSpec

if TYPE_CHECKING:
    from superlearner.core.control.records import SandboxRecord

#: The fraction of the sandbox's own share that a migration must gain to be worth its pause.
MIN_GAIN = 0.1
#: The fraction of a node's measured excess that may be noise.
NOISE = 0.3
#: Differences between shares up to this are rounding errors.
_ROUNDING = 1e-12


class Suggestion(NamedTuple):
    """One migration of a plan."""

    sandbox: str
    source: str
    target: str
    reason: str


class _Gauge(NamedTuple):
    """The resources by which nodes are compared; with neither, by their sandboxes per core."""

    memory: bool
    cpu: bool

    @classmethod
    def of(cls, spec: SandboxSpec) -> _Gauge:
        return cls(bool(spec.resources.memory), bool(spec.resources.cpu))

    @property
    def parts(self) -> tuple[_Gauge, ...]:
        """A gauge for each of its resources."""
        return (_Gauge(memory=True, cpu=False), _Gauge(memory=False, cpu=True)) if all(self) else (self,)

    def level(self, load: NodeLoad) -> float:
        """Return how full a node is."""
        return self._share(load, load.reserved_memory, load.reserved_cpu, load.sandboxes)

    def level_with(self, load: NodeLoad, spec: SandboxSpec) -> float:
        """Return how full a node would be with one more sandbox."""
        memory = load.reserved_memory + (spec.resources.memory_bytes or 0)
        return self._share(load, memory, load.reserved_cpu + spec.resources.cpu, load.sandboxes + 1)

    def size(self, load: NodeLoad, spec: SandboxSpec) -> float:
        """Return the share of a node that one sandbox takes."""
        return self._share(load, spec.resources.memory_bytes or 0, spec.resources.cpu, 1)

    def _share(self, load: NodeLoad, memory: int, cpu: float, sandboxes: int) -> float:
        if not any(self):
            return sandboxes / load.cpus
        memory_share = memory / load.memory if self.memory and load.memory else 0.0
        return max(memory_share, cpu / load.cpus if self.cpu else 0.0)

    def compare(self, source: NodeLoad, target: NodeLoad) -> str:
        """Return the reason for a migration."""
        if not any(self):
            return f"{source.node} has {source.sandboxes} sandboxes and {target.node} {target.sandboxes}"
        return f"{source.node} is {_percent(self.level(source))} full and {target.node} {_percent(self.level(target))}"


def _percent(share: float) -> str:
    """Format a share, with decimals for the small ones of a large machine.

    >>> [_percent(share) for share in (0.0, 0.0031, 0.05, 1.5)]
    ['0%', '0.31%', '5%', '150%']
    """
    return f"{share:.0%}" if share >= 1 else f"{float(f'{100 * round(share, 6):.2g}'):g}%"


def pressure(load: NodeLoad) -> float:
    """Return the reserved fraction of a node's memory or CPUs, whichever is higher."""
    return _Gauge(memory=True, cpu=True).level(load)


class _Layout:
    """Where the sandboxes would be after some migrations."""

    def __init__(
        self, records: Iterable[SandboxRecord], loads: Iterable[NodeLoad], usage: Mapping[str, Usage]
    ) -> None:
        self.loads = {load.node: load for load in loads}
        self._reserved = dict(self.loads)
        self.moves: list[Suggestion] = []
        #: The sandboxes that may migrate, and their nodes.
        self.specs: dict[str, SandboxSpec] = {}
        self.nodes: dict[str, str] = {}
        self._labels = Labels()
        for record in records:
            if record.node is not None:
                self._labels.add(record.node, record.spec)
            if record.status == "running" and record.node in self.loads:
                self.specs[record.id] = self._counted(record.spec, record.node, usage.get(record.id))
                self.nodes[record.id] = record.node
        self._measured = dict(self.loads)

    def _counted(self, spec: SandboxSpec, node: str, used: Usage | None) -> SandboxSpec:
        """Return the spec with what its sandbox uses beyond its reservation, and add that to its node's load."""
        if used is None or (resources := counted(spec.resources, used)) == spec.resources:
            return spec
        load = self.loads[node]
        memory = (resources.memory_bytes or 0) - (spec.resources.memory_bytes or 0)
        cpu = resources.cpu - spec.resources.cpu
        self.loads[node] = replace(
            load, reserved_memory=load.reserved_memory + memory, reserved_cpu=load.reserved_cpu + cpu
        )
        return replace(spec, resources=resources)

    @property
    def has_excess(self) -> bool:
        """Whether any measurement counts."""
        return self._measured != self._reserved

    def excess(self, gauge: _Gauge, node: str) -> float:
        """Return how much of a node's level was measured, before any migration."""
        return gauge.level(self._measured[node]) - gauge.level(self._reserved[node])

    def accepts(self, node: str, spec: SandboxSpec) -> bool:
        return refusal(spec, self.loads[node], None, {}, partial(self._labels.neighbour, spec)) is None

    def move(self, spec: SandboxSpec, target: str) -> None:
        source = self.nodes[spec.id]
        reason = _Gauge.of(spec).compare(self.loads[source], self.loads[target])
        self.moves.append(Suggestion(spec.id, source, target, reason))
        self.nodes[spec.id] = target
        self.loads[source] = self.loads[source].release(spec, fresh=False)
        self.loads[target] = self.loads[target].reserve(spec)
        self._labels.remove(source, spec)
        self._labels.add(target, spec)


class _Emptiest:
    """The nodes in the order of one resource, so that a search skips those that are too full."""

    def __init__(self, gauge: _Gauge, loads: Collection[NodeLoad]) -> None:
        self._gauge = gauge
        self.order = sorted((gauge.level(load), load.node) for load in loads)
        self._largest = max(loads, key=lambda load: (load.memory or math.inf) if gauge.memory else load.cpus)

    def reach(self, spec: SandboxSpec, limit: float) -> tuple[int, float]:
        """Return how many nodes may stay below `limit` with one more sandbox, and the room on the first."""
        highest = limit - self._gauge.size(self._largest, spec)
        lowest, _ = self.order[0]
        return bisect_left(self.order, (highest, "")), highest - lowest

    def update(self, before: NodeLoad, after: NodeLoad) -> None:
        del self.order[bisect_left(self.order, (self._gauge.level(before), before.node))]
        insort(self.order, (self._gauge.level(after), after.node))


class _Sweep:
    """Offers each sandbox of one gauge a migration: always the largest that is left on the fullest node."""

    def __init__(self, layout: _Layout, gauge: _Gauge, noise: float) -> None:
        self._layout = layout
        self._noise = noise
        self._gauge = gauge
        self._emptiest = [_Emptiest(part, layout.loads.values()) for part in gauge.parts]
        #: By requirements: the level below which no node had room, so that equal sandboxes skip the search.
        self._no_room: defaultdict[Hashable, float] = defaultdict(float)

    def run(self, specs: Iterable[SandboxSpec]) -> Iterator[None]:
        """Add the migrations to the layout, and yield after each step."""
        layout = self._layout
        largest: defaultdict[str, list[tuple[float, str]]] = defaultdict(list)
        for spec in specs:
            node = layout.nodes[spec.id]
            heappush(largest[node], (-self._gauge.size(layout.loads[node], spec), spec.id))
            yield
        fullest = [(-self._level(node), node) for node in largest]
        heapify(fullest)
        while fullest:
            _, source = heappop(fullest)
            _, id = heappop(largest[source])
            target = yield from self._find_target(layout.specs[id], layout.loads[source])
            if target is not None:
                self._move(layout.specs[id], source, target)
            if largest[source]:
                heappush(fullest, (-self._level(source), source))
            yield

    def _find_target(self, spec: SandboxSpec, source: NodeLoad) -> Generator[None, None, str | None]:
        """Return the emptiest node to which a migration is allowed and worthwhile."""
        limit = self._gauge.level(source) - MIN_GAIN * self._gauge.size(source, spec) - _ROUNDING
        limit -= self._noise * self._layout.excess(self._gauge, source.node)
        needs = requirements(spec)
        if limit <= self._no_room[needs]:
            return None
        scarcest = min(self._emptiest, key=lambda nodes: nodes.reach(spec, limit))
        count, _ = scarcest.reach(spec, limit)
        for _, node in islice(scarcest.order, count):
            worthwhile = self._gauge.level_with(self._layout.loads[node], spec) < limit
            if worthwhile and self._layout.accepts(node, spec):
                return node
            yield
        self._no_room[needs] = limit  # a migration may outdate this, but then another sweep follows
        return None

    def _move(self, spec: SandboxSpec, source: str, target: str) -> None:
        loads = self._layout.loads
        changing = loads[source], loads[target]
        self._layout.move(spec, target)
        for nodes in self._emptiest:
            for before in changing:
                nodes.update(before, loads[before.node])

    def _level(self, node: str) -> float:
        return self._gauge.level(self._layout.loads[node])


def planning(
    records: Iterable[SandboxRecord], loads: Iterable[NodeLoad], usage: Mapping[str, Usage] | None = None
) -> Iterator[Suggestion | None]:
    """Yield None after each short step of the work, so that the caller can pause; then yield the migrations."""
    # Lists, because the cluster may change during a pause.
    initial = partial(_Layout, list(records), list(loads), usage or {})
    layout = initial()
    if layout.has_excess:
        yield from _balance(layout, NOISE)
        if not layout.moves:
            return
        layout = initial()
    yield from _balance(layout, 0)
    yield from _without_detours(layout, initial())


def _balance(layout: _Layout, noise: float) -> Iterator[None]:
    """Add migrations to a layout until none is worthwhile, and yield after each step."""
    by_gauge: defaultdict[_Gauge, list[SandboxSpec]] = defaultdict(list)
    for spec in layout.specs.values():
        by_gauge[_Gauge.of(spec)].append(spec)
        yield None
    planned = None
    while planned != len(layout.moves):
        planned = len(layout.moves)
        for gauge in sorted(by_gauge, reverse=True):
            yield from _Sweep(layout, gauge, noise).run(by_gauge[gauge])


def _without_detours(final: _Layout, layout: _Layout) -> Iterator[Suggestion | None]:
    """Yield migrations that take each sandbox straight to its final node, unless one needs a detour to make room."""
    waiting = [
        id
        for id in dict.fromkeys(move.sandbox for move in final.moves)
        if layout.nodes[id] != final.nodes[id]
    ]
    while waiting:
        blocked = []
        for id in waiting:
            if layout.accepts(final.nodes[id], layout.specs[id]):
                layout.move(layout.specs[id], final.nodes[id])
            else:
                blocked.append(id)
            yield None
        if blocked == waiting:
            yield from final.moves
            return
        waiting = blocked
    yield from layout.moves


def plan(
    records: Iterable[SandboxRecord], loads: Iterable[NodeLoad], usage: Mapping[str, Usage] | None = None
) -> list[Suggestion]:
    """Return migrations from fuller nodes to emptier ones, in order, until none is worthwhile.

    Only running sandboxes migrate, and only where placement allows.

    >>> from superlearner.core.control.records import SandboxRecord
    >>> loads = [NodeLoad("alpha", reserved_cpu=0.2, sandboxes=2), NodeLoad("beta")]
    >>> spec = SandboxSpec("shop")
    >>> plan([SandboxRecord("shop", spec, "running", "alpha", "tcp://a", 1)], loads)[0][:3]
    ('shop', 'alpha', 'beta')
    """
    return [move for move in planning(records, loads, usage) if move is not None]
