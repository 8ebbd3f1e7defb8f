"""The links and monitors between the processes of a sandbox, at each step of a replay."""

from collections.abc import Iterable, Iterator, Mapping
from typing import Literal, NamedTuple

from superlearner.core.snapshot.trees import Tree
from superlearner.views.stage.payloads import ProcessRow, State, TieRow
from superlearner.views.stage.recent import place_of

#: The most names in the note of one process.
_MAX_NAMED = 4
#: What a process's note says, by the kind of a tie and whether it is broken.
_WORDS = {
    ("link", False): "linked to",
    ("link", True): "was linked to",
    ("monitor", False): "monitors",
    ("monitor", True): "monitored",
}


class Tie(NamedTuple):
    """A link, or a monitor that `source` has on `target`. Both are keys of the stage's processes."""

    kind: Literal["link", "monitor"]
    source: str
    target: str

    def row(self, *, broken: bool = False) -> TieRow:
        """Return it as a row of the stage."""
        return {"kind": self.kind, "source": self.source, "target": self.target, "broken": broken}


def ties_in(id: str, tree: Tree) -> list[TieRow]:
    """Return the ties within a sandbox, except those of supervision, which its tree shows already."""
    keys = {one.pid: f"{id}/{place_of(path)}" for path, one in tree.items() if one.pid}
    ties = set()
    for path, one in tree.items():
        if one.pid and one.type != "supervisor":
            parent = tree.get(path[:-1])
            linked = (keys.keys() & one.links) - {parent and parent.pid}
            ties |= {Tie("link", *sorted([keys[one.pid], keys[pid]])) for pid in linked}
            ties |= {Tie("monitor", keys[one.pid], keys[pid]) for pid in keys.keys() & one.monitors}
    return [tie.row() for tie in sorted(ties)]


def with_ties(states: Iterable[State], notes: Mapping[str, str]) -> Iterator[State]:
    """Yield each stage with its ties as they are drawn, and as notes.

    A tie that an exit has broken explains what follows, so it stays until one of its processes is replaced.
    """
    pids: dict[Tie, list[str | None]] = {}
    for state in states:
        rows = state["processes"]
        pids = {tie: old for tie, old in pids.items() if _is_broken(tie, old, rows)}
        for row in state["ties"]:
            tie = Tie(row["kind"], row["source"], row["target"])
            if all(running := _running(tie, rows)):
                pids[tie] = running
        drawn = [tie.row(broken=not all(_running(tie, rows))) for tie in pids]
        yield state | {"ties": drawn, "notes": _noted(state.get("notes", notes), drawn, rows)}


def _running(tie: Tie, rows: Mapping[str, ProcessRow]) -> list[str | None]:
    """Return the pid at each end; None where no process runs."""
    ends = (rows.get(key) for key in (tie.source, tie.target))
    return [row.get("pid") if row and row["status"] in {"up", "suspended"} else None for row in ends]


def _is_broken(tie: Tie, old: list[str | None], rows: Mapping[str, ProcessRow]) -> bool:
    running = _running(tie, rows)
    return tie.source in rows and tie.target in rows and None in running and set(running) <= {None, *old}


def _noted(
    notes: Mapping[str, str], ties: Iterable[TieRow], rows: Mapping[str, ProcessRow]
) -> dict[str, str]:
    others: dict[tuple[str, str], list[str]] = {}
    for tie in ties:
        words = _WORDS[tie["kind"], tie["broken"]]
        others.setdefault((tie["source"], words), []).append(rows[tie["target"]]["name"])
        if tie["kind"] == "link":
            others.setdefault((tie["target"], words), []).append(rows[tie["source"]]["name"])
    noted = dict(notes)
    for (key, words), names in others.items():
        listed = ", ".join(names) if len(names) <= _MAX_NAMED else f"{len(names)} processes"
        noted[key] = " · ".join(filter(None, [noted.get(key), f"{words} {listed}"]))
    return noted
