"""The finale: customers order seats from the learner's log, on the real cluster."""

import asyncio
from collections import Counter
from contextlib import suppress
from functools import partial
from itertools import cycle
from typing import Any

from log_goals import GOALS
from log_pictures import logs

import superlearner as sl
from superlearner.otp import call, cast
from superlearner.teaching import Finale
from superlearner.testing import Contradiction, Network
from superlearner.testing.network.deployment import Deployment

#: Seconds between two looks at the leader's log, and how many a customer takes before it asks another node.
_POLL = 0.04
_LOOKS = 12
_NODES = ("alpha", "beta", "gamma")
_CUSTOMERS = ("ann", "bob", "cy")


class Customer:
    """Sends an order until it sees it committed."""

    def __init__(self, name: str, nodes: list[str]) -> None:
        self.nodes = nodes
        self.node = nodes[0]

    async def order(self, seat: str) -> int:
        """Return the index at which an order is committed."""
        others = cycle(self.nodes)
        while True:
            index, leader = await _attempt(seat, self.node)
            if index is not None:
                return index
            self.node = leader if leader not in (None, self.node) else next(others)

    async def offer(self, seat: str, node: str) -> int:
        """Send an order once, to one node, so that a click adds at most one entry."""
        index, leader = await _attempt(seat, node, patience=3)
        if index is None:
            raise TimeoutError("not confirmed" if leader in (None, node) else f"it says that {leader} leads")
        return index


async def _attempt(seat: str, node: str, patience: int = 1) -> tuple[int | None, str | None]:
    """Send an order; return its index if the node soon commits it, and the leader that the node names."""
    cast(node, ("command", seat))
    leader = None
    with suppress(sl.CallTimeout):
        for _ in range(patience * _LOOKS):
            await asyncio.sleep(_POLL)
            _, leader, log, commit = await call(node, "status", timeout=patience * 0.5)
            committed = [command for _, command in log[:commit]]
            if seat in committed:
                return committed.index(seat) + 1, leader
            if leader != node:
                break
    return None, leader


def _offer(node: str, _live: Deployment, number: int) -> tuple[str, str, str]:
    return "offer", f"seat {number}", node


def _network(server: type) -> Network:
    customers = dict.fromkeys(_CUSTOMERS, Customer)
    return Network(
        server,
        _NODES,
        disk=True,
        clients=customers,
        workload=lambda _, number: ("order", f"seat {number}"),
        picture=logs,
    )


def _leader(live: Deployment) -> str:
    """Return the leader of the latest term, or any node during an election."""
    statuses = [live.call(name, "status") for name in _NODES]
    _, leader, *_ = max(statuses, key=lambda status: (status[0], bool(status[1])))
    return leader or "alpha"


def _commits_agree(run: Any) -> None:
    """Require that all reports, however old, agree on each committed entry."""
    for name in _NODES:
        _, _, log, commit = run.ask(name, "status")
        for index, (term, command) in enumerate(log[:commit], 1):
            entry = f"{command!r} of term {term}"
            first, committed = run.memo.setdefault(index, (name, entry))
            if committed != entry:
                raise Contradiction(
                    f"Entry {index} was committed twice: {first} committed {committed}, and {name} {entry}.",
                    look=[(first, index), (name, index)],
                )


def _verdict(live: Deployment) -> str:
    confirmed = [one for one in live.history if one.outcome == "ok"]
    for name in _NODES:
        _, _, log, commit = live.call(name, "status")
        committed = dict(enumerate((command for _, command in log[:commit]), 1))
        for one in confirmed:
            seat = one.argument if one.kind == "order" else one.argument[0]
            assert committed.get(one.value) == seat, (
                f"{one.client} saw {seat!r} committed as entry {one.value}, but {name} has committed "
                f"{committed.get(one.value, 'nothing')!r} there."
            )
    copies = Counter(filter(None, committed.values()))
    praise = "All three nodes have committed every confirmed order, at the index that its customer saw."
    if repeated := sum(count > 1 for count in copies.values()):
        return f"{praise} Because of retries, the log has duplicates of {repeated} of them."
    return praise


FINALE = Finale(
    _network,
    _verdict,
    victim=_leader,
    always=_commits_agree,
    buttons={
        f"Order at {node}": (customer, partial(_offer, node))
        for customer, node in zip(_CUSTOMERS, _NODES, strict=True)
    },
    goals=GOALS,
)
