"""Gives each Dask worker a node name of its own."""

import hashlib
from collections.abc import Container, Hashable

from superlearner.cluster.node.agent import MAX_NAME_LENGTH, node_name


class NodeNames:
    """Names a node after its worker; if that name is empty or taken, it ends in a hash of the worker's name.

    >>> names = NodeNames()
    >>> names.of("gpu.1"), names.of("gpu-1"), names.of("gpu.1")
    ('gpu-1', 'gpu-1-99ac48ee', 'gpu-1')
    """

    def __init__(self) -> None:
        self._names: dict[Hashable, str] = {}

    def of(self, worker: Hashable) -> str:
        """Return the node name of the worker with this name."""
        if worker not in self._names:
            name = node_name(worker)
            if not name or name in self._names.values():
                suffix = "-" + hashlib.sha256(repr(worker).encode()).hexdigest()[:8]
                name = (name or "worker")[: MAX_NAME_LENGTH - len(suffix)] + suffix
            self._names[worker] = name
        return self._names[worker]

    def retain(self, nodes: Container[str]) -> None:
        """Free all names but these."""
        self._names = {worker: name for worker, name in self._names.items() if name in nodes}
