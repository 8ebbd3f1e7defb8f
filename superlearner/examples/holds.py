"""Stage 2: a seat is on hold while its customer thinks, and free again when the customer has left.

The hall monitors each customer's process. A link would not work: the hall would die with its customer.

>>> from superlearner.examples import on
>>> from superlearner.testing import VirtualCluster
>>> with VirtualCluster() as cluster:
...     shop = open_shop(on(cluster))
...     shop.call("ann", ("hold", "A7")), shop.call("bob", ("hold", "A7"))
...     shop.kill("ann")
...     shop.call("bob", ("hold", "A7"))
('yours', 'taken')
'yours'
"""

from typing import Any

from superlearner.examples import Start
from superlearner.otp import Down, GenServer, Reply, Stop, call, child, monitor, supervisor


class WatchfulHall(GenServer):
    """Has seats that are on hold or sold."""

    def init(self) -> dict[str, Any]:
        return {}  # seat -> the session that holds it

    def handle_call(self, request: Any, sender: Any, held: dict[str, Any]) -> Any:
        match request:
            case ("hold", seat) if seat in held:
                return Reply("taken", held)
            case ("hold", seat):
                monitor(sender.pid)
                return Reply("yours", held | {seat: sender.pid})
            case ("pay", seat):
                return Reply("paid", held | {seat: "sold"})

    def handle_info(self, message: Any, held: dict[str, Any]) -> Any:
        match message:
            case Down(pid=gone):
                return {seat: holder for seat, holder in held.items() if holder != gone}


class Session(GenServer):
    """One customer's visit to the shop's website; it forwards the customer's clicks to the hall.

    It exits normally on ``"goodbye"``, and with an error on ``"crash"``.
    """

    def init(self) -> str:
        return "open"

    async def handle_call(self, request: Any, sender: Any, state: str) -> Any:
        match request:
            case "goodbye":
                return Stop("normal", reply="bye", state=state)
            case "crash":
                raise ConnectionError("the phone has no signal")
        return Reply(await call("hall", request), state)

    async def handle_cast(self, message: Any, state: str) -> str:
        await call("hall", message)
        return state


def open_shop(start: Start) -> Any:
    """Open the hall, with two customers on its website. A session that exits is not restarted."""
    visits = [child(Session, id=name, name=name, restart="temporary") for name in ("ann", "bob")]
    return start(supervisor([child(WatchfulHall, id="hall", name="hall"), *visits]))
