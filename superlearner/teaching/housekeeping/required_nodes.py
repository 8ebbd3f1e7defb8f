"""Starts the missing nodes that lessons need, and reports any other differences."""

from collections.abc import Iterable
from contextlib import suppress
from typing import Any

from superlearner.cluster.wire.names import node_names
from superlearner.errors import SuperlearnerError
from superlearner.teaching.grading.recorder import poll_until

#: The nodes of a default local cluster.
NODES = tuple(node_names(3))
#: Seconds that a node has to recover from a fault.
RETURN_TIMEOUT = 10.0


def restore_nodes(cluster: Any) -> str | None:
    """Start the nodes that a lesson needs and `cluster` lacks, and wait until all are up.

    Return how the nodes still differ from the lesson's, and what to do about that; None where they do not.
    """
    known = {node.name for node in cluster.nodes()}
    for name in NODES:
        if name not in known:
            # This fails if another notebook has just added it, or if the cluster cannot add nodes.
            with suppress(SuperlearnerError):
                cluster.add_node(name)
    status = poll_until(
        cluster,
        lambda: {node.name: node.status for node in cluster.nodes()},
        lambda status: all(status.get(name, "up") == "up" for name in NODES),
        RETURN_TIMEOUT,
    )
    up = [name for name in status if status[name] == "up"]
    return difference(up, known | set(up))


def difference(up: Iterable[str], known: Iterable[str]) -> str | None:
    """Describe the nodes that are missing, down or superfluous, and what to do about them.

    >>> difference(NODES, NODES)
    >>> difference(["alpha", "gamma"], ["alpha", "gamma"])
    'The lesson needs the nodes alpha, beta, gamma. Missing: beta. Start it the same way as the other nodes.'
    >>> difference([*NODES, "delta"], [*NODES, "delta"])
    'The lesson expects only the nodes alpha, beta, gamma. To stop the others: cluster.drain("delta")'
    """
    up = list(up)
    known = list(known)
    needed = ", ".join(NODES)
    missing = [name for name in NODES if name not in known]
    down = [name for name in NODES if name in known and name not in up]
    if missing:
        return (
            f"The lesson needs the nodes {needed}. Missing: {', '.join(missing)}. "
            "Start it the same way as the other nodes."
        )
    if down:
        return (
            f"The lesson needs the nodes {needed}. Not up: {', '.join(down)}. "
            "Heal the active faults: the dashboard lists them."
        )
    others = [f'cluster.drain("{name}")' for name in known if name not in NODES]
    if others:
        return f"The lesson expects only the nodes {needed}. To stop the others: {', '.join(others)}"
    return None
