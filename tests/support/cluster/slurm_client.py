"""A client for `network_kit.Remote` that owns a ``SLURMCluster``, and evaluates one expression per line."""

import subprocess
import sys

from distributed import Client

import superlearner as sl
from tests.support.cluster.network_client import tell


class Counter:
    n = 0

    def add(self):
        self.n += 1
        return self.n


def run(command):
    return subprocess.run(command.split(), capture_output=True, text=True, check=True).stdout.split()


def main(folder):
    from dask_jobqueue import SLURMCluster  # only this test needs it

    loopback = {"host": "127.0.0.1", "dashboard_address": "127.0.0.1:0"}
    with (
        SLURMCluster(
            cores=2,
            processes=2,
            memory="4 GB",
            local_directory=folder,
            log_directory=f"{folder}/logs",
            scheduler_options=loopback,
            worker_extra_args=["--host", "127.0.0.1", "--no-dashboard", "--dashboard-address", "127.0.0.1:0"],
        ) as slurm,
        Client(slurm) as client,
        sl.connect(slurm, state_dir=f"{folder}/state") as cluster,
    ):
        known = {"slurm": slurm, "client": client, "cluster": cluster, "Counter": Counter, "run": run}
        tell([True, "ready"])
        for line in sys.stdin:
            tell([True, eval(line, known)])


if __name__ == "__main__":
    main(sys.argv[1])
