"""`superlearner.connect` in simulated mode: in a browser, or under ``superlearner lab --simulated``."""

import sys
from typing import Any

from superlearner.cluster.client.manager import Manager
from superlearner.cluster.wire.names import NodesWanted
from superlearner.errors import Unsupported
from superlearner.otp.lowlevel import refuse_simulated_connection
from superlearner.testing.virtual.cluster import VirtualCluster
from superlearner.testing.virtual.interrupts import interrupt_cells
from superlearner.testing.virtual.runaway_handlers import stop_endless_handlers

#: Replaces ``superlearner.Cluster`` in simulated mode.
Cluster = VirtualCluster
#: The cluster of this interpreter.
_running: list[VirtualCluster] = []
_IN_BROWSER = sys.platform == "emscripten"
#: The static site's notebooks show this in their first cell.
_NOTICE = (
    "This cluster is simulated, even where the text says real: its nodes, OS processes and network exist only in this "
    "kernel, and follow the rules of a real cluster."
)


def connect(
    target: Any = None, *, nodes: NodesWanted | None = None, asynchronous: bool = False, **others: Any
) -> Manager[Any]:
    """Return the simulated cluster of this interpreter; start it if there is none.

    Raises `Unsupported` if an external cluster is requested, which simulated mode cannot reach.
    """
    refuse_simulated_connection()
    if target is not None or any(value is not None for value in others.values()):
        raise Unsupported(
            f"In {'a browser' if _IN_BROWSER else 'simulated mode'} there is only the simulated cluster: write "
            "superlearner.connect(). Nothing was done."
        )
    stop_endless_handlers()
    interrupt_cells()
    if not _running or _running[0].closed:
        _running[:] = [VirtualCluster(3 if nodes is None else nodes, live=True)]
        if not _IN_BROWSER:
            print(_NOTICE)  # noqa: T201 - for the learner, below the cell
    return _running[0].awaited() if asynchronous else _running[0]
