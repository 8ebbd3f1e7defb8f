"""The worker's handle on its renewer, the process that keeps the lease valid while the worker is blocked.

The renewer is not part of the fork server, whose memory each host inherits: it holds the worker's TLS key.
"""

from __future__ import annotations

import contextlib
import logging
import os
import subprocess
from typing import TYPE_CHECKING, Any

from superlearner._util.os_compat.process_trees import start_python
from superlearner.cluster.dask_compat import servers
from superlearner.cluster.dask_compat.features import FAST_FRAMES
from superlearner.cluster.dask_compat.helpers import parse_host_port
from superlearner.cluster.node.agent import RENEWER_OP, NodeAgent
from superlearner.cluster.node.renewer_main import EXIT_FAILED
from superlearner.cluster.wire.addresses import plain_address
from superlearner.cluster.wire.unix_socket import HANDSHAKE
from superlearner.sandbox.spawn.environment import of_new_interpreter
from superlearner.sandbox.spawn.parent_pipe import send_settings

if TYPE_CHECKING:
    from distributed import Worker

logger = logging.getLogger(__name__)


class Renewer:
    """The renewer of `agent`. It needs TCP or TLS; otherwise only the worker renews its lease."""

    def __init__(self, agent: NodeAgent) -> None:
        self._settings = _settings(agent, agent.worker)
        self._process: subprocess.Popen[bytes] | None = None

    @property
    def pids(self) -> tuple[int, ...]:
        """Its pid, if it runs."""
        return () if self._process is None else (self._process.pid,)

    def ensure_running(self) -> None:
        """Start it, or restart it if it was killed."""
        if self._settings is None:
            return
        if self._process is not None:
            status = self._process.poll()
            killed = status not in (None, 0, EXIT_FAILED)
            if not killed:
                return

        self._stop()
        try:
            lease = self._settings["lease"]
            self._process = start_python(
                ["-P", "-m", "superlearner.cluster.node.renewer_main"],
                env=of_new_interpreter(),
                stdin=subprocess.PIPE,
                stdout=subprocess.DEVNULL,
                bufsize=0,
                pass_fds=[lease] if isinstance(lease, int) else [],
            )
            send_settings(self._process.stdin, self._settings)
        except OSError as error:
            self.close()
            logger.warning(
                "superlearner: no lease renewer, so a task that holds the GIL may cause a failover: %s", error
            )

    def close(self) -> None:
        """Stop it permanently."""
        self._settings = None
        self._stop()

    def _stop(self) -> None:
        process = self._process
        self._process = None
        if process is not None:
            with contextlib.suppress(BrokenPipeError), process:  # closes the pipe, and reaps it
                process.kill()


def _settings(agent: NodeAgent, worker: Worker) -> dict[str, Any] | None:
    """Return the renewer's settings; None if it is unsupported or not needed."""
    scheme, _, location = plain_address(worker.scheduler.address).rpartition("://")
    if agent.lease_length is None or not FAST_FRAMES.available:
        return None
    tls = servers.tls_options(worker) if scheme == "tls" else None
    if scheme not in ("", "tcp") and tls is None:
        return None
    host, port = parse_host_port(location)
    return {
        "host": host,
        "port": port,
        "tls": tls,
        # The scheduler applies the faults of the node's link in both directions.
        "handshake": {HANDSHAKE: {"name": agent.endpoint.name, "ignores_rules": True}},
        "op": RENEWER_OP,
        "node": [agent.node, agent.address],
        "worker": os.getpid(),
        "length": agent.lease_length,
        "lease": agent.shared_lease.path or agent.shared_lease.descriptor,
    }
