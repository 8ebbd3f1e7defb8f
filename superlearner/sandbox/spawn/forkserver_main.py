"""The fork server's program: a small synchronous loop that forks hosts and cleans up after them.

It has imported everything that hosts need, and runs a single thread, which waits for its control socket and SIGCHLD.
A forked host belongs to no sandbox yet; its first frame tells it what to run, within which limits.

Each host has its own session and process group. When it exits, the rest of its group is killed, and so are processes
that have left the group: hosts and server are subreapers, so an orphan is adopted by its host, or by the server after
the host's exit. The server reports ``exited`` immediately, and ``clean`` when all processes are reaped and the host's
directory is deleted.

While the node's lease is expired, all processes of its hosts are stopped with SIGSTOP. The server never blocks on its
worker, which may itself be blocked.

When the control socket closes, because the worker has died, all processes below the server are killed.
"""

import contextlib
import fcntl
import gc
import os
import resource  # noqa: F401 - loaded here once, for the limits of all hosts
import selectors
import shutil
import signal
import socket
import sys
import time
import traceback
from collections.abc import Iterator
from dataclasses import dataclass, field
from functools import partial
from pathlib import Path
from typing import Any, NoReturn

import msgpack

from superlearner.sandbox.host import main as host
from superlearner.sandbox.limits.limits import EXIT_BROKEN, raise_oom_score
from superlearner.sandbox.limits.prctl import PR_SET_CHILD_SUBREAPER, PR_SET_PDEATHSIG, prctl
from superlearner.sandbox.limits.usage import is_stopped, usage
from superlearner.sandbox.payloads import by_value
from superlearner.sandbox.payloads.payload import pickle_modules_by_reference
from superlearner.sandbox.spawn.environment import restore_python_path
from superlearner.sandbox.spawn.shared_lease import SharedLease
from superlearner.sandbox.spawn.suspension import Suspension
from superlearner.sandbox.spawn.temporary_root import TemporaryRoot
from superlearner.sandbox.spawn.warmup import warm_up

#: Maximum seconds for the last clean-up; then the server exits anyway.
_LAST_CLEANUP = 10.0
#: Seconds between attempts to send to a worker whose socket is full.
_SEND_RETRY = 0.01
#: Seconds between checks whether the hosts' temporary directories were deleted.
_REPAIR_INTERVAL = 1.0


@dataclass(slots=True)
class _Host:
    pid: int
    directory: Path
    ended: bool = False
    cleaner: int | None = None
    waiting: list[int] = field(default_factory=list)


class _Server:
    def __init__(self, control: socket.socket, root: Path) -> None:
        self._control = control
        self._root = TemporaryRoot(root)
        with contextlib.suppress(OSError):  # the node has exited meanwhile
            self._root.hold()
        self._hosts: dict[int, _Host] = {}
        self._descriptors: list[int] = []
        self._unpacker = msgpack.Unpacker()
        self._open = True
        self._unsent = bytearray()
        self._suspension: Suspension[int] | None = None
        self._wakeup, self._wakeup_write = socket.socketpair()
        self._wakeup.setblocking(False)
        self._wakeup_write.setblocking(False)
        self._selector = selectors.DefaultSelector()

    def run(self) -> None:
        signal.set_wakeup_fd(self._wakeup_write.fileno(), warn_on_full_buffer=False)
        for number in (signal.SIGCHLD, signal.SIGTERM):
            # The handler does nothing: the signal number arrives as a byte in the loop below.
            signal.signal(number, lambda _number, _frame: None)
        self._selector.register(self._control, selectors.EVENT_READ, self._on_control)
        self._selector.register(self._wakeup, selectors.EVENT_READ, self._on_signal)
        timeout = None
        repaired = time.monotonic()
        while self._open:
            if time.monotonic() >= repaired + _REPAIR_INTERVAL:
                self._repair_directories()
                repaired = time.monotonic()
            longest = _SEND_RETRY if self._unsent else _REPAIR_INTERVAL
            # Also after SIGCHLD, which reports a host that another process has continued.
            changed = self._run_once(longest if timeout is None else min(timeout, longest))
            if self._suspension is not None:
                timeout = self._suspension.check(time.monotonic(), changed=changed)
        self._end_all()

    def announce(self) -> None:
        """Notify the node that requests are accepted; they are served once `run` is called."""
        self._send(["ready", os.getpid(), 0])

    def _run_once(self, timeout: float | None) -> bool:
        events = self._selector.select(timeout)
        for key, _ in events:
            key.data()
        self._flush()
        return bool(events)

    def _repair_directories(self) -> None:
        with contextlib.suppress(OSError):  # the disk is full
            for one in self._hosts.values():
                if not one.ended and not one.directory.exists():
                    self._root.add(one.directory)

    def _running(self) -> Iterator[int]:
        """Yield the processes of all hosts that are not stopped; the hosts first, as finding the rest takes longer."""
        hosts = [one.pid for one in self._hosts.values() if not one.ended]
        yield from (pid for pid in hosts if not is_stopped(pid))
        yield from (pid for one in hosts for pid in usage(one).pids[1:] if not is_stopped(pid))

    def _send(self, message: list[Any]) -> None:
        self._unsent += msgpack.packb(message)
        self._flush()

    def _flush(self) -> None:
        try:
            if self._unsent:
                del self._unsent[: self._control.send(self._unsent, socket.MSG_DONTWAIT)]
        except BlockingIOError:
            pass
        except OSError:
            # The worker is gone; the control socket will also report the end of file.
            self._open = False

    # -- Requests from the worker

    def _on_control(self) -> None:
        try:
            data, descriptors, _, _ = socket.recv_fds(self._control, 65536, 64)
        except OSError:
            data = b""
            descriptors = []
        if not data:
            self._open = False
            self._selector.unregister(self._control)
            return
        self._descriptors.extend(descriptors)
        self._unpacker.feed(data)
        for verb, number, pid in self._unpacker:
            if verb in ("fork", "spare"):
                self._fork(number, spare=verb == "spare")
            elif verb == "lease":
                stop, resume = (
                    partial(_kill, os.kill, number=one) for one in (signal.SIGSTOP, signal.SIGCONT)
                )
                self._suspension = Suspension(
                    SharedLease(self._descriptors.pop(0)), self._running, stop, resume
                )
            else:
                self._kill(number, pid)

    def _fork(self, number: int, *, spare: bool) -> None:
        stream, output = self._descriptors[:2]
        del self._descriptors[:2]
        directory = self._root.path / str(number)
        try:
            # If the disk is full, start the host without a directory of its own.
            with contextlib.suppress(OSError):
                self._root.add(directory)
            pid = os.fork()
        except OSError as error:
            self._send(["not_forked", number, f"{type(error).__name__}: {error}"])
        else:
            if pid == 0:
                self._become_host(stream, output, directory, spare=spare)
            self._hosts[pid] = _Host(pid, directory)
            self._send(["forked", number, pid])
        finally:
            os.close(stream)
            os.close(output)

    def _become_host(self, stream: int, output: int, directory: Path, *, spare: bool) -> NoReturn:
        code = EXIT_BROKEN
        try:
            server = os.getppid()
            os.setsid()
            raise_oom_score()
            prctl(PR_SET_PDEATHSIG, signal.SIGKILL)
            prctl(PR_SET_CHILD_SUBREAPER, 1)
            if os.getppid() != server:
                os._exit(code)
            signal.set_wakeup_fd(-1)
            for one in (signal.SIGCHLD, signal.SIGTERM, signal.SIGINT):
                signal.signal(one, signal.SIG_DFL)
            if self._suspension is not None:
                self._suspension.lease.close()
            _arrange_descriptors(stream, output)
            os.environ["TMPDIR"] = str(directory)
            gc.enable()
            if spare:
                # A spare has time to warm up, which also copies the pages that a start writes to.
                warm_up(1)
            code = host.main(socket.socket(fileno=3))
        except BaseException:
            os.write(2, traceback.format_exc().encode(errors="replace"))
        finally:
            with contextlib.suppress(Exception):
                sys.stdout.flush()
            os._exit(code)

    def _kill(self, number: int, pid: int) -> None:
        found = self._hosts.get(pid)
        if found is None:
            # Already cleaned up; the pid may belong to another process now.
            self._send(["clean", number, pid])
            return
        found.waiting.append(number)
        self._kill_host(found)
        self._reap_children()

    def _kill_host(self, one: _Host) -> None:
        if not one.ended:
            # Before its setsid() a child has no group of its own.
            _kill(os.kill, one.pid)
        _kill(os.killpg, one.pid)

    # -- Signals

    def _on_signal(self) -> None:
        with contextlib.suppress(BlockingIOError):
            while data := self._wakeup.recv(4096):
                if signal.SIGTERM in data:
                    self._open = False
        self._reap_children()

    def _reap_children(self) -> None:
        """Reap exited processes, kill what they left behind, and report hosts that are clean."""
        while (pid := _find_ended_child()) is not None:
            found = self._hosts.get(pid)
            if found is not None and not found.ended:
                # Until it is reaped, its pid and process group cannot be reused.
                _kill(os.killpg, pid)
                _, status, used = os.wait4(pid, 0)
                found.ended = True
                code = os.waitstatus_to_exitcode(status)
                self._send(["exited", pid, [code, used.ru_utime + used.ru_stime, used.ru_maxrss * _RSS_UNIT]])
            else:
                os.waitpid(pid, 0)
                self._on_cleaner_ended(pid)
        if not any(one.ended for one in self._hosts.values()):
            return
        cleaners = {one.cleaner for one in self._hosts.values()}
        orphans = [pid for pid in _children() if pid not in self._hosts and pid not in cleaners]
        for orphan in orphans:
            _kill(os.kill, orphan)
        if not orphans:
            for one in [one for one in self._hosts.values() if one.ended and one.cleaner is None]:
                if not _group_lives(one.pid):
                    self._remove_directory(one)

    def _remove_directory(self, one: _Host) -> None:
        try:
            one.directory.rmdir()
        except FileNotFoundError:
            pass
        except OSError:
            # Not empty: delete it in a child process, as a large tree would delay the others.
            one.cleaner = os.fork()
            if one.cleaner == 0:
                _run_rm(one.directory)
            return
        self._forget(one)

    def _on_cleaner_ended(self, pid: int) -> None:
        for one in [one for one in self._hosts.values() if one.cleaner == pid]:
            self._forget(one)

    def _forget(self, one: _Host) -> None:
        del self._hosts[one.pid]
        for number in one.waiting:
            self._send(["clean", number, one.pid])

    def _end_all(self) -> None:
        deadline = time.monotonic() + _LAST_CLEANUP
        if self._control in self._selector.get_map():
            self._selector.unregister(self._control)
        for one in list(self._hosts.values()):
            self._kill_host(one)
        self._reap_children()
        while self._hosts and (left := deadline - time.monotonic()) > 0:
            self._run_once(left)
        self._root.remove()


def _kill(how: Any, pid: int, number: int = signal.SIGKILL) -> None:
    # Already gone, or owned by another user (set-uid). Whether a host is clean is checked separately.
    with contextlib.suppress(ProcessLookupError, PermissionError):
        how(pid, number)


def _find_ended_child() -> int | None:
    """Return the pid of an exited child, without reaping it."""
    try:
        found = os.waitid(os.P_ALL, 0, os.WEXITED | os.WNOHANG | os.WNOWAIT)
    except ChildProcessError:
        return None
    return None if found is None else found.si_pid


def _group_lives(group: int) -> bool:
    try:
        os.killpg(group, 0)
    except ProcessLookupError:
        return False
    except PermissionError:
        pass
    return True


def _children() -> list[int]:
    """Return the pids of this process's children; without ``/proc`` there are no adopted ones."""
    me = os.getpid()
    with contextlib.suppress(OSError):
        return [int(pid) for pid in Path(f"/proc/{me}/task/{me}/children").read_text().split()]
    return []


def _run_rm(directory: Path) -> NoReturn:
    try:
        # Unlike shutil.rmtree, rm handles any depth, and a file in place of the directory.
        os.execvp("rm", ["rm", "-rf", "--", str(directory)])
    except OSError:
        shutil.rmtree(directory, ignore_errors=True)
    finally:
        os._exit(0)


def _arrange_descriptors(stream: int, output: int) -> None:
    """Make descriptor 0 the null device, 1 and 2 the captured output, 3 the frame stream; close all others."""
    # First move them to high numbers, as one may use the target number of the other.
    stream, output = (fcntl.fcntl(descriptor, fcntl.F_DUPFD, 10) for descriptor in (stream, output))
    nothing = os.open(os.devnull, os.O_RDWR)
    for source, target in ((nothing, 0), (output, 1), (output, 2), (stream, 3)):
        os.dup2(source, target, inheritable=target < 3)
    for descriptor in [int(name) for name in os.listdir("/dev/fd")]:  # noqa: PTH208 - the names are numbers
        # The list contains the descriptor of the listing itself, which is closed by now.
        if descriptor > 3:
            with contextlib.suppress(OSError):
                os.close(descriptor)


#: Linux reports the peak memory in KiB, macOS in bytes.
_RSS_UNIT = 1 if sys.platform == "darwin" else 1024


def prepare() -> None:
    """Warm up once, so that hosts start cheaply and share this process's memory."""
    pickle_modules_by_reference()
    by_value.import_from_senders()
    warm_up()
    # All hosts share the existing objects. The garbage collector must not write to their pages.
    gc.disable()
    gc.collect()
    gc.freeze()


def serve(control: socket.socket, root: Path, *, prepared: bool) -> None:
    """Fork hosts, with their directories below `root`, until `control` closes."""
    prctl(PR_SET_CHILD_SUBREAPER, 1)
    server = _Server(control, root)
    server.announce()  # the node need not wait for the warm-up
    if not prepared:
        prepare()
    server.run()


def main() -> None:
    """Serve one node. Arguments: the descriptor of its control socket, ``PYTHONPATH`` for hosts, a directory."""
    control = socket.socket(fileno=int(sys.argv[1]))
    restore_python_path(sys.argv[2])
    serve(control, Path(sys.argv[3]), prepared=False)


if __name__ == "__main__":
    main()
