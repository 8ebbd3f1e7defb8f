"""The rows of a sequence diagram: one for each participant, under a name that tells it from the others."""

import re
from collections import Counter
from collections.abc import Callable, Iterable, Mapping, Sequence
from fnmatch import fnmatchcase

from superlearner.core.info import ACTOR_PROCESS
from superlearner.core.message_reports import TASK
from superlearner.views.replay.calls import sandbox_of
from superlearner.views.replay.steps import CLIENT, CLUSTER, DiagramMark

#: The token or the UUID in the key of a Dask task.
_TOKEN = re.compile(r"(?<=-)([\da-f]{4})[\da-f]{4}(?:-?[\da-f]{4}){6}")


def is_process(lane: str) -> bool:
    """Return whether a lane belongs to a sandbox, rather than to a client, a task or the cluster."""
    return not lane.startswith("@")


def namer(lanes: Iterable[str], processes: Iterable[str], special: Mapping[str, str]) -> Callable[[str], str]:
    """Return a function that names a lane, in short form if that is unique; `processes` has the lanes of all.

    >>> lanes = ["bank/actor", "shop/bank", "shop/till", TASK + "book-" + "3f2a" * 8]
    >>> list(map(namer(lanes, [], {}), lanes))
    ['bank', 'shop/bank', 'till', 'task book-3f2a']
    """

    def short(lane: str) -> str:
        if not is_process(lane):
            return special.get(lane) or _TOKEN.sub(r"\1", lane.removeprefix("@"))
        sandbox, _, process = lane.partition("/")
        return sandbox if process in ("", ACTOR_PROCESS) else process

    known = set(lanes)
    # A sandbox that appears only as a whole may still have a process of the same name.
    known |= {lane for lane in processes if f"{sandbox_of(lane)}/" in known and not lane.endswith("/root")}
    uses = Counter(short(lane) for lane in known if not lane.endswith("/"))

    def name(lane: str) -> str:
        is_fixed = lane in special or lane.endswith(("/", f"/{ACTOR_PROCESS}"))
        return short(lane) if is_fixed or uses[short(lane)] == 1 else lane.removeprefix("@")

    return name


def rows_of(marks: Sequence[DiagramMark]) -> dict[str, str]:
    """Return the lane in whose row each lane is drawn, from the top down: callers first, but the many tasks last."""
    talking = [lane for mark in marks if (to := mark.to or mark.toward) for lane in (mark.lane, to)]
    used = dict.fromkeys([*talking, *(mark.lane for mark in marks)])
    ranks = {CLIENT: -1, CLUSTER: 1}
    rows = {
        lane: lane
        for lane in sorted(used, key=lambda lane: ranks.get(lane, 2 if lane.startswith(TASK) else 0))
    }
    for sandbox in dict.fromkeys(map(sandbox_of, filter(is_process, used))):
        whole = [f"{sandbox}/", f"{sandbox}/root"]
        own = [lane for lane in used if lane.startswith(whole[0]) and lane not in whole]
        # A sandbox shares the row of its only process.
        rows |= {lane: own[0] if len(own) == 1 else whole[0] for lane in whole if lane in rows}
    return rows


def titles_of(names: Mapping[str, str], groups: Mapping[str, str]) -> dict[str, str]:
    """Return the title of each row, given its name. Only the rows that match a group's pattern share one.

    >>> titles_of({"s/": "s", "s/s": "s", "s/fan-1": "fan-1"}, {"fans": "fan-*"})
    {'s/': 's (sandbox)', 's/s': 's', 's/fan-1': 'fans'}
    """
    uses = Counter(names.values())

    def title(row: str, name: str) -> str:
        if uses[name] > 1 and row.endswith(("/", f"/{ACTOR_PROCESS}")):
            return f"{name} (sandbox)"
        return next((group for group, pattern in groups.items() if fnmatchcase(name, pattern)), name)

    return {row: title(row, name) for row, name in names.items()}
