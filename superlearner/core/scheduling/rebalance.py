"""Plan migrations that even out the load on the nodes, for review before they are applied."""

from __future__ import annotations

from collections.abc import Iterable
from functools import partial
from typing import TYPE_CHECKING, NamedTuple

from superlearner.core.control.labels import Labels
from superlearner.core.scheduling.node_loads import NodeLoad, Ranking
from superlearner.core.scheduling.placement import place
from superlearner.core.spec import SandboxSpec

if TYPE_CHECKING:
    from superlearner.core.control.records import SandboxRecord

#: The minimum fraction of the fullest node that a migration must free to be worth its pause.
MIN_GAIN = 0.02


class Suggestion(NamedTuple):
    """One migration of a plan."""

    sandbox: str
    source: str
    target: str
    reason: str


def pressure(load: NodeLoad) -> float:
    """Return the reserved fraction of a node's memory or CPUs, whichever is higher."""
    memory = load.reserved_memory / load.memory if load.memory else 0.0
    return max(memory, load.reserved_cpu / load.cpus)


def plan(records: Iterable[SandboxRecord], loads: Iterable[NodeLoad]) -> list[Suggestion]:
    """Return migrations from the fullest node to the emptiest, in order, until none is worthwhile.

    Only running sandboxes migrate, each at most once, and only where placement allows.

    >>> from superlearner.core.control.records import SandboxRecord
    >>> loads = [NodeLoad("alpha", reserved_cpu=0.2, sandboxes=2), NodeLoad("beta")]
    >>> spec = SandboxSpec("shop")
    >>> plan([SandboxRecord("shop", spec, "running", "alpha", "tcp://a", 1)], loads)[0][:3]
    ('shop', 'alpha', 'beta')
    """
    nodes = {load.node: load for load in loads}
    hosted: dict[str, dict[str, SandboxSpec]] = {name: {} for name in nodes}
    labels = Labels()
    for record in records:
        if record.node is not None:
            labels.add(record.node, record.spec)
        if record.status == "running" and record.node in hosted:
            hosted[record.node][record.id] = record.spec
    moves: list[Suggestion] = []
    while (move := _best(nodes, hosted, labels)) is not None:
        moves.append(move)
        spec = hosted[move.source].pop(move.sandbox)
        nodes[move.source] = nodes[move.source].release(spec, fresh=False)
        nodes[move.target] = nodes[move.target].reserve(spec)
        labels.remove(move.source, spec)
        labels.add(move.target, spec)
    return moves


def _best(
    nodes: dict[str, NodeLoad], hosted: dict[str, dict[str, SandboxSpec]], labels: Labels
) -> Suggestion | None:
    """Return the migration that leaves its two nodes least full, if any is worthwhile."""
    best: tuple[float, Suggestion] | None = None
    for source in sorted(nodes.values(), key=pressure, reverse=True)[:1]:
        before = pressure(source)
        for sandbox, spec in sorted(hosted[source.node].items()):
            for target in sorted(nodes.values(), key=lambda load: (pressure(load), load.node)):
                neighbour = partial(labels.neighbour, spec)
                only = Ranking([target])
                if target.node == source.node or place(spec, only, neighbour=neighbour).node is None:
                    continue
                after = max(pressure(source.release(spec, fresh=False)), pressure(target.reserve(spec)))
                if before - after >= MIN_GAIN and (best is None or after < best[0]):
                    reason = f"{source.node} is {before:.0%} full and {target.node} {pressure(target):.0%}"
                    best = (after, Suggestion(sandbox, source.node, target.node, reason))
                break
    return None if best is None else best[1]
