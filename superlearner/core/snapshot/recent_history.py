"""A cluster's recent past in memory, for views that cannot read its journal."""

from collections.abc import Iterable

from superlearner.core.history import Event, is_routine
from superlearner.core.snapshot.cluster import ClusterSnapshot

#: A snapshot, and the events with rows that follow it.
Span = tuple[ClusterSnapshot, list[Event]]


class RecentHistory:
    """Keeps at least the newest `limit` events, without routine records.

    It drops a whole span at a time, so it never has to compute a snapshot.
    """

    def __init__(self, limit: int = 500) -> None:
        self._limit = limit
        self._older: Span = ClusterSnapshot(), []
        self._newer: Span = ClusterSnapshot(), []

    def add(self, events: Iterable[Event], after: ClusterSnapshot) -> None:
        """Add simultaneous events, given the snapshot after them."""
        _, kept = self._newer
        kept.extend(event for event in events if not is_routine(event))
        if len(kept) >= self._limit:
            self._older = self._newer
            self._newer = after, []

    def span(self) -> Span:
        """Return the oldest snapshot, and the events since."""
        start, older = self._older
        _, newer = self._newer
        return start, older + newer
