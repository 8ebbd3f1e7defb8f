"""Stage 7: a kiosk that finds its hall, even after a restart or failover.

It keeps the hall's name, never its pid: the process behind a name may change.

>>> from superlearner.examples import on
>>> from superlearner.testing import VirtualCluster
>>> with VirtualCluster() as cluster:
...     kiosk = open_shop(on(cluster))
...     kiosk.call("kiosk", "order 1")
...     cluster.chaos.kill_node(cluster.sandbox("hall").info().node) > 0
...     kiosk.call("kiosk", "order 2", timeout=30)
'seat 1'
True
'seat 2'
"""

from typing import Any

import superlearner as sl
from superlearner.examples import Start
from superlearner.examples.hall import Hall
from superlearner.otp import GenServer, Reply, call, child


class Kiosk(GenServer):
    """Sells the tickets of a hall in another sandbox. A request is the number of an order."""

    async def init(self, hall: str) -> str:
        return hall

    async def handle_call(self, order: str, sender: Any, state: str) -> Reply:
        ticket = await call(state, "buy", timeout=30, request_id=order)
        return Reply(ticket, state)


def open_shop(start: Start) -> Any:
    """Open a hall and its kiosk, and return the kiosk."""
    hall = start(Hall, "hall", checkpoint=sl.Checkpoint(durability="reply"))
    return start(child(Kiosk, f"{hall.id}/Hall", id="kiosk", name="kiosk"), "kiosk")
