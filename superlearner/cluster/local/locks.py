"""File locks between a user's processes. A lock names its holder, and is released when the holder exits.

The holder's pid and host are in ``NAME.pid``, beside the lock ``NAME``. Releases before 0.7.0 omit the host.
"""

import contextlib
import os
import socket
import threading
from collections.abc import Iterator
from pathlib import Path

from superlearner._util.os_compat.file_locks import FileLock
from superlearner._util.os_compat.own_files import open_own
from superlearner._util.paths import write_private, writing
from superlearner.errors import SuperlearnerError, with_fields

#: Held, in the state directory, while the shared local cluster starts or its files are removed.
STARTING = "starting.lock"
#: Seconds that one attempt to take a lock lasts.
_ATTEMPT = 0.05


@with_fields
class LockHeld(SuperlearnerError):
    """Another process holds the lock."""

    code = "lock_held"

    #: The locked file.
    path: str
    #: The holder's pid, if known.
    holder: int | None = None
    #: The holder's host, if that is not this machine.
    other_host: str | None = None

    def what(self) -> str:
        """Say what happened."""
        return f"{self.path} is in use by {holder_name(self)}."


def holder_name(held: LockHeld) -> str:
    """Return a description of the holder for messages."""
    if held.other_host is not None:
        return f"process {held.holder} on the host {held.other_host}"
    if held.holder == os.getpid():
        return "this process"
    return "another process" if held.holder is None else f"process {held.holder}"


@contextlib.contextmanager
def locked(
    path: Path,
    *,
    wait: bool = False,
    abort: threading.Event | None = None,
    holder: int | None = None,
    otherwise: str = "nothing was started",
) -> Iterator[None]:
    """Hold the lock at `path` within the block; raise `LockHeld` if another process holds it.

    The file is created if missing and never deleted, since two processes could then hold the lock. With `wait`, block
    until it is free or `abort` is set. `holder` is the pid to record, by default this
    process's. `otherwise` is the consequence to report if the file cannot be written.
    """
    with writing(path, otherwise):
        lock = FileLock(path, open_own)
    try:
        # Even without `wait` this takes a moment, for which `lock_holder` may hold the lock.
        while not _take(lock):
            if not wait or (abort is not None and abort.is_set()):
                raise _refusal(path)
    except OSError as error:
        raise SuperlearnerError(
            f"{path} cannot be locked ({error.strerror}), so another cluster could use its files at the same time; "
            "nothing was started. Set SUPERLEARNER_STATE_DIR to a directory on a file system that supports locking."
        ) from None
    try:
        _record(path, f"{holder or os.getpid()} {socket.gethostname()}")
        yield
    finally:
        _record(path, None)
        lock.release()


def lock_holder(path: Path) -> LockHeld | None:
    """Return the error with which `locked` would refuse now; None if the lock is free."""
    with contextlib.suppress(OSError):  # there are no locks on this file system
        if path.exists():
            lock = FileLock(path, open_own)
            if not _take(lock):
                return _refusal(path)
            lock.release()
    return None


def _take(lock: FileLock) -> bool:
    of_earlier_release = _read(lock.path)  # the attempt erases it
    is_taken = lock.acquire(_ATTEMPT)
    if of_earlier_release and not is_taken:
        _record(lock.path, of_earlier_release)
    return is_taken


def _record(path: Path, holder: str | None) -> None:
    with contextlib.suppress(OSError):  # on a full disk the lock is held without a recorded pid
        _pid_file(path).unlink(missing_ok=True)
        if holder is not None:
            write_private(_pid_file(path), holder)


def _pid_file(path: Path) -> Path:
    return Path(f"{path}.pid")


def _refusal(path: Path) -> LockHeld:
    pid, _, host = _read(_pid_file(path)).partition(" ")
    if not pid.isdecimal():
        return LockHeld(str(path))
    return LockHeld(str(path), int(pid), None if host in ("", socket.gethostname()) else host)


def _read(file: Path) -> str:
    try:
        return file.read_text(encoding="utf-8").strip()
    except OSError, ValueError:
        return ""
