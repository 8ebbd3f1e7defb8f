"""The updated rows that an event carries for everything it changed."""

from collections.abc import Mapping
from dataclasses import field
from typing import Any, Literal

from superlearner._util.immutable import immutable
from superlearner.core.health.alerts import Alert
from superlearner.core.health.scores import ClusterScore
from superlearner.core.health.thresholds import Thresholds
from superlearner.core.history import FIELDS, Event
from superlearner.core.info import GroupInfo, NodeInfo, Partition, SandboxInfo
from superlearner.core.link_faults import FaultRecord
from superlearner.core.snapshot.saved_values import SavedValues
from superlearner.core.snapshot.trees import TreeRows

#: The kind of the events that carry measurements. They are not logged and have no sequence number.
MEASURED = "measured"
#: The event kinds that a client uses to report the state of its control-plane connection to its subscribers.
RECONNECTING = "reconnecting"
RECONNECTED = "reconnected"
ENDED = "ended"


@immutable
class ClusterRow:
    """The cluster as a whole."""

    #: When its control plane started: Unix time in seconds. Each control plane begins a new run.
    run: float = 0.0
    address: str = ""
    #: A client that has lost its connection reports ``reconnecting``, then ``ended``. A history reports ``lost``
    #: between the last event of a killed run and the start of the next, because the exact time of the crash is unknown.
    control_plane: Literal["running", "reconnecting", "ended", "lost"] = "running"
    partition: Partition = "quorum"
    lease: float | None = None
    #: The number of reachable nodes, and the number of known nodes.
    reachable: int = 0
    known: int = 0
    thresholds: Thresholds = field(default_factory=Thresholds)
    #: Whether it runs on a Dask cluster that superlearner did not start, and to which it cannot add nodes.
    external: bool = False


@immutable
class Rows:
    """Updated rows by key; None marks a deletion. Omitted rows are unchanged."""

    #: Unix time in seconds, by the clock of the control plane, which never goes back.
    at: float = 0.0
    #: Whether these rows replace everything that came before.
    complete: bool = False
    cluster: ClusterRow | None = None
    nodes: Mapping[str, NodeInfo | None] = field(default_factory=dict)
    sandboxes: Mapping[str, SandboxInfo | None] = field(default_factory=dict)
    groups: Mapping[str, GroupInfo | None] = field(default_factory=dict)
    #: Changes of process trees, by sandbox.
    trees: Mapping[str, TreeRows | None] = field(default_factory=dict)
    #: All active faults, oldest first.
    faults: tuple[FaultRecord, ...] | None = None
    #: All alerts that are not resolved.
    alerts: tuple[Alert, ...] | None = None
    #: The cluster's health, without the scores of its nodes and sandboxes.
    health: ClusterScore | None = None
    #: The latest sample of each node, with ``heard_at``, the time of its last heartbeat, ``findings`` and ``links``.
    measured: Mapping[str, Mapping[str, Any]] = field(default_factory=dict)
    #: How many routine records directly precede the event. They changed no row, so a reader may lack them.
    skippable: int = 0
    #: The values in the checkpoints of watched sandboxes. Only events that are not logged have them.
    saved: Mapping[str, SavedValues] = field(default_factory=dict)


@immutable
class EventWithRows(Event):
    """An event with the new rows of everything that it changed, for `ClusterSnapshot.after`.

    Subscribers that requested a snapshot, and recorded histories, get events in this form; the event log has no rows.
    """

    rows: Rows = field(default_factory=Rows, repr=False)


def with_rows(event: Event, rows: Rows) -> EventWithRows:
    """Return the event with the rows that it changed."""
    return EventWithRows(**_fields(event), rows=rows)


def without_rows(event: Event) -> Event:
    """Return the event as it is stored in the event log."""
    return Event(**_fields(event)) if isinstance(event, EventWithRows) else event


def _fields(event: Event) -> dict[str, Any]:
    return {name: getattr(event, name) for name in FIELDS}
