"""Tells slow and unreachable links from the round trips of probes.

A probe travels on a connection that carries traffic, and the node at the other end echoes it without involving a
sandbox. So a slow handler does not delay it. A late event loop does, and therefore:

- a link counts as slow only if its fastest round trip in `WINDOW` readings was;
- the delays that both nodes have measured on their own loops are deducted;
- nothing is concluded about a node whose samples are overdue.

A round trip cannot tell which of its two directions is at fault.
"""

from collections import deque
from collections.abc import Iterable, Mapping
from typing import Literal, NamedTuple

from superlearner._util.immutable import immutable
from superlearner.core.link_faults import CLIENT, FaultRecord

#: Seconds from which a round trip between two nodes is slow.
SLOW = 0.25
#: The number of successive readings that must agree.
WINDOW = 3
#: Minimum seconds without an echo before a node is unreachable, however often the probes are read.
_MIN_SILENCE = 3.0
#: A round trip needs several turns of each loop, so the longest delay of each counts this many times.
_LAG_FACTOR = 2
#: In telemetry intervals: when a node's next sample is overdue, and when a reading is forgotten.
_OVERDUE = 2
_KEPT = 5
#: The most links that one sample reports; the slowest are chosen.
MAX_LINKS = 16
LinkStatus = Literal["healthy", "slow", "unreachable"]


@immutable
class LinkInfo:
    """A link that has recently carried traffic, as measured by its `source`."""

    #: A node, or ``client`` for any client.
    source: str
    target: str
    status: LinkStatus
    #: The round trip; for an unreachable target, the time without a reply.
    seconds: float
    #: The id of the injected fault that affects it, if any.
    fault: str | None = None


class Reading(NamedTuple):
    """What the probes of one link have shown."""

    #: The last round trip, or the age of the probe in flight if that is more.
    seconds: float
    #: The least of the last `WINDOW` such values; 0 until there are that many.
    least: float = 0.0
    #: Whether no echo has arrived during those readings.
    is_silent: bool = False


class RoundTrips:
    """The probes of one link, of which at most one is in flight.

    Silence is counted in readings as well as seconds, because the process that probes may itself have been stalled.

    >>> trips = RoundTrips()
    >>> trips.note_probe(now=0.0)
    >>> [trips.read(now).is_silent for now in (60.0, 62.0, 64.0)]
    [False, False, True]
    """

    def __init__(self) -> None:
        self._sent_at: float | None = None
        self._readings: deque[float] = deque(maxlen=WINDOW)
        self._silent_readings = 0
        #: The last round trip in seconds.
        self.latest = 0.0

    @property
    def is_waiting(self) -> bool:
        """Whether a probe is in flight."""
        return self._sent_at is not None

    def note_probe(self, now: float) -> None:
        """Record that a probe was sent, or that a connection is being opened."""
        self._sent_at = now

    def note_echo(self, now: float) -> None:
        """Record the echo of the probe in flight."""
        assert self._sent_at is not None
        self.latest = now - self._sent_at
        self._sent_at = None
        self._silent_readings = -1  # the next reading is the one that covers this echo

    def read(self, now: float) -> Reading:
        """Take a reading; call it once in each interval."""
        age = 0.0 if self._sent_at is None else now - self._sent_at
        self._silent_readings += 1
        self._readings.append(max(age, self.latest))
        least = min(self._readings) if len(self._readings) == WINDOW else 0.0
        return Reading(self._readings[-1], least, self._silent_readings >= WINDOW and age >= _MIN_SILENCE)


def slowest(readings: Iterable[tuple[str, Reading]]) -> dict[str, Reading]:
    """Return the worst reading for each address, and only for the `MAX_LINKS` slowest.

    >>> slowest([("tls://b", Reading(0.1)), ("tls://b", Reading(0.5, 0.5))])
    {'tls://b': Reading(seconds=0.5, least=0.5, is_silent=False)}
    """
    worst: dict[str, Reading] = {}
    for address, reading in sorted(readings, key=lambda pair: (pair[1].least, pair[1].seconds), reverse=True):
        worst.setdefault(address, reading)
    return dict(list(worst.items())[:MAX_LINKS])


class _Report(NamedTuple):
    reading: Reading
    at: float
    fault: str | None


class LinkHealth:
    """Judges the readings that nodes and clients report; nodes send a sample every `interval` seconds."""

    def __init__(self, interval: float) -> None:
        self._interval = interval
        #: By node: when its last sample arrived, and the delays of its event loop in the last samples.
        self._sampled_at: dict[str, float] = {}
        self._lags: dict[str, deque[float]] = {}
        #: By the node in whose row they are published, then by source and target.
        self._reports: dict[str, dict[tuple[str, str], _Report]] = {}

    def note_sample(self, node: str, lag: float, now: float) -> None:
        """Record a node's sample, with the longest delay of its event loop."""
        self._sampled_at[node] = now
        self._lags.setdefault(node, deque(maxlen=WINDOW + 1)).append(lag)

    def note_readings(
        self, source: str, readings: Mapping[str, Reading], faults: Iterable[FaultRecord], now: float
    ) -> None:
        """Record the readings of a node or a client, by target; `faults` are the active ones."""
        affected = {frozenset(link): fault.id for fault in faults for link in fault.detail.get("links", ())}
        for target, reading in readings.items():
            reports = self._reports.setdefault(target if source == CLIENT else source, {})
            reports[source, target] = _Report(reading, now, affected.get(frozenset((source, target))))

    def forget(self, node: str) -> None:
        """Forget a node that has been removed or has rejoined: the readings were of its earlier connections."""
        for table in (self._sampled_at, self._lags, self._reports):
            table.pop(node, None)
        for source, reports in self._reports.items():
            reports.pop((source, node), None)

    def judge(self, node: str, now: float) -> list[LinkInfo]:
        """Return the links from a node, and from clients to it, on which there is a verdict."""
        oldest = now - _KEPT * self._interval
        reports = {
            link: report for link, report in self._reports.get(node, {}).items() if report.at >= oldest
        }
        self._reports[node] = reports
        return [
            LinkInfo(source, target, status, round(report.reading.seconds, 4), report.fault)
            for (source, target), report in sorted(reports.items())
            if (status := self._status(source, target, report.reading, now))
        ]

    def _status(self, source: str, target: str, reading: Reading, now: float) -> LinkStatus | None:
        if target not in self._sampled_at or now - self._sampled_at[target] > _OVERDUE * self._interval:
            return None
        if source == CLIENT and not reading.is_silent:
            return None  # a client may well be far away
        if reading.seconds < SLOW:
            return "healthy"
        lag = sum(max(self._lags.get(end, [0.0])) for end in (source, target))
        if reading.least - _LAG_FACTOR * lag < SLOW:
            return None
        return "unreachable" if reading.is_silent else "slow"


def advice(link: LinkInfo) -> str:
    """Say what to do about a link that is not healthy. It has no figures, so that it stays the same.

    >>> advice(LinkInfo("beta", "alpha", "slow", 0.8))
    'The link between alpha and beta is slow: check the network, or migrate sandboxes that call each other to one node.'
    """
    if link.source == CLIENT:
        problem = f"A client gets no reply from node {link.target}"
        remedy = "check the network between them, or drain the node"
    else:
        state = "is slow" if link.status == "slow" else "carries no replies"
        problem = f"The link between {' and '.join(sorted((link.source, link.target)))} {state}"
        remedy = "check the network, or migrate sandboxes that call each other to one node"
    if link.fault is not None:
        remedy = f"call heal() to remove the injected fault {link.fault}"
    return f"{problem}: {remedy}."
