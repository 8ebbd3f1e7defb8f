"""The pictures of lesson 20. They draw what the learner's code returns, and never read its variables."""

from superlearner.teaching.protocols import NODES, text_of
from superlearner.testing import Cell, Row

GATES = NODES[:3]
TONES = {name: tone for tone, name in enumerate(GATES, start=1)}
#: The column with what the learner's object returns. The others show the updates that have reached it.
VALUE = "value()"
#: The contract says nothing about the object's attributes, so the picture must not seem to show them.
LEGEND = {"": f"Only {VALUE} is read from the object; the rest are the updates that reached it."}


def refunds(run):
    """Draw the tickets that each gate reports. Of a whole stadium, draw five gates and the totals."""
    record = run.memo["record"]
    gates = list(run.network.classes)
    drawn = list(dict.fromkeys([*record.blamed, *gates]))[: len(NODES)]
    for name in sorted(drawn, key=gates.index):
        if name not in run.states:
            yield Row(name, {}, "down", heading="ticket")
            continue
        if name not in record.reports:
            yield Row(name, {}, "no valid reply", heading="ticket")
            continue
        own = record.acknowledged.get(name, {})
        cells = {
            ticket: Cell(str(ticket), "own", 1) if ticket in own else Cell(str(ticket), "heard", 2)
            for ticket in sorted(record.reports[name])
        }
        yield Row(name, cells, f"knows {len(cells)}", heading="ticket")

    if len(gates) > len(drawn):
        reports = record.reports.values()
        totals = {
            ticket: Cell(str(sum(ticket in report for report in reports)), "gates")
            for ticket in record.refunded
        }
        yield Row("known to", totals, f"of {len(gates)} gates", heading="ticket")


def reached(record, seen):
    """Return the updates that a vector of counts includes."""
    return [update for update in record.updates if update.is_in(seen)]


def value_text(value):
    if isinstance(value, set | frozenset):
        return ", ".join(sorted(map(str, value))) or "nobody"
    return text_of(value)


def _replicas(run, cells_of):
    """Yield a row for each gate, and one for the copy that this step has received or sent."""
    record = run.memo["record"]
    for name in GATES:
        if name not in run.states:
            yield Row(name, {}, "down")
            continue
        text = value_text(run.ask(name, "value"))
        cells = {VALUE: Cell(text, "returned"), **cells_of(reached(record, record.seen[name]))}
        yield Row(name, cells, text, legend=LEGEND)

    message = run.received or next(iter(run.sent), None)
    if message and message.payload in record.carried:
        cells = cells_of(reached(record, record.carried[message.payload]))
        yield Row("copy", cells, f"from {message.source}")


def passages(updates, gate):
    """Return how many visitors these updates let in at a gate, and how many out."""
    amounts = [update.argument for update in updates if update.gate == gate]
    entered = sum(amount for amount in amounts if amount > 0)
    return entered, entered - sum(amounts)


def _visitor_cells(updates):
    cells = {}
    for gate in GATES:
        entered, left = passages(updates, gate)
        cells[gate] = Cell(f"{entered} / {left}", "in / out", TONES[gate] if entered or left else 0)
    return cells


def visitor_counts(run):
    """Draw each gate's value, beside the visitors at each gate of whom it has heard."""
    return _replicas(run, _visitor_cells)


def cancelled_by(updates):
    """Return a function that says whether one of these updates is a remove that cancels an add."""
    # A gate's later remove has seen all that its earlier ones had.
    last = {(one.gate, one.argument): one for one in updates if one.method == "remove"}.values()
    return lambda add: any(one.argument == add.argument and add.is_in(one.seen) for one in last)


def add_cell(add, prefix="", *, cancelled):
    if cancelled:
        return Cell(str(add.argument), f"{prefix}cancelled", dashed=True)
    return Cell(str(add.argument), f"{prefix}stands", TONES[add.gate])


def add_cells(updates):
    """Return a cell for each add, in a column such as "beta 2" for beta's second add."""
    is_cancelled = cancelled_by(updates)
    numbers = dict.fromkeys(GATES, 0)
    cells = {}
    for add in updates:
        if add.method == "add":
            numbers[add.gate] += 1
            cells[f"{add.gate} {numbers[add.gate]}"] = add_cell(add, cancelled=is_cancelled(add))
    return cells


def guest_lists(run):
    """Draw each gate's value, beside the adds that have reached it."""
    return _replicas(run, add_cells)
