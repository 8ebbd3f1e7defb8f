"""A process group of POSIX that is killed when its owner dies."""

import os
import subprocess
from collections import defaultdict
from contextlib import suppress

import psutil

from superlearner._util.os_compat.signals import has_exited
from superlearner._util.signal_numbers import SIGKILL


class Group:
    """The session that the process `root` leads, and the descendants of its members."""

    def __init__(self, root: int) -> None:
        self._root = root
        # Its input ends when this process dies. It is outside the group, so it works while the group is frozen.
        self._sentinel = subprocess.Popen(
            ["/bin/sh", "-c", f"read _; kill -s KILL -- -{root}"],
            stdin=subprocess.PIPE,
            stdout=subprocess.DEVNULL,
            stderr=subprocess.DEVNULL,
            start_new_session=True,
        )

    def pids(self) -> list[int]:
        """Return the live members."""
        members = []
        children = defaultdict(list)
        for pid in psutil.pids():
            with suppress(OSError, psutil.Error):
                if os.getsid(pid) == self._root:
                    members.append(pid)
                else:
                    children[psutil.Process(pid).ppid()].append(pid)
        for member in members:
            members.extend(children.pop(member, ()))
        return [pid for pid in members if not has_exited(pid)]

    def kill(self) -> list[int]:
        """Kill all members, and return them."""
        members = self.pids()
        for target in (-self._root, *members):
            with suppress(OSError):  # it has exited
                os.kill(target, SIGKILL)
        return members

    def close(self) -> None:
        """Stop guarding the group."""
        with self._sentinel:
            self._sentinel.kill()
