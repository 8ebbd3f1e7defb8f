"""What the guardians of both start methods share: the restart rule, the cluster's files and its first report."""

import os
import tempfile
import time
from abc import ABC, abstractmethod
from collections.abc import Iterable
from contextlib import suppress
from pathlib import Path
from typing import Any

from superlearner._util.os_compat.files import held
from superlearner._util.os_compat.liveness import showing_liveness
from superlearner.cluster.local.hub_servers import HubServers
from superlearner.cluster.storage.connection_file import GUARDIAN_LOCK, ORPHANED, remove_files
from superlearner.errors import ClusterNotFound

#: Restart intensity: after more restarts than this within `MOST_SECONDS`, the cluster is given up.
MOST_RESTARTS = 5
MOST_SECONDS = 60.0
#: Seconds for the daemon to stop before it is killed.
STOP_TIMEOUT = 20.0
#: If this file exists in the cluster's directory, writing to it stops the cluster.
STOP_FILE = "stop"
#: Precedes the connection info on standard output, where a ``sitecustomize`` module may have printed something.
REPORT = "\0"


def read_report(output: Iterable[bytes]) -> str:
    r"""Return the connection info in the lines of a program's output; empty if there is none.

    It does not wait for the end of the output, which another process may have inherited.

    >>> read_report([b"Welcome!\n", b"\0{}\n"]), read_report([b"Welcome!\n"])
    ('{}', '')
    """
    for line in output:
        _, found, report = line.decode(errors="replace").rpartition(REPORT)
        if found:
            return report.strip()
    return ""


class BaseGuardian(ABC):
    """Supervises the daemon of one local cluster."""

    def __init__(self, settings: dict[str, Any]) -> None:
        self._settings = settings
        #: The pipe on which the launching process waits for the connection info; None once that is sent.
        self._starter: int | None = settings["ready"]
        #: Whether the cluster stops when its standard input closes.
        self._has_owner: bool = settings["owned"]
        self._servers = HubServers(settings["server"]) if settings.get("server") else None
        self._directory = tempfile.mkdtemp(prefix="superlearner-")
        held(self._directory)  # until this process exits
        #: Connection info reported by the first daemon; later daemons reuse its address and keys.
        self._connection: str | None = None
        self._restarts: list[float] = []
        self._stopping = False

    def run(self) -> int:
        """Run daemons until one exits normally or the owner exits; return the exit code."""
        try:
            with showing_liveness(Path(self._directory, GUARDIAN_LOCK)):
                while True:
                    code = self._run_daemon()
                    if self._stopping or code == 0 or self._connection is None or not self._may_restart():
                        return code
        finally:
            with suppress(ClusterNotFound, OSError):  # an unreadable connection file is not ours
                remove_files(self._settings["path"], os.getpid(), self._directory)

    @abstractmethod
    def _run_daemon(self) -> int:
        """Run one daemon, and kill what it leaves behind; return its exit code."""

    def _check_servers(self) -> None:
        """Stop if the cluster was started for Jupyter servers that have all exited."""
        if self._servers is not None and self._servers.have_exited():
            self._stop_orphaned()

    def _stop_orphaned(self) -> None:
        """Stop, and let clients know: nobody waits for this stop, so the next lab may already be starting."""
        with suppress(OSError):  # the disk is full, or the directory was cleaned
            Path(self._directory, ORPHANED).touch(0o600)
        self._stopping = True

    def _daemon_settings(self) -> dict[str, Any]:
        takes_over = self._connection is not None  # a previous daemon was killed
        return self._settings | {"directory": self._directory, "takes_over": takes_over}

    def _may_restart(self) -> bool:
        now = time.monotonic()
        self._restarts = [*(at for at in self._restarts if now - at < MOST_SECONDS), now]
        return len(self._restarts) <= MOST_RESTARTS

    def _report_ready(self, connection: str) -> None:
        """Send the connection info to the process that started the cluster; only once."""
        if connection and self._connection is None:
            assert self._starter is not None
            self._connection = connection
            # That process may have exited, as when its kernel was restarted.
            with suppress(OSError), os.fdopen(self._starter, "w", encoding="utf-8") as out:
                out.write(f"{REPORT}{connection}\n")
            self._starter = None
