"""How the box office is judged on the real cluster."""

from dataclasses import replace
from itertools import pairwise

from failover_goals import GOALS
from failover_rules import CONNECTED, CUSTOMERS, SERVERS, network, seat_of, workload

from superlearner.teaching import Finale
from superlearner.teaching.protocols import text_of
from superlearner.testing import Cell, Row

#: A finale has five phases of equal length. Each must be longer than the servers may take to pair up.
_SECONDS = 5 * (CONNECTED + 1)
#: The most missing seats that a cell names.
_NAMED = 4


class Hall:
    """The model of a single box office. Its state is a set of (seat, owner)."""

    initial = frozenset()

    def step(self, sold, operation):
        seat = seat_of(operation)
        owner = dict(sold).get(seat)
        if owner is None and operation.kind == "buy":
            owner = operation.client
            sold |= {(seat, owner)}
        return operation.outcome != "ok" or operation.value == owner, sold


def loyal_workload(random, number):
    """Stay with the server that answered last, and look up old seats too, which a failover might have lost."""
    kind, seat, _ = workload(random, number)
    return kind, seat if kind == "buy" else random.randint(1, seat)


def sales(run):
    """Draw each server's sales, and the confirmed ones that it lacks.

    That needs the starter's state["sold"]. For another design, the panel shows the servers' variables instead.
    """
    confirmed = {seat_of(one) for one in run.history if one.value in CUSTOMERS}
    for name in SERVERS:
        state = run.states[name]
        sold = state.get("sold") if isinstance(state, dict) else None
        if not isinstance(sold, dict):
            raise LookupError(f'{name} does not keep its sales in state["sold"]')  # noqa: TRY004
        cells = {seat: _owner_cell(owner) for seat, owner in sold.items()}
        cells["lacks"] = _lacking_cell(sorted(confirmed - sold.keys()))
        yield Row(name, cells, heading="seat")
    yield Row("witness", {"value": Cell(text_of(run.states["witness"]["value"]))})


def _owner_cell(owner):
    return Cell(str(owner), tone=1 + CUSTOMERS.index(owner) if owner in CUSTOMERS else 0)


def _lacking_cell(seats):
    if not seats:
        return Cell("nothing")
    if len(seats) == 1:
        return Cell("1 sale", f"seat {seats[0]}", tone=4)
    more = ", …" if len(seats) > _NAMED else ""
    return Cell(f"{len(seats)} sales", f"seats {', '.join(map(str, seats[:_NAMED]))}{more}", tone=4)


def finale_network(box_office):
    return replace(network(box_office), model=Hall(), workload=loyal_workload, picture=sales)


def summary(live):
    answered = [one for one in live.history if one.outcome == "ok"]
    seats = {seat_of(one) for one in answered if one.kind == "buy"}
    times = sorted(one.completed for one in answered)
    pause = max((later - earlier for earlier, later in pairwise(times)), default=0)
    return f"Customers bought {len(seats)} seats. The longest pause between two replies was {pause:.1f} s."


FINALE = Finale(finale_network, summary, seconds=_SECONDS, goals=GOALS)
