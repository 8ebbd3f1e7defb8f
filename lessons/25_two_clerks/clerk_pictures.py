"""The picture of lesson 25: each key's versions, and each open transaction's snapshot."""

from collections.abc import Collection, Iterator
from typing import Any

from clerks import ABORTED, COMMITTED, JAZZ, ROCK, STORE, has_committed, tickets, written

from superlearner.testing import Cell, Operation, Row

#: The columns of a clerk's row, after those of the commits.
READS = "has read"
WRITES = "writes"
OUTCOME = "outcome"
#: How many of a key's newest versions are drawn, besides those that a snapshot sees.
_NEWEST = 3
_LEGEND = {"dashed": "not committed"}

Version = tuple[int, Any]
Cells = dict[int | str, Cell]


def _part(record: object, name: str, kind: type) -> Any:
    """Return a part of the learner's state, or an empty one if it has another form than the lesson suggests."""
    part = record.get(name) if isinstance(record, dict) else None
    return part if isinstance(part, kind) else kind()


def _text(guests: object) -> str:
    if not isinstance(guests, tuple | list):
        return str(guests)
    newest = ", ".join(map(str, guests[-2:]))
    return f"…, {guests[-1]}" if len(guests) > 2 else newest or "empty"


def _versions(run: Any) -> dict[str, list[Version]]:
    """Return the store's versions. A list that it lacks is empty only until a sale for it has been committed."""
    sold = {key for one in run.history if has_committed(one) for key in written(one.argument)}
    initial = {key: [] if key in sold else [(0, ())] for key in (JAZZ, ROCK)}
    versions = initial | _part(run.states.get(STORE), "versions", dict)
    return {key: list(_recognised(found)) for key, found in versions.items()}


def _recognised(versions: object) -> Iterator[Version]:
    for version in versions if isinstance(versions, list | tuple) else ():
        match version:
            case (int(number), value):
                yield number, value


def _snapshots(db: object) -> dict[str, int]:
    found = {
        clerk: txn.get("snapshot") for clerk, txn in _part(db, "open", dict).items() if isinstance(txn, dict)
    }
    return {clerk: number for clerk, number in found.items() if isinstance(number, int)}


def _key_row(key: str, versions: list[Version], snapshots: dict[str, int]) -> Row:
    numbers = sorted(number for number, _ in versions)
    pins = {
        clerk: max(number for number in numbers if number <= snapshot)
        for clerk, snapshot in snapshots.items()
        if numbers and numbers[0] <= snapshot
    }
    drawn = {*numbers[-_NEWEST:], *pins.values()}
    cells = {
        number: Cell(_text(value), tone=2 if number == numbers[-1] else 0)
        for number, value in versions
        if number in drawn
    }
    note = f"{len(drawn)} of {len(numbers)} versions" if len(drawn) < len(numbers) else ""
    legend = {clerk: f"the version in {clerk}'s snapshot" for clerk in pins}
    return Row(key, cells, note, pins=pins, heading="commit", legend=legend)


def _reads_cell(keys: Collection[object]) -> Cells:
    return {READS: Cell(", ".join(sorted(map(str, keys))))} if keys else {}


def _writes_cell(writes: dict[Any, Any], *, is_committed: bool) -> Cells:
    if not writes:
        return {}
    *_, value = writes.values()
    keys = ", ".join(map(str, writes))
    return {WRITES: Cell(_text(value), keys, tone=2 if is_committed else 1, dashed=not is_committed)}


def _open_cells(txn: object, snapshot: int | None) -> Cells:
    cells: Cells = {} if snapshot is None else {snapshot: Cell("snapshot", tone=1)}
    writes = _writes_cell(_part(txn, "writes", dict), is_committed=False)
    return cells | _reads_cell(_part(txn, "reads", set)) | writes


def _sent_writes(transaction: Operation) -> dict[str, Any]:
    """Return the lists that a clerk has written, each of which extends the one that they last read or wrote."""
    replies = iter(transaction.value)
    known: dict[str, Any] = {}
    writes: dict[str, Any] = {}
    for verb, key, *name in transaction.argument:
        if verb == "read":
            known[key] = next(replies)
        else:
            known[key] = writes[key] = (*known[key], *name)
    return writes


def _committed_cells(run: Any, transaction: Operation) -> Cells:
    """Keep drawing what the store has forgotten: a cell that disappears is struck through, as an aborted write is."""
    steps = transaction.argument
    keys = [key for verb, key, *_ in steps if verb == "read"]
    writes: dict[str, Any] = {}
    if has_committed(transaction):  # the store's report may be older than the reply
        writes = _sent_writes(transaction)
    else:
        for key, name in tickets(steps):
            for _, value in _versions(run).get(key, ()):
                if isinstance(value, tuple) and value[-1:] == (name,):
                    writes[key] = value
    validates = getattr(run.network.model, "level", "") == "serializable"
    return _reads_cell(set(keys) if validates else ()) | _writes_cell(writes, is_committed=True)


def _outcome(run: Any, transaction: Operation) -> str:
    """Return what a clerk has been told about a transaction, or is about to be."""
    if transaction.outcome == "ok":
        return ABORTED if transaction.value == ABORTED else COMMITTED
    if transaction.reason:
        return "unknown"
    replies = (one for one in run.in_flight if one.target == transaction.client and one.kind == "reply")
    # A reply that comes too late is about an earlier transaction.
    awaited = (one.value for one in replies if not one.caller.answered)
    return next((value for value in awaited if value in (COMMITTED, ABORTED)), "")


def draw_versions(run: Any) -> Iterator[Row]:
    """Draw a row for the store, for each key, and for each clerk who has begun a transaction."""
    db = run.states.get(STORE)
    latest = {one.client: one for one in run.history}
    outcomes = {clerk: _outcome(run, transaction) for clerk, transaction in latest.items()}
    # On a cluster, the store's report may still have a transaction whose clerk knows that it has committed.
    snapshots = {
        clerk: number for clerk, number in _snapshots(db).items() if outcomes.get(clerk) != COMMITTED
    }
    if db is None:
        yield Row(STORE, {}, "down")
    else:
        yield Row(STORE, {_part(db, "latest", int): Cell("latest")}, heading="commit")
        for key, versions in _versions(run).items():
            yield _key_row(key, versions, snapshots)

    for clerk in (name for name in run.network.clients if name in latest):
        outcome = outcomes[clerk]
        if outcome == COMMITTED:
            cells = _committed_cells(run, latest[clerk])
        else:
            cells = _open_cells(_part(db, "open", dict).get(clerk), snapshots.get(clerk))
        if outcome:
            cells[OUTCOME] = Cell(outcome, tone={COMMITTED: 2, ABORTED: 3}.get(outcome, 0))
        yield Row(clerk, cells, heading="commit", legend=_LEGEND)
