"""The picture of a replicated log. It needs only "status"; the rest appears if the code uses the starter's names."""

from collections.abc import Iterable, Iterator
from math import inf
from typing import Any

from superlearner.testing import Cell, Row
from superlearner.testing.network.simulation.world import World

PINS = {
    "match": "the leader knows that the logs match up to here",
    "next": "the leader sends the entries from here on",
}


def logs(run: World, *, commits: bool = True) -> Iterator[Row]:
    """Yield each node's log, and the entries in this step's message. With `commits`, uncommitted ones are dashed."""
    statuses = {name: run.ask(name, "status") for name in run.states}
    leaders = {term: name for name, (term, leader, _, _) in statuses.items() if leader == name}
    latest = run.states[leaders[max(leaders)]] if leaders else None
    for name in run.network.classes:
        if name not in statuses:
            yield Row(name, {}, note="down: log not shown", heading="index")
            continue
        term, leader, log, commit = statuses[name]
        pins = _pins(latest, name)
        legend = {pin: PINS[pin] for pin in pins}
        if commits:
            legend["dashed"] = "not known to be committed"
        yield Row(
            name,
            _cells(log, 1, commit if commits else inf),
            note=_role(name, term, leader, run.states[name]),
            tone=term if leader == name else 0,
            pins=pins,
            heading="index",
            legend=legend,
        )
    yield from _message(run, commits=commits)


def _cells(entries: Iterable[tuple[int, Any]], first: int, commit: float) -> dict[int, Cell]:
    return {
        index: Cell(str(command), tag=f"term {term}", tone=term, dashed=index > commit)
        for index, (term, command) in enumerate(entries, first)
    }


def _role(name: str, term: int, leader: str | None, state: Any) -> str:
    if leader == name:
        return f"leads term {term}"
    vote = getattr(state, "voted_for", None)
    if leader is not None or vote is None:
        return f"in term {term}"
    # A restart keeps a node's vote for itself, but ends its candidacy and empties its tally.
    if vote == name and getattr(state, "votes", True):
        return f"term {term}, candidate"
    return f"term {term}, voted {vote}"


def _pins(leader: Any, name: str) -> dict[str, int]:
    """Return what the latest leader has recorded about a follower."""
    pins = {}
    for pin in PINS:
        indexes = getattr(leader, f"{pin}_index", None)
        if isinstance(indexes, dict) and isinstance(indexes.get(name), int):
            pins[pin] = indexes[name]
    return pins


def _message(run: World, *, commits: bool) -> Iterator[Row]:
    """Yield the first message of this step that names a previous entry."""
    for message in run.messages:
        match message.fields:
            case {"previous": int(previous), "previous_term": int(term), "entries": [*entries], **rest}:
                if not all(_is_entry(entry) for entry in entries):
                    return
                commit = rest.get("commit")
                known = commit if commits and isinstance(commit, int) else inf
                cells = {previous: Cell("", tag=f"term {term}", tone=term)}
                cells |= _cells(entries, previous + 1, known)
                note = f"{message.source} to {message.target}"
                yield Row("message", cells, note=note, pins={"previous": previous}, heading="index")
                return


def _is_entry(value: Any) -> bool:
    match value:
        case int(), _:
            return True
    return False
