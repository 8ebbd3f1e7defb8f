"""A local cluster on a state directory that is already there, and the end that leaves one behind."""

from __future__ import annotations

import contextlib
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

import psutil
import pytest

import superlearner as sl
from superlearner.cluster.local.launch import start_daemon, stop_daemon
from superlearner.cluster.storage.connection_file import find_connection
from superlearner.cluster.wire.names import node_names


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
    """End every process of the local cluster with SIGKILL, so that its sandboxes stay in the state directory."""
    connection = find_connection()
    assert connection is not None
    guardian = psutil.Process(connection.pid)
    family = [
        guardian,
        *guardian.children(recursive=True),
    ]  # the guardian first: it would start the others again
    for process in family:
        with contextlib.suppress(psutil.NoSuchProcess):
            process.kill()
    psutil.wait_procs(family, timeout=10)
