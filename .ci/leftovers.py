"""``python3 .ci/leftovers.py FOLDER`` fails if a process has that folder in its command or its environment."""

import os
import sys
import time
from collections.abc import Iterator
from pathlib import Path

#: Seconds that processes may take to exit.
GRACE = 10


def parent_of(pid: int) -> int:
    """Return the pid of a process's parent."""
    return int(Path(f"/proc/{pid}/stat").read_text().rpartition(")")[2].split()[1])


def own_pids() -> Iterator[int]:
    """Yield the pids of this program and of the shells above it."""
    pid = os.getpid()
    while pid > 1:
        yield pid
        pid = parent_of(pid)


def leftovers(marker: bytes) -> Iterator[str]:
    """Describe each marked process, except those shells and the pipelines that they are running."""
    own = set(own_pids())
    for folder in Path("/proc").glob("[0-9]*"):
        pid = int(folder.name)
        try:
            command = (folder / "cmdline").read_bytes()
            environment = (folder / "environ").read_bytes()
            parent = parent_of(pid)
        except OSError, ValueError:
            continue
        if pid not in own and parent not in own and command and marker in command + environment:
            yield f"{pid}: {command.replace(bytes(1), b' ').decode(errors='replace').strip()}"


if __name__ == "__main__":
    deadline = time.monotonic() + GRACE
    while (found := list(leftovers(os.fsencode(sys.argv[1])))) and time.monotonic() < deadline:
        time.sleep(0.2)
    print("\n".join(found) or "no process is left")
    sys.exit(bool(found))
