"""Placement: filters reject nodes, scores rank the rest, and every choice can be explained.

A node's score does not depend on other nodes, so `Ranking` keeps them sorted, and a choice among 1,000 costs the same
as among ten. Rendezvous hashing ranks the nodes again for each sandbox, at about 0.2 us per node.
"""

from collections.abc import Callable, Hashable, Iterable, Iterator, Mapping
from functools import lru_cache
from hashlib import blake2b
from heapq import nlargest
from typing import NamedTuple

from superlearner.core.info import PlacementRow
from superlearner.core.reason_codes import PlacementCode
from superlearner.core.scheduling.node_loads import NodeLoad, Ranking, Shares, unmeasured
from superlearner.core.spec import SandboxSpec

#: The words for an acceptable node.
VERDICTS: Mapping[PlacementCode, str] = {
    "freest": "the freest",
    "highest_hash": "highest hash",
    "requested": "it was asked for",
    "outranked": "ranks {rank}",
}


class Placement(NamedTuple):
    """A choice, or a rejection, with its reasons: one row for each node, the best first."""

    #: The chosen node; None when every node was refused.
    node: str | None
    rows: tuple[PlacementRow, ...]

    @property
    def refusals(self) -> tuple[tuple[str, str], ...]:
        """Each node with why it was not chosen."""
        return tuple((row.node, row.reason) for row in self.rows if not row.chosen)


def place(
    spec: SandboxSpec,
    ranking: Ranking,
    *,
    node: str | None = None,
    avoid: Mapping[str, str] | None = None,
    neighbour: Callable[[str], str | None] = lambda _: None,
    among: int | None = None,
) -> Placement:
    """Choose a node for a sandbox.

    `node` is the only acceptable node; ``spec.node`` is left to the caller, who may have to fall back on another.
    `avoid` has the excluded nodes, with the reason. `neighbour` returns the id of a conflicting sandbox on a node, or
    None. With `among`, the rows end after that many acceptable nodes, or after `node`; the choice is the same.

    >>> ranking = Ranking(NodeLoad(n, 1000, used, cpu=0.5) for n, used in (("alpha", 500), ("beta", 900)))
    >>> choice = place(SandboxSpec("shop"), ranking)
    >>> choice.node
    'alpha'
    >>> choice.refusals
    (('beta', 'ranks 2; not measured, so counted as free: network'),)
    """
    by_hash = spec.placement == "uniform"
    fit: list[PlacementRow] = []
    refused: list[PlacementRow] = []
    if node is not None and among is not None:
        candidates: Iterable[NodeLoad] = ranking.only(node)
    else:
        candidates = _by_hash(spec, ranking) if by_hash else ranking
    for load in candidates:
        reason = refusal(spec, load, node, avoid or {}, neighbour)
        if reason is not None:
            refused.append(PlacementRow(load.node, None, None, None, 0.0, reason))
            continue
        rank = len(fit) + 1
        code = _code(spec, rank, node)
        verdict = VERDICTS[code].format(rank=rank)
        if by_hash:
            row = PlacementRow(
                load.node, None, None, None, weight(spec.id, load.node), verdict, rank == 1, code
            )
        else:
            shares = Shares.of(load)
            reason = "; ".join(filter(None, (verdict, unmeasured(load))))
            row = PlacementRow(load.node, *shares, shares.total, reason, rank == 1, code)
        fit.append(row)
        if rank == among:
            break
    refused.sort(key=lambda row: row.node)
    return Placement(fit[0].node if fit else None, (*fit, *refused))


class Domain(NamedTuple):
    """A node's failure domain: the nodes of one host, or of one batch job, tend to be lost together."""

    host: str = ""
    job: str = ""

    def distance(self, other: Domain) -> int:
        """Return 2 for another host, 1 for another job on the same host, and else 0."""
        return 2 if self.host != other.host else int(self.job != other.job)


def peers_for(
    sandbox: str,
    node: str | None,
    nodes: Iterable[str],
    copies: int,
    distance: Callable[[str], int] | None = None,
) -> tuple[str, ...]:
    """Return up to `copies` nodes other than `node` for the replicas of `sandbox`.

    The most distant come first. Ties are in rendezvous order, so a node that leaves affects only the sandboxes whose
    replicas it held.

    >>> peers_for("shop", "alpha", ["alpha", "beta", "gamma", "delta"], 2)
    ('delta', 'beta')
    >>> peers_for("shop", "alpha", ["alpha", "beta", "gamma", "delta"], 2, lambda name: name == "gamma")
    ('gamma', 'delta')
    """
    weights = _weights(sandbox, (name for name in nodes if name != node))
    if distance is None:
        return tuple(name for _weight, name in nlargest(copies, weights))
    return tuple(name for *_, name in nlargest(copies, ((distance(name), w, name) for w, name in weights)))


def weight(sandbox: str, node: str) -> float:
    """Return the rendezvous weight of a node for a sandbox, 0 to 1: the same in every process and at any time."""
    return next(_weights(sandbox, (node,)))[0] / 2**64


def _weights(sandbox: str, nodes: Iterable[str]) -> Iterator[tuple[int, str]]:
    # The hash of the pair is a product of the hashes of both, so that each name is digested only once.
    digest = _digest(sandbox)
    return (((digest ^ _digest(node)) * _FACTOR % 2**64, node) for node in nodes)


#: 2**64 divided by the golden ratio, made odd (Knuth, "The Art of Computer Programming", volume 3, 6.4).
_FACTOR = 0x9E37_79B9_7F4A_7C15


@lru_cache(maxsize=100_000)
def _digest(name: str) -> int:
    return int.from_bytes(blake2b(name.encode(), digest_size=8).digest())


def requirements(spec: SandboxSpec) -> Hashable:
    """Return a key that sandboxes share if they reserve the same, and `refusal` accepts the same nodes for them."""
    mappings = (spec.worker_resources or {}, spec.node_selector, spec.labels, spec.anti_affinity)
    workers = None if spec.workers is None else tuple(spec.workers)
    return spec.resources.memory, spec.resources.cpu, workers, *(tuple(one.items()) for one in mappings)


def refusal(
    spec: SandboxSpec,
    load: NodeLoad,
    node: str | None,
    avoid: Mapping[str, str],
    neighbour: Callable[[str], str | None],
) -> str | None:
    """Return why a node cannot take a sandbox, or None if it can; the options are those of `place`."""
    needed = spec.resources.memory_bytes
    if node is not None and load.node != node:
        return f"node {node!r} was asked for"
    if load.node in avoid:
        return avoid[load.node]
    if load.draining:
        return "it is being drained"
    if load.suspected:
        return "it is suspected: it has sent no heartbeat for a while"
    if spec.workers is not None and load.node not in spec.workers:
        return f"it is not one of the workers {', '.join(spec.workers)}"
    for resource, amount in (spec.worker_resources or {}).items():
        if (free := load.free(resource)) < amount:
            return f"it has {free:g} {resource} free, and {amount:g} is needed"
    for label, value in spec.node_selector.items():
        if load.labels.get(label) != value:
            has = f"its {label} is {load.labels[label]!r}" if label in load.labels else f"it has no {label}"
            return f"{has}, and {label}={value!r} is selected"
    if (other := neighbour(load.node)) is not None:
        return f"it carries {other!r}, and their labels keep the two apart"
    if needed and load.memory is not None and load.reserved_memory + needed > load.memory:
        left = max(0, load.memory - load.reserved_memory)
        return f"it needs {needed:,} bytes of memory and {left:,} of {load.memory:,} are not reserved"
    return None


def _by_hash(spec: SandboxSpec, ranking: Ranking) -> list[NodeLoad]:
    loads = {load.node: load for load in ranking}
    return [loads[name] for _weight, name in sorted(_weights(spec.id, loads), reverse=True)]


def _code(spec: SandboxSpec, rank: int, node: str | None) -> PlacementCode:
    if rank > 1:
        return "outranked"
    if node is not None:
        return "requested"
    return "highest_hash" if spec.placement == "uniform" else "freest"


def spare_hosts(checkpoints: int, most: int) -> int:
    """Return how many warm hosts a node keeps for failovers, given the number of sandboxes whose replicas it holds.

    By default a sandbox has two replicas, and fails over to one of them. Each host takes about 5 MB, hence `most`.

    >>> spare_hosts(checkpoints=5, most=12), spare_hosts(checkpoints=300, most=12)
    (3, 12)
    """
    return min(most, (checkpoints + 1) // 2)
