"""A history of transactions that read lists and append unique items to them, indexed for the checker.

Each item names its writer, and each list that was read shows the order of the appends so far. The idea is from Elle
(Kingsbury and Alvaro, *Inferring Isolation Anomalies from Experimental Observations*, 2020).
"""

from collections import defaultdict
from collections.abc import Hashable, Iterable, Sequence
from math import inf
from reprlib import Repr
from typing import Any

from superlearner._util.immutable import immutable
from superlearner.core.checking.operations import Operation, describe_client
from superlearner.errors import InvalidSpec

#: The reply of a transaction that has aborted.
ABORTED = "aborted"

#: How many of a long list's first and last items are shown.
_HEAD = 4
_TAIL = 8
_SHORT = Repr()
_SHORT.maxlist = _SHORT.maxtuple = _HEAD + _TAIL
_SHORT.maxstring = _SHORT.maxother = 60


def shown(value: Any) -> str:
    """Return a key, an item or a list as it appears in a sentence. A long list keeps its end, where it grows."""
    if isinstance(value, list) and len(value) > _HEAD + _TAIL:
        return f"{_SHORT.repr(value[:_HEAD])[:-1]}, ..., {_SHORT.repr(value[-_TAIL:])[1:]}"
    return _SHORT.repr(value)


@immutable
class Read:
    """One read of a committed transaction."""

    reader: int
    key: Hashable
    #: The list in the reply.
    items: tuple[Hashable, ...]
    #: What the reader had appended to this key by then.
    own: tuple[Hashable, ...]

    @property
    def seen(self) -> tuple[Hashable, ...]:
        """The version that it read: the list without the reader's own items at its end."""
        return self.items[: len(self.items) - len(self.own)]


class ListAppends:
    """Who appended and who read what. A transaction is an index into `operations`.

    Raises `InvalidSpec` for a malformed operation.
    """

    def __init__(self, operations: Iterable[Operation]) -> None:
        #: By the time of their replies, which is usually close to the order of the commits.
        self.operations = sorted(operations, key=lambda one: inf if one.completed is None else one.completed)
        if len({one.number for one in self.operations}) < len(self.operations):
            raise InvalidSpec(
                "Each operation needs a number of its own. Use check_history, which numbers them."
            )
        self.reads: list[Read] = []
        #: Key -> item -> the transaction that appended it, whether or not it committed.
        self.writers: defaultdict[Hashable, dict[Hashable, int]] = defaultdict(dict)
        #: Key -> transaction -> the items that it appended, in order.
        self.appends: defaultdict[Hashable, dict[int, list[Hashable]]] = defaultdict(dict)
        for transaction, operation in enumerate(self.operations):
            self._add(transaction, operation)

        #: Key -> the read that saw its longest version.
        self.longest: dict[Hashable, Read] = {}
        for read in self.reads:
            if len(read.seen) > len(self.longest.setdefault(read.key, read).seen):
                self.longest[read.key] = read

    def order(self, key: Hashable) -> Sequence[Hashable]:
        """Return the items of a key that were read, in order."""
        return self.longest[key].seen if key in self.longest else ()

    def _add(self, transaction: int, operation: Operation) -> None:
        for step, items in steps_of(operation):
            key = step[1]
            if step[0] == "append":
                self._append(transaction, key, step[2])
            elif items is not None:
                own = self.appends[key].get(transaction, ())
                self.reads.append(Read(transaction, key, items, tuple(own)))

    def _append(self, transaction: int, key: Hashable, item: Hashable) -> None:
        if item in self.writers[key]:
            first = self.operations[self.writers[key][item]]
            raise _malformed(
                self.operations[transaction],
                f"it appends {shown(item)} to {shown(key)}, which {describe_client(first)} has already done. "
                "Give every append an item of its own, also in a retry",
            )
        self.writers[key][item] = transaction
        self.appends[key].setdefault(transaction, []).append(item)


def has_aborted(operation: Operation) -> bool:
    """Return whether a transaction certainly had no effect."""
    if operation.outcome == "ok":
        return isinstance(operation.value, str) and operation.value == ABORTED
    return operation.outcome == "failed"


def is_acknowledged(operation: Operation) -> bool:
    """Return whether a transaction's client was told that it committed."""
    return operation.outcome == "ok" and not has_aborted(operation)


def steps_of(operation: Operation) -> list[tuple[Sequence[Any], tuple[Hashable, ...] | None]]:
    """Return a transaction's steps, each with the list that it read, if the reply has one.

    >>> steps_of(Operation("ann", "transact", [("read", "x"), ("append", "x", 2)], value=[[1]]))
    [(('read', 'x'), (1,)), (('append', 'x', 2), None)]
    """
    steps = _steps(operation)
    if not is_acknowledged(operation):
        return [(step, None) for step in steps]
    lists = iter(_lists(operation, reads=sum(step[0] == "read" for step in steps)))
    return [(step, next(lists) if step[0] == "read" else None) for step in steps]


def _steps(operation: Operation) -> Sequence[Sequence[Any]]:
    steps = operation.argument
    if not isinstance(steps, list | tuple):
        raise _malformed(
            operation, "its argument must be a list of steps, such as [('read', 'x'), ('append', 'x', 1)]"
        )
    if steps and isinstance(steps[0], str):  # a call with one argument records it without a tuple around it
        steps = [steps]
    for step in steps:
        match step:
            case ["read", _] | ["append", _, _]:
                _require_hashable(operation, step[1:])
            case _:
                raise _malformed(
                    operation, f"the step {shown(step)} is neither ('read', key) nor ('append', key, item)"
                )
    return list(steps)


def _lists(operation: Operation, reads: int) -> list[tuple[Hashable, ...]]:
    reply = operation.value
    if not (
        isinstance(reply, list | tuple)
        and len(reply) == reads
        and all(isinstance(items, list | tuple) for items in reply)
    ):
        raise _malformed(
            operation,
            f"its reply is {shown(reply)}, but must be {ABORTED!r} or hold one list for each read, "
            f"such as {shown([[]] * reads)}",
        )
    for items in reply:
        _require_hashable(operation, items)
    return [tuple(items) for items in reply]


def _require_hashable(operation: Operation, values: Sequence[Any]) -> None:
    try:
        hash(tuple(values))
    except TypeError:
        raise _malformed(
            operation,
            f"keys and items must be hashable, such as numbers or strings, but it has {shown(values)}",
        ) from None


def _malformed(operation: Operation, why: str) -> InvalidSpec:
    return InvalidSpec(
        f"{describe_client(operation)}'s {operation.kind}({shown(operation.argument)}) is not a valid "
        f"transaction: {why}."
    )
