"""The restarts and failures below one supervisor, from the event log. Pure.

A supervisor is identified by its path in the tree, which stays the same when it is restarted.
"""

from collections import Counter
from collections.abc import Iterable, Sequence
from typing import Any, Literal

from superlearner.arsenal.json_output import plain_text
from superlearner.arsenal.operation import Field, Result
from superlearner.core.history import Event
from superlearner.core.supervision.restart import is_normal

RestartOutcome = Literal["pending", "restarted", "start_failed", "gave_up"]


class RestartRow(Result):
    """One decision to restart a child, or to give up."""

    seq: int = Field(description="The number of its event; pass it as `since` to get later ones.")
    at: float = Field(description="Unix time in seconds.")
    node: str | None
    epoch: int | None
    child: str = Field(description="The id of the child that exited.")
    pid: str | None = Field(description="The child's pid before it exited.")
    reason: str = Field(description="Its exit reason; start_failed: an earlier restart failed.")
    cause: str | None = Field(description="The number of the causing event in the sandbox's own log.")
    restart: int | None = Field(description="The number of this restart of the child.")
    budget_left: int | None = Field(description="Number of restarts left before the supervisor gives up.")
    strategy: str | None
    stopped: list[str] = Field(description="Other children that were stopped with it.")
    started: list[str] = Field(description="The children that were started.")
    outcome: RestartOutcome
    failure: str | None = Field(description="Why the start failed, if it did.")
    new_pid: str | None
    seconds: float | None = Field(description="Seconds from the decision until the child was running again.")


def place_of(event: Event) -> tuple[str, ...] | None:
    """Return the path in the tree of the process that an event is about."""
    path = event.detail.get("path")
    return tuple(map(str, path)) if isinstance(path, list | tuple) else None


def restarts(events: Iterable[Event], place: Sequence[str]) -> list[RestartRow]:
    """Return the restarts decided by the supervisor at a path, oldest first.

    >>> path = {"path": ["desk", "printer"]}
    >>> events = [Event("restart_scheduled", seq=7, at=1.0, reason="jam", detail=path),
    ...           Event("process_restarted", seq=9, at=1.5, pid="<a.b.9>", detail=path)]
    >>> [(row.child, row.reason, row.outcome, row.seconds) for row in restarts(events, ["desk"])]
    [('printer', 'jam', 'restarted', 0.5)]
    """
    here = tuple(place)
    rows: list[dict[str, Any]] = []
    latest: dict[str, dict[str, Any]] = {}
    for event in events:
        where = place_of(event)
        if where is None:
            continue
        if event.kind == "supervisor_gave_up" and where == here:
            rows.append(_row(event, str(event.detail.get("child")), "gave_up"))
        elif where[:-1] != here or not where:
            continue
        elif event.kind == "restart_scheduled":
            rows.append(_row(event, where[-1], "pending"))
            latest[where[-1]] = rows[-1]
        elif (known := latest.get(where[-1])) is not None and known["outcome"] == "pending":
            if event.kind == "process_restarted":
                known |= {"outcome": "restarted", "new_pid": event.pid, "seconds": event.at - known["at"]}
            elif event.kind == "start_failed":
                known |= {"outcome": "start_failed", "failure": plain_text(event.reason)}
    return [RestartRow(**row) for row in rows]


def _row(event: Event, child: str, outcome: RestartOutcome) -> dict[str, Any]:
    detail = event.detail
    return {
        "seq": event.seq,
        "at": event.at,
        "node": event.node,
        "epoch": event.epoch,
        "child": child,
        "pid": event.pid if outcome == "pending" else None,
        "reason": plain_text(event.reason),
        "cause": event.cause,
        "restart": detail.get("restart"),
        "budget_left": detail.get("budget_left"),
        "strategy": detail.get("strategy"),
        "stopped": [str(key) for key in detail.get("stops", ())],
        "started": [str(key) for key in detail.get("starts", ())],
        "outcome": outcome,
        "failure": None,
        "new_pid": None,
        "seconds": None,
    }


class Failures(Result):
    """How often the children of a supervisor have failed."""

    failures: int = Field(description="Number of abnormal exits and failed starts.")
    per_minute: float
    restarts: int = Field(description="Number of restarts by the supervisor.")
    by_child: dict[str, int]
    by_reason: dict[str, int]


def failures(events: Iterable[Event], place: Sequence[str], since: float, until: float) -> Failures:
    """Count the failures of a supervisor's children in a period; children that it stopped itself do not count.

    >>> gone = Event("process_exited", at=9.0, reason="jam", detail={"path": ["desk", "printer"]})
    >>> failures([gone], ["desk"], since=0.0, until=60.0).by_reason
    {'jam': 1}
    """
    here = tuple(place)
    own: set[str | None] = set()
    by_child = Counter[str]()
    by_reason = Counter[str]()
    scheduled = 0
    for event in events:
        where = place_of(event)
        if where is None:
            continue
        if where == here and event.kind == "process_started":
            own.add(event.pid)
        if not where or where[:-1] != here or not since <= event.at <= until:
            continue
        if event.kind == "restart_scheduled":
            scheduled += 1
        ended = event.kind == "process_exited" and not is_normal(event.reason)
        if event.kind == "start_failed" or (ended and event.detail.get("who") not in own):
            by_child[where[-1]] += 1
            by_reason[plain_text(event.reason)] += 1
    count = by_child.total()
    return Failures(
        failures=count,
        per_minute=round(count * 60.0 / (until - since), 6),
        restarts=scheduled,
        by_child=by_child,
        by_reason=by_reason,
    )
