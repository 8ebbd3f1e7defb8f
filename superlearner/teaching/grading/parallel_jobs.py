"""How many checks or kernels this machine can run concurrently."""

import psutil

from superlearner._util.container import container_memory
from superlearner.cluster.dask_compat import helpers


def jobs_that_fit(*, memory: int, cores: int = 1) -> int:
    """Return how many jobs of `memory` bytes and `cores` fit, within a container's limits; at least one."""
    free = min(psutil.virtual_memory().available, helpers.MEMORY_LIMIT - (container_memory() or 0))
    return max(1, int(min(helpers.CPU_COUNT // cores, free // memory)))
