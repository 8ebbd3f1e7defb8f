"""The application that fails in lesson 18. Each restart of a sandbox imports this module, so it imports little."""

import errno
from typing import Any

from superlearner.otp import GenServer, Reply, child, self_, supervisor


class Hall(GenServer):
    """Sells seats in order. The state maps each customer to their seat."""

    version = 1

    def init(self) -> dict[str, int]:
        """Start with no seat sold."""
        return {}

    def handle_call(self, request: Any, sender: Any, state: dict[str, int]) -> Reply:
        """Sell the next seat, or list a customer's seats."""
        match request:
            case ("buy", customer):
                if customer in state:
                    raise ValueError(f"{customer} already has a seat")
                seat = len(state) + 1
                return Reply(seat, {**state, customer: seat})
            case ("seats", customer):
                return Reply([state[customer]] if customer in state else [], state)
        raise ValueError(f"unknown request {request!r}")


class Printer(GenServer):
    """Prints tickets on its node's printer. A request names the node whose printer is broken in this incident."""

    def handle_call(self, request: Any, sender: Any, state: None) -> Reply:
        """Print a ticket, or fail as a broken device would."""
        if request == ("print", self_().node):
            raise OSError(errno.EIO, "Input/output error")
        return Reply("ok", state)


def application(hall: type[GenServer] = Hall) -> Any:
    """Return a hall's supervision tree. Any crash restarts the whole sandbox from its checkpoint."""
    children = [child(hall, id="Hall", name="Hall"), child(Printer, id="Printer", name="Printer")]
    return supervisor(children, max_restarts=0)
