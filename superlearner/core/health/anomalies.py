"""Detect spikes and drift in metrics.

A *jump* is one of the newest samples whose modified z-score against the samples before them is above 3.5 (B. Iglewicz
and D. Hoaglin, How to Detect and Handle Outliers, 1993; NIST/SEMATECH e-Handbook, 1.3.5.17): how far it is from their
median, in units of their median absolute deviation, which single outliers do not inflate.

A *drift* is an exponentially weighted moving average of the newer half of the samples that leaves the control limits
that the older half sets (S. Roberts, 1959; NIST/SEMATECH e-Handbook, 6.3.2.4, with weight 0.25 and 3 sigma): a small
change that lasts. Samples 2 s apart are not independent, so a drift is a hint, not proof.

Control limits take at least 20 samples (D. Montgomery, Introduction to Statistical Quality Control): with fewer there
is no result. A change smaller than `least` is ignored, however steady the metric was.
"""

from collections.abc import Sequence
from math import sqrt
from statistics import fmean, median, stdev
from typing import Literal

from superlearner._util.immutable import immutable

#: The minimum number of baseline samples.
BASELINE_SAMPLES = 20
#: How many of the newest samples may have jumped.
RECENT_SAMPLES = 5
#: How many samples both rules need.
MIN_SAMPLES = 2 * BASELINE_SAMPLES
#: The modified z-score above which a sample is an outlier.
OUTLIER_SCORE = 3.5
#: What makes the median absolute deviation comparable with a standard deviation: the 0.75 quantile of a normal one.
MAD_TO_SIGMA = 0.6745
#: The weight of each new sample in the moving average, and how many of its sigmas its limits are away.
EWMA_WEIGHT = 0.25
LIMIT_SIGMAS = 3.0

Point = tuple[float, float]


@immutable
class Anomaly:
    """A spike or a drift in a metric."""

    kind: Literal["jump", "drift"]
    #: Unix time in seconds.
    at: float
    value: float
    #: The value that the earlier samples predict.
    expected: float
    #: How far the value is from that, in the units of its rule.
    score: float
    #: The score above which it counts.
    limit: float


def anomalies(points: Sequence[Point], least: float) -> list[Anomaly] | None:
    """Return the anomalies in the samples ``(at, value)`` of one metric; None if there are too few.

    >>> steady = [(float(at), 10.0) for at in range(40)]
    >>> anomalies(steady, least=1.0), anomalies(steady[1:], least=1.0)
    ([], None)
    >>> [(found.kind, found.at) for found in anomalies([*steady, (40.0, 90.0)], least=1.0)][0]
    ('jump', 40.0)
    """
    if len(points) < MIN_SAMPLES:
        return None
    return [found for found in (jump(points, least), drift(points, least)) if found is not None]


def jump(points: Sequence[Point], least: float) -> Anomaly | None:
    """Return the newest of the newest samples that is an outlier among those before them."""
    before = [value for _, value in points[:-RECENT_SAMPLES]]
    middle = median(before)
    deviation = median(abs(value - middle) for value in before) / MAD_TO_SIGMA
    unit = max(deviation, least / OUTLIER_SCORE)
    for at, value in reversed(points[-RECENT_SAMPLES:]):
        score = abs(value - middle) / unit
        if score > OUTLIER_SCORE:
            return Anomaly("jump", at, value, middle, score, OUTLIER_SCORE)
    return None


def drift(points: Sequence[Point], least: float) -> Anomaly | None:
    """Return how the moving average of the newer half has left the limits of the older one, if it has."""
    half = len(points) // 2
    before = [value for _, value in points[:half]]
    center = fmean(before)
    average = center
    for _, value in points[half:]:
        average += EWMA_WEIGHT * (value - average)
    unit = max(stdev(before) * sqrt(EWMA_WEIGHT / (2 - EWMA_WEIGHT)), least / LIMIT_SIGMAS)
    score = abs(average - center) / unit
    return (
        Anomaly("drift", points[-1][0], average, center, score, LIMIT_SIGMAS)
        if score > LIMIT_SIGMAS
        else None
    )
