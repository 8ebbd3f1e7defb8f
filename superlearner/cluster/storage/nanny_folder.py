"""The folder for `superlearner.cluster.storage.local_replicas`, which belongs to a nanny and not to its worker."""

from __future__ import annotations

import os

from distributed import Nanny
from distributed.diagnostics.plugin import NannyPlugin
from distributed.diskutils import WorkSpace

from superlearner.folders import held


class ReplicaFolder(NannyPlugin):
    """A private folder in Dask's scratch space; if the nanny is killed, the next Dask process there deletes it."""

    name = "superlearner-replicas"

    def __init__(self, scratch: str, run: str) -> None:
        self.run = run
        self._work_dir = WorkSpace(scratch).new_work_dir(prefix=f"{self.name}-")
        self.path: str = self._work_dir.dir_path
        self._held = held(self.path)

    def teardown(self, nanny: Nanny) -> None:
        """Delete the folder."""
        os.close(self._held)
        self._work_dir.release()


def replica_folder(scratch: str, run: str, dask_worker: Nanny) -> str:
    """Return this nanny's folder for one `run` of a control plane; the folder of any other run is deleted."""
    plugins = dask_worker.plugins
    if ReplicaFolder.name in plugins and plugins[ReplicaFolder.name].run != run:
        plugins.pop(ReplicaFolder.name).teardown(dask_worker)
    if ReplicaFolder.name not in plugins:
        plugins[ReplicaFolder.name] = ReplicaFolder(scratch, run)
    return str(plugins[ReplicaFolder.name].path)
