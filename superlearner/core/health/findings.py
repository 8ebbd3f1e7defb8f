"""Findings: sandboxes that are stalled, fall behind, fail many of their calls, or are missing from a collection.

One sample cannot tell a busy sandbox from a sick one, so each rule judges a window of time. The control plane applies
the rules, and every view lists its results. Findings are not alerts: they record no event and change no health score.
"""

from bisect import bisect_right
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from itertools import pairwise
from operator import attrgetter
from typing import Any, Literal, NamedTuple

from superlearner._util.immutable import immutable

FindingRule = Literal["stalled", "queue_growing", "calls_failing", "missing_shard"]
#: Seconds without progress after which a sandbox with a queue is stalled.
STALL_WINDOW = 30.0
#: Seconds over which a queue is judged. The longer window finds slow growth.
GROWTH_WINDOWS = (30.0, 180.0)
#: A growing queue gains this many messages in a window, and never holds less than this many seconds of work.
MIN_GROWTH = 10
MIN_BACKLOG = 3.0
#: Calls are failing if this share of them has failed within this many seconds.
FAILING_SHARE = 0.2
FAILING_WINDOW = 60.0
#: A share says nothing unless the errors recur in this many samples, or concern `SIGNIFICANT_CALLS`.
MIN_FAILING_SAMPLES = 3
SIGNIFICANT_CALLS = 20
#: Calls have stopped failing after this many seconds and `SIGNIFICANT_CALLS` without an error.
RECOVERY_TIME = 10.0

_TEXTS: dict[FindingRule, tuple[str, str]] = {
    "stalled": (
        "{} is making no progress.",
        f"Its queue has not moved for {STALL_WINDOW:g} s or more. Inspect it to see what it is running.",
    ),
    "queue_growing": (
        "The queue of {} keeps growing.",
        "Messages arrive faster than it handles them: send fewer, do less for each, or spread the work.",
    ),
    "calls_failing": ("Calls to {} are failing.", "Inspect it to see the exception."),
    "missing_shard": (
        "The shard {} is missing from its collection.",
        (
            "Calls for its keys fail. If it was destroyed, restore a backup or replace the collection; if the "
            "collection's creation was interrupted, declare it again."
        ),
    ),
}


@immutable
class Finding:
    """What is wrong with a sandbox or its calls, and what to do."""

    rule: FindingRule
    sandbox: str
    summary: str
    advice: str


def finding(rule: FindingRule, sandbox: str) -> Finding:
    """Return the finding of a rule about a sandbox."""
    summary, advice = _TEXTS[rule]
    return Finding(rule, sandbox, summary.format(sandbox), advice)


class _Reading(NamedTuple):
    """What the rules need of one sample of a sandbox."""

    at: float
    #: Totals since it started on its node.
    answered: int
    errors: int
    queue: int
    #: The messages finished by the process with the longest queue.
    progress: int
    #: Whether a caller waits or a handler runs. An idle process may leave messages in its mailbox on purpose.
    is_busy: bool


@dataclass(slots=True)
class _Watched:
    readings: list[_Reading] = field(default_factory=list)
    rules: list[FindingRule] = field(default_factory=list)

    def add(self, reading: _Reading) -> None:
        last = self.readings[-1] if self.readings else reading
        if reading.answered < last.answered or reading.errors < last.errors:
            self.readings = []  # of an earlier instance
        needed = max(GROWTH_WINDOWS) if reading.queue else FAILING_WINDOW
        self.readings = _window([*self.readings, reading], needed)
        self.rules = list(_broken_rules(self.readings, self.rules))


class CallHealth:
    """Judges the sandboxes of one node by its samples.

    >>> health = CallHealth()
    >>> blocked = {"shop": {"queue": 2, "in_flight": 3}}
    >>> [health.judge({"at": at, "sandboxes": blocked}) for at in (0, 15, 30)]
    [{}, {}, {'shop': ['stalled']}]
    """

    def __init__(self) -> None:
        self._watched: dict[str, _Watched] = {}

    def judge(self, sample: Mapping[str, Any]) -> dict[str, list[FindingRule]]:
        """Add the node's next sample, and return the rules that each sandbox now breaks, if any."""
        at = sample["at"]
        # A sandbox is missing from a sample while its OS process restarts, which must not erase its errors.
        self._watched = {
            id: one for id, one in self._watched.items() if 0 <= at - one.readings[-1].at <= FAILING_WINDOW
        }
        for id, metrics in sample["sandboxes"].items():
            self._watched.setdefault(id, _Watched()).add(_read(at, metrics))
        return {id: rules for id in sample["sandboxes"] if (rules := self._watched[id].rules)}


def _read(at: float, metrics: Mapping[str, Any]) -> _Reading:
    return _Reading(
        at,
        answered=metrics.get("answered", 0),
        errors=metrics.get("errors", 0),
        queue=metrics.get("queue", 0),
        progress=metrics.get("progress", 0),
        is_busy=bool(metrics.get("in_flight") or metrics.get("blocking")),
    )


def _window(readings: Sequence[_Reading], seconds: float) -> list[_Reading]:
    """Return the newest readings that span `seconds`; all if they span less."""
    following = bisect_right(readings, readings[-1].at - seconds, key=attrgetter("at"))
    return list(readings[max(0, following - 1) :])


def _broken_rules(readings: Sequence[_Reading], before: Sequence[FindingRule]) -> Iterator[FindingRule]:
    if _is_stalled(readings):
        yield "stalled"
    elif any(_is_growing(readings, seconds, already="queue_growing" in before) for seconds in GROWTH_WINDOWS):
        yield "queue_growing"
    if _is_failing(_window(readings, FAILING_WINDOW)):
        yield "calls_failing"


def _queued_throughout(readings: Sequence[_Reading], seconds: float) -> list[_Reading]:
    """Return the readings of a whole window in which the queue was never empty; otherwise none."""
    window = _window(readings, seconds)
    is_whole = window[-1].at - window[0].at >= seconds
    return window if is_whole and all(reading.queue for reading in window) else []


def _is_stalled(readings: Sequence[_Reading]) -> bool:
    window = _queued_throughout(readings, STALL_WINDOW)
    return len({reading.progress for reading in window}) == 1 and all(reading.is_busy for reading in window)


def _is_growing(readings: Sequence[_Reading], seconds: float, *, already: bool) -> bool:
    """Compare the shortest queue in each third of a window: as in CoDel, a burst that drains leaves no trace in it."""
    window = _queued_throughout(readings, seconds)
    third = len(window) // 3
    if not third:
        return False
    lengths = [reading.queue for reading in window]
    early = min(lengths[:third])
    middle = min(lengths[third:-third])
    late = min(lengths[-third:])
    # Samples may miss the moment at which the queue is empty, but not its last seconds of work.
    rate = abs(window[-1].progress - window[0].progress) / seconds
    if min(middle, late) < rate * MIN_BACKLOG or late <= middle or _is_draining(readings):
        return False
    is_steady = min(middle - early, late - middle) >= (late - early) / 4
    return already or (is_steady and late - early >= MIN_GROWTH)


def _is_draining(readings: Sequence[_Reading]) -> bool:
    lengths = [reading.queue for reading in _window(readings, min(GROWTH_WINDOWS))]
    return lengths == sorted(lengths, reverse=True)


def _is_failing(window: Sequence[_Reading]) -> bool:
    last = window[-1]
    errors = last.errors - window[0].errors
    if not errors or errors < FAILING_SHARE * (last.answered - window[0].answered):
        return False
    failed = [later for earlier, later in pairwise(window) if later.errors > earlier.errors]
    has_recovered = (
        last.at - failed[-1].at >= RECOVERY_TIME and last.answered - failed[-1].answered >= SIGNIFICANT_CALLS
    )
    return not has_recovered and (len(failed) >= MIN_FAILING_SAMPLES or errors >= SIGNIFICANT_CALLS)
