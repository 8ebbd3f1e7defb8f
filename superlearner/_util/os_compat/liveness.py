"""A lock that shows whether the process that took it still runs, without relying on its pid or on a clock.

Unlike a `FileLock`, it is not inherited by forked children, and processes that test it at the same time never mistake
each other for its holder.
"""

import contextlib
import os
import sys
import threading
from collections.abc import Iterator
from pathlib import Path

#: Windows' `locking` has no shared mode. So the holder locks this many bytes, and each tester a byte of its own.
_RANGE = 2**30


@contextlib.contextmanager
def showing_liveness(path: Path) -> Iterator[None]:
    """Create the file `path`, and lock it within the block. Where locks are not supported, no file is left.

    This process must not open the file again, not even with `is_alive`: POSIX releases the lock on any close.
    """
    with contextlib.ExitStack() as stack:
        try:
            descriptor = os.open(path, os.O_CREAT | os.O_RDWR, 0o600)
            stack.callback(os.close, descriptor)
            _lock(descriptor, shared=False)
        except OSError:
            stack.close()
            path.unlink(missing_ok=True)
        yield


def is_alive(path: Path) -> bool | None:
    """Return whether a process holds the lock at `path`; None if the file is missing or cannot be tested."""
    with contextlib.suppress(OSError), path.open("r+b", buffering=0) as file:
        try:
            _lock(file.fileno(), shared=True)
        except BlockingIOError, PermissionError:
            return True
        return False
    return None


def _lock(descriptor: int, *, shared: bool) -> None:
    if sys.platform == "win32":
        import msvcrt

        if shared:
            os.lseek(descriptor, threading.get_native_id() % _RANGE, os.SEEK_SET)
            msvcrt.locking(descriptor, msvcrt.LK_NBLCK, 1)
            msvcrt.locking(descriptor, msvcrt.LK_UNLCK, 1)  # closing the file may release it only later
        else:
            msvcrt.locking(descriptor, msvcrt.LK_NBLCK, _RANGE)
    else:
        import fcntl  # unavailable in a browser

        fcntl.lockf(descriptor, fcntl.LOCK_NB | (fcntl.LOCK_SH if shared else fcntl.LOCK_EX))
