"""A recorded cluster: its events, and its state at any time."""

from collections.abc import Iterator
from pathlib import Path
from typing import Any

from superlearner._util.paths import local_path, state_dir
from superlearner.cluster.client.sandboxes.names import warn_of_unknown
from superlearner.cluster.storage.journal import read_journal
from superlearner.cluster.storage.journal_snapshots import metrics_since, snapshot_at, snapshots_since
from superlearner.core.event_kinds import KINDS, validate_kind
from superlearner.core.history import Event
from superlearner.core.sandbox_references import SandboxLike, sandbox_id
from superlearner.core.snapshot.cluster import ClusterSnapshot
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
        from superlearner.views.cluster_display import displayed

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
        snapshot = snapshot_at(self.path, time)
        if not snapshot.seq:
            raise SuperlearnerError(f"{self.path} has no events before that time.")
        return snapshot

    def metrics(self, since: float = 0.0) -> dict[str, list[dict[str, Any]]]:
        """Return the recorded samples of each node after `since`, oldest first, as ``cluster.metrics()`` does."""
        return metrics_since(self.path, since)

    def snapshots(self, since: float = 0.0) -> Iterator[tuple[Event, ClusterSnapshot]]:
        """Yield each event after `since` with the snapshot that follows it, in order."""
        return snapshots_since(self.path, since)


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
