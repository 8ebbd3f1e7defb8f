"""Lays out transactions on lanes: their steps in words, and the edges of a cycle between those steps."""

from collections.abc import Hashable, Iterable, Mapping, Sequence
from math import inf
from typing import Literal, NamedTuple

from superlearner._util.immutable import immutable
from superlearner._util.value_text import cut
from superlearner.core.checking.isolation_anomalies import ASSUMED
from superlearner.core.checking.judgements import Dependency, Judgement, names
from superlearner.core.checking.list_appends import has_aborted, is_acknowledged, shown, steps_of
from superlearner.core.checking.operations import Operation

NO_REPLY = "no reply"
#: The most characters of a key or an item, and the most items that a list names.
_MAX_WORD = 24
_MAX_ITEMS = 3


@immutable
class TransactionStep:
    """One step of a transaction. Keys and items are text; see `word` and `listed`."""

    #: An operation of another model than `Transactions` is a single step of the kind ``other``.
    kind: Literal["begin", "read", "append", "commit", "abort", "other"]
    key: str = ""
    #: The list that it read, the item that it appended, a reply that neither confirms nor refuses a commit,
    #: or what an operation of another model did.
    value: str = ""
    is_answered: bool = True

    @property
    def lines(self) -> tuple[str, str]:
        """What it did, in two short lines.

        >>> TransactionStep("read", "jazz", "empty").lines, TransactionStep("append", "jazz", "Ada").lines
        (('reads jazz', 'empty'), ('adds Ada', 'to jazz'))
        """
        if self.kind == "append":
            return f"adds {self.value}", f"to {self.key}"
        if self.kind == "other":
            return self.value, ""
        action = "is aborted" if self.kind == "abort" else f"{self.kind}s {self.key}".rstrip()
        return action, self.value if self.is_answered else NO_REPLY

    def __str__(self) -> str:
        return (" " if self.kind == "append" else ": ").join(filter(None, self.lines))


class Place(NamedTuple):
    """Where a step is: the number of its transaction in the history, and how many of its steps come before it."""

    transaction: int
    position: int


@immutable
class LaneEdge:
    """A dependency, between the two steps that cause it."""

    start: Place
    end: Place
    why: str


@immutable
class Lanes:
    """Some transactions, ready to be drawn."""

    #: The name of each transaction's lane, by its number.
    names: Mapping[int, str]
    #: From left to right.
    steps: Mapping[Place, TransactionStep]
    edges: tuple[LaneEdge, ...] = ()

    def folding_order(self) -> list[Place]:
        """Return the steps that may be folded where room is short, beginning with those that say least."""
        joined = {place for edge in self.edges for place in (edge.start, edge.end)}
        loose = (place for place in self.steps if place not in joined)
        return sorted(loose, key=lambda place: self.steps[place].kind != "begin")


def word(value: object) -> str:
    """Return a key or an item as a lane shows it.

    >>> word("jazz"), word(3), word("")
    ('jazz', '3', "''")
    """
    is_plain = isinstance(value, str) and value.strip() and value.isprintable()
    return cut(str(value) if is_plain else shown(value), _MAX_WORD)


def listed(items: Sequence[object]) -> str:
    """Return a list as a lane shows it. A long list keeps its end, where it grows.

    >>> listed([]), listed(["Ada", "Ben"]), listed(range(9))
    ('empty', 'Ada, Ben', '…, 6, 7, 8')
    """
    words = [word(item) for item in items[-_MAX_ITEMS:]]
    return ", ".join(["…", *words] if len(items) > _MAX_ITEMS else words) or "empty"


def lanes_of_transactions(found: Judgement) -> Lanes:
    """Return the transactions that a judgement names.

    A history does not say when the steps inside a transaction ran, so they are placed right after its start.
    Only a read that a cycle cites for what it saw moves: behind the writer's commit, or else behind its start.
    """
    steps = {one.number: _steps(one) for one in found.operations}
    edges = (
        LaneEdge(
            Place(one.earlier.number, _start(one)),
            Place(one.later.number, _end(one)),
            one.why,
        )
        for one in found.cycle
    )
    postponed = {
        Place(one.later.number, _end(one)): until
        for one in found.cycle
        for until in (one.earlier.invoked, _ended(one.earlier))  # the later one that fits remains
        if one.kind == "write-read" and one.later.invoked <= until < _ended(one.later)
    }
    return _in_order_of_time(found, steps, edges, postponed)


def lanes_of_operations(found: Judgement, labels: Mapping[int, str]) -> Lanes:
    """Return the cycle that another model has found, with each operation as one step. `labels` says what they did."""
    steps = {number: [TransactionStep("other", value=label)] for number, label in labels.items()}
    edges = (
        LaneEdge(Place(one.earlier.number, 0), Place(one.later.number, 0), one.why) for one in found.cycle
    )
    return _in_order_of_time(found, steps, edges, {})


def _in_order_of_time(
    found: Judgement,
    steps: Mapping[int, Sequence[TransactionStep]],
    edges: Iterable[LaneEdge],
    postponed: Mapping[Place, float],
) -> Lanes:
    in_cycle = (one.earlier for one in found.cycle)
    operations = {one.number: one for one in (*found.operations, *in_cycle)}

    def time(place: Place) -> tuple[float, int]:
        """At the same time, starts come first, since they overlap the ends. Postponed steps come last."""
        operation = operations[place.transaction]
        if steps[place.transaction][place.position].kind in ("commit", "abort"):
            return _ended(operation), 1
        waits = (
            (until, 2)
            for (transaction, position), until in postponed.items()
            if transaction == place.transaction and position <= place.position
        )
        return max(waits, default=(operation.invoked, 0))

    places = [Place(number, position) for number in operations for position in range(len(steps[number]))]
    ordered = {place: steps[place.transaction][place.position] for place in sorted(places, key=time)}
    return Lanes(names(list(operations.values())), ordered, tuple(edges))


def _ended(operation: Operation) -> float:
    return inf if operation.outcome == "unknown" or operation.completed is None else operation.completed


def _steps(transaction: Operation) -> list[TransactionStep]:
    steps = [TransactionStep("begin")]
    for (verb, key, *item), items in steps_of(transaction):
        if verb == "append":
            steps.append(TransactionStep("append", word(key), word(*item)))
        else:
            steps.append(TransactionStep("read", word(key), "" if items is None else listed(items)))
    if has_aborted(transaction):
        return [*steps, TransactionStep("abort")]
    return [*steps, TransactionStep("commit", is_answered=is_acknowledged(transaction))]


def _start(dependency: Dependency) -> int:
    """Return the position of the step at which a dependency starts."""
    appended, missed = dependency.items
    if dependency.kind == "real-time":
        return len(steps_of(dependency.earlier)) + 1
    if dependency.kind == "read-write":
        return _read(dependency.earlier, dependency.key, missed, shows_it=False)
    return _append(dependency.earlier, dependency.key, appended)


def _end(dependency: Dependency) -> int:
    """Return the position of the step at which a dependency ends."""
    seen, appended = dependency.items
    if dependency.kind == "real-time":
        return 0
    if dependency.kind == "write-read":
        return _read(dependency.later, dependency.key, seen, shows_it=True)
    return _append(dependency.later, dependency.key, appended)


def _append(transaction: Operation, key: Hashable, item: Hashable) -> int:
    return [tuple(step) for step, _ in steps_of(transaction)].index(("append", key, item)) + 1


def _read(transaction: Operation, key: Hashable, item: Hashable, *, shows_it: bool) -> int:
    """Return the position of the first read of a key that shows an item, or else lacks it."""
    positions = [
        position
        for position, (step, items) in enumerate(steps_of(transaction), 1)
        if items is not None and step[1] == key and (item in items) == shows_it
    ]
    return positions[0]


def conclusion(found: Judgement) -> str:
    """Return what remains to be said about a violation once its operations and its cycle are drawn."""
    if not found.cycle:
        return found.why or found.headline
    impossible = "They cannot both come first." if len(found.cycle) == 2 else "None of them can come first."
    if ASSUMED in found.why:
        impossible += f" {ASSUMED}"
    # A report calls all of Adya's G2-item write skew. In the classic one, nobody sees another's write.
    is_loose = found.anomaly == "write skew" and any(one.kind == "write-read" for one in found.cycle)
    if not found.anomaly or is_loose:
        return impossible
    article = (
        "" if found.anomaly.endswith(("skew", "flow")) else "an " if found.anomaly[0] in "aeiou" else "a "
    )
    return f"{impossible} This is {article}{found.anomaly}."
