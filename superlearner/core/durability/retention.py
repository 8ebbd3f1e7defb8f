"""Which checkpoint files may be overwritten or deleted, so that a power cut always leaves an intact one.

A file that was not synced may hold anything after a power cut. So a writer gives up a file only if it has synced a
newer one, or if it wrote the file itself and never began to sync it. Writers need no knowledge of each other: a file of
an earlier owner may be the only synced one, and is kept until the first rule applies.
"""

from collections.abc import Sequence

#: The (epoch, seq) of a checkpoint.
Version = tuple[int, int]
#: Seconds between two syncs of a sandbox's checkpoints, unless each one is synced.
SYNC_INTERVAL = 2.0


class Retention:
    """What one writer knows about the checkpoint files of one sandbox.

    >>> retention = Retention()
    >>> retention.synced((1, 1))
    >>> retention.written((1, 2))
    >>> retention.written((1, 3))
    >>> retention.release([(1, 3), (1, 2), (1, 1)], keep=1)
    [(1, 2)]
    >>> retention.synced(retention.begin_sync())
    >>> retention.release([(1, 3), (1, 1)], keep=1)
    [(1, 1)]
    """

    def __init__(self) -> None:
        #: The newest version that this writer has synced.
        self.last_synced: Version | None = None
        #: The newest version that was written after the last sync began.
        self.due: Version | None = None
        self._unsynced: set[Version] = set()

    def written(self, version: Version) -> None:
        """Record that a new file was written without a sync."""
        self._unsynced.add(version)
        self.due = max(version, self.due or version)

    def begin_sync(self) -> Version | None:
        """Return the version to sync, whose file is protected from now on; None if there is nothing new."""
        version = self.due
        self.due = None
        self._unsynced -= {version}
        return version

    def synced(self, version: Version) -> None:
        """Record that a file and its name are on the disk."""
        self.last_synced = max(version, self.last_synced or version)
        self._unsynced = {other for other in self._unsynced if other > version}

    def release(self, stored: Sequence[Version], keep: int) -> list[Version]:
        """Give up the files that are no longer needed, and return them.

        `stored` are all versions with a file, newest first. The first `keep` of them always stay.
        """
        safe = self.last_synced if self.last_synced in stored else None
        released = [
            version
            for version in stored[keep:]
            if (version in self._unsynced and version != self.due) or (safe is not None and version < safe)
        ]
        self._unsynced.difference_update(released)
        return released
