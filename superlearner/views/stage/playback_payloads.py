"""A run of a cluster as plain data: an initial stage, and the changes since. Saved pages have these keys."""

from typing import NotRequired, TypedDict

from superlearner.core.health import samples
from superlearner.views.stage.payloads import State, TimedRows
from superlearner.views.text.placement import Scores

#: The time, the sandbox and the scores of a placement.
Placed = tuple[float, str | None, Scores]


class TimeMark(TypedDict):
    """An event's marker on the time axis."""

    word: str
    #: The nodes that it concerns.
    nodes: list[str | None]
    #: Whether something has ended or failed.
    end: bool


# "with" is a keyword, so this field cannot be declared in a class.
_Grouped = TypedDict("_Grouped", {"with": str}, total=False)


class Change(TimedRows, _Grouped):
    """What an event or a sample has changed. Changes with the same ``with`` share one line of the event list."""

    #: Its number.
    n: int
    #: The kind of its event. Only an event that is listed has this and the following fields.
    kind: NotRequired[str]
    #: Its sentence.
    say: NotRequired[str]
    sandbox: NotRequired[str]
    node: NotRequired[str]
    #: What a process was doing when it crashed.
    doing: NotRequired[list[str]]
    #: Seconds for which playback pauses after it.
    hold: NotRequired[float]
    mark: NotRequired[TimeMark]
    #: Since when the cluster was down, if its run has ended.
    off: NotRequired[float]


class RunRecord(TypedDict):
    """All that is kept of a run."""

    start: State
    #: The number of the last change that `start` includes.
    first: int
    changes: list[Change]
    placed: list[Placed]
    samples: list[samples.CompactSample]


class RunView(TypedDict):
    """The dashboard's trait ``view``: the latest stage, and while it is live, what is new since the last view."""

    real: bool
    live: bool
    #: Why it may be stale.
    note: str
    #: Replaces the headline while the cluster sends no updates.
    stale: NotRequired[str]
    #: The cluster's time when it was sent.
    now: NotRequired[float]
    state: State
    #: The number of the last change that `state` includes.
    n: NotRequired[int]
    changes: NotRequired[list[Change]]
    samples: NotRequired[list[samples.CompactSample]]
    placed: NotRequired[list[Placed]]
    #: Only the first view of a live run has it; a page that has missed that asks for it.
    record: NotRequired[RunRecord]
    #: The time at which a recorded run opens; by default, its end.
    at: NotRequired[float | None]


#: The index of each metric in a sample.
NODE_METRICS = {name: index for index, name in enumerate(samples.NODE)}
SANDBOX_METRICS = {name: index for index, name in enumerate(samples.SANDBOX)}
