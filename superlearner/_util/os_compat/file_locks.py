"""Exclusive locks on files, between threads and processes. The system releases a lock when its holder exits."""

import os
from collections.abc import Callable
from contextlib import ExitStack
from pathlib import Path

from superlearner._util.os_compat.file_io import open_private

#: Seconds between two attempts to take a lock.
_RETRY = 0.01


class FileLock:
    """The lock on the file `path`, which `opener` creates as a private file; raises `OSError` if it cannot be written.

    Outside Windows it is ``flock``, as in every release. The file cannot hold data, because each attempt empties it.
    Never delete it while it is in use, since two processes could then hold the lock.
    """

    def __init__(self, path: Path, opener: Callable[[str, int], int] = open_private) -> None:
        os.close(opener(str(path), os.O_CREAT | os.O_RDWR))
        self.path = path
        self._held = ExitStack()

    def acquire(self, timeout: float | None = None) -> bool:
        """Return whether the lock was taken within `timeout` seconds; raise `OSError` if locks are not supported."""
        import locket  # unavailable in a browser

        lock = locket.lock_file(self.path, timeout=timeout, retry_period=_RETRY)
        try:
            self._held.enter_context(lock)
        except locket.LockError:
            return False
        return True

    def release(self) -> None:
        """Release the lock, if this object holds it."""
        self._held.close()
