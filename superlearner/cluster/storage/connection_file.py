"""The connection file of a local cluster: its scheduler's address, its process and its TLS keys.

Only its owner can read the file, since it holds the keys.
"""

from __future__ import annotations

import copy
import json
import os
from dataclasses import asdict, dataclass, field
from pathlib import Path
from typing import TYPE_CHECKING, Any

from superlearner._util.os_compat.file_io import delete_folder, when_free
from superlearner._util.os_compat.files import is_own
from superlearner._util.os_compat.liveness import is_alive
from superlearner._util.paths import runtime_dir, state_dir, write_private
from superlearner.cluster.wire.addresses import plain_address
from superlearner.cluster.wire.processes import identity
from superlearner.errors import ClusterNotFound

if TYPE_CHECKING:
    import psutil
    from distributed import Security

#: The name of the event log's file.
JOURNAL = "journal.sqlite"
#: Appended to a corrupt journal's name, followed by the Unix time of the rename.
DAMAGED = ".damaged-"
#: The module that a local cluster's first process runs, and the file in its directory that it keeps locked.
GUARDIAN = "superlearner.cluster.local.guardian"
GUARDIAN_LOCK = "guardian.lock"
#: The guardian creates this file in its directory when it stops because its owner or its last server has exited.
ORPHANED = "orphaned"


@dataclass(frozen=True)
class SchedulerAddress:
    """Address and TLS settings of a scheduler that superlearner did not start."""

    address: str
    security: Security
    #: The URL of Dask's own dashboard, where it is served.
    dashboard: str | None = None


@dataclass(frozen=True)
class ConnectionInfo:
    """The content of a connection file: how to reach a local cluster."""

    address: str
    pid: int
    #: The process's start time, by the wall clock at that time.
    started: float
    nodes: tuple[str, ...]
    #: The keys, as PEM text.
    tls: dict[str, str] = field(repr=False)
    #: The URL of Dask's own dashboard, where it is served.
    dashboard: str | None = None
    #: The connection file; None for a cluster that belongs to one process.
    path: str | None = None
    #: The directory for its processes' temporary files.
    directory: str | None = None
    #: The state directory, which outlives the cluster. None: state is in the temporary files.
    state: str | None = None
    #: See `superlearner.cluster.wire.processes.identity`.
    identity: str | None = None

    @property
    def security(self) -> Security:
        """Dask's security object with these keys."""
        return security_from(self.tls)

    @property
    def plain_address(self) -> str:
        """The address with a scheme that any Dask client knows."""
        return plain_address(self.address)

    @property
    def alive(self) -> bool:
        """Whether the daemon's process is running."""
        return daemon_process(self) is not None

    def save(self, path: Path) -> None:
        """Write the connection file atomically, readable by its owner only."""
        write_private(path, json.dumps(asdict(self)))

    def forget(self) -> None:
        """Remove the files of a cluster that has exited, but never its successor's."""
        remove_files(self.path, self.pid, self.directory)

    @classmethod
    def parse(cls, text: str) -> ConnectionInfo:
        """Read what `save` wrote; raise ValueError, TypeError or KeyError for anything else."""
        plain: dict[str, Any] = json.loads(text)
        read = cls(**{**plain, "nodes": tuple(plain["nodes"])})
        kinds = {"address": str, "pid": int, "started": float, "tls": dict}
        if not all(isinstance(getattr(read, name), kind) for name, kind in kinds.items()):
            raise TypeError("a field is of another type")
        if read.pid <= 0:
            raise ValueError("the process id is not positive")
        return read


def remove_files(path: str | None, pid: int, directory: str | None) -> None:
    """Remove a cluster's temporary directory, and the connection file at `path` if that is still its own."""
    if directory and Path(directory).name.startswith("superlearner-"):  # a safety check
        delete_folder(directory)
    if path:
        left = read_connection(Path(path))
        if left is not None and (left.pid, left.directory) == (pid, directory):
            when_free(lambda: Path(path).unlink(missing_ok=True))


def security_from(tls: dict[str, str]) -> Security:
    """Return the Dask security object with these keys."""
    from superlearner.cluster.wire.security import ClusterSecurity

    return ClusterSecurity(require_encryption=True, **tls)


def as_client(security: Security) -> Security:
    """Return keys with which a worker can connect as a client.

    Falls back to the worker's own, since Dask's commands take only one key pair.
    """
    if security.tls_client_cert is not None:
        return security
    keys = copy.copy(security)
    keys.tls_client_cert = security.tls_worker_cert
    keys.tls_client_key = security.tls_worker_key
    return keys


def connection_path() -> Path:
    """Return the path of the shared local cluster's connection file."""
    return runtime_dir() / "cluster.json"


def journal_path() -> Path:
    """Return the path of the shared local cluster's event log, which outlives the cluster."""
    return state_dir() / JOURNAL


def state_path() -> Path:
    """Return the shared local cluster's state directory, which outlives a killed cluster."""
    return state_dir() / "cluster"


def find_connection() -> ConnectionInfo | None:
    """Return the running shared local cluster of this machine; None if there is none, or it is orphaned."""
    connection = read_connection(connection_path())
    # In this order: the mark is deleted only after the guardian has released its lock.
    return connection if connection is not None and not is_orphaned(connection) and connection.alive else None


def is_orphaned(connection: ConnectionInfo) -> bool:
    """Return whether a cluster has begun to stop because the process that it was started for has exited."""
    return connection.directory is not None and os.access(Path(connection.directory, ORPHANED), os.F_OK)


def read_connection(path: Path) -> ConnectionInfo | None:
    """Read a connection file; None if it is missing. Its cluster may have exited."""
    try:
        with when_free(lambda: path.open(encoding="utf-8")) as file:
            if not is_own(os.fstat(file.fileno())):
                # Its author could make this process connect to a scheduler that runs their code.
                raise ClusterNotFound(f"The connection file {path} belongs to another user; remove it.")
            return ConnectionInfo.parse(file.read())
    except FileNotFoundError:
        return None
    except (OSError, ValueError, TypeError, KeyError) as error:
        raise ClusterNotFound(
            f"The connection file {path} cannot be read ({_why_unreadable(error)}); remove it."
        ) from None


def _why_unreadable(error: Exception) -> str:
    """Describe the error without quoting the file, which holds keys."""
    if isinstance(error, OSError):
        return str(error.strerror)
    return "it is truncated, or was not written by superlearner"


def daemon_process(connection: ConnectionInfo) -> psutil.Process | None:
    """Return the daemon's process; None if it has exited, even if its pid was reused."""
    import psutil

    try:
        # The handle comes first: if the guardian runs afterwards, the pid was its own, and psutil detects later reuse.
        process = psutil.Process(connection.pid)
        return process if _is_guardian(process, connection) and not is_zombie(process) else None
    except psutil.NoSuchProcess, psutil.AccessDenied:
        return None


def _is_guardian(process: psutil.Process, connection: ConnectionInfo) -> bool:
    if connection.identity is not None and connection.identity != identity(connection.pid):
        return False  # even if the lock is held: that guardian runs in another container
    if connection.directory and (alive := is_alive(Path(connection.directory, GUARDIAN_LOCK))) is not None:
        return alive
    # There is no lock before release 0.6.0, or after the system has cleaned its temporary files.
    if connection.identity is not None or abs(process.create_time() - connection.started) <= 1:
        return True
    command = process.cmdline()  # the clock may have been corrected
    return command[-2:-1] == [GUARDIAN] and json.loads(command[-1])["path"] == connection.path


def is_zombie(process: psutil.Process) -> bool:
    """Return whether a process has exited but was not reaped by its parent."""
    import psutil

    try:
        return bool(process.status() == psutil.STATUS_ZOMBIE)
    except psutil.NoSuchProcess:
        return True
