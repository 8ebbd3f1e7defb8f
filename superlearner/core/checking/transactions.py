"""`Transactions`: the model that judges a history of transactions at an isolation level."""

from collections.abc import Sequence

from superlearner._util.immutable import immutable
from superlearner.core.checking.dependencies import lost_update, stale_read
from superlearner.core.checking.forbidden_cycles import Level, forbidden_cycle
from superlearner.core.checking.impossible_reads import read_in_wrong_order, read_of_wrong_items
from superlearner.core.checking.isolation_anomalies import explain_cycle, explain_read
from superlearner.core.checking.judgements import Judgement
from superlearner.core.checking.list_appends import ABORTED, ListAppends, has_aborted, shown, steps_of
from superlearner.core.checking.operations import Operation
from superlearner.errors import InvalidSpec

#: Level -> what a history at that level satisfies.
_GUARANTEES = {
    "read committed": "read committed",
    "snapshot isolation": "snapshot isolation",
    "serializable": "serializability",
}
_UNDECIDED = (
    "Too many appends were never read, so the search for their order was abandoned. "
    "End the history with a read of every list."
)


@immutable
class Transactions:
    """The model of a database of lists, whose transactions read them and append unique items.

    Pass it to `check_history`, or as ``Network(..., model=Transactions("snapshot isolation"))``.

    An operation is one transaction. Its argument lists its steps: ``("read", key)`` or ``("append", key, item)``.
    Its reply has one list for each read, or is ``"aborted"``. Lists start empty, and a key gets each item only once.
    A transaction without a reply counts as committed if another one read its items.

    Here Ann and Bob each find one list empty, and add to the other:

    >>> from superlearner.testing import Operation, check_history
    >>> ann = Operation("Ann", "transact", [("read", "x"), ("append", "y", 1)], 0, 1, value=[[]])
    >>> bob = Operation("Bob", "transact", [("read", "y"), ("append", "x", 2)], 0, 1, value=[[]])
    >>> check_history([ann, bob], Transactions("snapshot isolation")).holds
    True
    >>> found = check_history([ann, bob], Transactions("serializable"))
    >>> found.anomaly
    'write skew'
    >>> for dependency in found.cycle:
    ...     print(dependency.why)
    Ann read 'x' as it was before Bob added 2 to it, so Ann comes first.
    Bob read 'y' as it was before Ann added 1 to it, so Bob comes first.

    The levels follow Adya's definitions, and the order of appends is inferred from reads as in Elle.
    """

    #: ``"read committed"``, ``"snapshot isolation"`` or ``"serializable"``.
    level: Level = "serializable"
    #: Whether a read must also show every commit that was acknowledged before its transaction began.
    #: No level demands that: a transaction that only reads may see a state of any age.
    fresh_reads: bool = False

    def __post_init__(self) -> None:
        if not isinstance(self.level, str) or self.level not in _GUARANTEES:
            raise InvalidSpec(
                f"{self.level!r} is not an isolation level. Choose from {', '.join(map(repr, _GUARANTEES))}."
            )

    def judge(self, operations: Sequence[Operation]) -> Judgement:
        """Judge a history of one database. Call it through `check_history`, which validates times and outcomes."""
        history = ListAppends(operations)
        guarantee = _GUARANTEES[self.level]
        if read := read_of_wrong_items(history):
            return explain_read(history, read, guarantee)
        # If a store overwrites lists, a lost update also makes later reads disagree. Name the cause.
        if self.level != "read committed" and (cycle := lost_update(history)):
            return explain_cycle(history, cycle, guarantee)
        if read := read_in_wrong_order(history):
            return explain_read(history, read, guarantee)

        forbidden = forbidden_cycle(history, self.level)
        if cycle := forbidden or (stale_read(history) if self.fresh_reads else ()):
            return explain_cycle(history, cycle, guarantee)
        if forbidden is None:
            return Judgement(holds=None, guarantee=guarantee, why=_UNDECIDED)
        return Judgement(holds=True, guarantee=guarantee)

    def describe(self, operation: Operation) -> str:
        """Return what a transaction did, for a timeline.

        >>> Transactions().describe(Operation("Ann", "transact", [("read", "x"), ("append", "x", 2)], value=[[1]]))
        "read 'x' → [1], append 2 to 'x'"
        """
        parts = []
        for step, items in steps_of(operation):
            if step[0] == "append":
                parts.append(f"append {shown(step[2])} to {shown(step[1])}")
            else:
                parts.append(f"read {shown(step[1])}" + ("" if items is None else f" → {shown(list(items))}"))
        return (", ".join(parts) or "nothing") + (f" ({ABORTED})" if has_aborted(operation) else "")
