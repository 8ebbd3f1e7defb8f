"""Health status of nodes and the cluster, from samples and thresholds."""

from collections.abc import Iterable
from typing import Literal

from superlearner._util.immutable import immutable
from superlearner.core.info import Health
from superlearner.core.scheduling.quorum import has_quorum

#: The free bytes below which a disk counts as full, and as low on space for checkpoints.
DISK_FULL_BELOW = 2**20
DISK_LOW_BELOW = 200 * 2**20
#: The memory threshold in bytes for a node of unknown size.
_DEFAULT_MEMORY = 2_000_000_000
ClusterHealth = Literal["healthy", "degraded", "critical"]


@immutable
class Thresholds:
    """The limits above which a node or a sandbox gets a warning."""

    #: Processes in all its sandboxes together.
    processes: int = 100_000
    #: Bytes used by the node and its sandboxes; None: the fraction `nearly` of the node's memory.
    memory: int | None = None
    #: The fractions of a machine's memory at which it is low and full. Dask's workers pause at the first and are
    #: terminated at the second (``distributed.worker.memory.pause`` and ``.terminate``).
    machine_short: float = 0.80
    machine_full: float = 0.95
    #: The fraction of its memory limit at which a sandbox or a node is close to it.
    nearly: float = 0.90
    #: The CPU utilisation, of a node's cores or a sandbox's one core, that can be a bottleneck (Gregg's USE method).
    busy: float = 0.70

    def memory_of(self, total: int | None) -> int:
        """Return the memory threshold of a node that has `total` bytes: its own limit, or else its machine's memory.

        >>> Thresholds().memory_of(1000), Thresholds(memory=500).memory_of(1000)
        (900, 500)
        """
        return self.memory or (round(self.nearly * total) if total else _DEFAULT_MEMORY)


def node_health(
    *,
    reachable: bool,
    suspected: bool = False,
    processes: int | None = None,
    memory: int | None = None,
    memory_total: int | None = None,
    thresholds: Thresholds | None = None,
) -> Health:
    """Evaluate one node: critical if it is unreachable, a warning if it is silent or above a threshold.

    >>> node_health(reachable=True, processes=12, memory=3_000_000_000)
    'warning'
    """
    limits = thresholds or Thresholds()
    if not reachable:
        return "critical"
    exceeded = (processes or 0) > limits.processes or (memory or 0) > limits.memory_of(memory_total)
    return "warning" if suspected or exceeded else "healthy"


def cluster_health(nodes: Iterable[Health], failed_sandboxes: int = 0) -> ClusterHealth:
    """Evaluate the cluster from the health of its known nodes and the number of failed or lost sandboxes.

    It is ``critical`` if half of the nodes or more are unreachable, or if a sandbox needs a node and there is none;
    ``degraded`` for any other problem.

    >>> cluster_health(["healthy", "healthy", "critical"]), cluster_health(["healthy", "critical"])
    ('degraded', 'critical')
    >>> cluster_health([]), cluster_health([], failed_sandboxes=1)
    ('healthy', 'critical')
    """
    verdicts = list(nodes)
    if not verdicts and not failed_sandboxes:
        return "healthy"  # an adaptive cluster with nothing to do
    if not has_quorum(sum(verdict != "critical" for verdict in verdicts), len(verdicts)):
        return "critical"
    return (
        "healthy"
        if not failed_sandboxes and all(verdict == "healthy" for verdict in verdicts)
        else "degraded"
    )
