"""The list of a backup's files, by which the first start tells a whole backup from a partial or a mixed one."""

import json
import os
from contextlib import suppress
from pathlib import Path

from superlearner._util.os_compat.file_io import sync_file, sync_folder
from superlearner._util.os_compat.files import is_own
from superlearner._util.os_compat.own_files import refuse_replaced
from superlearner.cluster.storage.file_format import TEMPORARY, read_file, write_file
from superlearner.cluster.storage.privacy import GROUPS, MANIFEST, SANDBOXES
from superlearner.errors import InvalidSpec, SuperlearnerError


def stored_files(root: Path) -> list[str]:
    """Return the relative paths of the files that make up a state: not the locks, the journal or unfinished writes."""

    def fail(error: OSError) -> None:
        if not isinstance(error, FileNotFoundError):  # a destroyed sandbox
            raise error

    found = ["cluster-id"] if (root / "cluster-id").exists() else []
    for top in (SANDBOXES, GROUPS, "set-aside"):
        refuse_replaced(root / top)
        for folder, _, names in os.walk(root / top, onerror=fail, followlinks=True):
            prefix = Path(folder).relative_to(root).as_posix()
            found += (f"{prefix}/{name}" for name in names if not name.startswith(TEMPORARY))
    return found


def write_manifest(root: Path, names: list[str]) -> None:
    """List the files that a backup is about to get."""
    write_file(root / MANIFEST, json.dumps(sorted(names)).encode())
    sync_file(root / MANIFEST)


def refuse_altered_backup(root: Path) -> None:
    """Raise `InvalidSpec` if `root` is a backup that no cluster has opened, and has other files than it should.

    It also raises if a backup is inside `root`, which is where ``cp`` puts it if `root` exists.
    """
    # A shared folder may hold other users' backups.
    if nested := min((path for path in root.glob(f"*/{MANIFEST}") if is_own(path.lstat())), default=None):
        raise InvalidSpec(
            f"state_dir={str(root)!r} has the backup {nested.parent.name!r} inside it, which was not restored. No "
            "sandbox was started, and nothing was deleted. Move the backup out. The next start then keeps the "
            "current state, unless you first replace the state directory with the backup."
        )
    try:
        listed = set(json.loads(read_file(root / MANIFEST)))
    except FileNotFoundError:
        return
    except SuperlearnerError:
        raise _refusal(root, f"a backup whose file {MANIFEST} is damaged") from None
    found = set(stored_files(root))
    if missing := listed - found:
        raise _refusal(root, f"an incomplete backup, which lacks {min(missing)}")
    # A file manager may have left its own files, such as .DS_Store.
    if others := {name for name in found - listed if "/." not in name}:
        raise _refusal(root, f"a backup that was copied over another state, which has left {min(others)}")


def end_backup(root: Path) -> None:
    """Turn a backup into an ordinary state directory, durably: its files are about to change."""
    with suppress(FileNotFoundError):
        (root / MANIFEST).unlink()
        sync_folder(root)


def _refusal(root: Path, what: str) -> InvalidSpec:
    return InvalidSpec(
        f"state_dir={str(root)!r} is {what}. No sandbox was started, and nothing was deleted. Move the directory away, "
        f"and copy a whole backup to its place. To use it as it is, delete its file {MANIFEST}."
    )
