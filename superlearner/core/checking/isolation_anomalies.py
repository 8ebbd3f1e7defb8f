"""Isolation anomalies in words: their names, and a sentence for each dependency of a cycle."""

from collections.abc import Iterable, Iterator, Mapping

from superlearner.core.checking import judgements
from superlearner.core.checking.dependencies import Cycle, Edge
from superlearner.core.checking.impossible_reads import ImpossibleRead
from superlearner.core.checking.judgements import Dependency, Judgement
from superlearner.core.checking.list_appends import ListAppends, Read, is_acknowledged, shown

_MEANINGS = {
    "dirty write": "The lists disagree about which transaction wrote first.",
    "circular information flow": "Each of these transactions built on a write of the one before it, in a circle.",
    "stale read": "A transaction missed a commit that was acknowledged before it began.",
    "lost update": "Two transactions changed the same list, and one relied on an outdated read.",
    "non-repeatable read": "A transaction read a list twice, and another transaction changed it in between.",
    "read skew": "A transaction missed a commit in one place, but depended on it in another.",
    "long fork": "Transactions saw the same commits in different orders.",
    "write skew": "Transactions missed changes that the others made to the lists they had read.",
}
ASSUMED = (
    "Nobody read the order of some appends. This cycle assumes one order, and every other order fails too."
)


def explain_read(history: ListAppends, found: ImpossibleRead, guarantee: str) -> Judgement:
    """Return the judgement of a history with an impossible read."""
    read = found.read
    names = _names(history, [read.reader] if found.other is None else [read.reader, found.other])
    but = found.but if found.other is None else f"{names[found.other]} {found.but}"
    return Judgement(
        holds=False,
        guarantee=guarantee,
        why=f"{names[read.reader]} read {shown(read.key)} as {shown(list(read.items))}, but {but}.",
        anomaly=found.anomaly,
        operations=tuple(history.operations[transaction] for transaction in names),
        culprit=history.operations[read.reader],
    )


def explain_cycle(history: ListAppends, cycle: Cycle, guarantee: str) -> Judgement:
    """Return the judgement of a history with a forbidden cycle."""
    operations = history.operations
    anomaly = _anomaly(cycle)
    witnesses = list(dict.fromkeys(_witnesses(history, cycle)))
    names = _names(history, [*(edge.earlier for edge in cycle), *(read.reader for read in witnesses)])

    why = [_MEANINGS[anomaly]]
    why += (
        f"{names[read.reader]} read {shown(read.key)} as {shown(list(read.items))}." for read in witnesses
    )
    why += (
        f"{names[edge.earlier]} got no reply, but the item that was read proves the commit."
        for edge in cycle
        if not is_acknowledged(operations[edge.earlier])
    )
    if any(edge.is_assumed for edge in cycle):
        why.append(ASSUMED)
    return Judgement(
        holds=False,
        guarantee="freshness" if anomaly == "stale read" else guarantee,  # no level forbids a stale read
        why=" ".join(why),
        anomaly=anomaly,
        operations=tuple(operations[transaction] for transaction in names),
        cycle=tuple(
            Dependency(
                operations[edge.earlier],
                operations[edge.later],
                edge.kind,
                _sentence(edge, names),
                key=edge.key,
                items=(edge.first, edge.second),
            )
            for edge in cycle
        ),
    )


def _anomaly(cycle: Cycle) -> str:
    """Name a cycle by its shape. The comments have the names that Adya and Elle use."""
    kinds = [edge.kind for edge in cycle]
    missed = [kind == "read-write" for kind in kinds]
    if "real-time" in kinds:
        return "stale read"
    if not any(missed):
        return "circular information flow" if "write-read" in kinds else "dirty write"  # G1c, G0
    if len(cycle) == 2 and cycle[0].key == cycle[1].key:
        return "non-repeatable read" if "write-read" in kinds else "lost update"
    if sum(missed) == 1:
        return "read skew"  # G-single
    has_two_in_a_row = any(missed[index - 1] and missed[index] for index in range(len(cycle)))
    return "write skew" if has_two_in_a_row else "long fork"  # G2-item, G-nonadjacent


def _witnesses(history: ListAppends, cycle: Cycle) -> Iterator[Read]:
    """Yield the reads that prove the order of two appends in a cycle, or that an unfinished transaction committed."""
    for edge in cycle:
        if edge.kind == "write-write" and not edge.is_assumed:
            reads = (
                history.longest[edge.key],
                *history.reads,
            )  # or else only its own writer has read the item
            yield next(read for read in reads if read.key == edge.key and edge.first in read.items)
        elif edge.is_assumed and not is_acknowledged(history.operations[edge.earlier]):
            yield next(
                read
                for key, read in history.longest.items()
                if any(history.writers[key][item] == edge.earlier for item in read.seen)
            )


def _names(history: ListAppends, transactions: Iterable[int]) -> dict[int, str]:
    """Return the name of each of these transactions, once each."""
    operations = {transaction: history.operations[transaction] for transaction in transactions}
    by_number = judgements.names(list(operations.values()))
    return {transaction: by_number[one.number] for transaction, one in operations.items()}


def _sentence(edge: Edge, names: Mapping[int, str]) -> str:
    earlier = names[edge.earlier]
    later = names[edge.later]
    key = shown(edge.key)
    match edge.kind:
        case "read-write":
            fact = f"{earlier} read {key} as it was before {later} added {shown(edge.second)} to it"
        case "write-read":
            fact = f"{earlier} added {shown(edge.first)} to {key} and {later} read it there"
        case "write-write":
            fact = f"{earlier} added {shown(edge.first)} to {key} before {later} added {shown(edge.second)}"
        case _:
            fact = f"{earlier} committed and got the reply before {later} began"
    return (
        f"Suppose that {fact}, so {earlier} comes first."
        if edge.is_assumed
        else f"{fact}, so {earlier} comes first."
    )
