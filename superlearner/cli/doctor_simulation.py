"""The simulation that ``doctor`` runs."""

from superlearner.testing.virtual.cluster import VirtualCluster
from superlearner.testing.virtual.runaway_handlers import time_limit

#: Seconds after which the simulation counts as hung. It needs less than one.
_TIMEOUT = 30.0


class _Counter:
    count = 0

    def increment(self) -> int:
        self.count += 1
        return self.count


def simulate_failover() -> None:
    """Kill the node of a durable actor; raise an exception unless the actor recovers with its state."""
    late = TimeoutError(f"no result after {_TIMEOUT:g} s")
    with time_limit(_TIMEOUT, late), VirtualCluster(nodes=3) as cluster:
        counter = cluster.actor(_Counter, name="counter")
        counter.increment().result()
        cluster.chaos.kill_node(str(cluster.sandbox("counter").info().node))
        if counter.increment().result() != 2:
            raise RuntimeError("a durable actor has lost its state")
