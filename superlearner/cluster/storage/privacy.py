"""Keeps superlearner's part of a state directory private, and leaves the rest of it alone.

The directory may be a team's folder or the root of a volume. Its pickles run code when they are loaded, so a start
refuses whatever another user has put under one of our names. `open_own` repeats the check whenever a file is opened,
and `refuse_replaced` whenever one of our folders is used.
"""

import itertools
import os
import re
import stat
from contextlib import suppress
from pathlib import Path

from superlearner._util.os_compat.files import is_own, is_private
from superlearner._util.os_compat.own_files import NO_FOLLOW, why_foreign
from superlearner.cluster.storage.file_format import has_format
from superlearner.errors import InvalidSpec

SANDBOXES = "sandboxes"
GROUPS = "groups"
MANIFEST = "backup-manifest"
PINS = ".backup-pins"
_OUR_NAME = re.compile(
    r"""
    sandboxes | groups | set-aside | lock | \.backup-pins
    | (\.new-\d+-)? (\.next-|\.syncing-)? (cluster-id|running|backup-manifest)
    | journal\.sqlite (\.damaged-\d+)? (-wal|-shm|-journal)?
    | \.? (owner|journal\.sqlite) \.lock (\.pid (\.\w+)?)?
    | \.new-probe-\w+
    """,
    re.VERBOSE,
)
#: Those of our names that a user may have chosen too. The journal is last: see `_make_private`.
_COMMON_NAMES = ("cluster-id", "running", SANDBOXES, GROUPS, "set-aside", "lock", "journal.sqlite")


def is_our_name(name: str) -> bool:
    """Return whether any release uses this name at the top of a state directory.

    >>> is_our_name("journal.sqlite-wal"), is_our_name(".next-running"), is_our_name(".next-steps")
    (True, True, False)
    """
    return _OUR_NAME.fullmatch(name) is not None


def prepare_directory(root: Path) -> None:
    """Create a state directory, and make our entries private; the directory too, if it is ours and has no others.

    Raises `InvalidSpec` if an entry is foreign, and `OSError` if the directory cannot be used.
    """
    root.mkdir(mode=0o700, parents=True, exist_ok=True)
    status = root.stat()
    names = {entry.name for entry in root.iterdir()}
    ours = set(filter(is_our_name, names))
    is_shared = ours != names or not is_own(status)
    is_exposed = not (is_own(status) and is_private(status))
    if (is_shared or is_exposed) and (taken := _name_in_other_use(root)):
        raise InvalidSpec(
            f"state_dir={str(root)!r} already has {taken!r}, a name that superlearner needs; nothing was "
            f"changed. Move it away, or use a new directory, such as {str(root / 'superlearner')!r}."
        )

    # Before the check, so that no other user can take these names after it.
    for name in (SANDBOXES, GROUPS):
        with suppress(FileExistsError):
            (root / name).mkdir(mode=0o700)
    for name in sorted({*ours, SANDBOXES, GROUPS}):
        _make_private(root, root / name, is_exposed=is_exposed, any_mode=not (is_shared and is_exposed))
    for name in (SANDBOXES, GROUPS):
        os.scandir(root / name).close()  # one that cannot be listed must not pass for an empty one
    # Last, or a start that was refused would trust the directory when it is repeated.
    if is_exposed and not is_shared:
        root.chmod(0o700)


def _name_in_other_use(root: Path) -> str | None:
    """Return one of our names that has other content, unless a file of ours shows that we have used `root` before."""
    taken = None
    for name in _COMMON_NAMES:
        below = (Path(folder, file) for folder, _, files in os.walk(root / name) for file in files)
        for path in itertools.chain([root / name], () if (root / name).is_symlink() else below):
            with suppress(OSError):  # missing or a folder; or foreign, which is refused later
                found = has_format(path) if path.is_file() else None
                if found:
                    return None
                if found is False:
                    taken = taken or name
    return taken


def _make_private(root: Path, path: Path, *, is_exposed: bool, any_mode: bool) -> None:
    """Check and restrict a file, or a folder with its contents; `is_exposed` if other users can enter `root`."""
    try:
        status = path.lstat()
        why = why_foreign(path, status, any_mode=any_mode)
        # Opened only if necessary: closing the journal would release the locks that SQLite holds in this process.
        if why is None and not is_private(status):
            why = _restrict(path, any_mode=any_mode)
    except FileNotFoundError:  # a running cluster has removed it
        return

    if why is not None:
        # In a private directory, a link is its owner's choice, and a bad file affects only its sandbox.
        if not is_exposed and (path.parent != root or path.is_symlink()):
            return
        raise InvalidSpec(
            f"state_dir={str(root)!r} cannot be used: {path} {why}. No sandbox was started, and nothing was deleted. "
            "Stored state runs code when it is loaded. If you trust it, copy the directory with `cp -RL`, and use "
            "the copy. Otherwise move that entry away, or choose another directory."
        )
    if stat.S_ISDIR(status.st_mode):
        children = []
        with suppress(FileNotFoundError, PermissionError):  # reported when its sandbox is restored
            children = list(path.iterdir())
        for child in children:
            _make_private(root, child, is_exposed=is_exposed, any_mode=any_mode)


def _restrict(path: Path, *, any_mode: bool) -> str | None:
    """Remove other users' access, or return why the opened file is foreign: it may have just been replaced."""
    handle = os.open(path, os.O_RDONLY | NO_FOLLOW)
    try:
        status = os.fstat(handle)
        why = why_foreign(path, status, any_mode=any_mode)
        if why is None:
            os.fchmod(handle, status.st_mode & stat.S_IRWXU)
        return why
    finally:
        os.close(handle)
