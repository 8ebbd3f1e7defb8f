"""Starts clusters on an existing state directory or bucket, and kills them so that their state remains."""

import contextlib
import os
import subprocess
import sys
import tempfile
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

import psutil
import pytest

import superlearner as sl
from superlearner.cluster.local.launch import start_daemon, stop_daemon
from superlearner.cluster.storage.bucket import Bucket
from superlearner.cluster.storage.connection_file import find_connection
from superlearner.cluster.wire.names import node_names
from tests.support.cluster.s3_kit import BUCKET, find_weed, options, s3_server

URL = f"s3://{BUCKET}/released"
DASK = """
import sys
from distributed import LocalCluster

with LocalCluster(n_workers=2, threads_per_worker=1, host="127.0.0.1", dashboard_address=None) as dask:
    print(dask.scheduler_address, flush=True)
    sys.stdin.read()
"""


@contextmanager
def running(state: Path) -> Iterator[sl.Cluster]:
    """Run the shared local cluster on a state directory, as `superlearner start` does."""
    with pytest.MonkeyPatch.context() as patch:
        patch.setenv("SUPERLEARNER_STATE_DIR", str(state))
        start_daemon(node_names(3), detached=True)
        try:
            with sl.connect() as cluster:
                yield cluster
        finally:
            if left := find_connection():
                stop_daemon(left)


def kill_everything() -> None:
    """Kill every process of the local cluster with SIGKILL, so that its sandboxes stay in the state directory."""
    connection = find_connection()
    assert connection is not None
    kill_tree(connection.pid)


def kill_tree(pid: int) -> None:
    parent = psutil.Process(pid)
    family = [parent, *parent.children(recursive=True)]
    for action in (psutil.Process.suspend, psutil.Process.kill):  # so that none reacts to another's death
        for process in family:
            with contextlib.suppress(psutil.NoSuchProcess):
                action(process)
    psutil.wait_procs(family, timeout=10)


@contextmanager
def s3_bucket() -> Iterator[tuple[Bucket, dict[str, str]]]:
    """Run an S3 server; yield its empty bucket at `URL`, and the storage options."""
    with tempfile.TemporaryDirectory() as folder, s3_server(find_weed(), Path(folder)) as endpoint:
        yield Bucket(URL, options(endpoint)), options(endpoint)


@contextmanager
def dask_cluster() -> Iterator[str]:
    """Run a plain Dask cluster and yield its address. It is stopped with SIGKILL."""
    with (
        tempfile.TemporaryDirectory() as folder,
        subprocess.Popen(
            [sys.executable, "-c", DASK],
            env=os.environ | {"DASK_SUPERLEARNER__STORE_LEASE": "9", "TMPDIR": folder},
            stdin=subprocess.PIPE,
            stdout=subprocess.PIPE,
            text=True,
        ) as dask,
    ):
        try:
            yield dask.stdout.readline().strip()
        finally:
            kill_tree(dask.pid)
