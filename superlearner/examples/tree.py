"""Stage 4: processes that depend on each other restart together; all others keep running.

The till reads the prices once, when it starts. So it must restart when the prices do, or it would sell at stale prices.

>>> from superlearner.examples import on
>>> from superlearner.testing import VirtualCluster
>>> with VirtualCluster() as cluster:
...     shop = open_shop(on(cluster))
...     shop.call("visitors", "increment"), shop.call("prices", ("front", 40)), shop.call("till", "front")
...     shop.kill("prices")
...     sales = shop.which_children("root")[0]
...     [part.id for part in shop.which_children(sales.pid)]  # answers when all of them have started
...     shop.call("till", "front"), shop.call("visitors", "value")
(1, 40, ('seat 1', 30))
['prices', 'seats', 'till']
(('seat 1', 30), 1)
"""

from collections.abc import Callable
from typing import Any

from superlearner.examples import Start
from superlearner.examples.hall import Counter, Hall
from superlearner.examples.jobs import Job
from superlearner.otp import GenServer, Reply, call, child, supervisor


class Prices(GenServer):
    """Holds the price of each row, and updates one on ``(row, price)``."""

    def init(self) -> dict[str, int]:
        return {"front": 30, "back": 15}

    def handle_call(self, request: Any, sender: Any, prices: dict[str, int]) -> Any:
        match request:
            case "all":
                return Reply(prices, prices)
            case (row, price):
                return Reply(price, prices | {row: price})


class Till(GenServer):
    """Sells a seat at the price that its row had when the till was opened."""

    async def init(self) -> Any:
        return await call("prices", "all")

    async def handle_call(self, row: str, sender: Any, prices: dict[str, int]) -> Reply:
        return Reply((await call("seats", "buy"), prices[row]), prices)


#: What runs in each part of the shop.
PARTS = {"prices": Prices, "seats": Hall, "till": Till, "visitors": Counter, "receipt": Job}


def part(name: str, **options: Any) -> Any:
    """Return one part of the shop, under its own name."""
    return child(PARTS[name], id=name, name=name, **options)


def shop() -> Any:
    """Return the tree: one supervisor for each rule."""
    sales = supervisor([part("prices"), part("seats"), part("till")], id="sales", strategy="rest_for_one")
    return supervisor([sales, part("visitors"), part("receipt", restart="transient")], strategy="one_for_one")


# `shop` is bound here, as a notebook may use that name for the open shop.
def open_shop(start: Start, tree: Callable[[], Any] = shop) -> Any:
    """Open the whole shop."""
    return start(tree())
