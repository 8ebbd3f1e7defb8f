"""Stage 5: the shop takes cards as soon as the bank is open. Until then it sells for cash.

Startup does not depend on anything that may be unavailable: `PatientCards` starts immediately, then connects with
backoff, a cap and jitter. If it connected in `init`, it would crash repeatedly and take the hall down with it.

>>> from superlearner.examples import on
>>> from superlearner.testing import VirtualCluster
>>> with VirtualCluster() as cluster:
...     start = on(cluster)
...     shop = open_shop(start)
...     shop.call("cards", "pay"), shop.call("hall", "buy")
...     cluster.call("bank/Bank", "open")
...     while shop.call("cards", "pay") != "paid by card":
...         pass
('cash only', 'seat 1')
'open'
"""

import random
from typing import Any

from superlearner._util.clocks import unix_time
from superlearner.examples import Start
from superlearner.examples.hall import Hall
from superlearner.otp import GenServer, Reply, call, child, self_, send_after, supervisor


class PatientCards(GenServer):
    """Takes card payments while it has a connection to the bank."""

    def init(self, bank: str) -> dict[str, Any]:
        send_after(self_(), "knock", 0)
        return {"bank": bank, "door": "closed", "wait": 0.1}

    async def handle_info(self, message: Any, state: dict[str, Any]) -> dict[str, Any]:
        door = await call(state["bank"], "connect")
        if door == "open":
            return {**state, "door": "open"}
        send_after(self_(), "knock", state["wait"] * random.uniform(0.5, 1.5))
        return {**state, "wait": min(state["wait"] * 2, 10)}

    def handle_call(self, request: Any, sender: Any, state: dict[str, Any]) -> Reply:
        return Reply("paid by card" if state["door"] == "open" else "cash only", state)


class Bank(GenServer):
    """The bank that takes card payments. It is closed until opened, and records each connection attempt."""

    def init(self) -> dict[str, Any]:
        return {"door": "closed", "knocks": []}

    def handle_call(self, request: Any, sender: Any, state: dict[str, Any]) -> Reply:
        """Reply to ``"connect"`` with whether it is open; open or close; report seconds since the first attempt."""
        match request:
            case "connect":
                return Reply(state["door"], {**state, "knocks": [*state["knocks"], unix_time()]})
            case "open" | "closed":
                return Reply(request, {**state, "door": request})
        return Reply([round(at - state["knocks"][0], 3) for at in state["knocks"]], state)


def open_shop(start: Start) -> Any:
    """Open the shop while the bank is closed; the bank has its own sandbox."""
    bank = start(Bank, "bank")
    cards = child(PatientCards, f"{bank.id}/Bank", id="cards", name="cards")
    return start(supervisor([child(Hall, id="hall", name="hall"), cards]))
