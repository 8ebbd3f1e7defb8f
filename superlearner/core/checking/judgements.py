"""What a model finds in a history, with the evidence, whichever kind of model it is."""

from collections import Counter
from collections.abc import Hashable, Sequence
from typing import Protocol

from superlearner._util.immutable import immutable
from superlearner.core.checking.operations import Operation, describe_client


@immutable
class Dependency:
    """A reason why one operation must come before another."""

    earlier: Operation
    later: Operation
    #: A short label, such as ``read-write``.
    kind: str
    #: The reason, as a sentence.
    why: str
    #: Between transactions: the list that both have used.
    key: Hashable = None
    #: The items that `earlier` and `later` appended to that list, where the dependency starts or ends at an append.
    items: tuple[Hashable, Hashable] = (None, None)


@immutable
class Judgement:
    """Whether a history satisfies a guarantee, and the evidence if it does not."""

    #: None if that is unknown.
    holds: bool | None
    #: Such as ``linearizability`` or ``snapshot isolation``.
    guarantee: str
    #: Whole sentences: what is wrong, or why the answer is unknown.
    why: str = ""
    #: The name of what is wrong, if it has one, such as ``write skew``.
    anomaly: str = ""
    #: The few operations that show what is wrong.
    operations: tuple[Operation, ...] = ()
    #: The one of them whose result is impossible, if a single one is.
    culprit: Operation | None = None
    #: Dependencies that no order can satisfy: each leads to the next, and the last to the first.
    cycle: tuple[Dependency, ...] = ()

    @property
    def headline(self) -> str:
        """The verdict as a sentence.

        >>> Judgement(False, "serializability", anomaly="write skew").headline
        'The history violates serializability: write skew.'
        >>> Judgement(True, "snapshot isolation").headline
        'The history satisfies snapshot isolation.'
        """
        if self.holds is None:
            return f"It is unknown whether the history satisfies {self.guarantee}."
        if self.holds:
            return f"The history satisfies {self.guarantee}."
        return f"The history violates {self.guarantee}{self.anomaly and ': '}{self.anomaly}."

    @property
    def message(self) -> str:
        """The verdict and its reasons, as one paragraph."""
        return " ".join(filter(None, [self.headline, self.why, *(one.why for one in self.cycle)]))


def names(operations: Sequence[Operation]) -> dict[int, str]:
    """Return what to call each operation, by number: its client, with that number if the client has several.

    >>> names([Operation(client, "transact", number=n) for n, client in enumerate(["ann", "bob", "ann"])])
    {0: 'ann #0', 1: 'bob', 2: 'ann #2'}
    """
    clients = {one.number: describe_client(one) for one in operations}
    counts = Counter(clients.values())
    return {number: f"{name} #{number}" if counts[name] > 1 else name for number, name in clients.items()}


class HistoryModel(Protocol):
    """A model that judges a whole history by itself, and so has no ``step``.

    It may also define ``describe(operation)``, which says in a few words what an operation did.
    """

    def judge(self, operations: Sequence[Operation]) -> Judgement:
        """Judge operations of any outcome, whose numbers are unique."""
