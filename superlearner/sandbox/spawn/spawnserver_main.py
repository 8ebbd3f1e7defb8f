"""The spawn server's program: does the fork server's job with new interpreters, on any operating system.

Each host is the root of a `ProcessTree`, which dies with the server. The main thread suspends these trees while the
node's lease is expired. Whatever can block, on the worker or on a host, has another thread.

When the control socket closes, because the worker has died, all trees are killed.
"""

import os
import socket
import subprocess
import sys
import threading
import time
from collections.abc import Callable, Iterator
from contextlib import suppress
from functools import partial
from pathlib import Path
from typing import Any

import msgpack

from superlearner._util.os_compat.file_io import delete_folder
from superlearner._util.os_compat.process_trees import ProcessTree
from superlearner._util.os_compat.signals import is_stopped, send_signal
from superlearner._util.signal_numbers import SIGCONT, SIGSTOP
from superlearner.sandbox.spawn.detached import kill_detached
from superlearner.sandbox.spawn.loopback import Invitation
from superlearner.sandbox.spawn.parent_pipe import read_settings, send_settings
from superlearner.sandbox.spawn.shared_lease import SharedLease
from superlearner.sandbox.spawn.suspension import Suspension
from superlearner.sandbox.spawn.temporary_root import TemporaryRoot

#: Maximum seconds for the last clean-up; then the server exits anyway.
_LAST_CLEANUP = 10.0
#: Maximum seconds by which a host's last output delays the report of its exit.
_LAST_OUTPUT = 1.0
#: Seconds between checks whether the hosts' temporary directories were deleted.
_REPAIR_INTERVAL = 1.0
_READ_SIZE = 2**16


class _Host:
    def __init__(self, directory: Path, settings: Any, output: Invitation) -> None:
        self.directory = directory
        self.tree = ProcessTree(
            ["-P", "-m", "superlearner.sandbox.spawn.spawned_host_main"],
            env=os.environ | dict.fromkeys(("TMPDIR", "TEMP", "TMP"), str(directory)),
            stdin=subprocess.PIPE,
            stdout=subprocess.PIPE,
            stderr=subprocess.STDOUT,
            bufsize=0,
        )
        self.pid = self.tree.process.pid
        self.ended = False
        self.clean = threading.Event()
        self._relay = _in_thread(self._communicate, settings, output)

    def _communicate(self, settings: Any, output: Invitation) -> None:
        """Send its settings, and copy its output to the worker, whose event loop cannot watch a pipe on Windows."""
        process = self.tree.process
        assert process.stdin is not None
        assert process.stdout is not None
        with process.stdin, process.stdout, suppress(OSError, ValueError), output.connect() as worker:
            worker.setsockopt(socket.SOL_SOCKET, socket.SO_SNDBUF, _READ_SIZE)
            send_settings(process.stdin, settings)
            process.stdin.close()
            while data := process.stdout.read(_READ_SIZE):
                worker.sendall(data)

    def wait(self) -> int:
        """Wait for its exit, and kill what it has started; return its exit code."""
        code = self.tree.wait()
        self.ended = True
        self.tree.kill()
        kill_detached(self.directory)
        self._relay.join(_LAST_OUTPUT)
        return code

    def clean_up(self) -> None:
        self.tree.close()
        with suppress(RecursionError):
            delete_folder(self.directory)
        with suppress(OSError):
            self.directory.unlink()  # the application may have put a file in its place


class _Server:
    def __init__(self, root: Path, settings: dict[str, Any]) -> None:
        self._python_path = settings["python_path"]
        self._root = TemporaryRoot(root)
        self._root.hold()
        self._hosts: dict[int, _Host] = {}
        self._suspension: Suspension[int] | None = None
        if settings["lease"] is not None:
            lease = SharedLease.open(settings["lease"])
            self._suspension = Suspension(
                lease, self._running, partial(_signal, SIGSTOP), partial(_signal, SIGCONT)
            )
        self._control = Invitation(*settings["control"]).connect()
        self._sending = threading.Lock()

    def run(self) -> None:
        self._send("ready", os.getpid(), 0)
        requests = _in_thread(self._serve_requests)
        while requests.is_alive():
            self._repair_directories()
            requests.join(min(self._enforce_lease(), _REPAIR_INTERVAL))

        hosts = list(self._hosts.values())
        for host in hosts:
            host.tree.kill()
        deadline = time.monotonic() + _LAST_CLEANUP
        for host in hosts:
            host.clean.wait(deadline - time.monotonic())
        self._root.remove()

    def _living(self) -> list[_Host]:
        return [host for host in list(self._hosts.values()) if not host.ended]

    def _enforce_lease(self) -> float:
        """Suspend or resume the hosts; return the seconds until the next check."""
        if self._suspension is None:
            return _REPAIR_INTERVAL
        suspended = self._suspension.stopped is not None
        escaped = suspended and not all(is_stopped(host.pid) for host in self._living())
        return self._suspension.check(time.monotonic(), changed=escaped)

    def _running(self) -> Iterator[int]:
        """Yield the processes of all hosts that are not stopped; the hosts first, as finding the rest takes longer."""
        hosts = self._living()
        yield from (host.pid for host in hosts if not is_stopped(host.pid))
        yield from (pid for host in hosts for pid in host.tree.pids() if not is_stopped(pid))

    def _repair_directories(self) -> None:
        with suppress(OSError):  # the disk is full
            for host in self._living():
                if not host.directory.exists() and not host.ended:
                    self._root.add(host.directory)

    def _send(self, *message: Any) -> None:
        with self._sending, suppress(OSError):  # the worker is gone, which ends `_serve_requests`
            self._control.sendall(msgpack.packb(message))

    def _serve_requests(self) -> None:
        with suppress(ConnectionError), self._control.makefile("rb", buffering=0) as requests:
            for verb, number, argument in msgpack.Unpacker(requests):
                if verb == "kill":
                    _in_thread(self._kill, number, argument)
                else:
                    self._spawn(number, *argument)

    def _spawn(self, number: int, stream: list[Any], output: list[Any]) -> None:
        directory = self._root.path / str(number)
        with suppress(OSError):  # if the disk is full, start the host without a directory of its own
            self._root.add(directory)
        try:
            host = _Host(directory, [stream, self._python_path], Invitation(*output))
        except OSError as error:
            self._send("not_forked", number, f"{type(error).__name__}: {error}")
            return
        self._hosts[host.pid] = host
        self._send("forked", number, host.pid)
        _in_thread(self._watch, host)

    def _watch(self, host: _Host) -> None:
        self._send("exited", host.pid, [host.wait()])
        host.clean_up()
        del self._hosts[host.pid]
        host.clean.set()

    def _kill(self, number: int, pid: int) -> None:
        if (host := self._hosts.get(pid)) is not None:
            host.tree.kill()
            host.clean.wait()
        self._send("clean", number, pid)


def _in_thread(work: Callable[..., None], *arguments: Any) -> threading.Thread:
    thread = threading.Thread(target=work, args=arguments, name="superlearner-spawn-server", daemon=True)
    thread.start()
    return thread


def _signal(number: int, pid: int) -> None:
    with suppress(ProcessLookupError, PermissionError):  # already gone, or owned by another user (set-uid)
        send_signal(pid, number)


if __name__ == "__main__":
    with suppress(ConnectionError):  # the node has exited meanwhile
        _Server(Path(sys.argv[1]), read_settings()).run()
