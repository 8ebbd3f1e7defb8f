"""Rebuilds a cluster's snapshots and metrics from its journal."""

from collections.abc import Iterator
from dataclasses import replace
from pathlib import Path
from typing import Any

from superlearner.cluster.storage.journal import read_changes, read_recent_start, read_samples
from superlearner.core.health.samples import expand_sample
from superlearner.core.history import Event
from superlearner.core.snapshot.cluster import ClusterSnapshot
from superlearner.core.snapshot.legacy_journal import rows_for
from superlearner.core.snapshot.rows import EventWithRows, with_rows


def snapshot_at(journal: Path, time: float) -> ClusterSnapshot:
    """Return the cluster at a Unix time; an empty snapshot if it had not started yet."""
    snapshot = ClusterSnapshot()
    # Without the routine records, so that the result is the same after they are pruned.
    for event in read_changes(journal, time, routine=0):
        # A snapshot includes the events at its own time. A node's event has the node's timestamp, and arrives
        # slightly later.
        if min(event.at, event.rows.at if isinstance(event, EventWithRows) else event.at) > time:
            if event.kind == "cluster_started" and not snapshot.ended and time > snapshot.at:
                lost = replace(snapshot.cluster, control_plane="lost")
                snapshot = replace(snapshot, cluster=lost)
            break
        snapshot = _next(snapshot, event)
    return snapshot if snapshot.seq else ClusterSnapshot()


def snapshots_since(
    journal: Path, since: float, routine: int | None = None
) -> Iterator[tuple[Event, ClusterSnapshot]]:
    """Yield each event after `since` with the snapshot that follows it; see `read_changes` for `routine`."""
    snapshot = snapshot_at(journal, since)
    for event in read_changes(journal, since, routine=routine):
        if event.seq > snapshot.seq:
            snapshot = _next(snapshot, event)
            yield event, snapshot


def recent_snapshots(journal: Path, count: int) -> Iterator[tuple[Event, ClusterSnapshot]]:
    """Yield the last `count` events and at most as many routine records, each with the snapshot that follows it."""
    return snapshots_since(journal, read_recent_start(journal, count), routine=count)


def metrics_since(journal: Path, since: float) -> dict[str, list[dict[str, Any]]]:
    """Return the samples of each node after `since`, oldest first."""
    found: dict[str, list[dict[str, Any]]] = {}
    for sample in read_samples(journal, since):
        found.setdefault(sample[1], []).append(expand_sample(sample))
    return found


def _next(snapshot: ClusterSnapshot, event: Event) -> ClusterSnapshot:
    """Return the snapshot after `event`, even across a gap left by a full disk."""
    update = event if isinstance(event, EventWithRows) else with_rows(event, rows_for(snapshot, event))
    return snapshot.changed(update.rows, event.seq)
