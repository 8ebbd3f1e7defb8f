"""A recorded cluster: its events, and its state at any time."""

from __future__ import annotations

import contextlib
from collections.abc import Iterator
from dataclasses import replace
from pathlib import Path
from typing import Any

from superlearner._util.paths import local_path, state_dir
from superlearner.cluster.client.names import warn_of_unknown
from superlearner.cluster.storage.journal import read_changes, read_journal, read_recent_start, read_samples
from superlearner.core.event_kinds import KINDS, validate_kind
from superlearner.core.health.samples import expand_sample
from superlearner.core.history import Event
from superlearner.core.sandbox_references import SandboxLike, sandbox_id
from superlearner.core.snapshot.cluster import ClusterSnapshot
from superlearner.core.snapshot.legacy_journal import rows_for
from superlearner.core.snapshot.rows import EventWithRows, with_rows
from superlearner.errors import InvalidSpec, SuperlearnerError


class History:
    """The journal of a cluster, while it is running or after it has stopped.

    It has the newest routine records (checkpoints, slow calls and successful reads), and all other events.

    >>> history = open_history("journal.sqlite")                               # doctest: +SKIP
    >>> lost = history.events(kind="node_lost")[0]                             # doctest: +SKIP
    >>> history.at(lost.at).status().cluster_health                            # doctest: +SKIP
    'degraded'
    """

    def __init__(self, path: Path) -> None:
        #: The journal's file.
        self.path = path

    def __repr__(self) -> str:
        return f"<History {self.path}>"

    def _repr_mimebundle_(self, include: Any = None, exclude: Any = None) -> dict[str, Any]:
        """Display the recorded run in a notebook."""
        from superlearner.views.display import displayed

        return displayed(self)

    def events(
        self,
        since: int = 0,
        kind: str | None = None,
        sandbox: SandboxLike | None = None,
        *,
        node: str | None = None,
    ) -> list[Event]:
        """Return events after sequence number `since`, oldest first, optionally filtered by kind, sandbox or node."""
        # The journal may be of another version, with other kinds.
        foreign = isinstance(kind, str) and kind not in KINDS and any(read_journal(self.path, kind=kind))
        if not foreign:
            validate_kind(kind)
        id = sandbox_id(sandbox)
        found = list(read_journal(self.path, sandbox=id, since=since, kind=kind, node=node))
        if not found:
            self._check_filter("sandbox", id)
            self._check_filter("node", node)
        return found

    def _check_filter(self, what: str, name: Any) -> None:
        if name is not None and not any(read_journal(self.path, **{what: name})):
            warn_of_unknown(what, name, {getattr(event, what) for event in read_journal(self.path)} - {None})

    def at(self, time: float) -> ClusterSnapshot:
        """Return a snapshot of the cluster at a Unix time in seconds, such as an event's ``at``.

        Raises
        ------
        SuperlearnerError
            The cluster had not started yet at that time.
        """
        if not isinstance(time, int | float):
            raise InvalidSpec(
                f"{time!r} is not a valid time: pass Unix time in seconds, such as the `at` of an event."
            )
        snapshot = ClusterSnapshot()
        # Without the routine records, so that the result is the same after they are pruned.
        for event in read_changes(self.path, time, routine=0):
            # A snapshot includes the events at its own time. A node's event has the node's timestamp, and arrives
            # slightly later.
            if min(event.at, event.rows.at if isinstance(event, EventWithRows) else event.at) > time:
                if event.kind == "cluster_started" and not snapshot.ended and time > snapshot.at:
                    lost = replace(snapshot.cluster, control_plane="lost")
                    snapshot = replace(snapshot, cluster=lost)
                break
            snapshot = _next(snapshot, event)
        if not snapshot.seq:
            raise SuperlearnerError(f"{self.path} has no events before that time.")
        return snapshot

    def metrics(self, since: float = 0.0) -> dict[str, list[dict[str, Any]]]:
        """Return the recorded samples of each node after `since`, oldest first, as ``cluster.metrics()`` does."""
        found: dict[str, list[dict[str, Any]]] = {}
        for sample in read_samples(self.path, since):
            found.setdefault(sample[1], []).append(expand_sample(sample))
        return found

    def snapshots(self, since: float = 0.0) -> Iterator[tuple[Event, ClusterSnapshot]]:
        """Yield each event after `since` with the snapshot that follows it, in order."""
        return _snapshots(self, since)

    pictures = snapshots  # the released name


def open_history(path: str | Path | None = None) -> History:
    """Open the recorded history of a cluster.

    Parameters
    ----------
    path
        The journal file, or the state directory that contains it; by default the local cluster's journal.

    Raises
    ------
    SuperlearnerError
        There is no journal.
    """
    found = state_dir() if path is None else local_path(path, "The journal's location")
    if found.is_dir():
        found /= "journal.sqlite"
    if not found.exists():
        raise SuperlearnerError(
            f"There is no journal at {found}. Pass a cluster's journal.sqlite, or the directory that contains it."
        )
    return History(found)


def recent_snapshots(history: History, count: int) -> Iterator[tuple[Event, ClusterSnapshot]]:
    """Yield the last `count` events and at most as many routine records, each with the snapshot that follows it."""
    return _snapshots(history, read_recent_start(history.path, count), routine=count)


def _snapshots(
    history: History, since: float, routine: int | None = None
) -> Iterator[tuple[Event, ClusterSnapshot]]:
    snapshot = ClusterSnapshot()
    with contextlib.suppress(SuperlearnerError):
        snapshot = history.at(since)
    for event in read_changes(history.path, since, routine=routine):
        if event.seq > snapshot.seq:
            snapshot = _next(snapshot, event)
            yield event, snapshot


def _next(snapshot: ClusterSnapshot, event: Event) -> ClusterSnapshot:
    """Return the snapshot after `event`, even across a gap left by a full disk."""
    update = event if isinstance(event, EventWithRows) else with_rows(event, rows_for(snapshot, event))
    return snapshot.changed(update.rows, event.seq)
