"""Safety verdicts on a recorded history of operations and events: true, false or unknown, each with a reason."""

from collections import Counter, defaultdict
from collections.abc import Iterable, Mapping, Sequence
from math import floor
from statistics import median
from typing import Any

from superlearner._util.immutable import immutable
from superlearner.core.checking.operations import Operation
from superlearner.core.history import Event

ONE_OWNER = "a name has one owner at a time, and its epochs never decrease"
NOTHING_LOST = "no acknowledged write is lost"
FORWARDS = "no caller sees durable state go backwards"
ONCE = "no effect is duplicated"
DEFINITE = "a request reported as not executed had no effect"


@immutable
class Verdict:
    """What a checker found.

    >>> print(Verdict(NOTHING_LOST, holds=False, why="the final state lacks write(3)"))
    FALSE    no acknowledged write is lost: the final state lacks write(3)
    """

    #: The property, as a sentence.
    promise: str
    #: None if it is unknown.
    holds: bool | None
    why: str = ""
    #: How many operations break the promise, where they are counted.
    broken: int = 0

    @property
    def word(self) -> str:
        """``true``, ``false`` or ``unknown``."""
        return {True: "true", False: "false", None: "unknown"}[self.holds]

    def __str__(self) -> str:
        word = self.word if self.holds else self.word.upper()
        return f"{word:<8} {self.promise}" + (f": {self.why}" if self.why else "")


def together(verdicts: Iterable[Verdict]) -> bool | None:
    """Combine verdicts: False if any is false, else None if any is unknown, else True.

    >>> together([Verdict("a", holds=True), Verdict("b", holds=None)])
    >>> together([Verdict("a", holds=False), Verdict("b", holds=None)])
    False
    """
    found = {verdict.holds for verdict in verdicts}
    if False in found:
        return False
    return None if None in found else True


# -- Owners


def one_owner(operations: Iterable[Operation], events: Iterable[Event] = ()) -> Verdict:
    """Check that each subject had one owner at a time.

    In the operations, an incarnation never replies again after another has taken over. In the events, epochs never
    decrease, and none starts on two nodes. A partitioned owner may serve until its lease expires, so a reply that
    overlaps in time with its successor's is allowed.

    >>> first = Operation("ann", "read", invoked=0.0, completed=1.0, by="alpha 1")
    >>> other = Operation("ann", "read", invoked=2.0, completed=3.0, by="beta 1")
    >>> again = Operation("ann", "read", invoked=4.0, completed=5.0, by="alpha 1")
    >>> one_owner([first, other]).holds, one_owner([first, other, again]).holds
    (True, False)
    """
    answered: defaultdict[str, list[Operation]] = defaultdict(list)
    for operation in operations:
        if operation.outcome == "ok" and operation.by is not None:
            answered[operation.subject].append(operation)

    for subject, theirs in answered.items():
        if why := _two_owners(subject, theirs):
            return Verdict(ONE_OWNER, holds=False, why=why)
    if why := _epochs_go_down(events):
        return Verdict(ONE_OWNER, holds=False, why=why)
    incarnations = sum(len({o.by for o in theirs}) for theirs in answered.values())
    return Verdict(
        ONE_OWNER, holds=True, why=f"{incarnations} incarnations of {len(answered)} replied in turn"
    )


def _two_owners(subject: str, operations: Sequence[Operation]) -> str | None:
    """Describe an operation that one incarnation served between two of another; None if there is none."""
    # By incarnation: its operation that ended first, and the one that started last.
    first: dict[str, Operation] = {}
    last: dict[str, Operation] = {}
    for operation in operations:
        by = str(operation.by)
        if by not in first or _end(operation) < _end(first[by]):
            first[by] = operation
        if by not in last or operation.invoked > last[by].invoked:
            last[by] = operation

    for operation in operations:
        for by, before in first.items():
            after = last[by]
            if by != operation.by and _end(before) < operation.invoked and _end(operation) < after.invoked:
                turns = f"{by} ({before}), then by {operation.by} ({operation}), then by {by} again ({after})"
                return f"{subject} was served by {turns}"
    return None


def _end(operation: Operation) -> float:
    assert operation.completed is not None, f"{operation} was answered, so it has an end"
    return operation.completed


_STARTS = frozenset({"sandbox_started", "sandbox_restarted", "sandbox_moved"})


def _epochs_go_down(events: Iterable[Event]) -> str | None:
    newest: dict[str, int] = {}
    homes: dict[tuple[str, int], str | None] = {}
    for event in sorted(events, key=lambda event: event.seq):
        if event.kind in _STARTS and event.sandbox is not None and event.epoch is not None:
            before = newest.get(event.sandbox, 0)
            if event.epoch < before:
                return f"epoch {event.epoch} of {event.sandbox} started on {event.node} after epoch {before}"
            newest[event.sandbox] = event.epoch
            home = homes.setdefault((event.sandbox, event.epoch), event.node)
            if home != event.node:
                return f"epoch {event.epoch} of {event.sandbox} started on {event.node} and on {home}"
    return None


# -- Effects


def effects(
    operations: Iterable[Operation], applied: Mapping[str, Sequence[int]], changes: Iterable[str]
) -> list[Verdict]:
    """Judge by a final state that remembers the number of every operation that changed it.

    `applied` has those numbers by subject, and `changes` the kinds of operations that change the state; a ``cas`` that
    returned False changed nothing. The verdicts are that no acknowledged write is lost, that none took effect twice,
    and that none that was refused took effect.

    >>> write = Operation("ann", "write", 3, invoked=0.0, completed=1.0, subject="shop", number=1)
    >>> [verdict.holds for verdict in effects([write], {"shop": [1]}, ["write"])]
    [True, True, True]
    >>> [(verdict.holds, verdict.broken) for verdict in effects([write], {"shop": []}, ["write"])]
    [(False, 1), (True, 0), (True, 0)]
    """
    kinds = frozenset(changes)
    counts = {subject: Counter(numbers) for subject, numbers in applied.items()}
    asked = [o for o in operations if o.kind in kinds and o.subject in counts]

    def times(o: Operation) -> int:
        return counts[o.subject][o.number]

    def is_failed_cas(o: Operation) -> bool:
        return o.kind == "cas" and o.value is False

    acknowledged = [o for o in asked if o.outcome == "ok" and not is_failed_cas(o)]
    refused = [o for o in asked if o.outcome == "failed" or is_failed_cas(o)]
    lost = [o for o in acknowledged if times(o) == 0]
    repeated = [o for o in asked if times(o) > 1]
    applied_anyway = [o for o in refused if times(o) > 0]
    return [
        _none(NOTHING_LOST, acknowledged, lost, "is not in the final state"),
        _none(ONCE, asked, repeated, "took effect more than once"),
        _none(DEFINITE, refused, applied_anyway, "took effect anyway"),
    ]


def never_backwards(operations: Iterable[Operation]) -> Verdict:
    """Judge counters: no reply is behind one that any caller had received before the request was sent.

    Linearizability implies this, but its search can give up on a long history. This check always decides.
    """
    replies = sorted((o for o in operations if o.outcome == "ok"), key=lambda o: o.invoked)
    unseen = sorted(replies, key=_end, reverse=True)
    highest: Counter[str] = Counter()
    behind = []
    for operation in replies:
        while _end(unseen[-1]) < operation.invoked:
            seen = unseen.pop()
            highest[seen.subject] = max(highest[seen.subject], seen.value)
        value_found = operation.value - 1 if operation.kind == "increment" else operation.value
        if value_found < highest[operation.subject]:
            behind.append(operation)
    return _none(FORWARDS, replies, behind, "is older than an earlier reply")


def _none(promise: str, judged: Sequence[Operation], broken: Sequence[Operation], what: str) -> Verdict:
    """Return the verdict that none of the `judged` operations is `broken`; `what` says how those are."""
    if not broken:
        return Verdict(promise, holds=True, why=f"none of {len(judged)}")
    more = f", and {len(broken) - 1} more" if len(broken) > 1 else ""
    return Verdict(promise, holds=False, why=f"{broken[0]} {what}{more}", broken=len(broken))


# -- Metrics


@immutable
class Recovery:
    """The time from one fault until a subject replied again."""

    fault: str
    #: Seconds, by the clock of the operations.
    at: float
    subject: str
    #: Seconds until the first reply to an operation that started after the fault; None if there was none.
    seconds: float | None


def recoveries(operations: Iterable[Operation], faults: Iterable[tuple[float, str]]) -> list[Recovery]:
    """Return the recovery time of each subject after each fault ``(at, what)``.

    >>> read = Operation("ann", "read", invoked=1.5, completed=1.75, subject="shop")
    >>> [recovery.seconds for recovery in recoveries([read], [(1.0, "kill_node"), (2.0, "cut")])]
    [0.75, None]
    """
    answered = [o for o in operations if o.outcome == "ok"]
    found = []
    for at, fault in faults:
        for subject in sorted({o.subject for o in answered}):
            ends = [_end(o) for o in answered if o.subject == subject and o.invoked >= at]
            found.append(Recovery(fault, at, subject, min(ends) - at if ends else None))
    return found


def median_and_worst(values: Iterable[float | None]) -> tuple[float | None, float | None]:
    """Return the median and the largest of those that are known.

    >>> median_and_worst([0.25, None, 1.25])
    (0.75, 1.25)
    >>> median_and_worst([None])
    (None, None)
    """
    known = [value for value in values if value is not None]
    return (median(known), max(known)) if known else (None, None)


@immutable
class Window:
    """The operations that started in one time window, and how many of them got a reply."""

    #: Seconds, by the clock of the operations.
    begin: float
    asked: int
    answered: int

    @property
    def share(self) -> float:
        """The fraction that got a reply."""
        return self.answered / self.asked


def availability(operations: Iterable[Operation], window: float = 1.0) -> list[Window]:
    """Return the availability in each `window` of seconds in which operations started.

    >>> done = Operation("ann", "read", invoked=0.25, completed=0.5)
    >>> lost = Operation("ann", "read", invoked=0.75, outcome="unknown")
    >>> [found.share for found in availability([done, lost])]
    [0.5]
    """
    asked: Counter[int] = Counter()
    answered: Counter[int] = Counter()
    for operation in operations:
        number = floor(operation.invoked / window)
        asked[number] += 1
        if operation.outcome == "ok":
            answered[number] += 1
    return [Window(number * window, asked[number], answered[number]) for number in sorted(asked)]


def faults_in(events: Iterable[Event]) -> list[tuple[float, str]]:
    """Return the time and description of each injected fault in an event log.

    >>> faults_in([Event("fault_injected", at=2.0, node="beta", detail={"signal": "SIGKILL"})])
    [(2.0, 'SIGKILL of beta')]
    """
    return [(event.at, _fault(event)) for event in events if event.kind == "fault_injected"]


def _fault(event: Event) -> str:
    what: Any = event.detail.get("fault") or event.detail.get("signal") or "fault"
    where = event.sandbox or event.node
    ends = [event.detail[end] for end in ("a", "b") if end in event.detail]
    if ends:
        return f"{what} between {ends[0]} and {ends[-1]}"
    return f"{what} of {where}" if where else str(what)
