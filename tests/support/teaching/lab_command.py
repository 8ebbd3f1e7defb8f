"""`superlearner lab` as a process that a test can signal."""

import socket
import subprocess
import sys
from contextlib import contextmanager
from pathlib import Path


@contextmanager
def lab_command(folder: Path, *options: str, port: int = 0):
    """Yield the process, and the URL that it has printed."""
    if not port:
        with socket.create_server(("127.0.0.1", 0)) as probe:
            port = probe.getsockname()[1]
    command = [sys.executable, "-m", "superlearner", "lab", f"--port={port}", *options, folder]
    with subprocess.Popen(command, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True) as process:
        try:
            yield process, next(line.split()[1] for line in process.stdout if line.startswith("JupyterLab: "))
        finally:
            process.terminate()
