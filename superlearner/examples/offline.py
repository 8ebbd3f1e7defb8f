"""Stage 11: a kiosk that keeps working while its hall is unreachable.

It caches what never changes during the evening, and keeps serving that. An order that gets no reply may
still have reached the hall, so the kiosk says that its outcome is unknown. Stage 12 finds out, with order numbers.

>>> from contextlib import suppress
>>> from superlearner.examples import on
>>> from superlearner.testing import VirtualCluster
>>> with VirtualCluster(["alpha", "beta", "gamma"]) as cluster:
...     kiosk = open_shop(on(cluster), kiosk="alpha", hall="beta")
...     with cluster.chaos.partition([["scheduler", "alpha"], ["beta", "gamma"]]):
...         with suppress(sl.NoQuorum):  # once the cluster knows that beta and gamma are out of reach
...             cluster.call("hall/Hall", "programme", timeout=60, idempotent=True)
...         kiosk.call("kiosk", "programme"), kiosk.call("kiosk", "buy")[:37]
...     kiosk.call("kiosk", "buy", timeout=30)
('8 pm: The Quartet', 'We do not know whether you got a seat')
'seat 1'
"""

from typing import Any

import superlearner as sl
from superlearner.examples import Start
from superlearner.examples.hall import Hall
from superlearner.otp import GenServer, Reply, call, child


class Kiosk(GenServer):
    """Reports the programme, and sells tickets while it can."""

    async def init(self, hall: str) -> dict[str, Any]:
        return {"hall": hall, "programme": await call(hall, "programme")}

    async def handle_call(self, request: Any, sender: Any, kiosk: dict[str, Any]) -> Reply:
        if request == "programme":
            return Reply(kiosk["programme"], kiosk)
        try:
            answer = await call(kiosk["hall"], "buy", timeout=3)
        except sl.SuperlearnerError:
            answer = "We do not know whether you got a seat. Please ask at the hall before you buy again."
        return Reply(answer, kiosk)


def open_shop(start: Start, *, kiosk: str = "auto", hall: str = "auto") -> Any:
    """Open a hall and its kiosk on these nodes, and return the kiosk."""
    sales = start(Hall, "hall", node=hall, checkpoint=sl.Checkpoint(durability="reply"))
    return start(child(Kiosk, f"{sales.id}/Hall", id="kiosk", name="kiosk"), "kiosk", node=kiosk)
