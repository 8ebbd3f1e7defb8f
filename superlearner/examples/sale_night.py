"""Stage 12: the whole shop. One seat, one buyer; paid means kept; one order, one charge.

Both services store their state before they reply, recover it after a crash, and deduplicate orders. So the customer,
the kiosk and the cluster can all safely retry an order after any failure.

>>> from superlearner.examples import on
>>> from superlearner.testing import VirtualCluster
>>> with VirtualCluster() as cluster:
...     kiosk = open_shop(on(cluster))
...     for number, broken in enumerate(("hall", "payments", "kiosk"), 1):
...         cluster.chaos.kill_sandbox(broken) > 0, kiosk.call("kiosk", f"order {number}", timeout=60)
...     cluster.sandbox("hall").kill("Hall")
...     kiosk.call("kiosk", "order 3"), kiosk.call("kiosk", "order 4"), cluster.call("payments/Payments", "pay")
(True, 'seat 1')
(True, 'seat 2')
(True, 'seat 3')
('seat 3', 'seat 4', 'receipt 5')
"""

from typing import Any

import superlearner as sl
from superlearner.examples import Start
from superlearner.examples.hall import Hall
from superlearner.examples.standby import Payments
from superlearner.otp import GenServer, Reply, call, child


class Kiosk(GenServer):
    """Takes an order number, and replies with a paid seat."""

    def init(self, hall: str, payments: str) -> dict[str, str]:
        return {"hall": hall, "payments": payments}

    async def handle_call(self, order: str, sender: Any, shop: dict[str, str]) -> Reply:
        await call(shop["payments"], "pay", timeout=20, request_id=order)
        ticket = await call(shop["hall"], "buy", timeout=20, request_id=order)
        return Reply(ticket, shop)


def open_shop(start: Start) -> Any:
    """Open the hall, the payments and the kiosk, each in its own sandbox; return the kiosk."""
    stored = sl.Checkpoint(durability="reply")
    hall = start(child(Hall, name="Hall", recover=True), "hall", checkpoint=stored)
    payments = start(child(Payments, name="Payments", recover=True), "payments", checkpoint=stored)
    return start(
        child(Kiosk, f"{hall.id}/Hall", f"{payments.id}/Payments", id="kiosk", name="kiosk"), "kiosk"
    )
