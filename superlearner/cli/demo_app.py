"""The demo application (a counter and a greeter), and a ledger used in the examples of operations."""

import os
from typing import Any

from superlearner.otp import GenServer, Reply, child, self_, supervisor


class Counter(GenServer):
    """A counter whose report identifies the process that replies."""

    def init(self, start: int = 0) -> int:
        """Start at `start`."""
        return start

    def handle_call(self, request: Any, sender: Any, state: int) -> Reply:
        """Reply to ``"increment"`` with the new value, and to ``"report"`` with the value and the pids."""
        match request:
            case "increment":
                return Reply(state + 1, state + 1)
            case "report":
                return Reply({"value": state, "pid": str(self_()), "os_pid": os.getpid()}, state)
            case _:
                raise ValueError(f"The counter accepts 'increment' and 'report', not {request!r}.")


class Greeter(GenServer):
    """A greeter whose state is the number of greetings."""

    def init(self) -> int:
        """Start at zero."""
        return 0

    def handle_call(self, request: str, sender: Any, state: int) -> Reply:
        """Greet the name in the request."""
        return Reply(f"hello {request}", state + 1)


class Ledger(GenServer):
    """An append-only list; each reply includes the pid of the OS process."""

    def init(self) -> list[str]:
        """Start empty."""
        return []

    def handle_call(self, request: Any, sender: Any, state: list[str]) -> Reply:
        """Reply to ``("write", entry)`` with the number of entries, and to ``"read"`` with all of them."""
        match request:
            case ("write", str(entry)):
                return Reply((len(state) + 1, os.getpid()), [*state, entry])
            case "read":
                return Reply((state, os.getpid()), state)
            case _:
                raise ValueError(f"The ledger accepts ('write', entry) and 'read', not {request!r}.")


def application() -> Any:
    """Return the supervision tree of the counter and the greeter."""
    return supervisor(
        [child(Counter, id="counter", name="counter"), child(Greeter, id="greeter", name="greeter")]
    )


#: The same tree for operations, which identify an application by its import path.
shop = application()
