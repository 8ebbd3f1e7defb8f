"""The guardian of a local cluster with the start method ``spawn``; see `superlearner.cluster.local.guardian`.

Each daemon is a new interpreter, and the root of a `ProcessTree` with all workers. It inherits no socket, so it opens
the ports of its predecessor again, while clients retry. Windows has no SIGTERM, so a daemon stops when its standard
input closes, and the guardian when something is written to its `STOP_FILE`.
"""

import json
import os
import re
import signal
import subprocess
import threading
from contextlib import closing, suppress
from pathlib import Path
from typing import Any

from superlearner._util.os_compat.process_trees import ProcessTree
from superlearner._util.paths import recreate_private
from superlearner.cluster.local.base_guardian import STOP_FILE, STOP_TIMEOUT, BaseGuardian, read_report
from superlearner.cluster.wire.keys import new_keys
from superlearner.sandbox.spawn.environment import python_path
from superlearner.sandbox.spawn.parent_pipe import send_settings, when_closed

#: Seconds between checks for a request to stop.
_POLL = 0.1


class SpawningGuardian(BaseGuardian):
    """Supervises the spawned daemon of one local cluster."""

    def run(self) -> int:
        """Run daemons until one exits normally or the owner exits; return the exit code."""
        for number in (signal.SIGTERM, signal.SIGINT):
            signal.signal(number, self._stop)
        if self._has_owner:
            when_closed(self._stop_orphaned)
        return super().run()

    def _stop(self, *_: object) -> None:
        self._stopping = True

    def _run_daemon(self) -> int:
        daemon = ProcessTree(
            ["-P", "-m", "superlearner.cluster.local.spawned_daemon_main"],
            env=os.environ | {"PYTHONPATH": python_path()},
            stdin=subprocess.PIPE,
            stdout=subprocess.PIPE,
            bufsize=0,
        )
        assert daemon.process.stdin is not None
        with closing(daemon), daemon.process.stdin:
            watching = threading.Thread(
                target=self._watch, args=(daemon,), name="superlearner-guardian", daemon=True
            )
            watching.start()
            send_settings(daemon.process.stdin, json.dumps(self._next_settings()))
            while watching.is_alive() and not self._stopping:
                self._check_stop_file()
                self._check_servers()
                watching.join(_POLL)
            daemon.process.stdin.close()
            # Until it is ready it has nothing to save, and Dask may hang on closing a nanny that is starting.
            watching.join(STOP_TIMEOUT if self._connection else 0.0)
            daemon.kill()
            return daemon.wait()

    def _next_settings(self) -> dict[str, Any]:
        if "tls" not in self._settings:  # made while the first daemon imports Dask
            self._settings |= {"tls": new_keys(), "port": 0, "pages_port": 0}
        return self._daemon_settings() | {"python_path": os.environ.get("PYTHONPATH", "")}

    def _watch(self, daemon: ProcessTree) -> None:
        """Note the daemon's ports, pass on its report that it is ready, and wait for its exit."""
        assert daemon.process.stdout is not None
        with daemon.process.stdout:
            connection = read_report(map(self._note_ports, daemon.process.stdout))
        self._report_ready(connection)
        daemon.wait()

    def _note_ports(self, line: bytes) -> bytes:
        if ports := re.search(rb"ports (\d+) (\d+)", line):
            self._settings |= {"port": int(ports[1]), "pages_port": int(ports[2])}
        return line

    def _check_stop_file(self) -> None:
        file = Path(self._directory, STOP_FILE)
        with suppress(OSError):  # the disk is full
            if not file.exists():
                recreate_private(file.parent)
                file.touch()
            if file.stat().st_size:
                self._stop()
