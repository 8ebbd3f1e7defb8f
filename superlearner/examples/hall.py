"""Stage 1: halls that sell numbered seats. A crash in one hall does not affect the others.

>>> from superlearner.examples import on
>>> from superlearner.testing import VirtualCluster
>>> with VirtualCluster() as cluster:
...     shop = open_shop(on(cluster))
...     shop.call("hall_a", "buy"), shop.call("hall_b", "buy")
...     shop.kill("hall_a")
...     shop.call("hall_a", "buy"), shop.call("hall_b", "buy")  # hall A is a new one, and remembers nothing
('seat 1', 'seat 1')
('seat 1', 'seat 2')
"""

from typing import Any

from superlearner.examples import Start
from superlearner.otp import GenServer, Reply, child, supervisor

#: Tonight's programme.
PROGRAMME = "8 pm: The Quartet"


class Hall(GenServer):
    """Sells its seats in order, and reports its ``"programme"``. Its state is the number of seats sold."""

    def init(self) -> int:
        return 0

    def handle_call(self, request: Any, sender: Any, sold: int) -> Reply:
        if request == "programme":
            return Reply(PROGRAMME, sold)
        return Reply(f"seat {sold + 1}", sold + 1)

    def handle_cast(self, message: Any, sold: int) -> int:
        return sold + 1  # the customer does not wait for the answer


class Counter(GenServer):
    """A counter, for example of the visitors at the door."""

    def init(self, start: int = 0) -> int:
        return start

    def handle_call(self, request: Any, sender: Any, state: int) -> Any:
        match request:
            case "value":
                return Reply(state, state)
            case "increment":
                return Reply(state + 1, state + 1)


def open_shop(start: Start) -> Any:
    """Open two halls, and count the visitors."""
    return start(
        supervisor(
            [
                child(Hall, id="hall_a", name="hall_a"),
                child(Hall, id="hall_b", name="hall_b"),
                child(Counter, id="visitors", name="visitors"),
            ]
        )
    )
