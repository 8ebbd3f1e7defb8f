"""The test kit: a simulated cluster in virtual time, with schedules of faults that can be replayed and shrunk.

`VirtualCluster` runs your code in a simulated cluster that has all methods of a real one. `simulate` plays schedules of
faults. `superlearner.testing.nemesis.runner` makes real faults on a real local cluster.

>>> from superlearner.testing import simulate
>>> simulate(seed=1).ok
True
"""

from __future__ import annotations

from typing import TYPE_CHECKING, Any

from superlearner.testing.model.cluster import Parts, SimulatedCluster
from superlearner.testing.model.invariants import Violation
from superlearner.testing.model.manager import SimulatedManager
from superlearner.testing.model.schedule import Schedule, Step
from superlearner.testing.model.simulation import Report, shrink, simulate

if TYPE_CHECKING:
    from superlearner.testing.virtual.cluster import VirtualCluster

__all__ = [
    "Parts",
    "Report",
    "Schedule",
    "SimulatedCluster",
    "SimulatedManager",
    "Step",
    "Violation",
    "VirtualCluster",
    "shrink",
    "simulate",
]


def __getattr__(name: str) -> Any:
    """Load what hosts the code of a whole cluster when it is first used."""
    if name != "VirtualCluster":
        raise AttributeError(f"module {__name__!r} has no attribute {name!r}")
    from superlearner.testing.virtual.cluster import VirtualCluster

    return VirtualCluster
