"""Reads that no isolation level allows: lists that are no committed version of their key."""

from superlearner._util.immutable import immutable
from superlearner.core.checking.list_appends import ListAppends, Read, has_aborted, shown


@immutable
class ImpossibleRead:
    """A read, and why it cannot be right."""

    anomaly: str
    read: Read
    #: Continues the sentence "ann read 'x' as [1], but", after the name of `other`.
    but: str
    #: The transaction that contradicts it, if any.
    other: int | None = None


def read_of_wrong_items(history: ListAppends) -> ImpossibleRead | None:
    """Find a read that shows an item which it must not, or hides one of the reader's own."""
    return next(filter(None, (_wrong_items(history, read) for read in history.reads)), None)


def read_in_wrong_order(history: ListAppends) -> ImpossibleRead | None:
    """Find a read whose order contradicts another read, or a writer. All reads must have the right items."""
    for read in history.reads:
        longest = history.longest[read.key]
        if longest.seen[: len(read.seen)] != read.seen:
            theirs, ours = next(
                pair for pair in zip(longest.seen, read.seen, strict=False) if pair[0] != pair[1]
            )
            but = (
                f"read it as {shown(list(longest.items))}, with {shown(theirs)} in place of {shown(ours)}. "
                "A list can only grow at its end"
            )
            return ImpossibleRead("incompatible order", read, but, longest.reader)

    for key, read in history.longest.items():
        expected = {writer: iter(items) for writer, items in history.appends[key].items()}
        for item in read.seen:
            writer = history.writers[key][item]
            due = next(expected[writer])
            if due != item:
                but = f"added {shown(due)} before {shown(item)}"
                return ImpossibleRead("misordered appends", read, but, writer)
    return None


def _wrong_items(history: ListAppends, read: Read) -> ImpossibleRead | None:
    seen = read.seen
    if seen + read.own != read.items:
        but = f"it must end with what the same transaction had already added: {shown(list(read.own))}"
        return ImpossibleRead("own write missed", read, but)

    writers = history.writers[read.key]
    met = set(read.own)
    for item in seen:
        writer = writers.get(item)
        if item in met:
            return ImpossibleRead("duplicate item", read, f"nobody added {shown(item)} to it twice")
        if writer is None or writer == read.reader:
            return ImpossibleRead("invented item", read, f"nobody had added {shown(item)} to it")
        if has_aborted(history.operations[writer]):
            return ImpossibleRead("dirty read", read, f"added {shown(item)} and aborted", writer)
        met.add(item)

    if seen:
        writer = writers[seen[-1]]
        last = history.appends[read.key][writer][-1]
        if last not in met:
            but = f"added {shown(last)} in the same transaction as {shown(seen[-1])}"
            return ImpossibleRead("intermediate read", read, but, writer)
    return None
