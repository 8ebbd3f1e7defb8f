"""`superlearner.connect` in a browser, where no other cluster can exist."""

from __future__ import annotations

from typing import Any

from superlearner.cluster.client.manager import Manager
from superlearner.cluster.wire.names import NodesWanted
from superlearner.errors import Unsupported
from superlearner.testing.virtual.cluster import VirtualCluster
from superlearner.testing.virtual.interrupts import interrupt_cells
from superlearner.testing.virtual.runaway_handlers import stop_endless_handlers

#: What ``superlearner.Cluster`` means here.
Cluster = VirtualCluster
#: The cluster of this interpreter.
_running: list[VirtualCluster] = []


def connect(
    target: Any = None, *, nodes: NodesWanted | None = None, asynchronous: bool = False, **others: Any
) -> Manager[Any]:
    """Return the simulated cluster of this interpreter; start it if there is none.

    Raises
    ------
    Unsupported
        A cluster elsewhere was asked for, which a browser cannot reach.
    """
    if target is not None or any(value is not None for value in others.values()):
        raise Unsupported(
            "In a browser there is only the simulated cluster: write superlearner.connect(). Nothing was done."
        )
    stop_endless_handlers()
    interrupt_cells()
    if not _running or _running[0].closed:
        _running[:] = [VirtualCluster(3 if nodes is None else nodes, live=True)]
    return _running[0].awaited() if asynchronous else _running[0]
