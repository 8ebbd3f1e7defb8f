"""Notices that a container is about to run out of memory, as when a learner leaves many notebooks running."""

from superlearner._util.container import CGROUP, container_limit, container_memory
from superlearner.views.text.numbers import size

#: Bytes that should be free when a lesson begins: for its sandboxes, and for the next notebook's kernel.
RESERVE = 350 * 2**20
#: In a small container, the reserve is at most this share of the limit.
MAX_SHARE = 0.2


def low_memory_advice() -> str | None:
    """Return how to free memory if little is left, and otherwise None."""
    used = container_memory(CGROUP)
    limit = container_limit(CGROUP)
    if used is None or limit is None or limit - used >= min(RESERVE, MAX_SHARE * limit):
        return None
    return (
        f"This server uses {size(used)} of its {size(limit)}, and may crash at that limit. "
        "Each notebook keeps its memory even after you close its tab. To free it, choose "
        "Kernel > Shut Down All Kernels, then Kernel > Restart Kernel, and run this cell again. "
        "Your cells and progress are kept. When you finish a lesson, use Kernel > Shut Down Kernel."
    )
