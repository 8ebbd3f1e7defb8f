r"""Stage 9: a hall that can migrate to another node while customers are buying.

Its state is plain data. An open file cannot be migrated, so the hall keeps the file's name and opens it for each line.

>>> from pathlib import Path
>>> from tempfile import TemporaryDirectory
>>> from superlearner.examples import on
>>> from superlearner.testing import VirtualCluster
>>> with VirtualCluster() as cluster, TemporaryDirectory() as folder:
...     hall = open_shop(on(cluster), f"{folder}/paper")
...     before = hall.call("hall", "buy"), hall.info().node
...     moved = hall.migrate()
...     after = hall.call("hall", "buy"), hall.info().node
...     before[0], after[0], before[1] != after[1], Path(folder, "paper").read_text()
('seat 1', 'seat 2', True, 'seat 1\nseat 2\n')
"""

from typing import Any

from superlearner.examples import Start
from superlearner.otp import GenServer, Reply, child


class TravellingHall(GenServer):
    """Sells seats, and prints each ticket into a file that all nodes can reach."""

    def init(self, name: str) -> dict[str, Any]:
        return {"sold": 0, "paper": name}

    def handle_call(self, request: Any, sender: Any, state: dict[str, Any]) -> Reply:
        seat = state["sold"] + 1
        with open(state["paper"], "a") as paper:  # noqa: PTH123 - as in the lesson
            print("seat", seat, file=paper)
        return Reply(f"seat {seat}", {**state, "sold": seat})


def open_shop(start: Start, paper: str = "tickets.txt") -> Any:
    """Open the hall, which prints to the file `paper`."""
    return start(child(TravellingHall, paper, id="hall", name="hall"))
