"""Notices that the sandboxes which waited for a worker have all resumed on the first one."""

from collections.abc import Iterable, Mapping


class Crowding:
    """Gives one hint for each wait.

    >>> crowding = Crowding()
    >>> crowding.waited(["ann", "bob"])
    >>> crowding.hint("alpha", {"ann": "alpha", "bob": "alpha"})
    >>> crowding.hint("beta", {"ann": "alpha", "bob": "alpha"})
    'Node beta has joined, but all 2 resumed sandboxes run on node alpha. To spread them, call ...'
    >>> crowding.hint("gamma", {"ann": "alpha", "bob": "alpha"})
    """

    def __init__(self) -> None:
        self._waited: set[str] = set()

    def waited(self, sandboxes: Iterable[str]) -> None:
        """Record sandboxes that resume wherever there is room first."""
        self._waited.update(sandboxes)

    def hint(self, joined: str, movable: Mapping[str, str | None]) -> str | None:
        """Return what to say now that a node has joined, given the nodes of the sandboxes that may migrate."""
        self._waited &= movable.keys()
        nodes = [node for id in self._waited if (node := movable[id]) is not None]
        if set(nodes) <= {joined}:
            return None
        self._waited.clear()
        if len(nodes) == 1 or len(set(nodes)) > 1:
            return None
        return (
            f"Node {joined} has joined, but all {len(nodes)} resumed sandboxes run on node {nodes[0]}. To spread "
            "them, call cluster.rebalance(dry_run=False) once all workers have joined."
        )
