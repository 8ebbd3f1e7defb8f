"""Process identities that are unique across containers and pid reuse."""

from __future__ import annotations

from pathlib import Path


def machine_id() -> str | None:
    """Return an id for this machine and pid namespace; None if unknown, as outside Linux."""
    try:
        boot = Path("/proc/sys/kernel/random/boot_id").read_text(encoding="ascii").strip()
        return f"{boot} {Path('/proc/self/ns/pid').readlink()}"
    except OSError:
        return None


def identity(pid: int) -> str | None:
    """Return a process's machine and start time in ticks since boot; None if it has exited, even as a zombie."""
    try:
        fields = Path(f"/proc/{pid}/stat").read_bytes().rpartition(b")")[2].split()
    except OSError:
        return None
    state = fields[0]
    started = fields[19]
    return None if state in {b"Z", b"X"} else f"{machine_id()} {int(started)}"
