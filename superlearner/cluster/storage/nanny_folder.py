"""The folder for `superlearner.cluster.storage.local_replicas`: a worker creates it, and its nanny deletes it."""

import asyncio
import hashlib
import os
import shutil
from contextlib import suppress
from pathlib import Path

from distributed import Nanny, Status, Worker
from distributed.diagnostics.plugin import NannyPlugin

from superlearner._util.os_compat.file_io import MOVES_OPEN_FILES
from superlearner._util.os_compat.file_locks import FileLock
from superlearner._util.os_compat.files import held, is_own
from superlearner.cluster.dask_compat.helpers import DIR_LOCK_EXT
from superlearner.cluster.dask_compat.remote import run_on_nanny

#: Seconds between attempts to reach the nanny.
_RETRY = 60.0


class ReplicaFolder(NannyPlugin):
    """Deletes the folder when the nanny closes.

    It is locked like Dask's own work directories, so if the nanny is killed, the next worker there deletes it.
    """

    name = "superlearner-replicas"

    def __init__(self, path: str) -> None:
        self.path = path
        self._folder_lock = held(path)
        # Dask must never find it unlocked, so where possible it gets its name afterwards.
        self._dask_lock = FileLock(Path(path + (".new" if MOVES_OPEN_FILES else DIR_LOCK_EXT)))
        with suppress(OSError):  # on a file system without locks, Dask deletes no folders either
            self._dask_lock.acquire()
        if MOVES_OPEN_FILES:
            self._dask_lock.path.replace(path + DIR_LOCK_EXT)

    def teardown(self, nanny: Nanny) -> None:
        """Delete the folder."""
        closed = Path(f"{self.path}.closed")
        with suppress(OSError):  # first, as the worker may still be adding files
            Path(self.path).replace(closed)
        shutil.rmtree(closed, ignore_errors=True)
        os.close(self._folder_lock)
        self._dask_lock.release()
        if not Path(self.path).exists():  # on Windows, open files keep it until Dask finds the stale lock
            with suppress(OSError):
                Path(self.path + DIR_LOCK_EXT).unlink()


def replica_folder(worker: Worker, run: str) -> str:
    """Return the private folder that all workers of one nanny use during one `run` of a control plane."""
    key = hashlib.sha256(f"{run} {worker.nanny}".encode()).hexdigest()[:16]
    folder = Path(worker.local_directory).with_name(f"{ReplicaFolder.name}-{key}")
    folder.mkdir(mode=0o700, exist_ok=True)
    if not is_own(folder.lstat()):
        raise PermissionError(f"{folder} belongs to another user")
    return str(folder)


async def hand_over(worker: Worker, folder: str) -> None:
    """Transfer the folder to the nanny, or delete it if either closes first.

    A nanny responds only after its first worker has started.
    """
    try:
        while True:
            with suppress(OSError):
                await run_on_nanny(worker, _adopt, folder)
                return
            await asyncio.sleep(_RETRY)
    finally:
        _delete_unless_adopted(folder)


def _delete_unless_adopted(folder: str) -> None:
    if not Path(folder + DIR_LOCK_EXT).exists():
        shutil.rmtree(folder, ignore_errors=True)


def _adopt(folder: str, dask_worker: Nanny) -> None:
    """Take over a folder, in the nanny's process, and delete the previous run's folder."""
    earlier = dask_worker.plugins.get(ReplicaFolder.name)
    if dask_worker.status not in {Status.closing, Status.closed} and (
        earlier is None or earlier.path != folder
    ):
        dask_worker.plugins[ReplicaFolder.name] = ReplicaFolder(folder)
        if earlier is not None:
            earlier.teardown(dask_worker)
