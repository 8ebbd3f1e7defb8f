"""Stage 10: a board that rejects stale notes.

A frozen node may wake up and send outdated messages. Each note carries the *epoch* of the hall that wrote it. The epoch
only increases and needs no clock; the receiver must compare it with the highest it has seen.

>>> from superlearner.examples import on
>>> from superlearner.testing import VirtualCluster
>>> with VirtualCluster() as cluster:
...     shop = open_shop(on(cluster))
...     shop.call("Board", {"text": "91 free", "epoch": 2, "clock": 700})
...     shop.call("Board", {"text": "88 free", "epoch": 1, "clock": 1002})  # late, and its clock is ahead
'91 free'
'91 free'
"""

from typing import Any

from superlearner.examples import Start
from superlearner.otp import GenServer, Reply


class Board(GenServer):
    """Shows the newest note of a hall."""

    def init(self) -> dict[str, Any]:
        return {"text": "welcome", "epoch": 0, "clock": 0}

    def handle_call(self, note: dict[str, Any], sender: Any, shown: dict[str, Any]) -> Reply:
        if note["epoch"] < shown["epoch"]:
            return Reply(shown["text"], shown)
        return Reply(note["text"], note)


def open_shop(start: Start) -> Any:
    """Put up the board."""
    return start(Board)
