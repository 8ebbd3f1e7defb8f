"""The setting ``start-method``: whether processes are forked, which needs Linux, or spawned as new interpreters."""

import sys

from superlearner import setting
from superlearner.errors import InvalidSpec


def spawns(method: str | None = None) -> bool:
    """Return whether a start method, by default the configured one, spawns; raise `InvalidSpec` if it cannot work.

    >>> spawns("spawn")
    True
    """
    method = method or setting.get("start-method")
    can_fork = sys.platform == "linux"
    if method == "fork" and not can_fork:
        raise InvalidSpec(
            "The setting superlearner.start-method is 'fork', which needs Linux; nothing was started. Use 'auto'."
        )
    return method == "spawn" or not can_fork
