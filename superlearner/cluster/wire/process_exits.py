"""Detects the exit of other processes on the same machine, through pidfds on Linux and by polling elsewhere."""

import asyncio
import ctypes
import os
import sys
from collections.abc import Callable
from pathlib import Path

from superlearner._util.os_compat.signals import has_exited
from superlearner.cluster.wire.processes import machine_id

#: The kernel's flag for a process that is exiting (linux/sched.h).
_PF_EXITING = 0x4
#: The pidfd_open syscall number, the same on all architectures that Python wheels support.
_PIDFD_OPEN = 434
#: Seconds between two checks of a process without a pidfd.
_POLL = 0.05


def _pidfd_open(pid: int) -> int:
    """Like `os.pidfd_open`, which conda's Python builds lack."""
    descriptor: int = ctypes.CDLL(None, use_errno=True).syscall(_PIDFD_OPEN, pid, 0)
    if descriptor < 0:
        number = ctypes.get_errno()
        raise OSError(number, os.strerror(number))
    return descriptor


class ProcessWatcher:
    """Calls back when a process of this machine exits; used on the running loop."""

    def __init__(self) -> None:
        self._loop = asyncio.get_running_loop()
        self._machine = machine_id()
        self._watched: dict[int, int] = {}
        self._polled: dict[int, asyncio.TimerHandle] = {}

    def watch(self, pid: int, machine: str | None, ended: Callable[[], None]) -> bool:
        """Call `ended` when process `pid` exits; return False if that cannot be detected here."""
        if machine is None or machine != self._machine or pid in self._watched:
            return pid in self._watched
        if sys.platform != "linux":
            # A missing process proves nothing here, since two machines can have the same id.
            if pid not in self._polled and not has_exited(pid):
                self._polled[pid] = self._loop.call_later(_POLL, self._poll, pid, ended)
            return pid in self._polled
        try:
            descriptor = _pidfd_open(pid)
        except ProcessLookupError:
            self._loop.call_soon(ended)
            return True
        except OSError:  # an old kernel, or not permitted
            return False
        self._watched[pid] = descriptor
        self._loop.add_reader(descriptor, self._on_end, pid, ended)
        return True

    def is_ending(self, pid: int) -> bool:
        """Return whether a watched process is exiting: its exit may take the kernel some time."""
        if pid not in self._watched:
            return pid in self._polled and has_exited(pid)
        try:
            fields = Path(f"/proc/{pid}/stat").read_bytes().rpartition(b")")[2].split()
        except OSError:
            return True
        flags = int(fields[6])
        return bool(flags & _PF_EXITING)

    def _poll(self, pid: int, ended: Callable[[], None]) -> None:
        if has_exited(pid):
            del self._polled[pid]
            ended()
        else:
            self._polled[pid] = self._loop.call_later(_POLL, self._poll, pid, ended)

    def _on_end(self, pid: int, ended: Callable[[], None]) -> None:
        self._unwatch(pid)
        ended()

    def _unwatch(self, pid: int) -> None:
        descriptor = self._watched.pop(pid)
        self._loop.remove_reader(descriptor)
        os.close(descriptor)

    def close(self) -> None:
        """Stop watching all processes."""
        while self._polled:
            self._polled.popitem()[1].cancel()
        for pid in list(self._watched):
            self._unwatch(pid)
