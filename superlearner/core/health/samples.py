"""A compact form of a node's sample, kept for hours in the journal and the dashboard.

It is ``[at, node, [cpu, memory, network, delay], {sandbox: [memory, cpu, ...]}]``, with the units of
``cluster.metrics()``. Of a sandbox that did nothing there is only the memory. Journals of version 0.1 have no
percentiles and no mailbox length, and those up to 0.5 have no error rate and no queue length.
"""

from collections.abc import Mapping, Sequence
from itertools import zip_longest
from typing import Any

#: The metrics of a node and of a sandbox, in stored order.
NODE = ("cpu", "memory", "network", "delay")
SANDBOX = ("memory", "cpu", "calls", "latency", "p50", "p99", "mailbox", "error_rate", "queue")
#: The decimal places that are stored for each metric.
_DIGITS = {"cpu": 2, "memory": 0, "network": 0, "delay": 4, "calls": 1, "latency": 5}
_DIGITS |= {"p50": 5, "p99": 5, "mailbox": 0, "error_rate": 2, "queue": 0}
#: A sandbox that did nothing used no CPU time, served no calls, and has no waiting messages.
_IDLE = [0, 0, None, None, None, 0, 0, 0]
#: The number of newest samples that are kept: those of three nodes for two hours.
KEPT = 10_000
CompactSample = list[Any]


def compact_sample(node: str, sample: Mapping[str, Any]) -> CompactSample:
    """Return the compact form of a sample of ``cluster.metrics()``; None means not measured.

    >>> idle = {"memory": 7_400_000, "cpu": 0.0, "calls": 0.0, "latency": None}
    >>> sample = {"at": 9.0, "cpu": 3.14159, "memory": 2**26, "network": None, "sandboxes": {"shop": idle}}
    >>> compact_sample("alpha", sample)
    [9.0, 'alpha', [3.14, 67108864, None, None], {'shop': [7400000]}]
    """
    sandboxes = {id: _sandbox_row(metrics) for id, metrics in sample.get("sandboxes", {}).items()}
    return [round(sample["at"], 3), node, _row(NODE, sample), sandboxes]


def expand_sample(compact: CompactSample) -> dict[str, Any]:
    """Return a short sample with the names of ``cluster.metrics()``.

    >>> expand_sample([9.0, "alpha", [3.14, 67108864, None, None], {"shop": [7400000]}])["sandboxes"]
    {'shop': {'memory': 7400000, 'cpu': 0, 'calls': 0, 'latency': None, ..., 'error_rate': 0, 'queue': 0}}
    """
    at, _, metrics, sandboxes = compact
    rows = {
        id: dict(zip_longest(SANDBOX, row if len(row) > 1 else row + _IDLE)) for id, row in sandboxes.items()
    }
    return {"at": at, **dict(zip(NODE, metrics, strict=True)), "sandboxes": rows}


def _sandbox_row(metrics: Mapping[str, Any]) -> list[float | None]:
    row = _row(SANDBOX, metrics)
    first_count = SANDBOX.index("mailbox")
    counts = [count or 0 for count in row[first_count:]]
    return row[:1] if row[1:first_count] + counts == _IDLE else row


def _row(names: Sequence[str], metrics: Mapping[str, Any]) -> list[float | None]:
    found = ((name, metrics.get(name)) for name in names)
    return [None if value is None else round(value, _DIGITS[name] or None) for name, value in found]
