"""The durations of calls, in bounded memory: a fine histogram for percentiles, and a coarse one for export."""

from bisect import bisect_left
from collections import defaultdict
from collections.abc import Mapping
from itertools import accumulate
from math import exp, log
from typing import Any

#: Buckets per factor of e. A bucket is 2 % wide, so its centre is within about 1 % of all its values. No bucket
#: straddles a power of ten.
_RESOLUTION = 115 / log(10)
#: Seconds; shorter times share the first bucket.
_FIRST_BOUND = 1e-6
#: The upper bounds of the coarse buckets, in seconds; a last bucket has all longer calls.
BOUNDS = (0.001, 0.005, 0.01, 0.05, 0.1, 0.5, 1.0, 5.0, 10.0, 60.0)


class CallDurations:
    """Counts the calls of a node, or of a cluster, in the buckets of `BOUNDS`.

    >>> node = CallDurations()
    >>> node.add(2.0, calls=3)
    >>> cluster = CallDurations()
    >>> cluster.merge(node.take())
    >>> cluster.counts[BOUNDS.index(5.0)], cluster.seconds, node.seconds
    (3, 6.0, 0.0)
    """

    def __init__(self) -> None:
        self.counts = [0] * (len(BOUNDS) + 1)
        #: The sum of all durations.
        self.seconds = 0.0

    def add(self, seconds: float, calls: int = 1) -> None:
        """Count calls of one duration."""
        self.counts[bisect_left(BOUNDS, seconds)] += calls
        self.seconds += seconds * calls

    def take(self) -> dict[str, Any]:
        """Return the counts as plain data, and reset."""
        taken = {"counts": self.counts, "seconds": self.seconds}
        self.counts = [0] * len(self.counts)
        self.seconds = 0.0
        return taken

    def merge(self, taken: Mapping[str, Any]) -> None:
        """Add the result of another's `take`."""
        self.counts = [own + other for own, other in zip(self.counts, taken["counts"], strict=True)]
        self.seconds += taken["seconds"]


class LatencyHistogram:
    """Collects the durations of calls between two samples; `take` passes them on to `totals`.

    >>> histogram = LatencyHistogram()
    >>> for milliseconds in range(1, 1001):
    ...     histogram.add(milliseconds / 1000)
    >>> {name: round(seconds, 1) for name, seconds in histogram.take().items()}
    {'latency': 1.0, 'p50': 0.5, 'p99': 1.0}
    """

    def __init__(self, totals: CallDurations | None = None) -> None:
        self._totals = totals or CallDurations()
        self._counts: defaultdict[int, int] = defaultdict(int)
        self._slowest = 0.0

    def add(self, seconds: float, calls: int = 1) -> None:
        """Count calls of one duration."""
        bucket = int(log(seconds / _FIRST_BOUND) * _RESOLUTION) if seconds > _FIRST_BOUND else 0
        self._counts[bucket] += calls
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

        def centre(bucket: int) -> float:
            return min(slowest, _FIRST_BOUND * exp((bucket + 0.5) / _RESOLUTION))

        def percentile(percent: int) -> float:
            return centre(buckets[bisect_left(ranks, ranks[-1] * percent / 100)])

        for bucket, calls in counts.items():
            self._totals.add(centre(bucket), calls)
        return {"latency": slowest, "p50": percentile(50), "p99": percentile(99)}
