"""Records events in the event log and, while the disk allows it, in the journal.

An unwritable journal (disk full, file removed) does not stop the cluster: events stay in the log, ``journal_failed`` is
recorded once, and the write is retried every second. On recovery the journal gets the events still in the log, and
``journal_recovered`` reports how many are missing. A corrupt journal is renamed and replaced immediately.
"""

import asyncio
import contextlib
import sqlite3
from collections.abc import Callable, Mapping, Sequence
from typing import Any

from superlearner._util.clocks import unix_time
from superlearner.cluster.control.snapshot_publisher import SnapshotPublisher
from superlearner.cluster.storage.journal import Journal, is_damage, set_aside
from superlearner.core.health.samples import compact_sample
from superlearner.core.history import Event, EventLog

#: Seconds between retries.
RETRY_DELAY = 1.0
#: How many trailing events to search for ``cluster_stopped``: nodes may report shortly after it.
LAST_EVENTS = 50


class Recorder:
    """Numbers and publishes events, keeps the newest `limit` in memory, and journals them at `path`, if given.

    With `recall`, the log starts with the journal's newest events, for a scheduler that continues a cluster. `changes`
    supplies the rows attached to published and journaled events; the log stores events without rows.
    """

    def __init__(
        self,
        path: str | None,
        limit: int,
        publish: Callable[[Event], None],
        *,
        recall: bool = False,
        changes: SnapshotPublisher | None = None,
    ) -> None:
        self._path = path
        self._publish = publish
        self._changes = changes
        self._journal: Journal | None = None
        self._retry: asyncio.TimerHandle | None = None
        #: Why the journal cannot be written; None while it can.
        self.failure: str | None = None
        #: Sequence number of the last event in the journal.
        self._written = 0
        #: The last event of an earlier run that ended without a stop; None if there was no such run.
        self.crashed_after: Event | None = None
        #: When a node of an earlier run last sent a sample.
        self.last_sample_at = 0.0
        failure: Exception | None = None
        earlier: list[Event] = []
        if path is not None:
            try:
                self._journal = Journal(path)
                self._written = self._journal.last_seq
                earlier = self._journal.recall(limit) if recall else []
                self.last_sample_at = self._journal.last_sample_at
                self.crashed_after = _crashed_after(self._journal.newest(LAST_EVENTS))
            except (sqlite3.Error, OSError, ValueError, TypeError, LookupError) as error:
                failure = error
        self.log = EventLog(limit, self._written + 1, earlier)
        if failure is not None:
            self._fail(failure)

    def record(self, *events: Event) -> None:
        """Append simultaneous events to the log, publish and journal them."""
        numbered = [self.log.append(event) for event in events]
        if self._changes is not None:
            numbered = self._changes.attach_rows(numbered)
        for event in numbered:
            self._publish(event)
        if self._journal is None:
            return  # there is no journal, or the next attempt is scheduled
        try:
            self._journal.append(*numbered)
        except (sqlite3.Error, OSError) as error:
            self._fail(error)
        else:
            self._written = numbered[-1].seq

    def measure(self, node: str, sample: Mapping[str, Any]) -> None:
        """Write a node's sample to the journal; one that cannot be written is dropped."""
        if self._journal is not None:
            try:
                self._journal.add_sample(compact_sample(node, sample))
            except sqlite3.Error as error:
                self._fail(error)

    def close(self) -> None:
        """Write the remaining events, if possible, and close the journal."""
        if self._retry is not None:
            self._retry.cancel()
            with contextlib.suppress(sqlite3.Error, OSError):  # the failure is recorded already
                self._reopen()
        self._drop()

    def _fail(self, error: Exception) -> None:
        self._drop()
        self.failure = str(error)
        detail = {"path": self._path}
        if (aside := self._set_aside(error)) is not None:
            detail["set_aside"] = aside
        self.record(Event("journal_failed", at=unix_time(), reason=str(error), detail=detail))
        if aside is None:
            self._retry = asyncio.get_running_loop().call_later(RETRY_DELAY, self._try_again)
        else:
            self._try_again()

    def _set_aside(self, error: Exception) -> str | None:
        """Rename the journal if it is damaged; return its new path, or None if it stays."""
        assert self._path is not None
        if is_damage(error):
            with contextlib.suppress(OSError):
                return set_aside(self._path)
        return None

    def _try_again(self) -> None:
        try:
            detail = self._reopen()
        except (sqlite3.Error, OSError) as error:
            self._drop()
            self._set_aside(error)
            self._retry = asyncio.get_running_loop().call_later(RETRY_DELAY, self._try_again)
        else:
            self._retry = self.failure = None
            if self._changes is not None:
                self._changes.send_full_snapshot()  # the backfilled events have no rows
            self.record(Event("journal_recovered", at=unix_time(), detail={"path": self._path, **detail}))

    def _reopen(self) -> dict[str, int]:
        """Open the journal and add the missing events; return the numbers ``written`` and still ``missing``."""
        assert self._path is not None
        self._journal = journal = Journal(self._path)
        last = journal.last_seq
        newest = self.log.last_seq
        # An empty file is new. Sequence numbers that this log did not assign belong to another cluster's events.
        if last and not (self._written and self._written <= last <= newest):
            raise FileExistsError("the file holds the events of another cluster")
        kept = self.log.since(last)
        journal.append(*kept)
        self._written = newest
        return {"written": len(kept), "missing": newest - last - len(kept)}

    def _drop(self) -> None:
        journal = self._journal
        self._journal = None
        if journal is not None:
            with contextlib.suppress(sqlite3.Error):  # may fail on a full disk
                journal.close()


def _crashed_after(newest: Sequence[Event]) -> Event | None:
    """Return the last of a journal's newest events if its last run did not end with a stop.

    >>> started, stopped, joined = map(Event, ("cluster_started", "cluster_stopped", "node_joined"))
    >>> _crashed_after([started, stopped, joined]), _crashed_after([stopped, started, joined]) is joined
    (None, True)
    """
    bounds = [event.kind for event in newest if event.kind in {"cluster_started", "cluster_stopped"}]
    return newest[-1] if newest and bounds[-1:] != ["cluster_stopped"] else None
