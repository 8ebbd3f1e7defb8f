"""The updated rows that an event carries for everything it changed."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import field, fields
from typing import Any, Literal

from superlearner._util.immutable import immutable
from superlearner.core.health.alerts import Alert
from superlearner.core.health.scores import ClusterScore
from superlearner.core.health.thresholds import Thresholds
from superlearner.core.history import Event
from superlearner.core.info import GroupInfo, NodeInfo, Partition, SandboxInfo
from superlearner.core.link_faults import FaultRecord
from superlearner.core.snapshot.trees import TreeRows

#: The kind of the events that bring measurements. They are in no log, and have no number.
MEASURED = "measured"
#: The kinds of the events by which a client tells its own subscribers of its connection to the control plane.
RECONNECTING, RECONNECTED, ENDED = "reconnecting", "reconnected", "ended"


@immutable
class ClusterRow:
    """The cluster as a whole."""

    #: When its control plane began: Unix time in seconds. Each control plane begins a new run.
    run: float = 0.0
    address: str = ""
    #: A client that has lost it says ``reconnecting``, and ``ended``. A history says ``lost`` of the time between the
    #: last event of a run that was killed and the beginning of the next: it ended some time then.
    control_plane: Literal["running", "reconnecting", "ended", "lost"] = "running"
    partition: Partition = "quorum"
    lease: float | None = None
    #: How many of the known nodes are heard of, and how many there are.
    reachable: int = 0
    known: int = 0
    thresholds: Thresholds = field(default_factory=Thresholds)


@immutable
class Rows:
    """New rows by key; None where something is gone. What is left out has not changed."""

    #: Unix time in seconds, by the clock of the control plane, which never goes back.
    at: float = 0.0
    #: Whether this is everything there is: nothing from before it remains.
    complete: bool = False
    cluster: ClusterRow | None = None
    nodes: Mapping[str, NodeInfo | None] = field(default_factory=dict)
    sandboxes: Mapping[str, SandboxInfo | None] = field(default_factory=dict)
    groups: Mapping[str, GroupInfo | None] = field(default_factory=dict)
    #: Changes of process trees, by sandbox.
    trees: Mapping[str, TreeRows | None] = field(default_factory=dict)
    #: All faults in force, oldest first.
    faults: tuple[FaultRecord, ...] | None = None
    #: All alerts that are not resolved.
    alerts: tuple[Alert, ...] | None = None
    #: How well the cluster is, without the scores of its nodes and sandboxes.
    health: ClusterScore | None = None
    #: The newest sample of each node, with ``heard_at``, when the node was last heard of.
    measured: Mapping[str, Mapping[str, Any]] = field(default_factory=dict)


@immutable
class EventWithRows(Event):
    """An event with the new rows of everything that it changed, for `ClusterSnapshot.after`.

    Events come so to subscribers that have asked for a snapshot, and from recorded histories; the event log has none.
    """

    rows: Rows = field(default_factory=Rows, repr=False)


def with_rows(event: Event, rows: Rows) -> EventWithRows:
    """Return the event with the rows that it changed."""
    return EventWithRows(**{name: getattr(event, name) for name in _FIELDS}, rows=rows)


def without_rows(event: Event) -> Event:
    """Return the event as the event log has it."""
    return (
        Event(**{name: getattr(event, name) for name in _FIELDS})
        if isinstance(event, EventWithRows)
        else event
    )


_FIELDS = tuple(field.name for field in fields(Event))
