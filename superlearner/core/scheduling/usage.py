"""What sandboxes keep using, where that differs from what they reserve."""

from collections import defaultdict
from collections.abc import Iterable, Mapping
from dataclasses import replace
from statistics import median_low
from typing import Any, NamedTuple

from superlearner.core.spec import Resources

#: How many of a sandbox's newest samples are considered, and how many it must have.
WINDOW = 15
FEWEST = 5
#: The cores by which a sandbox may exceed its reservation unnoticed, and the bytes that one without any may use.
SPARE_CPU = 0.15
SPARE_MEMORY = 256 * 2**20


class Usage(NamedTuple):
    """Bytes and cores."""

    memory: int
    cpu: float


def sustained_usage(samples: Iterable[Mapping[str, Any]]) -> dict[str, Usage]:
    """Return the median usage of each sandbox that was sampled often enough, on whichever nodes it ran.

    >>> cores = [0.9, 0.0, 0.8, None, 1.0, 0.7]
    >>> sustained_usage({"at": at, "sandboxes": {"a": {"memory": 7, "cpu": cpu}}} for at, cpu in enumerate(cores))
    {'a': Usage(memory=7, cpu=0.8)}
    """
    measured: defaultdict[str, list[Mapping[str, Any]]] = defaultdict(list)
    for sample in sorted(samples, key=lambda sample: sample["at"], reverse=True):
        for id, metrics in sample["sandboxes"].items():
            if len(measured[id]) < WINDOW and None not in (metrics.get("memory"), metrics.get("cpu")):
                measured[id].append(metrics)
    return {
        id: Usage(median_low(one["memory"] for one in own), median_low(one["cpu"] for one in own))
        for id, own in measured.items()
        if len(own) >= FEWEST
    }


def counted(reserved: Resources, used: Usage) -> Resources:
    """Return the reservations, raised to a usage that clearly exceeds them. One of memory is a limit, so none does.

    >>> [counted(Resources(), Usage(0, cpu)).cpu for cpu in (0.0, 0.2, 0.9)]
    [0.1, 0.1, 0.9]
    >>> [counted(Resources(), Usage(2**power, 0)).memory for power in (25, 30)]
    [None, 1073741824]
    """
    if used.cpu > reserved.cpu + SPARE_CPU:
        reserved = replace(reserved, cpu=used.cpu)
    if reserved.memory is None and used.memory > SPARE_MEMORY:
        reserved = replace(reserved, memory=used.memory)
    return reserved
