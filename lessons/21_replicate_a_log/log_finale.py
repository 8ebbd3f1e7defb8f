"""The finale: customers order seats from the learner's log, on the real cluster."""

from __future__ import annotations

import asyncio
from collections import Counter
from contextlib import suppress
from itertools import cycle

from log_pictures import logs

import superlearner as sl
from superlearner.otp import call, cast
from superlearner.teaching import Finale
from superlearner.testing import Network
from superlearner.testing.network.deployment import Deployment

#: Seconds between two looks at the leader's log, and how many a customer takes before it asks another node.
_POLL = 0.04
_PATIENCE = 12
_NODES = ("alpha", "beta", "gamma")


class Customer:
    """Sends an order until it sees it committed."""

    def __init__(self, name: str, nodes: list[str]) -> None:
        self.nodes = nodes
        self.node = nodes[0]

    async def order(self, seat: str) -> int:
        """Return the index at which an order is committed."""
        others = cycle(self.nodes)
        while True:
            cast(self.node, ("command", seat))
            leader = None
            with suppress(sl.CallTimeout):
                for _ in range(_PATIENCE):
                    await asyncio.sleep(_POLL)
                    _, leader, log, commit = await call(self.node, "status", timeout=0.5)
                    committed = [command for _, command in log[:commit]]
                    if seat in committed:
                        return committed.index(seat) + 1
                    if leader != self.node:
                        break
            self.node = leader if leader not in (None, self.node) else next(others)


def _network(server: type) -> Network:
    customers = dict.fromkeys(("ann", "bob", "cy"), Customer)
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


def _verdict(live: Deployment) -> str:
    confirmed = [one for one in live.history if one.outcome == "ok"]
    for name in _NODES:
        _, _, log, commit = live.call(name, "status")
        committed = dict(enumerate((command for _, command in log[:commit]), 1))
        for one in confirmed:
            assert committed.get(one.value) == one.argument, (
                f"{one.client} saw {one.argument!r} committed as entry {one.value}, but {name} has committed "
                f"{committed.get(one.value, 'nothing')!r} there."
            )
    copies = Counter(filter(None, committed.values()))
    return (
        "All three nodes have committed every confirmed order, at the index that its customer saw. Orders that a "
        f"retry has put into the log again: {sum(count > 1 for count in copies.values())}."
    )


FINALE = Finale(_network, _verdict, victim=_leader)
