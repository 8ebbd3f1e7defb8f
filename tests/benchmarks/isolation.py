"""Runs a command in a network namespace with nothing but loopback: ``python tests/benchmarks/isolation.py COMMAND``.

The peers are other projects' programs, some of which report their use or look for a cloud's metadata service. So they
refuse to run anywhere else. This needs Linux, ``unshare`` and ``ip``, and either root or unprivileged user namespaces.
"""

import functools
import os
import socket
import subprocess
import sys
from collections.abc import Sequence


def require_loopback_only() -> None:
    """Exit unless this process has no network interface but loopback."""
    if [name for _, name in socket.if_nameindex()] != ["lo"]:
        sys.exit(
            "A peer runs only in a network namespace with nothing but loopback; nothing was started. "
            "Put `python tests/benchmarks/isolation.py` before the command."
        )


def isolated(command: Sequence[str]) -> list[str]:
    """Return a command that runs `command` in a new namespace."""
    as_root = ["--map-root-user"] if os.geteuid() else []
    return ["unshare", "--net", *as_root, "sh", "-c", 'ip link set lo up && exec "$@"', "sh", *command]


@functools.cache
def can_isolate() -> bool:
    """Return whether this user can create such a namespace."""
    try:
        return subprocess.run(isolated(["true"]), capture_output=True, check=False).returncode == 0
    except OSError:
        return False


if __name__ == "__main__":
    if not sys.argv[1:]:
        sys.exit(__doc__)
    os.execvp("unshare", isolated(sys.argv[1:]))
