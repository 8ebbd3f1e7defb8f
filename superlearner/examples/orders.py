"""Stage 6: paid orders are never lost, and an order that is sent twice is executed once.

Two things are needed. `Checkpoint(durability="reply")` stores each sale before the reply is sent. And each order has a
number, the `request_id`, so that the hall recognises a duplicate.

>>> from superlearner.examples import on
>>> from superlearner.testing import VirtualCluster
>>> with VirtualCluster() as cluster:
...     evening(on(cluster), ["order 1", "order 2"])
...     hall = cluster.sandbox("shop")
...     cluster.chaos.kill_node(hall.info().node) > 0
...     hall.call("Hall", "buy", timeout=30, request_id="order 2"), hall.call("Hall", "buy")
{'order 1': 'seat 1', 'order 2': 'seat 2'}
True
('seat 2', 'seat 3')
"""

from collections.abc import Iterable
from typing import Any

import superlearner as sl
from superlearner.examples import Start
from superlearner.examples.hall import Hall


def evening(start: Start, orders: Iterable[str]) -> dict[str, str]:
    """Open a hall, and return the ticket of each order."""
    box = start(Hall, checkpoint=sl.Checkpoint(durability="reply"))
    tickets = {}
    for order in orders:
        tickets[order] = box.call("Hall", "buy", timeout=30, request_id=order)
    return tickets


def open_shop(start: Start) -> Any:
    """Open the hall without any customers."""
    return start(Hall, checkpoint=sl.Checkpoint(durability="reply"))
