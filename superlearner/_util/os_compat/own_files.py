"""Opens files in folders where other users may have put files or links of their own."""

import errno
import os
import stat
import tempfile
from pathlib import Path

from superlearner._util.os_compat.file_io import open_private
from superlearner._util.os_compat.files import is_own, is_private

#: Flags with which opening follows no link, and does not wait for the other end of a pipe. Windows has neither.
NO_FOLLOW = getattr(os, "O_NOFOLLOW", 0) | getattr(os, "O_NONBLOCK", 0)
#: The status of a new private file, by device.
_samples: dict[int, os.stat_result] = {}


def open_own(path: str, flags: int) -> int:
    """Open a file as `open_private` does; raise OSError if `why_foreign` has a reason.

    A link is followed only in a private folder of this user, where nobody else can have created it.
    """
    try:
        handle = open_private(path, flags | NO_FOLLOW)
    except OSError as error:
        if error.errno != errno.ELOOP:
            raise
        if not _is_in_private_folder(path):
            raise PermissionError(errno.EACCES, "The file is a symbolic link", path) from None
        handle = open_private(path, flags)
    if (why := why_foreign(path, os.fstat(handle))) is not None:
        os.close(handle)
        raise PermissionError(errno.EACCES, f"The file {why}", path)
    return handle


def refuse_replaced(path: str | Path) -> None:
    """Raise `PermissionError` if another user has put a link or an entry of their own at `path`.

    Anyone who can write to a folder without the sticky bit can do that, at any time.
    """
    try:
        status = os.lstat(path)
    except FileNotFoundError:
        return
    why = why_foreign(path, status, any_mode=True)
    if why is not None and not _is_in_private_folder(path):
        raise PermissionError(
            errno.EACCES,
            f"{path} {why}, so another user may have replaced it. Move the original back, and protect it with "
            f"`chmod +t {Path(path).parent}`",
        )


def _is_in_private_folder(path: str | Path) -> bool:
    folder = Path(path).parent.stat()
    return is_own(folder) and is_private(folder)


def why_foreign(path: str | Path, status: os.stat_result, *, any_mode: bool = False) -> str | None:
    """Return why another user may have chosen the content of a file or folder, or None.

    Some mounts show every file with one owner or mode, so whatever a new file gets there counts as this user's.
    """
    if stat.S_ISLNK(status.st_mode):
        return "is a symbolic link"
    if not (stat.S_ISREG(status.st_mode) or stat.S_ISDIR(status.st_mode)):
        return "is not a regular file"
    if not is_own(status):
        sample = _sample(path, status.st_dev)
        if sample is None or sample.st_uid != status.st_uid:
            return f"belongs to another user (uid {status.st_uid})"
    if status.st_mode & stat.S_IWOTH and not any_mode and not is_private(status):
        sample = _sample(path, status.st_dev)
        if sample is None or is_private(sample):
            return "can be written by every user"
    return None


def user_name(uid: int) -> str:
    """Return the name of an account, or its number if it has none."""
    try:
        import pwd  # unavailable on Windows and in a browser

        return pwd.getpwuid(uid).pw_name
    except ImportError, KeyError:
        return f"user {uid}"


def _sample(beside: str | Path, device: int) -> os.stat_result | None:
    if device not in _samples:
        try:
            with tempfile.TemporaryFile(dir=Path(beside).parent) as file:
                status = os.fstat(file.fileno())
        except OSError:
            return None
        _samples[status.st_dev] = status
    return _samples.get(device)
