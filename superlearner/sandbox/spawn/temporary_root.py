"""The folder that holds the temporary directories of one fork server's hosts.

`multiprocessing` and other libraries create Unix sockets in ``TMPDIR``, and a socket's path has at most 107 bytes. If
the folder's path leaves too little room, hosts reach it through a short symbolic link, so their files stay on the
worker's scratch disk.
"""

import contextlib
import os
import tempfile
from pathlib import Path

from superlearner._util.os_compat.file_io import delete_folder
from superlearner._util.os_compat.files import held
from superlearner._util.paths import recreate_private

_PREFIX = "superlearner-"
#: Maximum bytes of the path that leave room for a host's number, and for a library's folder and socket.
_LONGEST = 64


class TemporaryRoot:
    """An existing folder; hosts reach it at `path`, which may be a link in a private folder of its own."""

    def __init__(self, path: Path) -> None:
        self.path = path
        self._target = path.readlink() if path.is_symlink() else path
        self._folders = [path] if self._target == path else [self._target, path.parent]

    @classmethod
    def create(cls, parent: str | None) -> TemporaryRoot:
        """Create the folder in `parent`, by default in the system's temporary directory."""
        if parent is not None:
            recreate_private(Path(parent))
        folder = Path(tempfile.mkdtemp(prefix=_PREFIX, dir=parent)).absolute()
        return cls(folder if os.name == "nt" or _is_short(folder) else _link_to(folder))

    def hold(self) -> None:
        """Protect it from systemd-tmpfiles until this process exits."""
        for folder in self._folders:
            held(str(folder))

    def add(self, directory: Path) -> None:
        """Create a host's directory in it, and recreate what was deleted with other temporary files."""
        for folder in self._folders:
            recreate_private(folder)
        if not self.path.exists():
            self.path.symlink_to(self._target)
        directory.mkdir(mode=0o700)

    def remove(self) -> None:
        """Delete it with its contents."""
        for folder in self._folders:
            delete_folder(folder)


def _is_short(path: Path) -> bool:
    return len(os.fsencode(path)) <= _LONGEST


def _link_to(folder: Path) -> Path:
    """Return a short link to `folder`; the folder itself if none can be created."""
    try:
        usual = Path(tempfile.gettempdir())
    except FileNotFoundError:  # a read-only root file system
        return folder
    # A local cluster deletes its own folder even if its nodes were killed.
    own = [one for one in folder.parents if one.parent == usual and one.name.startswith(_PREFIX)]
    for place in (*own, usual, Path("/tmp")):  # noqa: S108 - for a private folder
        if _is_short(place / "sl-12345678" / "t"):
            with contextlib.suppress(OSError):
                link = Path(tempfile.mkdtemp(prefix="sl-", dir=place), "t")
                link.symlink_to(folder)
                return link
    return folder
