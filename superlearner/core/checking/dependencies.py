"""Why one committed transaction must come before another: the edges of Adya's graph (*Weak Consistency*, 1999)."""

from collections import defaultdict
from collections.abc import Hashable, Iterator, Mapping, Sequence
from itertools import pairwise
from typing import Literal, NamedTuple

from superlearner.core.checking.list_appends import ListAppends, is_acknowledged


class Edge(NamedTuple):
    """Why one transaction must come before another."""

    earlier: int
    later: int
    kind: Literal["write-write", "write-read", "read-write", "real-time"]
    key: Hashable
    #: The item that `earlier` appended, if the edge starts at a write.
    first: Hashable = None
    #: The item that `later` appended, if the edge ends at a write.
    second: Hashable = None
    #: Whether it orders two appends that nobody read.
    is_assumed: bool = False


#: Empty if there is none.
Cycle = Sequence[Edge]
#: Key -> committed transaction -> the first of its items that nobody read. Those follow the items that were read.
Unread = Mapping[Hashable, Mapping[int, Hashable]]


def lost_update(history: ListAppends) -> Cycle:
    """Find two transactions that read the same version of a key, and both appended to it."""
    updaters: dict[tuple[Hashable, tuple[Hashable, ...]], int] = {}
    for read in history.reads:
        appends = history.appends[read.key]
        if read.reader in appends:
            other = updaters.setdefault((read.key, read.seen), read.reader)
            if other != read.reader:
                return (
                    Edge(other, read.reader, "read-write", read.key, second=appends[read.reader][0]),
                    Edge(read.reader, other, "read-write", read.key, second=appends[other][0]),
                )
    return ()


def stale_read(history: ListAppends) -> Cycle:
    """Find a read that lacks an item whose commit was acknowledged before the reader began."""
    operations = history.operations
    acknowledged: defaultdict[Hashable, list[tuple[float, int, Hashable]]] = defaultdict(list)
    for key, appends in history.appends.items():
        for writer, items in appends.items():  # by the time of their replies
            completed = operations[writer].completed
            if completed is not None and is_acknowledged(operations[writer]):
                acknowledged[key].append((completed, writer, items[0]))

    for read in history.reads:
        seen = set(read.seen)
        for completed, writer, item in acknowledged[read.key]:
            if completed >= operations[read.reader].invoked:
                break
            if item not in seen:
                return (
                    Edge(writer, read.reader, "real-time", read.key),
                    Edge(read.reader, writer, "read-write", read.key, second=item),
                )
    return ()


def unread_appends(history: ListAppends) -> Unread:
    """Return the committed appends that nobody read.

    An unfinished transaction has committed if one of its items was read. Otherwise it may have aborted, and then it
    breaks no rule, so it is left out.
    """
    committed = {number for number, one in enumerate(history.operations) if is_acknowledged(one)}
    for key, writers in history.writers.items():
        committed.update(writers[item] for item in history.order(key))

    unread: dict[Hashable, dict[int, Hashable]] = {}
    for key, writers in history.writers.items():
        read = set(history.order(key))
        unread[key] = {}
        for item, writer in writers.items():
            if item not in read and writer in committed:
                unread[key].setdefault(writer, item)
    return unread


def edges_of(history: ListAppends, unread: Unread) -> list[Edge]:
    """Return the edges of a history that has no impossible reads."""
    # Of parallel edges, a cycle has the first. Those of reads are the easiest to follow.
    edges = (*_edges_of_reads(history, unread), *_edges_of_writes(history, unread))
    return [edge for edge in edges if edge.earlier != edge.later]


def edges_of_own_appends(history: ListAppends, unread: Unread) -> Iterator[Edge]:
    """Yield the order of appends that only their own transaction has read: they precede those that nobody read.

    That holds from snapshot isolation on. Under read committed, another commit may still get in before them.
    """
    for read in history.reads:
        if read.own and len(read.seen) == len(history.order(read.key)):
            for writer, item in unread[read.key].items():
                if writer != read.reader:
                    yield Edge(read.reader, writer, "write-write", read.key, read.own[0], item)


def _edges_of_reads(history: ListAppends, unread: Unread) -> Iterator[Edge]:
    for read in history.reads:
        key = read.key
        writers = history.writers[key]
        order = history.order(key)
        length = len(read.seen)
        if length > 0:
            yield Edge(writers[order[length - 1]], read.reader, "write-read", key, first=order[length - 1])
        if length < len(order):
            yield Edge(read.reader, writers[order[length]], "read-write", key, second=order[length])
        else:
            for writer, item in unread.get(key, {}).items():
                yield Edge(read.reader, writer, "read-write", key, second=item)


def _edges_of_writes(history: ListAppends, unread: Unread) -> Iterator[Edge]:
    for key, writers in history.writers.items():
        if order := history.order(key):
            for first, second in (*pairwise(order), *((order[-1], item) for item in unread[key].values())):
                yield Edge(writers[first], writers[second], "write-write", key, first, second)
