"""Watches the Jupyter servers of a JupyterHub user, or a ``lab``, so that a cluster can stop with the last one.

A hub may kill a server outright, and the server need not have superlearner installed. So the cluster's guardian
watches from outside, and finds further servers as ``jupyter server list`` does.
"""

import contextlib
import importlib.util
import json
import os
from pathlib import Path

import psutil

from superlearner.cluster.storage.connection_file import ConnectionInfo, daemon_process, is_zombie

#: The pid of the ``superlearner lab`` command, in the environment of everything that its JupyterLab starts.
LAB_VARIABLE = "SUPERLEARNER_LAB_PID"


def server_of_kernel() -> int | None:
    """Return the pid of the server that started this kernel, or of its ``lab``; None without JupyterHub or a lab."""
    under_hub = os.environ.get("JPY_PARENT_PID", "") if os.environ.get("JUPYTERHUB_USER") else ""
    pid = os.environ.get(LAB_VARIABLE, under_hub)
    if not pid.isdecimal():
        return None
    # A kernel's programs inherit its variables, even a job on another machine or a Python without Jupyter.
    return int(pid) if psutil.pid_exists(int(pid)) and importlib.util.find_spec("jupyter_core") else None


def is_started_from_this_lab(cluster: ConnectionInfo) -> bool:
    """Return whether a notebook or a terminal in this process's JupyterLab has started the cluster."""
    guardian = daemon_process(cluster)
    try:
        return guardian is not None and guardian.environ().get(LAB_VARIABLE) == str(os.getpid())
    except psutil.Error:
        return False


class HubServers:
    """The user's Jupyter servers, beginning with the process `first`, which may still be starting."""

    def __init__(self, first: int) -> None:
        # Imported now, because the environment may have been upgraded by the time that the server exits.
        from jupyter_core.paths import jupyter_runtime_dir

        self._folder = Path(jupyter_runtime_dir())
        self._watched: psutil.Process | None = None
        with contextlib.suppress(psutil.NoSuchProcess):
            self._watched = psutil.Process(first)

    def have_exited(self) -> bool:
        """Return whether no server is left."""
        if self._watched is None or not self._watched.is_running() or is_zombie(self._watched):
            servers = map(_running_server, self._folder.glob("jpserver-*.json"))
            self._watched = next(filter(None, servers), None)
        return self._watched is None


def _running_server(file: Path) -> psutil.Process | None:
    """Return the server that wrote this file. A killed server leaves it behind, and its pid may have been reused."""
    with contextlib.suppress(OSError, ValueError, KeyError, TypeError, psutil.Error):
        server = json.loads(file.read_bytes())
        process = psutil.Process(server["pid"])
        if path := server.get("sock"):
            listens = any(socket.laddr == path for socket in process.net_connections("unix"))
        else:
            listens = any(socket.laddr.port == server["port"] for socket in process.net_connections("tcp"))
        if listens:
            return process
    return None
