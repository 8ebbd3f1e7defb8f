"""The container in which this process runs: its memory, from cgroup v2, and whether it is Binder's."""

import os
from pathlib import Path

CGROUP = Path("/sys/fs/cgroup")


def on_binder() -> bool:
    """Return whether a BinderHub has started this container, and will delete it."""
    return bool(os.environ.get("BINDER_LAUNCH_HOST") or os.environ.get("BINDER_REPO_URL"))


def container_memory(group: Path = CGROUP) -> int | None:
    """Return this container's memory use in bytes, excluding inactive page cache; None if unknown."""
    try:
        current = int((group / "memory.current").read_text())
        counts = dict(line.split() for line in (group / "memory.stat").read_text().splitlines())
    except OSError, ValueError:
        return None
    return current - int(counts.get("inactive_file", 0))


def container_limit(group: Path = CGROUP) -> int | None:
    """Return the memory use in bytes at which this container's processes are killed; None if unlimited or unknown."""
    try:
        return int((group / "memory.max").read_text())
    except OSError, ValueError:
        return None
