"""Starts interpreters, which can be killed with all that they start: in a process group, or a job object on Windows."""

import os
import subprocess
import sys
import threading
import time
from collections.abc import Mapping, Sequence
from pathlib import Path
from typing import Any

from superlearner._util.cpython_compat.stdlib import BASE_EXECUTABLE
from superlearner._util.os_compat.process_groups import Group
from superlearner._util.os_compat.signals import exit_code, has_exited
from superlearner._util.os_compat.windows_jobs import Job

_WINDOWS = os.name == "nt"
_CREATE_SUSPENDED = 0x4
#: A hidden console of its own. Without any console, each of its children would open a window.
_CREATE_NO_WINDOW = 0x8000000
#: Seconds to wait for killed descendants, which may be stuck in the kernel, and between two checks.
_PATIENCE = 5.0
_POLL = 0.002


def module_arguments(module: str) -> list[str]:
    """Return the arguments with which Python runs a module of this very copy of superlearner.

    ``-m`` alone prefers a copy in the working directory, such as a clone that has changed since it was installed.
    """
    here = Path("superlearner/__init__.py")
    is_shadowed = os.access(here, os.F_OK) and not here.parent.samefile(Path(__file__).parents[2])
    return ["-P", "-m", module] if is_shadowed else ["-m", module]


def start_python(
    arguments: Sequence[str], *, env: Mapping[str, str], **options: Any
) -> subprocess.Popen[Any]:
    """Start this Python, with the options of `subprocess.Popen`. It outlives its parent, and Ctrl-C misses it."""
    python = sys.executable
    if not _WINDOWS:
        return subprocess.Popen([python, *arguments], env=env, start_new_session=True, **options)
    if sys.prefix != sys.base_prefix:
        # A venv's python.exe only launches the interpreter, which has another pid. `multiprocessing` skips it this way.
        env = {**env, "__PYVENV_LAUNCHER__": python}
        python = BASE_EXECUTABLE
    flags = options.pop("creationflags", 0) | _CREATE_NO_WINDOW
    return subprocess.Popen([python, *arguments], env=env, creationflags=flags, **options)


class ProcessTree:
    """An interpreter as from `start_python`, and its descendants, which die with this process. It is thread-safe.

    Outside Windows, a descendant that leaves the group survives this process, and one that daemonizes survives `kill`.
    """

    def __init__(self, arguments: Sequence[str], *, env: Mapping[str, str], **options: Any) -> None:
        flags = _CREATE_SUSPENDED if _WINDOWS else 0  # so that it starts nothing outside its job
        self.process = start_python(arguments, env=env, creationflags=flags, **options)
        self._lock = threading.Lock()
        self._killed: list[int] = []
        try:
            self._members: Job | Group | None = Job(self.process.pid) if _WINDOWS else Group(self.process.pid)
        except BaseException:
            with self.process:
                self.process.kill()
            raise

    def pids(self) -> list[int]:
        """Return the live members, the root first."""
        with self._lock:
            if self._members is None:
                self._killed = found = [pid for pid in self._killed if not has_exited(pid)]
            else:
                found = self._members.pids()
        return sorted(found, key=lambda pid: pid != self.process.pid)

    def kill(self) -> None:
        """Kill all members without waiting, even if they are frozen or the root has exited."""
        with self._lock:
            if self._members is not None:
                self._killed = self._members.kill()
                self._members.close()
                self._members = None

    def wait(self) -> int:
        """Wait for the root, and return its exit code, which is negative for a signal."""
        return exit_code(self.process.wait())

    def close(self) -> None:
        """Kill all members, and wait until they have exited."""
        self.kill()
        self.wait()
        deadline = time.monotonic() + _PATIENCE
        while self.pids() and time.monotonic() < deadline:
            time.sleep(_POLL)
