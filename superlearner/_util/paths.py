"""The private directories of superlearner, and how files are written to them."""

import errno
import os
import re
import shutil
import tempfile
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from pathlib import Path

from superlearner._util.os_compat.file_io import sync_handle, when_free
from superlearner._util.os_compat.files import is_own, is_private
from superlearner.errors import InvalidSpec, SuperlearnerError

_FULL = {errno.ENOSPC, errno.EDQUOT}
#: A URL's scheme, also in fsspec's chained form, and after `Path` has merged its slashes. One letter is a drive.
_URL = re.compile(r"\s*([A-Za-z][A-Za-z0-9+.-]+):[/:]")


def local_path(path: str | os.PathLike[str], what: str) -> Path:
    """Convert the user's argument `what` to a path; raise `InvalidSpec` if it is a URL.

    >>> local_path("s3://bucket/state", "state_dir")
    Traceback (most recent call last):
        ...
    superlearner.errors.InvalidSpec: state_dir is a URL (s3://...), but must be a path; nothing was created. ...
    """
    if url := _URL.match(os.fspath(path).replace(os.sep, "/")):  # the rest may hold a password
        raise InvalidSpec(
            f"{what} is a URL ({url[1]}://...), but must be a path; nothing was created. Give a path on a local or "
            "mounted file system. Only connect(dask_cluster, state_dir=...) also accepts s3://bucket/prefix."
        )
    return Path(path)


def runtime_dir() -> Path:
    """Return the private directory for connection files, creating it if needed.

    It is ``$SUPERLEARNER_RUNTIME_DIR``, else ``$XDG_RUNTIME_DIR/superlearner``, else
    ``~/.local/state/superlearner/run``.
    """
    if named := os.environ.get("SUPERLEARNER_RUNTIME_DIR"):
        return _private(Path(named), "SUPERLEARNER_RUNTIME_DIR")
    if xdg := os.environ.get("XDG_RUNTIME_DIR"):
        return _private(Path(xdg) / "superlearner", "SUPERLEARNER_RUNTIME_DIR")
    return _private(state_dir() / "run", "SUPERLEARNER_RUNTIME_DIR")


def state_dir() -> Path:
    """Return the private directory for journals, creating it if needed.

    It is ``$SUPERLEARNER_STATE_DIR``, else ``$XDG_STATE_HOME/superlearner``, else ``~/.local/state/superlearner``.
    """
    if named := os.environ.get("SUPERLEARNER_STATE_DIR"):
        return _private(Path(named), "SUPERLEARNER_STATE_DIR")
    home = os.environ.get("XDG_STATE_HOME") or Path.home() / ".local" / "state"
    return _private(Path(home) / "superlearner", "SUPERLEARNER_STATE_DIR")


def _private(path: Path, variable: str) -> Path:
    """Create `path` with mode 0700; reject it if another user owns it. `variable` overrides the path."""
    local_path(path, variable)
    try:
        path.mkdir(mode=0o700, parents=True, exist_ok=True)
    except OSError as error:
        raise SuperlearnerError(
            f"The directory {path} cannot be created ({error.strerror}). Set {variable} to a directory that you own."
        ) from None
    status = path.stat()
    if not is_own(status):
        raise SuperlearnerError(
            f"The directory {path} belongs to another user, so keys cannot be kept there. Set {variable} to a "
            "directory that you own."
        )
    if not is_private(status):
        path.chmod(0o700)
    return path


def used_dirs() -> dict[str, Path]:
    """Return the directories that a local cluster writes to, by name; those that cannot be used are left out."""
    found: dict[str, Path] = {}
    for name, directory in (
        ("state directory", state_dir),
        ("runtime directory", runtime_dir),
        ("temporary directory", tempfile.gettempdir),
    ):
        with suppress(SuperlearnerError, OSError):
            found[name] = Path(directory())
    return found


def full_disk(error: BaseException | None) -> str | None:
    """Describe which directory's disk is full if that caused `error`; otherwise return None.

    >>> full_disk(OSError(errno.ENOENT, "No such file or directory"))
    """
    while error is not None:
        if isinstance(error, OSError) and error.errno in _FULL and (used := used_dirs()):
            name, path = min(used.items(), key=lambda one: shutil.disk_usage(one[1]).free)
            return f"no space is left on the disk of the {name} {path}"
        error = error.__cause__ or error.__context__
    return None


@contextmanager
def writing(path: Path, otherwise: str) -> Iterator[None]:
    """Convert a failure to write `path` into a `SuperlearnerError` with advice and the consequence `otherwise`."""
    try:
        yield
    except OSError as error:
        refused = SuperlearnerError(f"{path} cannot be written ({error.strerror or error}); {otherwise}.")
        refused.advice = (
            "Free space on its disk, then try again."
            if error.errno in _FULL
            else f"Make sure that {path.parent} is writable, or set SUPERLEARNER_STATE_DIR to another directory."
        )
        raise refused from error


def recreate_private(folder: Path) -> None:
    """Recreate a private folder and its parents, if they were deleted with other temporary files."""
    try:
        folder.mkdir(mode=0o700, exist_ok=True)
    except FileNotFoundError:
        recreate_private(folder.parent)
        folder.mkdir(mode=0o700, exist_ok=True)


def write_private(path: Path, text: str, *, sync: bool = False, group: bool = False) -> None:
    """Atomically write a file that only its owner can read, or with `group` its group too; with `sync`, fsync it."""
    # mkstemp creates the file with mode 0600.
    descriptor, temporary = tempfile.mkstemp(dir=path.parent, prefix=f".{path.name}.")
    try:
        with os.fdopen(descriptor, "w", encoding="utf-8") as file:
            file.write(text)
            if sync:
                file.flush()
                sync_handle(file.fileno())
        if group:
            Path(temporary).chmod(0o640)
        when_free(Path(temporary).replace, path)
    except BaseException:
        Path(temporary).unlink(missing_ok=True)
        raise
