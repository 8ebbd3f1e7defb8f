"""Verifies that a worker and the scheduler share the state directory: the same path may be a local disk on each."""

from __future__ import annotations

import errno
import os
import uuid
from contextlib import suppress
from pathlib import Path
from typing import TYPE_CHECKING

from superlearner._util.os_compat.files import is_private
from superlearner._util.os_compat.own_files import why_foreign
from superlearner.cluster.dask_compat.remote import run_on_scheduler
from superlearner.cluster.storage.file_format import TEMPORARY
from superlearner.cluster.storage.privacy import SANDBOXES
from superlearner.cluster.wire.processes import machine_id

if TYPE_CHECKING:
    from distributed import Worker

ADVICE = (
    "Mount the same file system at that path on the scheduler and all workers, or choose another state_dir."
)


def fingerprint(path: str) -> str | None:
    """Return an id that is unique to this directory on this machine; None if unknown."""
    with suppress(OSError):
        if (machine := machine_id()) is not None:
            status = Path(path).stat()
            return f"{machine} {status.st_dev} {status.st_ino}"
    return None


async def why_not_shared(path: str, expected: str | None, dask_worker: Worker) -> str | None:
    """Return why this worker cannot use the state directory, to fit "It ... on this worker"; None if it can.

    Unless the directory has the scheduler's `fingerprint`, the scheduler has to find a file that the worker creates.
    """
    if expected is not None and fingerprint(path) == expected and os.access(path, os.W_OK):
        return None
    probe = Path(path, f"{TEMPORARY}probe-{uuid.uuid4().hex}")
    if (why := _create(probe)) is not None:
        return why
    try:
        seen = await run_on_scheduler(dask_worker, os.path.exists, str(probe))
    finally:
        probe.unlink(missing_ok=True)  # noqa: ASYNC240 - once, before the node serves anything
    return None if seen else "is not shared: the scheduler does not see files created"


def has_other_user(path: str) -> bool:
    """Return whether the scheduler runs as a user with whom this worker cannot share private files.

    Root can write them, but the next start accepts root's files only in a private directory.
    """
    sandboxes = Path(path, SANDBOXES)
    try:
        return not is_private(Path(path).stat()) and why_foreign(sandboxes, sandboxes.stat()) is not None
    except FileNotFoundError:  # a network file system may not show it yet
        return False


def _create(probe: Path) -> str | None:
    try:
        probe.touch(mode=0o600)
    except OSError as error:
        return "does not exist" if error.errno == errno.ENOENT else f"cannot be written ({error.strerror})"
    return None
