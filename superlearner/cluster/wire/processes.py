"""Process identities that are unique across containers and pid reuse."""

import os
import sys
from pathlib import Path

_PINNED = "_SUPERLEARNER_MACHINE_ID"


def pin_machine_id() -> None:
    """Give all descendants this process's id, even if the host's name or the clock changes before they start."""
    os.environ[_PINNED] = machine_id() or ""


def machine_id() -> str | None:
    """Return an id for this boot and, after a space, this machine or pid namespace; None if unknown."""
    if sys.platform in ("darwin", "win32"):
        import socket

        import psutil

        # In minutes, as it drifts with the clock. If two processes disagree, only leases reveal an exit.
        return os.environ.get(_PINNED) or f"{psutil.boot_time() // 60:.0f} {socket.gethostname()}"
    try:
        boot = Path("/proc/sys/kernel/random/boot_id").read_text(encoding="ascii").strip()
        return f"{boot} {Path('/proc/self/ns/pid').readlink()}"
    except OSError:
        return None


def identity(pid: int) -> str | None:
    """Return a process's machine and start time in ticks since boot; None if it has exited, or outside Linux."""
    try:
        fields = Path(f"/proc/{pid}/stat").read_bytes().rpartition(b")")[2].split()
    except OSError:
        return None
    state = fields[0]
    started = fields[19]
    return None if state in {b"Z", b"X"} else f"{machine_id()} {int(started)}"
