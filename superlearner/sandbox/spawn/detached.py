"""Kills programs that have left their sandbox's process group, when no fork server is there to adopt them."""

import os
from contextlib import suppress
from pathlib import Path


def kill_detached(directory: Path) -> None:
    """Kill the processes whose environment has their temporary directory in or below `directory`."""
    if os.name == "nt":  # no process can leave its job
        return
    import psutil

    killed: set[int] = set()
    known = -1
    while len(killed) > known:  # a process may have forked before it died
        known = len(killed)
        for pid in psutil.pids():
            # It has exited, or belongs to another user; on macOS, psutil may report either as a SystemError.
            with suppress(psutil.Error, OSError, SystemError):
                process = psutil.Process(pid)
                if f"{process.environ().get('TMPDIR')}/".startswith(f"{directory}/"):
                    process.kill()
                    killed.add(pid)
