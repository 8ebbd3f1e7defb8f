"""Opening, syncing, replacing and deleting files."""

import errno
import os
import shutil
import sys
import threading
import time
from collections.abc import Callable
from contextlib import suppress
from pathlib import Path

_WINDOWS = os.name == "nt"
#: Whether a file can be renamed, replaced or deleted while it is open.
MOVES_OPEN_FILES = not _WINDOWS
#: Seconds to wait for a file that is open elsewhere, and between two attempts.
_PATIENCE = 1.0
_RETRY = 0.005
#: Without this flag, Windows translates line endings.
_BINARY = getattr(os, "O_BINARY", 0)
#: ``_O_OBTAIN_DIR`` of Microsoft's C runtime, which opens a folder.
_OBTAIN_DIR = 0x2000
_UNSUPPORTED = {errno.EINVAL, errno.ENOTSUP, errno.ENOTTY}


def when_free[*Arguments, T](operation: Callable[[*Arguments], T], *arguments: *Arguments) -> T:
    """Run a file operation. On Windows, retry it while a reader, a rename or a virus scanner has the file open."""
    if _WINDOWS:
        for _ in range(round(_PATIENCE / _RETRY)):
            with suppress(PermissionError):
                return operation(*arguments)
            time.sleep(_RETRY)
    return operation(*arguments)


def open_private(path: str, flags: int) -> int:
    """Open a binary file; a new one is accessible to its owner only."""
    return os.open(path, flags | _BINARY, 0o600)


def write_at_start(handle: int, data: bytes) -> int:
    """Overwrite the start of a file in one write, and return the number of bytes written."""
    if hasattr(os, "pwrite"):
        return os.pwrite(handle, data, 0)
    os.lseek(handle, 0, os.SEEK_SET)
    return os.write(handle, data)


def sync_handle(handle: int) -> None:
    """Wait until an open file is on the disk. On macOS, ``fsync`` would leave it in the drive's cache."""
    if sys.platform == "darwin":
        import fcntl

        try:
            fcntl.fcntl(handle, fcntl.F_FULLFSYNC)
        except OSError as error:
            if error.errno not in _UNSUPPORTED:  # as on some network file systems
                raise
        else:
            return
    os.fsync(handle)


def sync_file(path: str | Path) -> None:
    """Wait until the content of a file is on the disk; its name needs `sync_folder`."""
    _sync_and_close(when_free(open_private, str(path), os.O_RDWR if _WINDOWS else os.O_RDONLY))


def sync_folder(path: str | Path) -> None:
    """Wait until the names in a folder are on the disk, unless its file system cannot sync folders."""
    try:
        _sync_and_close(open_private(str(path), os.O_RDWR | _OBTAIN_DIR if _WINDOWS else os.O_RDONLY))
    except OSError as error:
        refused = _WINDOWS and error.errno in {errno.EACCES, errno.EBADF}
        if error.errno not in _UNSUPPORTED and not refused:
            raise


def _sync_and_close(handle: int) -> None:
    try:
        sync_handle(handle)
    finally:
        os.close(handle)


def delete(path: str) -> None:
    """Delete a file, if it exists."""
    with suppress(OSError):
        if _WINDOWS:
            when_free(os.unlink, path)
            return
        file = os.open(path, os.O_RDONLY)
        os.unlink(path)  # noqa: PTH108 - paths are slower
        # Closing frees the file's pages and blocks, which is too slow for an event loop.
        try:
            threading.Thread(target=os.close, args=(file,)).start()
        except RuntimeError:  # the interpreter is exiting, or the thread limit is reached
            os.close(file)


def delete_folder(path: str | Path) -> None:
    """Delete a folder, or as much of it as possible."""
    try:
        when_free(shutil.rmtree, path)
    except OSError:
        shutil.rmtree(path, ignore_errors=True)
