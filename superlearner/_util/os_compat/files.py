"""Owners, permissions and names of files."""

import os
import re
import stat
import sys
from contextlib import suppress
from pathlib import Path

#: What Windows refuses or drops in a file's name, and the names that it takes for devices, with any suffix.
_INVALID_ON_WINDOWS = re.compile(r'[<>:"|?*\x00-\x1f]|[. ]$')
DEVICE_ON_WINDOWS = re.compile(
    r"^(CON|CONIN\$|CONOUT\$|PRN|AUX|NUL|(COM|LPT)[1-9¹²³])(?= *(\.|$))", re.IGNORECASE
)


def is_own(status: os.stat_result) -> bool:
    """Return whether this user owns a file. That is assumed on Windows, whose access lists are not examined."""
    return not hasattr(os, "getuid") or status.st_uid == os.getuid()


def is_private(status: os.stat_result) -> bool:
    """Return whether only its owner has access to a file. That is assumed on Windows, as in `is_own`."""
    return sys.platform == "win32" or not stat.S_IMODE(status.st_mode) & 0o077


def valid_name(name: str) -> str:
    """Return a file's name from another system, with underscores where this system would refuse it."""
    if sys.platform != "win32":
        return name
    name = _INVALID_ON_WINDOWS.sub("_", name)
    return DEVICE_ON_WINDOWS.sub(r"\1_", name)


def path_for_cluster(path: Path) -> str:
    """Return an absolute path for other machines. Windows would add its drive and backslashes to ``/shared/state``."""
    return path.as_posix() if path.root and not path.drive else str(path.absolute())


def held(path: str) -> int:
    """Lock a directory so that systemd-tmpfiles skips it; close the returned descriptor to unlock it."""
    if sys.platform == "win32":
        return os.open(os.devnull, os.O_RDONLY)
    import fcntl  # unavailable in a browser

    descriptor = os.open(path, os.O_RDONLY | os.O_DIRECTORY)
    with suppress(OSError):  # some Lustre and NFS mounts have no locks; nothing else relies on this one
        fcntl.flock(descriptor, fcntl.LOCK_SH)
    return descriptor
