"""Latency percentiles in bounded memory, from a histogram with logarithmic buckets."""

from __future__ import annotations

from bisect import bisect_left
from collections import defaultdict
from itertools import accumulate
from math import exp, log

#: Buckets per factor of e. A bucket is 2 % wide, so its centre is within about 1 % of all its values.
_RESOLUTION = 50
#: Seconds; shorter times share the first bucket.
_SHORTEST = 1e-6


class LatencyHistogram:
    """Collects the durations of calls between two samples.

    >>> histogram = LatencyHistogram()
    >>> for milliseconds in range(1, 1001):
    ...     histogram.add(milliseconds / 1000)
    >>> {name: round(seconds, 1) for name, seconds in histogram.take().items()}
    {'latency': 1.0, 'p50': 0.5, 'p99': 1.0}
    """

    def __init__(self) -> None:
        self._counts: defaultdict[int, int] = defaultdict(int)
        self._slowest = 0.0

    def add(self, seconds: float) -> None:
        """Count one call."""
        bucket = int(log(seconds / _SHORTEST) * _RESOLUTION) if seconds > _SHORTEST else 0
        self._counts[bucket] += 1
        if seconds > self._slowest:  # noqa: PLR1730 - the hot path: max() costs more
            self._slowest = seconds

    def take(self) -> dict[str, float | None]:
        """Return the maximum (``latency``), ``p50`` and ``p99`` in seconds, or None without calls, and reset."""
        counts = self._counts
        slowest = self._slowest
        self._counts = defaultdict(int)
        self._slowest = 0.0
        if not counts:
            return {"latency": None, "p50": None, "p99": None}
        buckets = sorted(counts)
        ranks = list(accumulate(counts[bucket] for bucket in buckets))

        def percentile(percent: int) -> float:
            bucket = buckets[bisect_left(ranks, ranks[-1] * percent / 100)]
            centre = _SHORTEST * exp((bucket + 0.5) / _RESOLUTION)
            return min(slowest, centre)

        return {"latency": slowest, "p50": percentile(50), "p99": percentile(99)}
