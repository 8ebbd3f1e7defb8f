"""The picture of the store. It needs only "status" and "snapshot"; the data appears if it has the starter's name."""

from collections.abc import Iterator
from typing import Any

from superlearner.testing import Cell, Row
from superlearner.testing.network.simulation.world import World

#: The columns after the log's indexes.
DATA = "data"
SESSIONS = "sessions"
LEGEND = {"dashed": "not known to be committed"}


def stores(run: World, *, snapshots: bool) -> Iterator[Row]:
    """Yield each member's snapshot, its log, and the state that it has built from them."""
    for name in run.network.classes:
        if name not in run.states:
            yield Row(name, {}, note="down", heading="index")
            continue
        term, leader, log, commit = run.ask(name, "status")
        covered, covered_term = run.ask(name, "snapshot") if snapshots else (0, 0)
        cells: dict[int | str, Cell] = {}
        if covered:
            cells[covered] = Cell("snapshot", tag=f"1 to {covered}, term {covered_term}")
        for index, (entry_term, command) in enumerate(log, covered + 1):
            cells[index] = _entry(entry_term, command, committed=index <= commit)
        cells |= _state(run.states[name])
        yield Row(
            name,
            cells,
            note=f"leads term {term}" if leader == name else f"in term {term}",
            tone=term if leader == name else 0,
            heading="index",
            legend=LEGEND,
        )


def _entry(term: int, command: Any, *, committed: bool) -> Cell:
    text = str(command)
    tag = f"term {term}"
    match command:
        case str(kiosk), int(number), (*operation,):
            text = " ".join(map(str, operation))
            tag = f"{kiosk} #{number}, {tag}"
    return Cell(text, tag=tag, tone=term, dashed=not committed)


def _state(node: Any) -> dict[str, Cell]:
    cells = {}
    data = getattr(node, "data", None)
    if isinstance(data, dict):
        cells[DATA] = Cell(", ".join(f"{key}={value}" for key, value in data.items()) or "empty")
    sessions = getattr(node, "sessions", None)
    if isinstance(sessions, dict):
        cells[SESSIONS] = Cell(", ".join(_session(*item) for item in sessions.items()) or "empty")
    return cells


def _session(kiosk: Any, session: Any) -> str:
    match session:
        case int(number), result:
            return f"{kiosk} #{number}→{result}"
    return f"{kiosk}: {session}"
