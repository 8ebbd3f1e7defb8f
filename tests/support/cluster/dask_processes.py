"""A Dask cluster that superlearner has not started, and that can be killed as a whole."""

import os
import shutil
import subprocess
from contextlib import suppress

import psutil
from distributed import Client

from tests.support.cluster.cluster_kit import DASK, start_worker
from tests.support.pace import scaled


class Dask:
    """A scheduler and its workers, started with Dask's commands in a folder of their own.

    `before` is a command that runs each of them.
    """

    def __init__(self, folder, env=None, flags=(), workers=("alpha", "beta"), before=()):
        folder.mkdir()
        self.folder, self.log = folder, folder.with_suffix(".log")
        env = {**os.environ, "DASK_SUPERLEARNER__STORE_LEASE": "9", **(env or {})}
        self._options = {"env": env, "where": lambda _: ("127.0.0.1", list(before))}
        local = ["--host", "127.0.0.1", "--port", "0", "--no-dashboard", "--dashboard-address", "127.0.0.1:0"]
        command = [
            *before,
            *DASK,
            "scheduler",
            *local,
            "--scheduler-file",
            str(folder / "scheduler.json"),
            *flags,
        ]
        with self.log.open("w") as log:
            self.scheduler = subprocess.Popen(command, cwd=folder, env=env, stderr=log)
        with Client(scheduler_file=str(folder / "scheduler.json"), set_as_default=False) as client:
            self.address = client.scheduler.address
            self.workers = []
            for name in workers:
                self.add_worker(name)
            if workers:
                client.wait_for_workers(len(workers), timeout=scaled(60))

    def add_worker(self, name):
        """Start a worker, without waiting for it."""
        self.workers.append(start_worker(self.folder, self.address, name, **self._options))

    def kill(self):
        """Kill all processes at the same moment, and delete their disks."""
        tops = [top for top in (self.scheduler, *self.workers) if top.poll() is None]
        processes = [
            one for top in tops for one in (psutil.Process(top.pid), *psutil.Process(top.pid).children(True))
        ]
        for action in (psutil.Process.suspend, psutil.Process.kill):
            for process in processes:
                with suppress(psutil.NoSuchProcess):
                    action(process)
        for top in tops:
            top.wait()
        shutil.rmtree(self.folder, ignore_errors=True)
